skep_library(skep_probes SOURCES survey.cpp withdrawals.cpp LINK skep_endpoints)
