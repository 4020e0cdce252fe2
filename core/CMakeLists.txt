# The pure decision logic. Folders that are always linked together share a target, which compiles faster.
link_libraries(fmt::fmt)
set(Boost_USE_STATIC_LIBS ON)  # a machine needs no Boost
find_package(Boost 1.81 REQUIRED COMPONENTS url)
if(SKEP_COVERAGE)
  add_compile_options(-fprofile-instr-generate -fcoverage-mapping)
endif()

skep_library(skep_feature_level SOURCES model/feature_level.cpp)
skep_library(skep_no_feature_rules SOURCES no_features.cpp)
skep_library(skep_model
  SOURCES
    base/address.cpp base/base64.cpp base/ids.cpp base/printable.cpp base/result.cpp base/text.cpp base/time_text.cpp
    base/schedule.cpp base/text_file.cpp base/units.cpp base/url.cpp base/variables_file.cpp
    templates/functions.cpp templates/syntax.cpp templates/template.cpp templates/value.cpp
    model/objects.cpp model/rollout.cpp model/task_conditions.cpp
    rules/allowed_clients.cpp rules/constraint.cpp rules/docker_paths.cpp rules/features.cpp rules/files.cpp rules/generic_resources.cpp
    rules/host_grants.cpp rules/image_reference.cpp rules/local_volumes.cpp rules/log_drivers.cpp rules/modes.cpp
    rules/mounts.cpp rules/network_attachments.cpp rules/networks.cpp rules/platforms.cpp rules/plugins.cpp
    rules/redaction.cpp rules/roles.cpp rules/scopes.cpp rules/service_warnings.cpp rules/serving.cpp rules/system_objects.cpp
    rules/task_templates.cpp rules/ties.cpp rules/validate.cpp rules/volume_steps.cpp
  LINK skep_feature_level skep_no_feature_rules PRIVATE_LINK Boost::url)
if(SKEP_CLIENT)
  return()
endif()

add_subdirectory(model/codec)
add_subdirectory(raft)
set(SKEP_HEADERS store)
foreach(module store data allocator orchestrator scheduler dispatcher identity update endpoints probes health images status)
  add_subdirectory(${module})
endforeach()

skep_library(skep_planner
  SOURCES
    requests/feature_level.cpp requests/file_requests.cpp requests/image_requests.cpp requests/network_requests.cpp
    requests/job_requests.cpp requests/joins.cpp requests/node_claims.cpp requests/recovery.cpp requests/requests.cpp requests/rollout_requests.cpp
    requests/deploys.cpp requests/stack_plans.cpp requests/stack_requests.cpp requests/stack_rights.cpp requests/system_jobs.cpp requests/user_requests.cpp requests/volume_requests.cpp
    planner/addresses.cpp planner/data_paths.cpp planner/deadlines.cpp planner/dependencies.cpp planner/deploys.cpp planner/evictions.cpp
    planner/feature_level.cpp planner/log_nodes.cpp planner/node_keys.cpp planner/placement.cpp planner/planner.cpp
    planner/restarts.cpp
    planner/groups.cpp planner/root_rotation.cpp planner/schedules.cpp planner/services.cpp planner/updates.cpp
    planner/volumes/attachments.cpp planner/volumes/claims.cpp planner/volumes/operations.cpp planner/volumes/records.cpp
    data/actions.cpp data/holds.cpp data/left_data.cpp data/moves.cpp data/new_mounts.cpp data/replicas.cpp data/operations.cpp
  LINK skep_update skep_identity skep_orchestrator skep_scheduler skep_dispatcher skep_store_codec
       skep_allocator skep_data skep_store skep_model)
