set(SKEP_HEADERS leader)
skep_library(skep_manager
  SOURCES certificate_authority.cpp cluster_events.cpp group_handlers.cpp manager.cpp trust.cpp
    consensus/members.cpp consensus/peers.cpp consensus/raft_member.cpp consensus/raft_senders.cpp
    consensus/recovery.cpp consensus/roster.cpp dispatch/assignments.cpp dispatch/dispatcher.cpp
    dispatch/endpoint_feed.cpp dispatch/failure_detector.cpp dispatch/node_limits.cpp
    dispatch/pacer.cpp
    dispatch/session_items.cpp dispatch/tunnels.cpp writes/forwarder.cpp writes/leader_client.cpp writes/queue.cpp
    writes/write_codec.cpp writes/writes.cpp
  LINK skep_endpoints skep_identity skep_images skep_planner skep_raft skep_raft_codec skep_store_codec skep_persister
    skep_transport skep_async skep_base skep_no_daemon_features)
