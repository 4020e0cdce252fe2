skep_library(skep_update SOURCES conditions.cpp match.cpp rollback.cpp rolling.cpp slot_update.cpp standing.cpp
  LINK skep_allocator skep_health skep_orchestrator skep_scheduler skep_store skep_model)
