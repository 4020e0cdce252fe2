skep_library(skep_status SOURCES exposure.cpp firewalls.cpp services.cpp status.cpp LINK skep_identity skep_update skep_orchestrator skep_store skep_model)
