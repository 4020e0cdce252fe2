skep_library(skep_endpoints SOURCES index.cpp subsets.cpp table.cpp LINK skep_store PRIVATE_LINK skep_update)
