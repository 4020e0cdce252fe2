# Overlay networks: needs the SDK, libnl-route and libnftables only.
set(SKEP_HEADERS plugin)
skep_add_plugin(net-vxlan driver.cpp links.cpp sandbox.cpp settings.cpp shared_port.cpp tunnel_guard.cpp)
target_link_libraries(net-vxlan PRIVATE skep_sdk_net)
skep_warnings(net-vxlan)
