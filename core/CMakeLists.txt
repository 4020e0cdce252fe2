# The pure decision logic. Folders that are always linked together share a target, which compiles faster.
link_libraries(fmt::fmt)
if(SKEP_COVERAGE)
  add_compile_options(-fprofile-instr-generate -fcoverage-mapping)
endif()

skep_library(skep_feature_level SOURCES model/feature_level.cpp)
skep_library(skep_model
  SOURCES
    base/address.cpp base/base64.cpp base/ids.cpp base/printable.cpp base/result.cpp base/text.cpp base/time_text.cpp
    base/units.cpp
    templates/functions.cpp templates/syntax.cpp templates/template.cpp templates/value.cpp
    model/objects.cpp model/rollout.cpp
    rules/allowed_clients.cpp rules/constraint.cpp rules/docker_paths.cpp rules/files.cpp rules/generic_resources.cpp
    rules/host_grants.cpp rules/image_reference.cpp rules/local_volumes.cpp rules/log_drivers.cpp rules/modes.cpp
    rules/mounts.cpp rules/network_attachments.cpp rules/networks.cpp rules/roles.cpp rules/service_warnings.cpp
    rules/task_templates.cpp rules/validate.cpp rules/volume_steps.cpp
  LINK skep_feature_level)

foreach(module model/codec raft store allocator orchestrator scheduler dispatcher identity update endpoints probes health images status planner)
  add_subdirectory(${module})
endforeach()
