# Network check results, shared by the agent and the API. No I/O.
skep_library(skep_netcheck SOURCES drift_log.cpp view_digest.cpp LINK skep_endpoints skep_model)
