# lb-ebpf without the kernel: its consistent hashing.
add_executable(lb_ebpf_test maglev_test.cpp ${CMAKE_SOURCE_DIR}/plugins/lb-ebpf/maglev.cpp)
target_include_directories(lb_ebpf_test PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(lb_ebpf_test PRIVATE skep_test_main)
skep_warnings(lb_ebpf_test)
add_test(NAME unit.lb_ebpf COMMAND lb_ebpf_test)
