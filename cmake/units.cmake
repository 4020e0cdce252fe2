# Unity builds: a first build compiles each target's files together, as one unit.
#
# The headers and templates that they share are then compiled once. This is for builds that may never see an edit
# (CI, the first `./dev demo`): `./dev` sets SKEP_UNITS when it creates the build folder for those. A file that has
# changed since then leaves its unit at the next configuration, so its later edits rebuild that file only.
#
# The unnamed namespaces of a unit become one, so a module's files must not define the same name there.
# `./dev tidy` checks that, because a build without units wouldn't show it.
option(SKEP_UNITS "compile files together that haven't changed since the build folder was made" OFF)
set(SKEP_UNITS_SINCE ${CMAKE_BINARY_DIR}/units-since)
if(SKEP_UNITS AND NOT EXISTS ${SKEP_UNITS_SINCE})
  file(TOUCH ${SKEP_UNITS_SINCE})
endif()

# skep_units(target): call it once all sources are known. Generated sources are compiled alone. The sources that a
# test takes from another folder form a unit for each folder.
function(skep_units target)
  if(NOT SKEP_UNITS)
    return()
  endif()
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP
    # A local variable may have the name of another file's constant.
    UNITY_BUILD_CODE_BEFORE_INCLUDE "#pragma GCC diagnostic ignored \"-Wshadow\"")
  get_target_property(sources ${target} SOURCES)
  foreach(source ${sources})
    get_source_file_property(alone ${source} SKIP_PRECOMPILE_HEADERS)
    cmake_path(ABSOLUTE_PATH source NORMALIZE)
    cmake_path(IS_PREFIX CMAKE_BINARY_DIR ${source} generated)
    if(alone OR generated OR NOT source MATCHES "\\.cpp$" OR ${source} IS_NEWER_THAN ${SKEP_UNITS_SINCE})
      continue()
    endif()
    set(group all)
    cmake_path(IS_PREFIX CMAKE_CURRENT_SOURCE_DIR ${source} own)
    if(NOT own)
      cmake_path(GET source PARENT_PATH folder)
      cmake_path(GET folder FILENAME group)
    endif()
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group})
  endforeach()
endfunction()
