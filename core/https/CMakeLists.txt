skep_library(skep_https SOURCES certificates.cpp names.cpp routes.cpp LINK skep_store skep_model)
