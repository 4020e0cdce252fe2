# Overlay networks: needs the SDK, libnl, libnftables and libcrypto only.
pkg_check_modules(SKEP_GENL REQUIRED IMPORTED_TARGET libnl-genl-3.0)
find_package(OpenSSL REQUIRED)
set(SKEP_HEADERS plugin)
skep_add_plugin(net-vxlan driver.cpp links.cpp sandbox.cpp settings.cpp tunnel_guard.cpp
  probe_namespace.cpp wireguard_veth.cpp echo.cpp wireguard_namespace.cpp wireguard.cpp)
target_link_libraries(net-vxlan PRIVATE skep_sdk_net PkgConfig::SKEP_GENL OpenSSL::Crypto)
skep_warnings(net-vxlan)
