# The Engine API. Beast is in server/connection.cpp, http/websocket.cpp and remote/node_client.cpp, RE2 in handler/filters.cpp
# and logs/log_search.cpp.
find_package(nlohmann_json REQUIRED)
# Avoid pkg-config: it adds -pthread, which conflicts with the precompiled headers.
find_library(SKEP_RE2 re2 REQUIRED)
add_subdirectory(docker_json)
add_subdirectory(page)
skep_for_speed(logs/line_origins.cpp logs/log_format.cpp logs/log_merge.cpp logs/log_search.cpp logs/node_logs.cpp logs/service_logs.cpp logs/task_line.cpp)
skep_library(skep_api
  SOURCES engine/absent.cpp engine/archive.cpp engine/attach.cpp engine/containers.cpp engine/disk_usage.cpp
    engine/events.cpp engine/exec.cpp engine/files.cpp engine/image_transfers.cpp engine/images.cpp engine/networks.cpp
    engine/nodes.cpp engine/standalone_containers.cpp engine/plugins.cpp engine/services.cpp engine/stats.cpp
    engine/swarm.cpp engine/system.cpp engine/tasks.cpp engine/volumes.cpp handler/event.cpp handler/event_log.cpp handler/filters.cpp
    handler/host_facts.cpp handler/image_lookups.cpp handler/large_read.cpp handler/lookup.cpp
    handler/process_streams.cpp handler/progress_lines.cpp handler/scopes.cpp
    handler/service_specs.cpp handler/subnet_rights.cpp handler/volume_checks.cpp
    http/http.cpp http/stream.cpp http/stream_exchange.cpp http/websocket.cpp logs/line_origins.cpp logs/log_format.cpp
    logs/log_merge.cpp logs/log_search.cpp logs/node_logs.cpp logs/service_logs.cpp logs/task_line.cpp metrics/exposition.cpp
    metrics/families.cpp metrics/metrics_listener.cpp metrics/records.cpp metrics/scrape.cpp page/logins.cpp
    page/page.cpp page/routes.cpp remote/forwarding.cpp remote/node_call.cpp remote/node_client.cpp server/connection.cpp server/routing.cpp
    server/read_only_socket.cpp server/server.cpp server/tcp_listener.cpp server/tls_listener.cpp skep/compose.cpp skep/stored_images.cpp skep/net.cpp
    skep/net_trace.cpp skep/plugins.cpp skep/rollouts.cpp skep/service_stats.cpp skep/snapshots.cpp skep/stacks.cpp
    skep/deploys.cpp skep/stack_images.cpp skep/stack_reach.cpp
    skep/image_volumes.cpp skep/shown_changes.cpp skep/stack_volumes.cpp skep/volume_records.cpp skep/placement_groups.cpp
    skep/volume_heirs.cpp skep/volume_operations.cpp skep/volume_orders.cpp skep/volume_runner.cpp
    skep/users.cpp skep/volume_copies.cpp skep/volume_leases.cpp socket/api_socket.cpp status/cluster_snapshot.cpp
    status/watch.cpp usage/container_usage.cpp usage/machine_load.cpp usage/process_table.cpp usage/stats_poll.cpp
    views/container_view.cpp views/hidden_values.cpp views/image_view.cpp views/task_views.cpp status/cures.cpp
  LINK skep_transport skep_netcheck skep_drivers skep_rpc skep_store skep_model Threads::Threads
  PRIVATE_LINK skep_agent skep_image_store skep_manager skep_compose skep_planner skep_status skep_update skep_dns_names skep_storage skep_docker_json nlohmann_json::nlohmann_json
    ${SKEP_RE2} skep_page_files skep_async skep_base skep_no_daemon_features)

add_executable(skep-socket socket/keeper.cpp)
target_link_libraries(skep-socket PRIVATE skep_base PkgConfig::SKEP_MOUNT)
target_link_options(skep-socket PRIVATE -Wl,--as-needed)
skep_warnings(skep-socket)
