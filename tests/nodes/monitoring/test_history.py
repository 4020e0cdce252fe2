"""The timeline and the charts' figures outlast restarts, the leader and damage. Each test goes on from the one before.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os

import pytest

from clocks import preload_clock, set_clock
from harness import BUSYBOX, Matching, after, all_nodes, eventually, node1, node2, node3

pytestmark = pytest.mark.cluster(3)
SHOP = f"""
services:
  app:
    image: {BUSYBOX}
    init: true
    command: sh -c "%s"
    deploy: {{update_config: {{monitor: 2s}}, restart_policy: {{delay: 1s}}}}
"""


def told(node):
    return node.skep("events --since 12h --until 0s")


def sentences(node):
    return [line.split("  ", 1)[1] for line in told(node).splitlines()]


def memory(node, span="hour"):
    history = node.get(f"/skep/v1/stats/history?service=shop_app&span={span}")
    return {time: used for time, used in zip(history["Times"], history["MemoryBytes"]) if used}, history["Missing"]


def test_what_the_leader_decided_outlives_it_and_every_restart():
    node1.skep("stack deploy -c - shop", input=SHOP % "sleep 9999")
    node1.skep("stack deploy -c - --message '<b>oops</b>' shop", input=SHOP % "exit 3", fails="rolled back")
    story = ("(?s)shop got revision 1.*Revision 1 of shop went well.*shop got revision 2 .*<b>oops</b>.*"
             r"shop_app crashed on node\d: exit code 3.*Revision 2 of shop failed: .*shop was rolled back to revision 1")
    assert told(node1) == Matching(story)
    node1.promote(node2, node3)
    eventually(lambda: told(node3), Matching(story))
    figures = eventually(lambda: memory(node2)[0])

    leader = node1.leader()
    heir = next(node for node in all_nodes() if node != leader)
    leader.playground("crash")
    eventually(lambda: told(heir), Matching(f"{story}.*{leader} fell silent"))
    assert memory(heir)[1] == [Matching(f"node {leader}")]
    leader.playground("start")
    eventually(lambda: told(leader), Matching(f"{story}.*skepd on {leader} stopped without warning.*{leader} fell silent.*is back"))
    assert sentences(leader).count("Revision 1 of shop went well.") == 1
    assert "/skep/v1/stacks/shop" in node1.skep("events --since 12h --until 0s --filter type=audit")
    assert "timeline" not in heir.docker("events --since 12h --until 0s")
    eventually(lambda: memory(heir)[1], [])
    assert figures.items() <= memory(heir)[0].items() and memory(heir, "weeks")[0]


@pytest.mark.endurance
@after(test_what_the_leader_decided_outlives_it_and_every_restart)
def test_a_damaged_file_is_replaced_and_the_timeline_comes_back_from_the_others():
    tasks = eventually(lambda: [task["ID"] for task in node1.running("shop_app")])
    node2.stop_skepd()
    (node2.folder / "data/history.db").write_bytes(os.urandom(100_000))
    node2.playground("start")
    eventually(lambda: node2.skep("events --since 12h --until 0s", check=False), Matching("Revision 2 of shop failed"))
    assert [task["ID"] for task in node1.running("shop_app")] == tasks
    assert f"skepd on {node2} stopped" not in told(node2)


@pytest.mark.endurance
@after(test_what_the_leader_decided_outlives_it_and_every_restart)
def test_a_clock_that_jumps_ahead_and_back_costs_no_history():
    preload_clock()
    follower = next(node for node in all_nodes() if node != node1.leader())
    set_clock(follower, 0)
    follower.restart()
    node1.wait_for_managers(3)

    def stored():
        lines = follower.skep("events --since 1 --until 0s --filter type=timeline --format json")
        return {json.loads(line)["Actor"]["ID"] for line in lines.splitlines()}
    before = stored()
    set_clock(follower, 30)
    assert before and before <= stored()
    set_clock(follower, 0)
    assert before <= stored()
