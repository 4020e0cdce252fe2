skep_library(skep_endpoints SOURCES index.cpp removed_services.cpp subsets.cpp table.cpp LINK skep_store PRIVATE_LINK skep_update)
