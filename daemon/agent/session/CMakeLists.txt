# The node's session with the managers. A separate target, so that it can be tested without drivers.
skep_library(skep_session
  SOURCES session.cpp
          session_calls.cpp assignment_state.cpp
          tunnel_dialer.cpp
  LINK skep_async skep_transport skep_identity skep_raft skep_base skep_codec skep_model)
