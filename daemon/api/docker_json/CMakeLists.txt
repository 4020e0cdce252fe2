# Docker's JSON, both ways. It uses no Asio and no Beast.
find_package(nlohmann_json REQUIRED)
# Printing long lists takes a quarter less time with the optimiser of the core (`./dev bench api`).
if(SKEP_OPTIMIZE)
  set(SKEP_HEADERS store)
endif()
skep_library(skep_docker_json
  SOURCES field_table.cpp cluster_volume.cpp difference.cpp endpoint.cpp file.cpp mounts.cpp network.cpp node.cpp requests.cpp
    service.cpp stack.cpp swarm.cpp task.cpp task_template.cpp unsupported.cpp standalone_container.cpp
  LINK skep_model PRIVATE_LINK nlohmann_json::nlohmann_json)
