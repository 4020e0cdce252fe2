# lb-ebpf with the two network drivers, against a real kernel and with real traffic, in namespaces of its own.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
foreach(name forwarding full_tables overlays published_ports repair strangers virtual_ips)
  add_test(NAME integration.lb_ebpf.${name}
    COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(integration.lb_ebpf.${name} PROPERTIES
    TIMEOUT 120 SKIP_RETURN_CODE 77 ENVIRONMENT SKEP_PLUGINS=${SKEP_PLUGIN_OUTPUT_DIRECTORY})
endforeach()

# The conformance kit gives each case a network of its own.
foreach(mode "" --in-process)
  add_test(NAME integration.lb_ebpf.conformance${mode} COMMAND skep-plugin-test $<TARGET_FILE:lb-ebpf> ${mode})
endforeach()
