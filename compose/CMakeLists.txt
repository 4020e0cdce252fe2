# Compose files: reading them, and their meaning on a cluster. No I/O. libyaml is in yaml.cpp.
link_libraries(fmt::fmt)
find_package(nlohmann_json REQUIRED)
find_library(SKEP_YAML yaml REQUIRED)
set(SKEP_HEADERS json)
skep_library(skep_compose
  SOURCES groups.cpp json.cpp tree.cpp yaml.cpp variables.cpp schema.cpp short_forms.cpp load.cpp relative_binds.cpp
    fields.cpp folder_trees.cpp translate.cpp container_keys.cpp network_keys.cpp storage_keys.cpp export.cpp written_for.cpp places.cpp
  LINK skep_model PRIVATE_LINK nlohmann_json::nlohmann_json ${SKEP_YAML})
