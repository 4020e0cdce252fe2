"""One request can't multiply a manager's work or memory (docs/inputs.md).

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import fcntl
import pathlib
import re
import signal

import pytest

from harness import BUSYBOX
from playground import pid_of, service_spec


@contextlib.contextmanager
def little_memory(node):
    """Meanwhile, skepd's resident memory must never grow by 32 MiB."""
    process = pathlib.Path(f"/proc/{pid_of(node.number, 'skepd')}")

    def peak_mib():
        return int(re.search(r"VmHWM:\s*(\d+)", (process / "status").read_text())[1]) // 1024

    (process / "clear_refs").write_text("5")  # resets the peak
    before = peak_mib()
    yield
    assert peak_mib() - before < 32


def refusal(node, method, path, body=None):
    status, answer = node.api.call(method, path, body)
    assert status >= 400
    return answer["message"]


def name_filters(values):
    return [f"--filter=name={value}" for value in values]


@pytest.mark.parametrize("command", ["ps", "network ls", "volume ls"])
def test_the_regular_expressions_of_a_request_share_one_bound(node, command):
    with little_memory(node):
        node.docker(command, *name_filters(rf"\pL{{400}}{n}" for n in range(40)), fails="too complex; use fewer")


@pytest.mark.parametrize("expression", [r"\pL" * 10_000, "x{0,1000}" * 200, r"\pL{100}"], ids=["parse", "expand", "match"])
def test_one_costly_expression_is_refused(node, expression):
    with little_memory(node):
        node.docker("network ls", *name_filters([expression]), fails="too complex")


def test_many_ordinary_filters_work(node):
    values = [*(f"other-{n}" for n in range(900)), *(rf"^web\.{n}\.[a-z]+$" for n in range(50)), "ngres", r"^h\pLst$"]
    assert node.docker("network ls --format {{.Name}}", *name_filters(values)).split() == ["host", "ingress"]


def test_the_number_of_filters_is_bounded(node):
    node.docker("service ls", *name_filters(range(2000)), fails="more than 1024 values")


def test_the_number_of_parameters_is_bounded(node):
    assert "more than 2048 parameters" in refusal(node, "GET", "/version?" + "a&" * 30_000)


@pytest.mark.parametrize("option", ["--placement-pref=spread=node.labels.a{}", "--constraint=node.labels.a!={}"])
def test_what_the_scheduler_does_for_each_node_is_bounded(node, option):
    node.docker("service create -d --replicas 0", *map(option.format, range(300)), BUSYBOX, fails=r"more than \d+ placement")


def test_a_template_pays_for_the_labels_that_it_formats(node):
    node.docker("service create -d --replicas 0 --label", "a=" + "x" * 100_000,
                "--env", 'A={{range 1000}}{{printf "%.0v" $}}{{end}}', BUSYBOX, fails="too many steps")


def test_a_deploy_does_not_copy_a_login_for_each_use_of_a_name(node):
    deploy = {"Services": [service_spec("a_b", 0)] * 1000, "RegistryAuth": {"a_b": "x" * 200_000}}
    with little_memory(node):
        assert "at most 256 services" in refusal(node, "POST", "/skep/v1/stacks/a/deploy", deploy)


def test_a_body_with_countless_values_is_not_built(node):
    spec = service_spec("mounts", 0)
    spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = [None] * 300_000
    with little_memory(node):
        assert "more than 100000 values" in refusal(node, "POST", "/services/create", spec)


def test_a_log_pattern_is_bounded_together_with_the_names_that_it_reads(node):
    command = f"run --rm -e {'ab' * 10_000}=1 --log-opt"
    node.docker(command, "env-regex=" + "[ab]{1000}" * 40, BUSYBOX, "true", fails="too large")
    node.docker(command, "env-regex=a[ab]{1000}c", BUSYBOX, "true", fails="too complex for these names")
    node.docker(command, "env-regex=^(APP|DB)_", BUSYBOX, "true")


def test_a_lease_on_a_containers_hosts_file_does_not_block_skepd(node):
    container = node.docker(f"run -d {BUSYBOX} sleep 600")
    node.docker("network create second")
    with open(node.folder / "data/containers" / container / "hosts") as hosts:  # as the container's root can
        fcntl.fcntl(hosts, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(hosts, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        node.docker("network connect second", container, timeout_s=20, fails="hosts: Resource temporarily unavailable")
    assert list(node.get(f"/containers/{container}/json")["NetworkSettings"]["Networks"]) == ["bridge"]
    assert node.docker("exec", container, "ls", "/sys/class/net").count("eth") == 1
    node.docker("network connect second", container)
    with open(hosts.name) as hosts:
        fcntl.fcntl(hosts, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(hosts, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        node.docker("network disconnect second", container, timeout_s=20)


def test_volumes_come_from_a_bounded_number_of_containers(node):
    node.docker(f"create --name source -v /data {BUSYBOX} true")
    node.docker("create", *["--volumes-from=source"] * 33, BUSYBOX, "true", fails="more than 32 containers")


def test_a_deploy_retries_its_services_a_bounded_number_of_times(node):
    def chain(step):
        names = {number: f"link{number}" for number in reversed(range(30))}
        return {"ResolveImage": "never", "Services": [
            service_spec(name, 0) | {"Labels": {"skep.depends-on": names[number + step]} if number + step in names else {}}
            for number, name in names.items()]}
    assert node.api.call("POST", "/skep/v1/stacks/chain/deploy", chain(1))[0] < 300
    assert "in several steps" in refusal(node, "POST", "/skep/v1/stacks/chain/deploy", chain(-1))
