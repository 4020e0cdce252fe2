skep_library(skep_model SOURCES address.cpp network_attachments.cpp base64.cpp constraint.cpp units.cpp files.cpp ids.cpp image_reference.cpp mounts.cpp
  modes.cpp networks.cpp objects.cpp printable.cpp result.cpp time_text.cpp validate.cpp
  words.cpp
  templates/template.cpp templates/value.cpp templates/functions.cpp templates/syntax.cpp task_templates.cpp
  local_volumes.cpp volume_steps.cpp log_drivers.cpp
  allowed_clients.cpp generic_resources.cpp host_grants.cpp
  docker_paths.cpp roles.cpp rollout.cpp service_warnings.cpp)
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/codec/CMakeLists.txt)
  add_subdirectory(codec)
endif()

skep_library(skep_feature_level SOURCES feature_level.cpp)
target_link_libraries(skep_model PUBLIC skep_feature_level)
