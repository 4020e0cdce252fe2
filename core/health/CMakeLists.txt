skep_library(skep_health SOURCES health.cpp LINK skep_model)
