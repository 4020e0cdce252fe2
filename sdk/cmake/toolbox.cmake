# The code that skep's own drivers share, for a driver that began as a copy of one:
#
#   find_package(skep-sdk REQUIRED COMPONENTS os net)
#   target_link_libraries(my-driver PRIVATE skep::net)
#
# skep::os is sdk/os, and needs Debian's libexpected-dev. skep::net adds sdk/net, and needs libnl-route-3-dev,
# libnftables-dev and pkgconf. Both are compiled into the driver. They aren't part of the contract: any release may change them.

function(skep_toolbox_library name)
  if(TARGET skep::${name})
    return()
  endif()
  file(GLOB_RECURSE sources ${SKEP_SDK_TOOLBOX}/sdk/${name}/*.cpp)
  add_library(skep_${name} STATIC ${sources})
  add_library(skep::${name} ALIAS skep_${name})
  set_target_properties(skep_${name} PROPERTIES POSITION_INDEPENDENT_CODE ON CXX_VISIBILITY_PRESET hidden)
  target_compile_features(skep_${name} PUBLIC cxx_std_20)
  target_include_directories(skep_${name} PUBLIC ${SKEP_SDK_TOOLBOX})
  target_link_libraries(skep_${name} PUBLIC ${ARGN})
endfunction()

foreach(skep_component ${skep-sdk_FIND_COMPONENTS})
  find_package(tl-expected REQUIRED)
  skep_toolbox_library(os tl::expected)
  if(skep_component STREQUAL net)
    find_package(PkgConfig REQUIRED)
    pkg_check_modules(SKEP_NET REQUIRED IMPORTED_TARGET libnl-route-3.0 libnftables)
    skep_toolbox_library(net skep::os skep::sdk PkgConfig::SKEP_NET)
  elseif(NOT skep_component STREQUAL os)
    message(FATAL_ERROR "skep-sdk has the components os and net, but not ${skep_component}")
  endif()
endforeach()
