skep_library(skep_allocator SOURCES capacity.cpp networks.cpp number_pool.cpp ports.cpp LINK skep_store skep_model
  PRIVATE_LINK skep_codec)
