# lb-ipvs with the network drivers alone.
skep_guest_test(vm_ipvs 2300 python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/ipvs_test.py)
