# skepd: the adapters around the core, one folder for each module.
link_libraries(fmt::fmt)
set(SKEP_HEADERS daemon)
skep_library(skep_no_daemon_features SOURCES no_features.cpp LINK skep_model)
foreach(module base storage pki transport drivers dns ports agent netcheck manager image_store membership api)
  add_subdirectory(${module})
endforeach()

# An object library, so that its functions come before those of no_features.cpp.
add_library(skep_daemon_features OBJECT features.cpp)
target_link_libraries(skep_daemon_features PUBLIC skep_model skep_all_feature_daemon)
skep_warnings(skep_daemon_features)

find_library(SKEP_SYSTEMD systemd REQUIRED)
find_library(SKEP_JEMALLOC jemalloc REQUIRED)
add_executable(skepd main.cpp)
target_compile_definitions(skepd PRIVATE SKEP_VERSION="${SKEP_VERSION}")
# Of an inline function's copies the linker takes the first, so those that are optimised for speed go first.
# main.cpp precedes all libraries, and has Asio's event loop, so it must be optimised for speed too.
set(SKEP_HEADERS leader)
target_link_libraries(skepd PRIVATE skep_store skep_planner skep_rpc skep_manager skep_async skep_codec skep_docker_json
  skep_membership skep_api skep_daemon_features ${SKEP_SYSTEMD} ${SKEP_JEMALLOC})
skep_warnings(skepd)
# skepd starts these from its own folder, and skep-archive and the features' jobs from that of the drivers.
add_dependencies(skepd skep-archive skep_feature_jobs skep-dns skep-plugin-host skep-ports skep-socket)
