# The driver ABI: runs the guard, tests the guard, and checks every built driver.
set(guard ${CMAKE_SOURCE_DIR}/lib/abi/check.py)
set(python ${Python3_EXECUTABLE} -B)

# Sanitizers add symbols and don't affect the contract.
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  return()
endif()
add_test(NAME abi.headers COMMAND ${python} ${guard} headers)
add_test(NAME abi.api COMMAND ${python} ${guard} api)
add_test(NAME abi.plugins COMMAND ${python} ${guard} binaries
  ${SKEP_PLUGIN_OUTPUT_DIRECTORY} ${SKEP_PLUGIN_OUTPUT_DIRECTORY}/../examples
  ${CMAKE_SOURCE_DIR}/lib/abi/released/1.0)
add_test(NAME abi.guard COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/guard_test.py)
