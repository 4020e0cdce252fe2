# lb-ebpf without the kernel: its consistent hashing.
skep_suite(lb_ebpf_test maglev_test.cpp ${CMAKE_SOURCE_DIR}/plugins/lb-ebpf/maglev.cpp
  TEST unit.lb_ebpf)
