# lb-ebpf with the two network drivers, against a real kernel and with real traffic, in namespaces
# of its own.
foreach(name forwarding full_tables overlays published_ports repair strangers virtual_ips)
  add_test(NAME integration.lb_ebpf.${name} COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(integration.lb_ebpf.${name} PROPERTIES
    TIMEOUT 120 SKIP_RETURN_CODE 77 ENVIRONMENT SKEP_PLUGINS=${SKEP_PLUGIN_OUTPUT_DIRECTORY})
endforeach()

# The conformance kit gives each case a network of its own.
foreach(mode "" --in-process)
  add_test(NAME integration.lb_ebpf.conformance${mode}
    COMMAND sh -c [[if [ $(id -u) = 0 ]; then exec "$0" "$@"; fi; echo "SKIP: needs root"; exit 77]]
    $<TARGET_FILE:skep-plugin-test> $<TARGET_FILE:lb-ebpf> ${mode})
  set_tests_properties(integration.lb_ebpf.conformance${mode} PROPERTIES SKIP_RETURN_CODE 77)
endforeach()

foreach(name full_tables overlays repair strangers conformance--in-process)
  skep_tier(endurance integration.lb_ebpf.${name})
endforeach()
