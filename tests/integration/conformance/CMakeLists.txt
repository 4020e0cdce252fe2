# Runs the conformance kit on the shipped drivers, against their real backends.
#
# The kit checks the contract. These programs provide the environment (a private containerd,
# registry and network namespace) and check it for leaks afterwards.
function(network_conformance name driver mode)
  skep_isolated_test(${name} 600 ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/network_conformance.py
    $<TARGET_FILE:skep-plugin-test> $<TARGET_FILE:skep-plugin-host> $<TARGET_FILE:${driver}> ${mode})
endfunction()
network_conformance(network_conformance net-bridge process)
network_conformance(network_conformance_in_process net-bridge in-process)  # as every playground runs it
network_conformance(overlay_conformance net-vxlan process)
# On an overloaded machine, the CNI plugin macvlan once needed over 6 s here, and was killed. It wasn't reproduced.
network_conformance(cni_conformance net-cni process)
network_conformance(cni_conformance_in_process net-cni in-process)
skep_isolated_test(runtime_conformance 600 ${Python3_EXECUTABLE}
  ${CMAKE_CURRENT_SOURCE_DIR}/runtime_conformance.py $<TARGET_FILE:runtime_contract_test>)
skep_isolated_test(rclone_conformance 1200 bash ${CMAKE_CURRENT_SOURCE_DIR}/volume_rclone_kit_test.sh)
skep_tier(endurance network_conformance_in_process overlay_conformance cni_conformance cni_conformance_in_process
  runtime_conformance rclone_conformance)
