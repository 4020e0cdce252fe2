"""A worker's answers harm neither its manager nor the client (docs/internals/inputs.md).

SPDX-License-Identifier: Apache-2.0
"""
import json
import select
import subprocess

import pytest

from fake_worker import HEARTBEAT, STATUS, FakeWorker, encode
from harness import BUSYBOX, DOCKER, Cluster, Lost, eventually

NESTED = b"[" * 130_000 + b"]" * 130_000


@pytest.fixture(scope="module")
def pair(shared):
    """A manager and a worker. Each runs a task of the service `greeter`."""
    cluster = Cluster(2)
    cluster[1].docker("swarm update --dispatcher-heartbeat 20s")
    cluster[1].docker(f"service create -d --name greeter --mode global {BUSYBOX} sh -c 'echo hello; sleep 1000'")
    eventually(lambda: len(cluster[1].tasks("greeter", "running")), 2)
    eventually(lambda: cluster[1].docker("service logs --raw greeter"), "hello\nhello")
    cluster[1].docker(f"exec greeter.{cluster[2].name} true")  # honest answers pass
    cluster[1].docker(f"container inspect greeter.{cluster[2].name}")
    return cluster


@pytest.fixture(scope="module")
def worker(pair):
    fake = FakeWorker(pair[2], pair[1])
    yield fake
    fake.close()


@pytest.mark.endurance
def test_a_worker_that_stalls_does_not_delay_the_logs_of_other_nodes(pair, worker):
    worker.body = None
    with subprocess.Popen([DOCKER, "-H", pair[1].host, "service", "logs", "--raw", "greeter"], stdout=subprocess.PIPE) as logs:
        select.select([logs.stdout], [], [], 40)
        logs.kill()
        assert logs.stdout.read() == b"hello\n"


def test_a_report_with_a_million_empty_entries_is_not_decoded(worker):
    report = {1: worker.session, 2: {1: b"t" * 16, 2: encode({12: b""}) * 1_000_000}}
    assert "more than 200000 parts" in worker.refusal(STATUS, report)


def test_a_report_can_not_repeat_one_task_without_end(worker):
    report = encode({1: worker.session}) + encode({2: {1: b"t" * 16, 2: b""}}) * 1000
    assert "of one task" in worker.refusal(STATUS, report)


def test_the_client_refuses_a_deeply_nested_answer(pair, worker):
    worker.body = b'{"Labels":%s,"Name":"x"}' % NESTED
    pair[1].skep(f"--node {pair[2].name} volume inspect x", fails="nested too deeply")


@pytest.mark.parametrize("command", ["volume inspect x", "volume inspect --format {{.Name}} x", "info"])
def test_a_worker_can_not_control_the_clients_terminal(pair, worker, command):
    worker.body = rb'{"Name":"a\u001b[2J\u009b2J\u00a9"}'
    assert "a\\u001b[2J\\u009b2J\u00a9" in pair[1].skep(f"--node {pair[2].name} {command}")


def test_statistics_of_the_wrong_type_are_not_counted(pair, worker):
    worker.body = b'{"greeter":[1,2]}'
    assert "malformed" in "".join(pair[1].get("/skep/v1/stats")["Missing"])


def test_a_worker_that_answers_net_check_with_nested_arrays_is_reported_as_faulty(pair, worker):
    worker.body = b'{"findings":[],"tables":%s}' % NESTED
    pair[1].skep("net check", fails=f"{pair[2].name} .*the node is faulty")
    assert pair[1].docker("node ls --format {{.Status}}") == "Ready\nReady"


@pytest.mark.parametrize("answer", [{"Id": "../containers/other"}, {"iD": "a" * 64}, {"Name": "/other"}, {"Image": "evil/image"}])
def test_a_worker_can_not_steer_a_client_to_another_container(pair, worker, answer):
    worker.body = json.dumps(answer).encode()
    slot = f"greeter.{pair[2].name}"
    task = pair[1].docker(f"service ps -q -f node={pair[2].name} greeter")
    for method, path in (("POST", f"{slot}/exec"), ("GET", f"{slot}/json"), ("GET", f"{task}/json")):
        with pytest.raises(Lost, match="isn't about this container"):
            pair[1].api.call(method, f"/containers/{path}")


def test_a_worker_gets_no_backup_by_claiming_the_volume(pair, worker):
    worker.body = b'{"Driver":"local"}'
    pair[1].skep("volume restore vault /dev/null", fails="no record of it there: choose a node")


def test_a_workers_trust_root_has_no_control_characters(worker):
    assert "aren't PEM text" in worker.refusal(HEARTBEAT, {1: worker.session, 2: {1: b"\x1b[2J"}})
