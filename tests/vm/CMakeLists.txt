# Tests that run in a guest kernel with IPVS and cgroup v2, for `./dev test --release`: see `run`.

# Whole nodes. The slow clock lengthens every deadline alike: the test's, the playground's and skepd's own.
# On a busy host one processor is faster than two, which wait for each other.
function(guest_test name script)
  add_test(NAME vm_${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --slow 5 --cpus 1 --mem 3072
    --timeout 2300 bash ${CMAKE_CURRENT_SOURCE_DIR}/${script} ${ARGN})
  set_tests_properties(vm_${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 2400 ENVIRONMENT "SKEP=$<TARGET_FILE:skep>")
endfunction()
foreach(name walkthrough swap rbd)
  guest_test(${name} ${name}_test.sh)
endforeach()
foreach(name attacks flood host_ports nat encryption)
  guest_test(${name} with_ipvs.sh ${name})
endforeach()
# Its load nearly fills an emulated processor. Beside a second guest, requests time out although nothing is wrong.
set_tests_properties(vm_swap PROPERTIES RUN_SERIAL ON)

# lb-ipvs with the network drivers alone.
add_test(NAME vm_ipvs COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --cpus 1 --timeout 2300
  python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/ipvs_test.py)
set_tests_properties(vm_ipvs PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 2400)

# net-cni with ipvlan and VLANs.
add_test(NAME vm_ipvlan COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --slow 5 --cpus 1 --timeout 900
  python3 -B ${CMAKE_SOURCE_DIR}/tests/integration/net_cni/net_cni_test.py OtherKernel)
set_tests_properties(vm_ipvlan PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 1000)
