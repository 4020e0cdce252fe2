# The files of the images that managers store, and their download from another node.
find_package(OpenSSL REQUIRED)
find_package(nlohmann_json REQUIRED)
skep_library(skep_image_store SOURCES image_download.cpp image_folders.cpp
  LINK skep_drivers skep_storage skep_transport skep_async skep_base
  PRIVATE_LINK skep_codec skep_os OpenSSL::Crypto nlohmann_json::nlohmann_json)
