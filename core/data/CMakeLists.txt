# The files about operations need the scheduler, so they are a part of skep_planner.
skep_library(skep_data SOURCES adopt.cpp bound_paths.cpp changes.cpp check.cpp early.cpp elsewhere.cpp fences.cpp marks.cpp owners.cpp prunes.cpp usage.cpp
    where.cpp
  LINK skep_store)
