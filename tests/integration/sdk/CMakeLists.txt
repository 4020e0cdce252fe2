# The installed SDK and its guides.
skep_isolated_test(release_driver_guide 1800 bash ${CMAKE_CURRENT_SOURCE_DIR}/driver_guide_test.sh)
foreach(name balancer network)
  skep_isolated_test(release_${name}_guide 1800 bash ${CMAKE_CURRENT_SOURCE_DIR}/guide_chapter_test.sh ${name})
endforeach()

# This one isolates itself.
add_test(NAME release_installed_sdk COMMAND bash ${CMAKE_CURRENT_SOURCE_DIR}/installed_sdk_test.sh)
set_tests_properties(release_installed_sdk PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 1200
  ENVIRONMENT "SKEP_BUILD=${CMAKE_BINARY_DIR}")

get_directory_property(tests TESTS)
skep_tier(release ${tests})
# Some reconfigure the build folder, from which the others install.
set_tests_properties(${tests} PROPERTIES RESOURCE_LOCK build_folder)
