# The only module that knows the plugin ABI.
find_package(nlohmann_json REQUIRED)
find_package(Boost 1.81 REQUIRED)

skep_generate(generate_clients.py)
skep_library(skep_drivers
  SOURCES plugin.cpp in_process.cpp supervisor.cpp driver_process.cpp restart_policy.cpp
    pending_call.cpp driver_setup.cpp config_view.cpp plugin_log.cpp plugin_metrics.cpp driver_set.cpp
    runtime_driver.cpp network_driver.cpp client.cpp
    volume_driver.cpp balancer_choice.cpp balancer_driver.cpp docker_plugins.cpp content_driver.cpp
  LINK skep_async skep_sdk skep_plugin_host_lib skep_model Boost::headers Threads::Threads
  PRIVATE_LINK skep_json_schema skep_base nlohmann_json::nlohmann_json)
