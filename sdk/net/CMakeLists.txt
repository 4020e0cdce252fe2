# Code shared by the shipped network drivers. It is linked into each of them and isn't part of the contract.
pkg_check_modules(SKEP_NL REQUIRED IMPORTED_TARGET libnl-3.0 libnl-route-3.0)
pkg_check_modules(SKEP_NFT REQUIRED IMPORTED_TARGET libnftables)
set(SKEP_HEADERS plugin)
skep_library(skep_sdk_net SOURCES drift.cpp namespace_file.cpp netlink.cpp nftables.cpp port_filter.cpp
  static_entries.cpp sysctl.cpp veth_pairs.cpp
  LINK skep_os skep_sdk PkgConfig::SKEP_NL PkgConfig::SKEP_NFT Threads::Threads)
set_target_properties(skep_sdk_net PROPERTIES CXX_VISIBILITY_PRESET hidden)
