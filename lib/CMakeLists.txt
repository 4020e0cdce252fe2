# What skep's own programs share on the host's side of the driver contract. No driver may include it.
#
# abi/ rejects incompatible changes of the contract, schema/ generates code from it, host/ loads drivers, conformance/
# tests them, and archive/ copies trees of files. Of core/ they use only its Result.
foreach(folder abi archive host schema conformance)
  add_subdirectory(${folder})
endforeach()
