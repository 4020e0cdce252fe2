# Tests of one driver, module or tool with its real surroundings, but with no node. Here, each NAME_test.sh is one.
file(GLOB scripts CONFIGURE_DEPENDS *_test.sh)
foreach(script ${scripts})
  string(REGEX REPLACE ".*/(.*)_test\\.sh$" "\\1" name ${script})
  skep_isolated_test(integration_${name} 600 bash ${script})
endforeach()

# The manual's site builds without a warning, such as one of a dead link.
add_test(NAME site COMMAND /usr/bin/python3 -B -m mkdocs build WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
skep_tier(endurance site)
