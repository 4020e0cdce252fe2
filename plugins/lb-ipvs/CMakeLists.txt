# The IPVS balancer: needs the SDK, libnl and libnftables only.
pkg_check_modules(SKEP_GENL REQUIRED IMPORTED_TARGET libnl-genl-3.0)
set(SKEP_HEADERS plugin)
skep_add_plugin(lb-ipvs admission.cpp director.cpp driver.cpp entries.cpp ingress_links.cpp ingress_rules.cpp ipvs.cpp
  overlay.cpp rules.cpp)
target_link_libraries(lb-ipvs PRIVATE skep_sdk_net PkgConfig::SKEP_GENL)
skep_warnings(lb-ipvs)
