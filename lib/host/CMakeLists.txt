# Code shared by all driver hosts (the daemon, the helper process, the conformance kit, `skep plugin`), and the helper
# process itself.
find_package(OpenSSL REQUIRED)
find_package(Boost 1.81 REQUIRED)

skep_library(skep_plugin_note SOURCES note.cpp LINK skep_sdk skep_model PRIVATE_LINK OpenSSL::Crypto fmt::fmt)
if(SKEP_CLIENT)
  return()
endif()

skep_library(skep_plugin_host_lib
  SOURCES catalog.cpp checked_file.cpp helper.cpp instance.cpp spawner.cpp
    utf8.cpp wire.cpp worker_pool.cpp
  LINK skep_os skep_plugin_note Boost::headers Threads::Threads
  PRIVATE_LINK fmt::fmt ${CMAKE_DL_LIBS})
# The helper needs none of these. In one unit with the rest, they would make it load OpenSSL.
set_source_files_properties(checked_file.cpp helper.cpp spawner.cpp worker_pool.cpp
  PROPERTIES UNITY_GROUP hosts)

# The helper is kept small: our code is linked in, and it uses neither OpenSSL nor fmt. libstdc++ stays shared on
# purpose: an exception that escapes a driver can be caught only by the copy that threw it.
skep_library(skep_plugin_process
  SOURCES process/link.cpp process/memory_watch.cpp process/output.cpp process/server.cpp process/threads.cpp
  LINK skep_plugin_host_lib)
add_executable(skep-plugin-host process/main.cpp)
target_link_libraries(skep-plugin-host PRIVATE skep_plugin_process)
target_link_options(skep-plugin-host PRIVATE -Wl,--as-needed)
skep_warnings(skep-plugin-host)
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  target_compile_definitions(skep-plugin-host PRIVATE SKEP_SANITIZED)
endif()

# A separate library, so that neither the daemon nor the helper process links libelf.
pkg_check_modules(SKEP_LIBELF REQUIRED IMPORTED_TARGET libelf)
skep_library(skep_elf_facts SOURCES elf_facts.cpp LINK skep_model PRIVATE_LINK PkgConfig::SKEP_LIBELF)
