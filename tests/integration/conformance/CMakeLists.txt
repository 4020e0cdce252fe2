# The shipped drivers through the conformance kit, in both modes, against what they drive.
#
# The kit tells whether a driver keeps the contract; these programs give it a world to do so in (a containerd
# and a registry of their own, a network namespace) and look, when it is done, for what is left there.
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
# In a process of its own only: one of the cases compares the answers of both modes.
skep_isolated_test(overlay_conformance 600 ${Python3_EXECUTABLE}
  ${CMAKE_CURRENT_SOURCE_DIR}/network_conformance.py $<TARGET_FILE:skep-plugin-test>
  $<TARGET_FILE:skep-plugin-host> $<TARGET_FILE:net-vxlan> process)
