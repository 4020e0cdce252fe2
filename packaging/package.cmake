# The files that `./dev package` ships. pack.py puts the component `node` into the Debian package and into the archive.
file(WRITE ${CMAKE_BINARY_DIR}/skep-version ${SKEP_VERSION})
install(TARGETS skep skepd skep-dns skep-plugin-host skep-ports skep-socket DESTINATION bin COMPONENT node)
install(TARGETS lb-ebpf lb-ipvs net-bridge net-cni net-vxlan runtime-containerd skep-log skep-log-forward skep-archive
  skep-address skep-backup skep-fence skep-notify volume-btrfs volume-csi volume-local volume-rbd volume-rexray DESTINATION lib/skep/plugins COMPONENT node)
install(FILES ${SKEP_PLUGIN_OUTPUT_DIRECTORY}/proxy-image.tar.gz DESTINATION lib/skep/plugins COMPONENT node)
install(PROGRAMS packaging/docker DESTINATION lib/skep COMPONENT node)
install(FILES packaging/skep-guard.service packaging/skep-shutdown.service packaging/skepd.service DESTINATION lib/systemd/system COMPONENT node)
install(FILES packaging/50-skep.conf DESTINATION lib/sysctl.d COMPONENT node)
install(DIRECTORY examples DESTINATION share/skep COMPONENT node)
install(DIRECTORY docs/ DESTINATION share/doc/skep COMPONENT node)
install(CODE "execute_process(COMMAND_ERROR_IS_FATAL ANY COMMAND ${CMAKE_CURRENT_LIST_DIR}/links.py
  \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/share/doc/skep)" COMPONENT node)
install(FILES LICENSE DESTINATION share/doc/skep RENAME copyright COMPONENT node)
# The licences of the page's libraries. Without the page this fails, so no package lacks it.
install(FILES out/web/dist/licenses.txt.gz DESTINATION share/doc/skep RENAME page-licenses.txt.gz COMPONENT node)
install(CODE "execute_process(COMMAND_ERROR_IS_FATAL ANY COMMAND ${CMAKE_CURRENT_LIST_DIR}/manual.py
  ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/share ${CMAKE_CROSSCOMPILING_EMULATOR})"
  COMPONENT node)

# What only the archive has.
install(PROGRAMS packaging/check packaging/archive/install packaging/archive/uninstall DESTINATION . COMPONENT archive)
install(FILES packaging/archive/skep-containerd.service DESTINATION lib/systemd/system COMPONENT archive)
install(FILES packaging/archive/containerd.toml packaging/archive/link-programs DESTINATION lib/skep COMPONENT archive)
