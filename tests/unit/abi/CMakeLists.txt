# The driver ABI: runs the guard, tests the guard, and checks every built driver.
set(guard ${CMAKE_SOURCE_DIR}/sdk/abi/check.py)
set(compiler ${CMAKE_COMMAND} -E env CC=${CMAKE_C_COMPILER} ${Python3_EXECUTABLE})

# Sanitizers add symbols and don't affect the contract.
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  return()
endif()
add_test(NAME abi.headers COMMAND ${compiler} ${guard} headers)
add_test(NAME abi.plugins COMMAND ${compiler} ${guard} binaries
  ${SKEP_PLUGIN_OUTPUT_DIRECTORY} ${SKEP_PLUGIN_OUTPUT_DIRECTORY}/../examples
  ${CMAKE_SOURCE_DIR}/sdk/abi/released/1.0-draft)
add_test(NAME abi.guard COMMAND ${compiler} ${CMAKE_CURRENT_SOURCE_DIR}/guard_test.py)
