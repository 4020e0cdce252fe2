# Runs the conformance kit on the shipped drivers, in both modes, against their real backends.
#
# The kit checks the contract. These programs provide the environment (a private containerd, registry and network
# namespace) and check it for leaks afterwards.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(kind runtime network)
  set(driver runtime-containerd)
  if(kind STREQUAL network)
    set(driver net-bridge)
  endif()
  foreach(mode process in-process)
    set(name ${kind}_conformance)
    if(mode STREQUAL in-process)
      set(name ${kind}_conformance_in_process)
    endif()
    skep_isolated_test(${name} 600 ${Python3_EXECUTABLE}
      ${CMAKE_CURRENT_SOURCE_DIR}/${kind}_conformance.py $<TARGET_FILE:skep-plugin-test>
      $<TARGET_FILE:skep-plugin-host> $<TARGET_FILE:${driver}> ${mode})
  endforeach()
endforeach()
# Out of process only: one case compares the replies of both modes.
skep_isolated_test(overlay_conformance 600 ${Python3_EXECUTABLE}
  ${CMAKE_CURRENT_SOURCE_DIR}/network_conformance.py $<TARGET_FILE:skep-plugin-test>
  $<TARGET_FILE:skep-plugin-host> $<TARGET_FILE:net-vxlan> process)
