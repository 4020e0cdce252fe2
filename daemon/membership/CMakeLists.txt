find_package(OpenSSL REQUIRED)
find_package(nlohmann_json REQUIRED)
skep_library(skep_membership SOURCES address_book.cpp advertise.cpp former_managers.cpp keyring.cpp
    lifecycle.cpp log_health.cpp manager_host.cpp node.cpp
    node_control.cpp node_session.cpp plugin_configs.cpp reconcile_loop.cpp recovery.cpp
    role_keeper.cpp spare_file.cpp state.cpp state_copy.cpp swarm_lock.cpp task_host.cpp
    stored_images.cpp image_pull.cpp held_plugins.cpp installed_plugins.cpp start_check.cpp
  LINK skep_image_store skep_manager skep_agent skep_dns_client skep_session skep_drivers skep_transport skep_async skep_base
  PRIVATE_LINK skep_codec OpenSSL::Crypto nlohmann_json::nlohmann_json)
