skep_library(skep_manager
  SOURCES assignments.cpp certificate_authority.cpp cluster_events.cpp dispatcher.cpp endpoint_feed.cpp
    failure_detector.cpp forwarder.cpp group_handlers.cpp leader_client.cpp manager.cpp members.cpp
    network_check.cpp node_limits.cpp peers.cpp queue.cpp raft_member.cpp recovery.cpp roster.cpp routes.cpp
    raft_senders.cpp session_items.cpp trust.cpp write_codec.cpp writes.cpp
  LINK skep_endpoints skep_identity skep_netcheck skep_planner skep_raft skep_raft_codec skep_store_codec skep_storage
    skep_transport skep_async skep_base)
