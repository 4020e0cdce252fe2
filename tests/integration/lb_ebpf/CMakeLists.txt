# lb-ebpf with the two network drivers, against a real kernel and with real traffic, in namespaces
# of its own.
skep_balancer_tests(forwarding published_ports virtual_ips)  # tests/endurance has the others

# The conformance kit gives each case a network of its own.
add_test(NAME integration.lb_ebpf.conformance COMMAND skep-plugin-test $<TARGET_FILE:lb-ebpf>)
