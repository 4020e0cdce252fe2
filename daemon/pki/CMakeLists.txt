# Keys and certificates, and their files.
find_package(OpenSSL 3 REQUIRED)
skep_library(skep_pki SOURCES pki.cpp pki_store.cpp
  LINK skep_os skep_identity skep_model
  PRIVATE_LINK OpenSSL::Crypto skep_base)
