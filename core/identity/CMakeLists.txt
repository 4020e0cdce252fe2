skep_library(skep_identity SOURCES access.cpp expiry.cpp renewal.cpp rotation.cpp token.cpp LINK skep_model)
