# DNS for services and tasks: the skep-dns program, and the library that skepd uses to control it.
find_package(Boost 1.81 REQUIRED)
find_package(nlohmann_json REQUIRED)
pkg_check_modules(SKEP_DNS_NFTABLES REQUIRED IMPORTED_TARGET libnftables)

skep_library(skep_dns_names SOURCES control.cpp name_table.cpp
  LINK skep_model PRIVATE_LINK nlohmann_json::nlohmann_json)
skep_library(skep_dns_answer SOURCES answer.cpp LINK skep_dns_names)
skep_library(skep_dns_client SOURCES resolver.cpp
  LINK skep_model Boost::headers Threads::Threads PRIVATE_LINK skep_dns_names skep_async skep_base)

add_executable(skep-dns main.cpp root_process.cpp task_namespace.cpp task_server.cpp upstream.cpp)
target_link_libraries(skep-dns PRIVATE skep_dns_answer skep_base Boost::headers Threads::Threads
  PkgConfig::SKEP_DNS_NFTABLES)
target_link_options(skep-dns PRIVATE -Wl,--as-needed)
skep_warnings(skep-dns)
