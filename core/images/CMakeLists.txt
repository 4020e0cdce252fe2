skep_library(skep_images SOURCES removal.cpp LINK skep_model)
