"""skep beside firewalls that drop forwarded packets, and beside Debian's ufw, firewalld and dockerd.

tests/support/nodes/firewalls.sh starts those programs, as it does for the walkthroughs.

SPDX-License-Identifier: Apache-2.0
"""
import json
import re
from subprocess import STDOUT

import pytest

from firewalls import IPTABLES, firewalls, needs_packages
from harness import BUSYBOX, HTTPD, SKEP, Matching, after, all_nodes, curl, eventually, node1, node2, node3, run_in
from traffic import OUTSIDE, OUTSIDE_ADDRESS

SERVER = f"{BUSYBOX} httpd -f -h /etc"
GATEWAY = f"{OUTSIDE_ADDRESS}:9999"
BLOCKED = r"curl: \((7|28)\)"  # a connection was rejected or dropped


def dockerd(command, *arguments):
    return node1.run(f"/usr/bin/docker -H unix:///run/dockerd.sock {command}", *arguments)


def start_containers(node):
    node.run("sysctl -qew net.bridge.bridge-nf-call-iptables=1")
    for network, names in (("app", ("client", "server")), ("other", ("stranger",))):
        node.skep("network create", network)
        for name in names:
            node.skep(f"run -d --name {name} --network {network} {SERVER}")


def reaches(client, container, host, within_s=10):
    return client(f"exec {container} sh -c", f"timeout {within_s} wget -qO /dev/null http://{host}/passwd; echo $?") == "0"


def forwards(node):
    """Whether containers reach the outside, and each other by name as those of a Compose project do."""
    return reaches(node.skep, "client", GATEWAY) and reaches(node.skep, "client", "server")


def assert_isolation(node):
    """Neither the other network nor a neighbour with a route reaches the server."""
    address = node.skep("exec server hostname -i")
    assert not reaches(node.skep, "stranger", address, 1)
    run_in(OUTSIDE, f"ip route replace {address} via {node.address}")
    curl("--max-time", 0.5, f"{address}/passwd", fails=BLOCKED)


def wait_for_repair(within_s=30):
    eventually(lambda: node1.skep("net check"), within_s=within_s)


def advice():
    return node1.skep("net check", check=False, stderr=STDOUT)


@needs_packages(*IPTABLES)
def test_containers_work_behind_a_firewall_or_net_check_says_what_to_do(new_cluster):
    """Regression: containers reached neither the outside nor each other, and `net check` found no difference."""
    new_cluster(1, "--no-cluster")
    firewalls("start_outside")
    start_containers(node1)
    # skep doesn't change a table that was written by hand.
    node1.run("nft", "add table inet mine; add chain inet mine forward { type filter hook forward priority 0; policy drop; }")
    assert advice() == Matching(r'inet mine forward drops .*: add the rules `iifname "sk\*" accept` and `oifname "sk\*" accept`')
    node1.run("nft", 'add rule inet mine forward iifname "sk*" accept; add rule inet mine forward oifname "sk*" accept')
    wait_for_repair()
    assert forwards(node1)

    firewalls("lay_packages 1 nft")
    node1.run("iptables-nft -P FORWARD DROP")
    node1.run("iptables-legacy -w -A FORWARD -p tcp --dport 8888 -j DROP")
    node1.run("iptables-legacy -w -A FORWARD -j REJECT")
    wait_for_repair()
    assert forwards(node1)
    assert_isolation(node1)
    # skep's rule comes after the operator's rules, and before the default.
    assert re.findall("DROP|skep|REJECT ", node1.run("iptables-legacy -w -S FORWARD")) == ["DROP", "skep", "REJECT "]


@pytest.mark.endurance
@needs_packages(*IPTABLES)
@after(test_containers_work_behind_a_firewall_or_net_check_says_what_to_do)
def test_the_default_policy_of_ip6tables_closes_a_published_port_too():
    firewalls("give_ipv6 1")
    node1.docker(f"run -d --hostname published -p 8080:80 {SERVER}")
    eventually(lambda: curl("http://[fd77::11]:8080/hostname"), "published", within_s=30)
    for program in ("ip6tables-nft", "ip6tables-legacy"):
        for rule in ("-A INPUT -p ipv6-icmp -j ACCEPT", "-A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT", "-P INPUT DROP"):
            node1.run(f"{program} -w {rule}")
    wait_for_repair()
    curl("--max-time", 1, "http://[fd77::11]:8080", fails=BLOCKED)
    for program in ("ip6tables-nft", "ip6tables-legacy"):
        node1.run(f"{program} -w -I INPUT -p tcp --dport 8080 -j ACCEPT")
    assert curl("http://[fd77::11]:8080/hostname") == "published"


@pytest.mark.endurance
@needs_packages(*IPTABLES)
@after(test_containers_work_behind_a_firewall_or_net_check_says_what_to_do)
def test_a_reload_is_repaired_and_a_failing_program_is_named():
    node1.run("mount --bind /bin/false /usr/sbin/xtables-legacy-multi")
    node1.run("iptables-nft -F")
    eventually(advice, Matching(r"can't change iptables-legacy \(.*\): install the package iptables"), within_s=30)
    node1.run("umount -l /usr/sbin/xtables-legacy-multi")  # a check may be running it
    wait_for_repair()
    assert forwards(node1)


def wait_until_all_works():
    """`net check` comes last, because the repair must come by itself."""
    for node in all_nodes():
        eventually(lambda: forwards(node))
        eventually(lambda: curl(f"{node.address}:8080"))
        eventually(lambda: node.skep(f"exec client timeout 1 wget -qO- http://{node.address}:8080"))
        assert_isolation(node)
    eventually(lambda: curl("http://[fd77::11]:8080") and curl("http://[fd77::12]:8080"))
    wait_for_repair(60)


def open_as_the_status_says(node):
    """The status has the command for the first node that closes the port."""
    (command,) = re.findall(f"8080/tcp of web is closed [a-z ]*on {node.name}.*?`(.*?)`", node1.skep("status", check=False))[:1]
    node.shell(command.replace("ufw", "/usr/bin/python3 /usr/sbin/ufw"))


def assert_docker_is_unchanged():
    eventually(lambda: reaches(dockerd, "theirs", GATEWAY, 1))
    eventually(lambda: curl(f"{node1.address}:7000/passwd"))
    assert reaches(node1.skep, "client", f"{node1.address}:7000")
    hidden = dockerd("exec hidden hostname -i")
    node1.run(f"curl -sSf http://{hidden}/passwd")
    assert not reaches(node1.skep, "client", hidden, 1)
    assert not reaches(dockerd, "theirs", node1.skep("exec server hostname -i"), 1)


@pytest.mark.endurance
@needs_packages(*IPTABLES, "dockerd", *(f"firewalls/{one}" for one in ("ufw", "firewalld", "python3-firewall", "python3-nftables")))
def test_ufw_firewalld_and_dockerd_start_reload_and_keep_what_they_protect(new_cluster):
    new_cluster(3)
    node1.skep(f"service create --name web --publish 8080:80 {HTTPD}")
    for node, backend in zip(all_nodes(), ("nft", "legacy", "nft")):
        firewalls(f"lay_packages {node.number} {backend}; give_ipv6 {node.number}")
        start_containers(node)
    firewalls("start_outside; start_ufw 1; start_dockerd 1; start_ufw 2; start_firewalld 3")
    firewalls(f"docker save {BUSYBOX} | dockerd 1 load")
    dockerd("network create compose")
    dockerd(f"run -d --restart always --stop-signal KILL --name theirs --network compose -p 7000:80 {SERVER}")
    dockerd(f"run -d --restart always --stop-signal KILL --name hidden {SERVER}")
    for node in all_nodes():
        curl("--max-time", 1, f"{node.address}:8080", fails=BLOCKED)
    curl("--max-time", 1, "http://[fd77::11]:8080", fails=BLOCKED)
    node1.skep(f"service create --publish 8081:80 {HTTPD}", fails="run `ufw allow 8081/tcp`")
    for node in all_nodes():
        open_as_the_status_says(node)
    wait_until_all_works()
    assert_docker_is_unchanged()

    # The node itself stays closed, and the operator's own rules apply.
    firewalls("in_background 1 private busybox httpd -f -p 6000 -h /etc")
    for host in (node1.address, "[fd77::11]"):
        eventually(lambda: node1.run(f"curl -sSf http://{host}:6000/passwd"))
        curl(f"http://{host}:6000/passwd", fails=BLOCKED)
    assert not reaches(node1.skep, "client", f"{node1.address}:6000", 1)
    firewalls(f"ufw 1 route deny to {OUTSIDE_ADDRESS}")
    assert not reaches(node1.skep, "client", GATEWAY, 1)
    firewalls(f"ufw 1 route delete deny to {OUTSIDE_ADDRESS}; ufw 1 deny 8080")
    firewalls("ufw 1 delete allow 8080/tcp")
    for host in (node1.address, "[fd77::11]"):
        curl("--max-time", 1, f"http://{host}:8080", fails=BLOCKED)
    open_as_the_status_says(node1)

    firewalls("ufw 1 reload; ufw 2 default reject routed; on 3 firewall-cmd -q --reload")
    wait_until_all_works()

    firewalls("stop_background 1 dockerd; start_dockerd 1")
    node2.shell("/lib/ufw/ufw-init flush-all && /lib/ufw/ufw-init start")
    firewalls("stop_background 3 firewalld; start_firewalld 3")
    wait_until_all_works()
    assert_docker_is_unchanged()

    # A firewalld that has died leaves its rules.
    node3.shell('kill -KILL "$(cat /run/firewalld.id)"')
    eventually(advice, Matching(r"can't change firewalld \(.*\): start it"))
    node3.run("sed -i s/^FirewallBackend=.*/FirewallBackend=iptables/ /etc/firewalld/firewalld.conf")
    node3.run("nft delete table inet firewalld")
    firewalls("start_firewalld 3")
    wait_until_all_works()


@pytest.mark.endurance
@needs_packages(*IPTABLES, "dockerd")
def test_a_stack_is_built_by_dockerd_and_runs_on_another_node(new_cluster):
    new_cluster(2)
    settings = json.dumps({"registry-mirrors": [f"http://{OUTSIDE_ADDRESS}:5000"], "insecure-registries": [f"{OUTSIDE_ADDRESS}:5000"]})
    firewalls(f"lay_packages 1 nft; start_dockerd 1 '{settings}'")
    node1.set_availability(node1, "drain")
    project = node1.folder / "built"
    project.mkdir()
    (project / "Dockerfile").write_text(
        "FROM busybox\nARG WORD\nENV WORD=$WORD\nCOPY text /\nCMD echo $WORD $(cat /text /empty); sleep 900\n")
    (project / "compose.yaml").write_text(
        "services: {a: {build: {args: [WORD=text]}, stop_signal: KILL, volumes: [./empty:/empty:ro]}}\n")
    (project / "empty").touch()

    def deploy(text, *flags):
        (project / "text").write_text(f"{text}\n")
        return node1.run(f"{SKEP} stack deploy -c {project}/compose.yaml --builder unix:///run/dockerd.sock", *flags, stderr=STDOUT)

    deploy("one")
    assert node1.skep("stack logs", cwd=project) == Matching(r"\| text one$")
    assert "Nothing to change" in deploy("one", "--build")
    assert "keep image built-a; --build builds it again" in deploy("two")
    deploy("two", "--build")
    assert node1.skep("stack logs", cwd=project) == Matching(r"\| text two$")
    deploy("three", "--build")
    deploy("four", "--build")
    assert len(node1.skep("image ls --cluster -q").split()) == 4  # each revision keeps its image
    node1.skep("stack rollback --to 1", cwd=project)
