# The Engine API. Beast is in connection.cpp alone, RE2 in filters.cpp.
find_package(nlohmann_json REQUIRED)
find_package(fmt REQUIRED)
# Avoid pkg-config: it adds -pthread, which conflicts with the precompiled headers.
find_library(SKEP_RE2 re2 REQUIRED)
add_subdirectory(docker_json)
skep_library(skep_api
  SOURCES api_absent.cpp api_containers.cpp api_docker_plugins.cpp api_events.cpp api_exec.cpp api_images.cpp api_net.cpp
    api_networks.cpp api_nodes.cpp api_plugins.cpp api_server.cpp api_services.cpp api_snapshots.cpp api_swarm.cpp api_system.cpp
    api_tasks.cpp connection.cpp container_view.cpp dispatch.cpp event_log.cpp filters.cpp host_facts.cpp http.cpp
    api_volumes.cpp lookup.cpp net_trace.cpp pull_stream.cpp task_views.cpp time_query.cpp
  LINK skep_drivers skep_store skep_model Threads::Threads
  PRIVATE_LINK skep_agent skep_dns_names skep_storage skep_docker_json nlohmann_json::nlohmann_json
    ${SKEP_RE2} skep_async skep_base fmt::fmt)
