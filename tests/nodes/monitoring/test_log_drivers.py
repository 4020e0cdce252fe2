"""Log drivers on a real node, against systemd's journal, which also speaks syslog. test_logger.py has the hard cases.

SPDX-License-Identifier: Apache-2.0
"""
import os
import signal

import pytest

from harness import BUSYBOX, Matching, after, eventually, needs, node1, run

pytestmark = [pytest.mark.endurance, pytest.mark.cluster(1), needs("/lib/systemd/systemd-journald")]
STACK = """
version: "3.8"
services:
  file: &talker
    image: busybox:1.28.3
    command: sh -c 'trap "echo poked" USR1; echo out; echo err >&2; sleep 600 & while :; do wait; done'
    stop_signal: SIGKILL
    labels: {team.name: "a b"}
    environment: {STAGE: test}
    logging: {options: {tag: "{{.DaemonName}}/{{.ID}}", labels: team.name, env-regex: ^STA}}
  none:
    <<: *talker
    tty: true
    logging: {driver: none}
  journal:
    <<: *talker
    logging: {driver: journald, options: {tag: "{{.Name}}", labels: team.name}}
  syslog:
    <<: *talker
    logging:
      driver: syslog
      options: {tag: mine, syslog-address: "unixgram:///run/systemd/journal/dev-log", syslog-facility: local3}
  dead:
    <<: *talker
    logging: {driver: fluentd, options: {fluentd-address: "127.0.0.1:1", fluentd-async: "true"}}
"""


def journal(fields):
    return node1.shell(f"journalctl -q -D /run/log/journal/*.test -o cat {fields}")


@pytest.fixture(scope="module", autouse=True)
def stack():
    if not run("cat", "/etc/machine-id", check=False):
        pytest.skip("systemd-journald needs /etc/machine-id")
    node1.docker("stack deploy -c - logs", input=STACK)
    eventually(node1.count_running, 5)


def test_a_file_has_dockers_format_and_the_driver_none_has_no_file():
    short = node1.container("logs_file")[:12]
    eventually(lambda: node1.docker("logs --details", short), f"STAGE=test,tag=docker%2F{short},team.name=a%20b out")
    line = r'{"log":"out\n","stream":"stdout","attrs":{"STAGE":"test","tag":"docker/%s","team.name":"a b"},"time"' % short
    assert line in node1.shell(f"cat {node1.inspect(short)['LogPath']}")
    node1.docker("logs logs_none.1", fails="keeps no logs: its log driver is none")
    assert node1.docker("inspect -f '{{.HostConfig.LogConfig.Type}} {{.LogPath}}' logs_none.1") == "none"
    assert {"Type": "Log", "Name": "syslog"} in node1.get(f"/nodes/{node1.name}")["Description"]["Engine"]["Plugins"]


def test_a_server_that_is_down_is_shown_and_gets_everything_when_it_is_up():
    node1.wait_for_task("logs_dead", "log driver: can't send to fluentd at 127.0.0.1:1: Connection refused")
    node1.wait_for_task("logs_journal", "can't send to journald at /run/systemd/journal/socket")
    assert node1.docker("logs logs_dead.1") == "out"
    # In a namespace, journald leaves the kernel's log and its audit alone.
    node1.shell(r"""mkdir -p /run/systemd/journald@test.conf.d /run/systemd/journal
        printf "[Journal]\nStorage=volatile\n" >/run/systemd/journald@test.conf.d/test.conf
        RUNTIME_DIRECTORY=/run/systemd/journal /lib/systemd/systemd-journald test </dev/null >/dev/null 2>&1 &""")
    fields = node1.docker("ps -f name=logs_journal --format 'CONTAINER_ID={{.ID}} SYSLOG_IDENTIFIER={{.Names}}'")
    eventually(lambda: journal(f"{fields} 'TEAM_NAME=a b' PRIORITY=6"), "out")
    eventually(lambda: journal("SYSLOG_IDENTIFIER=mine SYSLOG_FACILITY=19 PRIORITY=3"), "err")
    node1.shell("systemd-cat sleep 600 </dev/null >/dev/null 2>&1 &")  # without an open stream it ends after 30 s of silence


@after(test_a_server_that_is_down_is_shown_and_gets_everything_when_it_is_up)
def test_lines_flow_without_skepd_and_the_error_is_withdrawn():
    container, skepd = node1.inspect("logs_journal.1"), node1.pid()
    os.kill(skepd, signal.SIGSTOP)
    try:
        node1.shell(f"kill -USR1 {container['State']['Pid']}")
        eventually(lambda: journal(f"CONTAINER_ID={container['Id'][:12]}"), Matching("^poked$"))
    finally:
        os.kill(skepd, signal.SIGCONT)
    eventually(lambda: node1.docker("service ps --format {{.Error}} logs_journal"), "")


@after(test_a_server_that_is_down_is_shown_and_gets_everything_when_it_is_up)
def test_the_cluster_has_a_default_driver():
    node1.skep("swarm update --log-driver nope", fails="no log driver named 'nope'")
    node1.skep("swarm update --log-driver journald --log-opt tag=default")
    node1.docker(f"service create -d --name default --restart-condition none {BUSYBOX} echo hello")
    node1.skep("swarm update --log-driver ''")
    eventually(lambda: journal("CONTAINER_TAG=default"), "hello")
    node1.docker("service rm default")


def test_no_forwarder_outlives_its_container():
    assert "skep-log-forw" in node1.shell("ps -e -o comm")
    node1.docker("stack rm logs")
    eventually(lambda: node1.docker("ps -aq"), "", within_s=10)
    assert "skep-log-forw" not in node1.shell("ps -e -o comm")
