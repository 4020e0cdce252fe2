# The Debian package, built by `./dev package`: the install component `node`, packed by CPack.
#
# The libraries that it depends on are read from the binaries, so that list can't go stale.
install(TARGETS skep skepd skep-dns skep-plugin-host skep-plugin-test skep-ports skep-socket DESTINATION bin COMPONENT node)
install(TARGETS lb-ebpf lb-ipvs net-bridge net-cni net-vxlan runtime-containerd skep-log skep-log-forward skep-archive
  volume-csi volume-local volume-rbd volume-rexray DESTINATION lib/skep/plugins COMPONENT node)
install(FILES ${SKEP_PLUGIN_OUTPUT_DIRECTORY}/proxy-image.tar.gz DESTINATION lib/skep/plugins COMPONENT node)
install(PROGRAMS packaging/docker DESTINATION lib/skep COMPONENT node)
install(FILES packaging/skep-guard.service packaging/skep-shutdown.service packaging/skepd.service DESTINATION lib/systemd/system COMPONENT node)
install(FILES packaging/50-skep.conf DESTINATION lib/sysctl.d COMPONENT node)
install(DIRECTORY examples DESTINATION share/skep COMPONENT node)
install(DIRECTORY docs/ DESTINATION share/doc/skep COMPONENT node)
install(FILES LICENSE DESTINATION share/doc/skep RENAME copyright COMPONENT node)
# The licences of the page's libraries. Without the page this fails, so no package lacks it.
install(FILES out/web/dist/licenses.txt.gz DESTINATION share/doc/skep RENAME page-licenses.txt.gz COMPONENT node)
install(DIRECTORY DESTINATION /etc/skep COMPONENT node)
install(CODE "execute_process(COMMAND_ERROR_IS_FATAL ANY COMMAND ${CMAKE_CURRENT_LIST_DIR}/manual.py
  ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} \$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/share ${CMAKE_CROSSCOMPILING_EMULATOR})"
  COMPONENT node)

# What archive/pack.py takes in addition.
file(WRITE ${CMAKE_BINARY_DIR}/skep-version ${SKEP_VERSION})
install(PROGRAMS packaging/check packaging/archive/install packaging/archive/uninstall DESTINATION . COMPONENT archive)
install(FILES packaging/archive/skep-containerd.service DESTINATION lib/systemd/system COMPONENT archive)
install(FILES packaging/archive/containerd.toml DESTINATION lib/skep COMPONENT archive)

set(CPACK_GENERATOR DEB)
string(REPLACE - "~" CPACK_PACKAGE_VERSION ${SKEP_VERSION})  # so that a candidate sorts before its release
set(CPACK_INSTALL_CMAKE_PROJECTS ${CMAKE_BINARY_DIR} skep node /)
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_PACKAGE_CONTACT "The skep maintainers")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "container cluster orchestrator")
set(CPACK_PACKAGE_DESCRIPTION "skep runs replicated services on a cluster of Linux machines.
It serves the Docker Engine API, and runs containers on containerd.")
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "containerd | containerd.io, ca-certificates, nftables, passwd, procps, restic, tini, tzdata, uacme")
set(CPACK_DEBIAN_PACKAGE_BREAKS "runc (<< 1.1)")  # it would leave the mounts below a read-only one writable
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "apparmor, kmod, openssh-client")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "ceph-common, e2fsprogs, containernetworking-plugins")  # for volume-rbd and net-cni
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA preinst postinst prerm postrm triggers)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND ${CMAKE_CURRENT_LIST_DIR}/)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
