find_package(spdlog REQUIRED)
find_library(SKEP_CCTZ cctz REQUIRED)
skep_library(skep_base SOURCES clock.cpp companion.cpp config.cpp folders.cpp link.cpp log.cpp random_ids.cpp sandbox.cpp
  time_zones.cpp
  LINK skep_os skep_model PRIVATE_LINK spdlog::spdlog ${SKEP_CCTZ})
if(CMAKE_CXX_FLAGS MATCHES "-fsanitize=")
  target_compile_definitions(skep_base PRIVATE SKEP_SANITIZED)
endif()
set(SKEP_HEADERS leader)
skep_library(skep_async SOURCES async/blocking_work.cpp async/disk_queue.cpp async/coroutine_group.cpp async/signal.cpp async/spawn.cpp
  LINK skep_model Threads::Threads PRIVATE_LINK skep_base)
