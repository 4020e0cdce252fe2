skep_library(skep_planner
  SOURCES addresses.cpp data_paths.cpp file_requests.cpp deadlines.cpp evictions.cpp feature_level.cpp image_requests.cpp
          network_requests.cpp node_keys.cpp placement.cpp planner.cpp
          recovery.cpp requests.cpp restarts.cpp root_rotation.cpp services.cpp updates.cpp user_requests.cpp
          attachments.cpp volume_claims.cpp volume_leases.cpp volume_requests.cpp
          dependencies.cpp node_claims.cpp rollout_requests.cpp stack_plans.cpp stack_requests.cpp
  LINK skep_update skep_identity skep_orchestrator skep_scheduler skep_dispatcher skep_store_codec
       skep_allocator skep_store skep_model)
