"""Logs and statistics of services on two nodes, at the manager. Numbers name public reports about Docker.

SPDX-License-Identifier: Apache-2.0
"""
import time
from subprocess import PIPE, STDOUT

import pytest

from harness import BUSYBOX, DOCKER, Matching, after, background, containing, eventually, node1, node2
from traffic import converged

pytestmark = pytest.mark.cluster(2)
ON_MANAGER, ON_WORKER = "--constraint node.role==manager", "--constraint node.role==worker"
FOLLOW = (DOCKER, "-H", node1.host, "service", "logs", "--follow")


def create(name, options, script):
    node1.docker(f"service create -d --name {name} --restart-condition none --stop-signal KILL {options} {BUSYBOX} sh -c", script)


def logs(arguments, **options):
    return node1.docker(f"service logs {arguments}", **options)


def say(node, line):
    node.exec(node.container("talk"), f"echo {line} >/proc/1/fd/1")


@pytest.fixture(scope="module", autouse=True)
def talk():
    create("talk", "--replicas 2 --replicas-max-per-node 1", "exec sleep 600")
    converged("talk")


def test_lines_come_in_order_of_time():
    assert logs("talk") == ""  # moby 38640
    say(node1, "a")
    say(node2, "b")
    eventually(lambda: logs("--raw talk"), "a\nb")
    between = time.time()
    say(node1, "c")
    say(node2, "d")
    eventually(lambda: logs("--raw talk"), "a\nb\nc\nd")
    assert logs("--raw --tail 1 talk") == logs(f"--raw --since {between:.9f} talk") == "c\nd"
    assert logs("--timestamps talk") == Matching(rf"^20[-\dT:.]{{27}}Z talk\.[12]\.\w{{12}}@{node2.name}    \| d$")
    for option in ("--timestamps", "--no-resolve", "--no-task-ids", "--no-trunc"):
        assert node1.skep(f"service logs {option} talk") == logs(f"{option} talk")


def test_an_ended_task_has_logs_and_following_them_ends():
    create("crash", ON_WORKER, 'echo starting; echo "no such file" >&2; exit 3')
    create("terminal", f"{ON_WORKER} --tty --mode global", 'printf "no newline"')
    task = eventually(lambda: node1.tasks("crash", "failed"))[0]["ID"][:12]
    eventually(lambda: logs(task, stderr=STDOUT), Matching(r"\| no such file$"))
    assert logs(f"--raw --follow {task}") == "starting"  # moby 36626
    assert node1.skep("service ps crash", stderr=STDOUT) == Matching("^  no such file$")
    assert node2.docker("stats --no-stream --format {{.PIDs}}", node2.docker("ps -aqf name=crash")) == "0"
    eventually(lambda: logs("--raw terminal"), "no newline")
    assert node1.skep("service logs terminal") == Matching(rf"^terminal\.0\.\w{{12}}@{node2.name}    \| no newline$")


def test_a_search_ignores_case_in_any_script_and_shows_each_tasks_lines_around_a_match():
    create("search", "--replicas 2 --replicas-max-per-node 1 --env S={{.Task.Slot}}",
           r"for line in 1 2 Ü 4 ü 6 7 8 '\377ОШИБКА Ü' 10 11; do printf "'"$S:$line\\n"; done')
    eventually(lambda: len(logs("--raw search").split("\n")), 22)
    assert node1.skep("service logs --raw --grep 1:\ufffdошибка search") == "1:\ufffdОШИБКА Ü"
    found = node1.skep("service logs --no-task-ids --grep ü -C 1 search").split("\n")
    for slot in "12":
        own = [line.split("| ")[1].removeprefix(f"{slot}:") for line in found if line.startswith(f"search.{slot}@")]
        assert own == ["2", "Ü", "4", "ü", "6", "--", "8", "\ufffdОШИБКА Ü", "10"]
    assert node1.skep("service logs --grep .* search") == ""
    node1.skep("service logs -C 1 search", fails="needs --grep")
    node1.skep("service logs --grep ü -C 1001 search", fails="at most 1000")
    node1.skep("service logs search --grep", "\udcff", fails="isn't UTF-8")


def test_top_and_stats_show_a_busy_task():
    create("busy", f"{ON_MANAGER} --limit-cpu 0.1 --limit-memory 64M", "while :; do :; done")
    busy = converged("busy")[0].hostname
    assert node1.docker("top", busy) == Matching(r"^root +\d+ .* sh -c while :; do :; done$")
    for options in ("-eo pid,comm", "a", "-ef --forest"):
        assert len(node1.docker(f"top {busy} {options}").splitlines()) == 2
    node1.docker(f"top {busy} --nonsense", fails="ps printed no column PID")
    eventually(lambda: node1.docker("stats --no-stream --format '{{.CPUPerc}} {{.MemUsage}} {{.PIDs}}'", busy),
               Matching(r"^[1-9]\d?\.\d+% .*iB / 64MiB 1$"))
    with background("curl", "-sN", "--unix-socket", node1.socket, f"http://skep/containers/{busy}/stats", stdout=PIPE) as stream:
        assert b'"networks":{"eth0":{"rx_bytes"' in stream.stdout.readline()
    assert node1.skep("stats --no-stream --format '{{.Name}} {{.Tasks}} {{.Nodes}} {{.PIDs}}' talk") == "talk 2 2 2"


def test_a_follower_gets_later_tasks_also_on_another_node(tmp_path):
    output, errors = tmp_path / "output", tmp_path / "errors"
    create("later", ON_MANAGER + " --env NODE={{.Node.Hostname}}", 'echo "hello from $NODE"; exec sleep 600')
    with background(*FOLLOW, "later", output=output, errors=errors) as follower:
        eventually(output.read_text, containing(f"hello from {node1.name}"))
        node1.docker("service update -d --force --constraint-rm node.role==manager --constraint-add node.role==worker later")
        eventually(output.read_text, containing(f"@{node2.name}    | hello from {node2.name}"))
        node1.docker("service rm later")
        assert follower.wait(60) == 0
    assert (output.read_text().count("\n"), errors.read_text()) == (2, "")


@pytest.mark.endurance
@after(test_lines_come_in_order_of_time)
def test_a_node_that_is_down_is_named_and_a_follower_outlasts_its_restart(tmp_path):
    """moby 37336, 33183"""
    output, errors = tmp_path / "output", tmp_path / "errors"
    pid = node2.inspect(node2.container("talk"))["State"]["Pid"]
    with background(*FOLLOW, "--tail=1", "--raw", "talk", output=output, errors=errors) as follower:
        eventually(output.read_text, "c\nd\n")
        node2.playground("kill")
        eventually(errors.read_text, containing("skep: the logs are incomplete: "))
        assert logs("talk", fails=f"the logs are incomplete: .*{node2.name}") == Matching(r"\| c$")
        say(node1, "e")
        eventually(output.read_text, "c\nd\ne\n")
        node2.shell(f"echo f >/proc/{pid}/fd/1")
        node2.playground("start")
        eventually(output.read_text, "c\nd\ne\nf\n")
        node1.docker("service rm talk")
        assert follower.wait(60) == 0
