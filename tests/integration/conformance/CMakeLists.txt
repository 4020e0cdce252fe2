# Runs the conformance kit on the shipped drivers, against their real backends. One case compares the replies of both
# modes; tests/endurance runs all cases in process, and the runtime, which takes minutes.
#
# The kit checks the contract. These programs provide the environment (a private containerd, registry and network
# namespace) and check it for leaks afterwards.
skep_conformance_test(network_conformance network net-bridge process)
skep_conformance_test(overlay_conformance network net-vxlan process)
