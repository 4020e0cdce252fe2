# The part of a node that runs its tasks.
find_package(OpenSSL REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(Boost 1.81 REQUIRED)
find_package(ZLIB REQUIRED GLOBAL)
find_library(SKEP_RE2 re2 REQUIRED)

# A target of its own, which the simulator runs without drivers.
skep_library(skep_volume_queues SOURCES volumes/volume_queues.cpp LINK skep_async skep_base skep_model)

skep_for_speed(containers/log_reader.cpp)
skep_library(skep_agent
  SOURCES agent.cpp agent_db.cpp identity_text.cpp
    containers/container_files.cpp containers/container_request.cpp containers/container_table.cpp
    containers/exec_streams.cpp containers/log_reader.cpp containers/log_request.cpp containers/resolv_conf.cpp
    containers/former_logs.cpp containers/stdio_streams.cpp
    copies/capture.cpp copies/node_copies.cpp copies/snapshots.cpp
    images/image_config.cpp images/node_images.cpp images/task_images.cpp
    lifecycle/anonymous_volumes.cpp
    lifecycle/container_controller.cpp lifecycle/dead_mounts.cpp lifecycle/files_step.cpp lifecycle/health_step.cpp
    lifecycle/folder_steps.cpp lifecycle/image_step.cpp lifecycle/mounts_step.cpp lifecycle/network_step.cpp
    lifecycle/node_access.cpp lifecycle/node_containers.cpp lifecycle/runtime_step.cpp lifecycle/secrets_step.cpp
    lifecycle/own_folders.cpp
    networks/kernel_tables.cpp networks/local_network.cpp networks/network_audit.cpp networks/node_networks.cpp
    networks/ruleset_watch.cpp
    networks/cluster/balancers.cpp networks/cluster/cluster_networks.cpp networks/cluster/data_plane.cpp
    networks/cluster/host_ports.cpp networks/cluster/network_reconciler.cpp networks/cluster/reserved_ports.cpp
    networks/cluster/served_ports.cpp networks/cluster/translate.cpp networks/cluster/tunnel_probes.cpp
    networks/container/network_namespace.cpp networks/container/overlay_addresses.cpp
    networks/container/sandbox_ports.cpp networks/container/sandboxes.cpp networks/container/user_networks.cpp
    standalone/node_standalone_containers.cpp standalone/standalone_container.cpp
    tasks/listening.cpp tasks/shutdown.cpp tasks/sidecars.cpp tasks/task_container.cpp tasks/task_controller.cpp
    tasks/folders.cpp tasks/task_set.cpp
    volumes/archive_process.cpp volumes/cluster_volumes.cpp volumes/node_volumes.cpp volumes/path_probes.cpp
    volumes/volume_drivers.cpp
  LINK skep_async skep_model skep_endpoints skep_probes skep_health skep_images skep_netcheck skep_ports skep_drivers
    skep_volume_queues Boost::headers Threads::Threads
  PRIVATE_LINK skep_allocator skep_base skep_codec OpenSSL::Crypto nlohmann_json::nlohmann_json skep_sqlite skep_storage skep_transport
    PkgConfig::SKEP_MOUNT ZLIB::ZLIB ${SKEP_RE2})
target_compile_definitions(skep_agent PRIVATE SKEP_VERSION="${SKEP_VERSION}")

add_subdirectory(session)
