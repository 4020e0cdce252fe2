"""One command swaps the balancer of two machines that boot, while clients connect. The choice outlasts a reboot.

SPDX-License-Identifier: Apache-2.0
"""
from harness import HTTPD, Matching
from machine_apps import push
from machines import PATIENCE_S, archive, laptop, patiently
from traffic import Load

OPEN_MAX = 2  # connections that are open at one moment, which is what a node's swap may break


def in_kernel(machine):
    return "ipvs" if "skep_ipvs" in machine.run("env PATH=/opt/skep/lib/skep/bundled nft list tables") else "ebpf"


def test_ebpf_is_swapped_for_ipvs_and_back_and_no_new_connection_fails(boot):
    pair = boot("debian12", "debian12")
    laptop.skep(f"machine add --timeout {PATIENCE_S}s --archive", archive(), *(one.address for one in pair), timeout_s=2 * PATIENCE_S)
    push(laptop, HTTPD)
    laptop.skep(f"service create --name web --replicas 2 -p 8080:80 {HTTPD}")
    assert [in_kernel(one) for one in pair] == ["ebpf", "ebpf"]
    with Load.connections(8080, 4, nodes=[1, 2]) as load:
        for name in "ipvs", "ebpf", "ipvs":
            assert laptop.skep("plugin balancer --monitor 1s", name) == Matching(f"2 nodes run the balancer lb-{name}")
            assert [in_kernel(one) for one in pair] == [name, name]
            load.wait_for(20)
    load.expect_no_failure("the published port", excused=lambda failure: failure.connected)
    assert len(load.failures) <= 3 * len(pair) * OPEN_MAX
    pair[1].reboot()
    patiently(lambda: in_kernel(pair[1]), "ipvs")
