skep_library(skep_update SOURCES match.cpp rollback.cpp rolling.cpp
  LINK skep_allocator skep_orchestrator skep_scheduler skep_store skep_model)
