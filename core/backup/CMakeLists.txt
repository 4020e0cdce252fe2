skep_library(skep_backup SOURCES backups.cpp LINK skep_store skep_model)
