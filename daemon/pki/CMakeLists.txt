# Keys and certificates, and their files.
find_package(OpenSSL 3 REQUIRED)
skep_library(skep_pki SOURCES pki.cpp pki_store.cpp token_digest.cpp x509.cpp
  LINK skep_os skep_identity skep_model OpenSSL::Crypto
  PRIVATE_LINK skep_base)
