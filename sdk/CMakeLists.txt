# The driver contract. Nothing here depends on core or daemon, so it can be installed alone (cmake/install.cmake).
#
# include/ is the contract itself, with convenience layers in skep/cpp/ and skep/c/. schema/ describes its documents,
# abi/ rejects incompatible header changes, and conformance/ tests drivers against it. examples/ are the templates of
# `skep plugin new`. cmake/ builds a driver the same way in this tree and against an installed SDK (`./dev sdk PREFIX`).
add_library(skep_sdk INTERFACE)
add_library(skep::sdk ALIAS skep_sdk)
set_target_properties(skep_sdk PROPERTIES EXPORT_NAME sdk)
target_include_directories(skep_sdk INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:include>)

include(cmake/skep_add_plugin.cmake)

add_subdirectory(abi)
if(TARGET skep_model OR EXISTS ${CMAKE_SOURCE_DIR}/core/model/result.hpp)
  add_subdirectory(archive)
  add_subdirectory(os)
  add_subdirectory(host)
  add_subdirectory(net)
  add_subdirectory(schema)
  add_subdirectory(conformance)
endif()
if(SKEP_TESTS)
  add_subdirectory(examples)
endif()
