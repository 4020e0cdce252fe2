# The SDK as a component: cmake --install out/build --prefix PREFIX --component sdk
#
# Included at the end of the build, when all program targets exist. The SDK consists of sources and CMake files, so
# only the programs and the drivers are machine-dependent.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

set(SKEP_SDK_SHARE ${CMAKE_INSTALL_DATADIR}/skep-sdk)
set(skep_sdk_cmake ${CMAKE_INSTALL_LIBDIR}/cmake/skep-sdk)
set(skep_sdk_source ${CMAKE_SOURCE_DIR}/sdk)

install(TARGETS skep_sdk EXPORT skep-sdk COMPONENT sdk)
install(EXPORT skep-sdk NAMESPACE skep:: FILE skep-sdkTargets.cmake DESTINATION ${skep_sdk_cmake}
  COMPONENT sdk)
configure_package_config_file(${skep_sdk_source}/cmake/skep-sdkConfig.cmake.in
  ${CMAKE_BINARY_DIR}/skep-sdkConfig.cmake INSTALL_DESTINATION ${skep_sdk_cmake}
  PATH_VARS CMAKE_INSTALL_BINDIR SKEP_SDK_SHARE)
write_basic_package_version_file(${CMAKE_BINARY_DIR}/skep-sdkConfigVersion.cmake
  COMPATIBILITY SameMajorVersion)
install(FILES ${CMAKE_BINARY_DIR}/skep-sdkConfig.cmake
  ${CMAKE_BINARY_DIR}/skep-sdkConfigVersion.cmake ${skep_sdk_source}/cmake/skep_add_plugin.cmake
  ${skep_sdk_source}/cmake/plugin.map ${skep_sdk_source}/cmake/toolbox.cmake DESTINATION ${skep_sdk_cmake} COMPONENT sdk)

install(DIRECTORY ${skep_sdk_source}/include/skep ${SKEP_GENERATED}/include/skep DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}
  COMPONENT sdk FILES_MATCHING PATTERN "*.h" PATTERN "*.hpp")
install(DIRECTORY ${SKEP_GENERATED}/schema/ DESTINATION ${SKEP_SDK_SHARE}/schema
  COMPONENT sdk FILES_MATCHING PATTERN "*.json")
install(DIRECTORY ${skep_sdk_source}/examples
  DESTINATION ${SKEP_SDK_SHARE} COMPONENT sdk PATTERN examples/CMakeLists.txt EXCLUDE)
install(DIRECTORY ${skep_sdk_source}/os ${skep_sdk_source}/net DESTINATION ${SKEP_SDK_SHARE}/toolbox/sdk
  COMPONENT sdk PATTERN CMakeLists.txt EXCLUDE)
# The guide is docs/drivers. It links to the rest of the manual.
install(DIRECTORY ${CMAKE_SOURCE_DIR}/docs DESTINATION ${SKEP_SDK_SHARE} COMPONENT sdk PATTERN internals EXCLUDE)
install(CODE "execute_process(COMMAND_ERROR_IS_FATAL ANY COMMAND ${CMAKE_SOURCE_DIR}/packaging/links.py
  \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/${SKEP_SDK_SHARE}/docs \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_INCLUDEDIR})"
  COMPONENT sdk)
install(FILES ${CMAKE_SOURCE_DIR}/LICENSE DESTINATION ${SKEP_SDK_SHARE} COMPONENT sdk)

# Includes the daemon and its drivers, because authors try their driver in a playground.
foreach(program skep skepd skep-dns skep-plugin-host skep-ports skep-socket skep-plugin-test)
  if(TARGET ${program})
    install(TARGETS ${program} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT sdk)
  endif()
endforeach()
install(DIRECTORY ${SKEP_PLUGIN_OUTPUT_DIRECTORY}/ DESTINATION lib/skep/plugins COMPONENT sdk
  USE_SOURCE_PERMISSIONS PATTERN proxy-image.* EXCLUDE)
