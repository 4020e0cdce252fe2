# Runs the conformance kit on the shipped drivers, against their real backends. tests/endurance runs
# it in process and on the other network drivers too, and the runtime driver's own test, which takes minutes.
#
# The kit checks the contract. These programs provide the environment (a private containerd,
# registry and network namespace) and check it for leaks afterwards.
skep_conformance_test(network_conformance network net-bridge process)
