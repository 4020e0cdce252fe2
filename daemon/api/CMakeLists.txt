# The Engine API. Beast is in http/connection.cpp, http/websocket.cpp and remote/node_client.cpp, RE2 in filters.cpp.
find_package(nlohmann_json REQUIRED)
find_package(fmt REQUIRED)
# Avoid pkg-config: it adds -pthread, which conflicts with the precompiled headers.
find_library(SKEP_RE2 re2 REQUIRED)
add_subdirectory(docker_json)
add_subdirectory(page)
skep_library(skep_api
  SOURCES container_view.cpp event_log.cpp filters.cpp host_facts.cpp image_lookups.cpp large_read.cpp lookup.cpp
    progress_lines.cpp image_view.cpp task_views.cpp time_query.cpp process_streams.cpp engine/archive.cpp engine/attach.cpp
    logs/log_format.cpp logs/log_merge.cpp logs/node_logs.cpp logs/service_logs.cpp logs/task_line.cpp
    usage/container_usage.cpp usage/process_table.cpp engine/stats.cpp skep/service_stats.cpp
    usage/disks.cpp usage/usage_history.cpp
    metrics/exposition.cpp metrics/metrics_listener.cpp metrics/families.cpp metrics/records.cpp metrics/scrape.cpp
    engine/absent.cpp engine/containers.cpp engine/events.cpp engine/exec.cpp engine/files.cpp engine/images.cpp engine/image_transfers.cpp engine/disk_usage.cpp
    engine/networks.cpp engine/nodes.cpp engine/plugins.cpp engine/services.cpp engine/swarm.cpp engine/system.cpp
    engine/tasks.cpp engine/volumes.cpp http/connection.cpp http/http.cpp http/routing.cpp http/server.cpp
    http/stream.cpp http/tcp_listener.cpp http/tls_listener.cpp skep/users.cpp skep/held_images.cpp
    http/stream_exchange.cpp http/websocket.cpp page/logins.cpp page/page.cpp page/routes.cpp
    engine/plain_containers.cpp skep/volume_copies.cpp skep/volume_holds.cpp
    status/picture.cpp status/watch.cpp service_specs.cpp subnet_rights.cpp
    skep/compose.cpp skep/rollouts.cpp skep/stacks.cpp
    remote/forwarding.cpp remote/node_client.cpp
    skep/net.cpp skep/net_trace.cpp skep/plugins.cpp skep/snapshots.cpp socket/api_socket.cpp
  LINK skep_transport skep_netcheck skep_drivers skep_rpc skep_store skep_model Threads::Threads
  PRIVATE_LINK skep_agent skep_compose skep_planner skep_status skep_update skep_dns_names skep_storage skep_docker_json nlohmann_json::nlohmann_json
    ${SKEP_RE2} skep_page_files skep_async skep_base fmt::fmt)

add_executable(skep-socket socket/keeper.cpp)
target_link_libraries(skep-socket PRIVATE skep_base)
target_link_options(skep-socket PRIVATE -Wl,--as-needed)
skep_warnings(skep-socket)
