# The node's session with the managers; a target of its own so that it is tested without drivers.
skep_library(skep_session
  SOURCES session.cpp
          assignment_state.cpp
          status_queue.cpp
  LINK skep_async skep_transport skep_identity skep_raft skep_base skep_codec skep_model)
