# Tests on real nodes, written for pytest. Each file is one isolated test of ctest, so files run side by side.
file(GLOB modules CONFIGURE_DEPENDS test_*.py)
foreach(module ${modules})
  string(REGEX REPLACE ".*/test_(.*)\\.py$" "\\1" name ${module})
  skep_isolated_test(nodes_${name} 900 /usr/bin/python3 -B -m pytest ${module})
endforeach()
