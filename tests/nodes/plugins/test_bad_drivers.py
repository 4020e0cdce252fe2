"""A third party's driver that fails costs only what uses it, and the SDK's promises hold. The drivers are named in skepd.toml.

SPDX-License-Identifier: Apache-2.0
"""
import hashlib
import json
import shutil

import pytest

from drivers import NULL_BALANCER, balancer, disk, kill_until_unhealthy, problems, state
from harness import BUSYBOX, DIR, HTTPD, SKEP, Matching, containing, eventually, node1, node2, node3, run, run_in
from traffic import OUTSIDE, converged, create, wrong_port

pytestmark = pytest.mark.endurance


def add_disk(node, *settings, pinned=False):
    file = disk()
    node.configure("plugins.fake-disk", f'path = "{file}"')
    if pinned:
        node.configure("plugins.fake-disk", f'sha256 = "{hashlib.sha256(file.read_bytes()).hexdigest()}"')
    node.configure("plugins.fake-disk.config", "\n".join(settings))
    node.restart()
    eventually(lambda: state(node, "fake-disk")["probe"]["state"], "ready")
    return file


def use_null_balancer(node, *others):
    node.configure("plugins.lb-null", f'path = "{shutil.copy(NULL_BALANCER, DIR + "/plugins")}"')
    node.reconfigure("balancers", ["lb-null", *others])
    node.restart()
    eventually(lambda: balancer(node), "lb-null")


def repeated_syns():
    names, counts = (line.split() for line in run_in(OUTSIDE, "grep ^TcpExt /proc/net/netstat").splitlines())
    return int(counts[names.index("TCPSynRetrans")])


def test_the_next_balancer_takes_over_from_one_that_keeps_dying(new_cluster, load):
    new_cluster(1)
    use_null_balancer(node1, "ebpf")
    create("web", "-p 8080:80")
    web = converged("web")
    kill_until_unhealthy(node1, "lb-null")
    eventually(lambda: balancer(node1), "lb-ebpf", within_s=10)
    eventually(lambda: wrong_port(8080, web), "")
    with load(8080, [node1]) as client:
        node1.skep("service update --force --update-order start-first web", timeout_s=25)  # the next regular start is in 30 s
    client.expect_no_failure("the port")


def test_an_update_waits_for_a_node_whose_rules_are_frozen(new_cluster, load):
    new_cluster(2)
    node2.configure("plugins.lb-ebpf", 'isolation = "process"')
    node2.reconfigure("balancers", ["ebpf"])
    node2.restart()
    create("web", f"-p 8080:80 --constraint node.hostname=={node1.name}")
    web = converged("web")
    eventually(lambda: wrong_port(8080, web), "")
    with load(8080, [node2]) as client:
        kill_until_unhealthy(node2, "lb-ebpf")
        eventually(problems, containing("lb-ebpf"))
        node1.skep("service update -d --force web")
        client.wait_for(300)
        assert [one["ID"] for one in node1.running("web")] == [web[0].id]
        eventually(problems, Matching(f"update of web is on hold: waiting for the balancer of {node2.name}"), within_s=10)
        node2.skep("plugin reload lb-ebpf")
        assert converged("web")[0].id != web[0].id
    client.expect_no_failure("the port")
    eventually(problems, "")


def test_published_ports_go_round_a_balancer_with_a_tunnel_of_its_own(new_cluster):
    new_cluster(3)
    use_null_balancer(node3)
    create("web", "--replicas 3 -p 8080:80")
    web = converged("web")
    assert {one.node for one in web} == {1, 2, 3}

    def lost_attempts():  # lb-ebpf hides them: it sends the repeated SYN to another task
        before = repeated_syns()
        return wrong_port(8080, [one for one in web if one.node != 3], [1, 2]) or repeated_syns() - before
    eventually(lost_attempts, 0, within_s=20)
    assert problems() == Matching(f"balancers have different tunnels: .* lb-null on {node3.name}")


def test_a_wrong_pin_is_a_problem_and_costs_the_node_only_that_driver(new_cluster):
    new_cluster(1)
    file = add_disk(node1, pinned=True)
    node1.skep(f"service create -d --name db --mount src=rows,dst=/rows,volume-driver=fake-disk {HTTPD}")
    container = node1.container("db")
    node1.exec(container, "echo kept >/rows/one")
    right = file.read_bytes()
    shutil.move(disk("2.0.0"), file)
    eventually(problems, Matching("won't load .* at its next start: plugin fake-disk: bad_hash"), within_s=20)
    run(f"{SKEP}d", "--check", "--config", node1.config, fails="plugin fake-disk: bad_hash")

    node1.restart()
    eventually(problems, Matching("needs attention: plugin fake-disk: bad_hash"))
    assert node1.exec(container, "cat /rows/one") == "kept"
    assert node1.docker(f"run --rm -v plain:/plain {BUSYBOX} echo runs") == "runs"
    node1.docker(f"run --rm -v rows:/rows {BUSYBOX} true", fails="fake-disk")

    node1.restart("crash")
    file.write_bytes(right)
    assert "plugin fake-disk is fake-disk 1.0.0" in run(f"{SKEP}d", "--check", "--config", node1.config)
    node1.skep("plugin reload")
    eventually(lambda: node1.exec("db.1", "cat /rows/one"), "kept")
    eventually(problems, "")


def test_a_playground_nodes_configuration_outlives_a_crash(node):
    node.configure("labels", 'disk = "ssd"')
    node.restart("crash")
    assert 'disk = "ssd"' in node.config.read_text()


@pytest.fixture
def with_disk(node):
    if "fake-disk" not in node.config.read_text():
        add_disk(node, "child = true")


def test_an_option_that_the_schema_refuses_does_not_reach_the_driver(node, with_disk):
    node.docker("volume create -d fake-disk -o sise=1m typo", fails="invalid option.*sise")
    assert not (node.folder / "data/plugins/fake-disk/typo").exists()
    node.docker("volume create -d fake-disk -o size=1m right")


def test_volume_inspect_shows_the_drivers_status_and_the_capacity(node, with_disk):
    node.docker("volume create -d fake-disk shown")
    assert json.loads(node.docker("volume inspect shown"))[0].get("Status") == {"Shelf": "top", "CapacityBytes": 4096}


@pytest.mark.parametrize("victim", ["helper", "skepd"])
def test_a_helpers_children_die_with_it(node, with_disk, victim):
    def children():
        return set(node.shell("grep -al 'slee[p].54321' /proc/[0-9]*/cmdline 2>/dev/null || true").split())
    before = eventually(children)
    if victim == "helper":
        node.run("kill -9", state(node, "fake-disk")["pid"])
    else:
        node.restart()
    eventually(lambda: children() & before, set(), within_s=5)


def test_a_task_tries_another_node_as_soon_as_one_is_full(new_cluster):
    new_cluster(2)
    add_disk(node1, "max_volumes = 0")
    add_disk(node2)
    node1.skep(f"service create -d --name ballast --replicas 2 --constraint node.hostname=={node2.name} {HTTPD}")
    eventually(node1.count_running, 2)
    node1.skep(f"service create -d --name db --restart-delay 0s --mount src=rows,dst=/rows,volume-driver=fake-disk {HTTPD}")
    node2.container("db")
    assert len(node1.tasks("db", "rejected")) == 1
