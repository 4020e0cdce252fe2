# lb-ebpf with the two network drivers, against a real kernel and with real traffic, in namespaces
# of its own.
skep_balancer_tests(forwarding overlays published_ports strangers virtual_ips)  # tests/endurance has the long ones

# The conformance kit gives each case a network of its own.
foreach(mode "" --in-process)
  add_test(NAME integration.lb_ebpf.conformance${mode} COMMAND skep-plugin-test $<TARGET_FILE:lb-ebpf> ${mode})
endforeach()
