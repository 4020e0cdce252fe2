skep_library(skep_https SOURCES certificates.cpp haproxy.cpp names.cpp routes.cpp LINK skep_store skep_model)
