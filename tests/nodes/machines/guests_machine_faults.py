"""`skep machine` with bad input, a link that dies, a bad version, autolock and volumes, on two guests.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib

import pytest

from harness import Matching, after, containing
from machine_apps import HTTPD, push
from machines import PATIENCE_S, archive, laptop, patiently

TARGETS = "admin@10.77.0.11 second"
UPGRADE = "machine upgrade --passphrase-file key.pub --archive"


@pytest.fixture(scope="module")
def pair(boot):
    """The first is reached with sudo, and its shell prints on the standard error. The second has an alias."""
    one, two = boot("debian12", "debian12")
    one.shell("chsh -s /bin/bash admin; echo 'echo swarm=yes >&2' >~admin/.bashrc")
    laptop.shell(f"printf 'Host second\nHostName {two.address}\n' >>ssh_config")
    return one, two


def add(targets=TARGETS, file=None, **options):
    return laptop.skep(f"machine add --timeout {PATIENCE_S}s {targets} --archive", file or archive(), timeout_s=2 * PATIENCE_S, **options)


@contextlib.contextmanager
def changed(machine, change, undo):
    machine.shell(change)
    try:
        yield
    finally:
        machine.shell(undo)


def small_archive(name, install="", architecture="amd64"):
    """An archive of another build, whose installer only runs this command."""
    laptop.shell(f"""mkdir -p skep; printf 'version=9\nlevel=99\narch={architecture}\nbuild={name}\n' >skep/release
        printf '#!/bin/sh -e\n{install}\ncp skep/release /opt/skep\n' >skep/install; chmod +x skep/install
        tar -czf {name} skep/release skep/install; sha256sum {name} >{name}.sha256""")
    return name


def test_bad_input_is_found_before_anything_changes(pair):
    one, two = pair
    add(f"visitor@{one.address} stranger@second", fails="visitor.*sudo without a password\nstranger.*refuses the login")
    add("second", small_archive("arm", architecture="arm64"), fails="no archive for its architecture, amd64")
    with changed(laptop, f"echo {two.address} $(cat key.pub) >known_hosts", "rm known_hosts"):
        add("second", fails="host key of second has changed")
    with changed(two, "hostname node1; date -s '3 days'; install -D /dev/null /var/lib/docker/swarm/state.json",
                 "hostname node2; date -s '3 days ago'; rm -r /var/lib/docker"):
        add(fails="second: it is called node1.*\nsecond: it is in a Docker Swarm.*\nsecond: its clock is . days ahead")
    with changed(one, "echo printf Welcome >>~admin/.bashrc", "sed -i /Welcome/d ~admin/.bashrc"):
        add(f"admin@{one.address}", fails="its login scripts print text")
    with changed(one, "ip rule add pref 9 sport 2377 blackhole", "ip rule del pref 9"):
        add(fails=f"second: it can't reach {one.address} on TCP 2377")
    assert one.run("ls -A /opt") == two.run("ls -A /opt") == ""


def test_a_link_that_dies_during_the_copy_leaves_nothing(pair):
    _, two = pair
    (laptop.home / "proxy").write_text("exec 3<>/dev/tcp/$1/22; cat <&3 & dd bs=1k count=2000 status=none >&3; kill $!")
    with changed(laptop, "echo ProxyCommand bash proxy %h >>ssh_config", "sed -i '$d' ssh_config"):
        add("second", fails="(?s)copying.*second: the connection was lost: run the command again")
    patiently(lambda: two.run("ls -A /opt"), "")


def test_a_second_run_finishes_the_cluster(pair):
    one, two = pair
    with changed(two, "ip rule add pref 9 dport 4789 blackhole", "ip rule del pref 9"):
        one.shell("mkdir -p /etc/ssl; echo roots >/etc/ssl/cert.pem")
        printed = add(fails="all have joined, but .* on UDP 4789")
    assert "second has no root certificates" in printed and printed.count("root certificates") == 1
    laptop.shell("rm -r .docker")
    add("second", fails="it is in another cluster")
    printed = add()
    assert "Nodes: 2, managers: 1" in printed and "copying" not in printed
    assert laptop.skep("node inspect -f {{.Spec.SSHTarget}} node1 node2").split() == TARGETS.split()


@after(test_a_second_run_finishes_the_cluster)
def test_an_upgrade_stops_at_a_bad_version_and_the_next_one_unlocks_the_manager(pair):
    one, _ = pair
    laptop.skep("swarm update --autolock")
    key = laptop.skep("swarm unlock-key -q")
    bad = small_archive("bad", "systemctl stop skepd; echo it is broken; false")
    laptop.skep(UPGRADE, bad, input="wrong", fails="need the unlock key")
    laptop.skep(UPGRADE, bad, input=key, fails="node2: it is broken\n.*go back.*\nRemaining nodes: node1")
    assert laptop.shell("head -c 13 skep-*.snapshot") == "skep snapshot"
    patiently(lambda: laptop.skep("status --all", check=False), Matching("(?s)node2 is down.*upgrade of skep isn't finished"))
    assert laptop.skep(UPGRADE, small_archive("good", "systemctl restart skepd"), input=key) == containing("node1: unlocking")
    assert "isn't finished" not in laptop.skep("status --all", check=False)
    laptop.skep("machine reboot", input=key, fails="node1: .*no quorum: .*--force")
    ending = one.boot_id()
    assert laptop.skep("machine reboot --force node1", input=key) == containing("node1: unlocking")
    one.wait_for_boot(after=ending)


@after(test_a_second_run_finishes_the_cluster)
def test_rm_takes_the_leader_out_but_abandons_no_volume_unasked(pair):
    one, two = pair
    laptop.skep("machine rm node1", fails="no manager afterwards: .* promote one")
    laptop.skep("node promote node2")
    patiently(lambda: laptop.skep("node ls"), containing("Reachable"))
    one.run("skep volume create precious")
    push(one, HTTPD)
    laptop.skep("service create --name agent --mode global --label skep.on-drain=stay --mount type=bind,src=/srv,dst=/srv", HTTPD)
    laptop.skep("service create --name web --replicas 2", HTTPD)
    laptop.skep("machine rm node1", fails=r"local volumes or writable bind mounts \(/srv, precious\)")
    one.skep("run -d --name alone", one.skep("service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} web"))
    laptop.skep("machine rm --abandon-volumes node1", fails=r"standalone containers \(alone\)")
    laptop.skep("machine rm --abandon-volumes --force node1")
    patiently(lambda: len(two.running("web")), 2)
    assert laptop.skep("node ls --format {{.Hostname}}") == "node2"
    assert "precious" in one.run("find /var/lib/skep")
    laptop.skep("machine rm node2", fails="the cluster ends")
    laptop.skep("machine rm --abandon-volumes --force node2")
    assert one.run("ls -A /opt") == two.run("ls -A /opt") == laptop.shell("find .docker -name meta.json") == ""
