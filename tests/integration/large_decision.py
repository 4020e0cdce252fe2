"""Kills the leader while it places 20 000 tasks on 200 light agents. The next one must finish the work.

Each slot starts exactly once, no task is stopped, and no node is evicted. Then all agents go down together and
return, and keep their tasks.

SPDX-License-Identifier: Apache-2.0
"""
import os
import signal
import subprocess
import time

import playground
from fleet import Fleet, expiries

AGENTS, TASKS = 200, 20_000


def docker(node, *words):
    return subprocess.check_output(["docker", "-H", f"unix://{playground.folder(node)}/skep.sock", *words], text=True)


def all_agents_are(state):
    return docker(3, "node", "ls", "--filter=role=worker", "--format={{.Status}}").split() == [state] * AGENTS


fleet = Fleet(playground.NODES, managers=playground.NODES)
fleet.join(AGENTS)
assert fleet.manager_status(1, 1).get("Leader")
leader = playground.pid_of(1, "skepd")

docker(1, "service", "create", "--detach", "--no-resolve-image", "--name=large", f"--replicas={TASKS}", "httpd:2.4.34")
fleet.until(lambda: fleet.ask().tasks)
os.kill(leader, signal.SIGKILL)
killed_at_ns = time.time_ns()

fleet.reach(synced=AGENTS, running=TASKS)
assert docker(2, "service", "ls", "--format={{.Replicas}}").split() == [f"{TASKS}/{TASKS}"]
assert all_agents_are("Ready")

# The old leader's own lease began with those of the agents. Once it has run out, theirs would have too.
fleet.until(lambda: docker(2, "node", "inspect", "--format={{.Status.State}}", fleet.ids[1]).strip() == "down")
assert expiries(2) + expiries(3) == 1
seen = fleet.ask("slots")
assert (seen.slots, seen.tasks, seen.started, seen.stopped) == (TASKS, TASKS, TASKS, 0), seen
assert seen.placed_at_ns > killed_at_ns, "the decision was complete before the leader died"

fleet.deadline = time.monotonic() + 90
fleet.process.send_signal(signal.SIGSTOP)
try:
    fleet.until(lambda: all_agents_are("Down"))
    assert "its tasks wait up to 5 min" in playground.engine(2).text("/skep/v1/status")
finally:
    fleet.process.send_signal(signal.SIGCONT)
fleet.until(lambda: all_agents_are("Ready"))
fleet.reach(synced=AGENTS, running=TASKS)
assert (fleet.counts.started, fleet.counts.stopped) == (TASKS, 0), fleet.counts
fleet.close()
