"""Managers that are so slow that a TLS handshake takes three seconds.

Each skepd runs under a CPU quota. What a handshake costs depends on the machine and the build, so tests/support/fakes/tls
adds a fixed cost that outweighs it: each step takes the quota of a whole second.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import statistics
import time

import pytest

from harness import DIR, HTTPD, TREE, Engine, eventually

pytestmark = pytest.mark.endurance
LIBRARY = TREE / "out/build/tests/support/fakes/tls/skep_costly_tls.so"
QUOTA_MS, PERIOD_MS = 5, 100
STEP_MS = QUOTA_MS * 1000 // PERIOD_MS
PATIENCE_S = 240
KEPT_S = 30


@pytest.fixture
def quota():
    """`quota(node)` puts the node's skepd under the quota until the test ends."""
    root = pathlib.Path("/sys/fs/cgroup")
    if (root / "cpu/cpu.cfs_quota_us").exists():
        root, limits = root / "cpu", {"cpu.cfs_period_us": PERIOD_MS * 1000, "cpu.cfs_quota_us": QUOTA_MS * 1000}
    else:
        limits = {"cpu.max": f"{QUOTA_MS * 1000} {PERIOD_MS * 1000}"}
        try:
            (root / "cgroup.subtree_control").write_text("+cpu")
        except OSError as error:
            pytest.skip(f"it needs the cgroup controller cpu: {error}")

    def remove(group, home):
        for pid in (group / "cgroup.procs").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                (home / "cgroup.procs").write_text(pid)
        group.rmdir()

    def limit(node):
        group = root / f"slow-{node.name}"
        group.mkdir()
        ours = re.search(r"^\d+:(?:|(?:.*,)?cpu(?:,.*)?):/(.*)", pathlib.Path("/proc/self/cgroup").read_text(), re.M)[1]
        stack.callback(remove, group, root / ours)
        for name, value in limits.items():
            if not (group / name).exists():
                pytest.skip("it needs a kernel with CPU quotas")
            (group / name).write_text(str(value))
        (group / "cgroup.procs").write_text(str(node.pid()))

    with contextlib.ExitStack() as stack:
        yield limit


def restart_slowly(cluster, quota):
    """Starts all daemons again at their usual speed, but one at a time. They meet only when all are slow."""
    skepd = pathlib.Path(DIR) / "bin/skepd"
    library = shutil.copy(LIBRARY, skepd.parent)
    real = skepd.rename(skepd.with_suffix(".real"))
    skepd.write_text(f"""#!/bin/bash
        LD_PRELOAD={library} SKEP_TLS_STEP_MS={STEP_MS} SKEP_TLS_DURATIONS=${{2%/*}}/handshakes exec -a skepd {real} "$@"\n""")
    skepd.chmod(0o755)
    for node in cluster:
        node.playground("kill")
    for node in cluster:
        node.playground("start")
        os.kill(node.pid(), signal.SIGSTOP)
        quota(node)
        (node.folder / "handshakes").write_text("")
    for node in cluster:
        os.kill(node.pid(), signal.SIGCONT)


def metric(node, name):
    return int(re.search(rf"^{name} (\d+)", Engine(node.socket, 60).text("/metrics"), re.M)[1])


def agreed_term(cluster):
    """The term in which all managers know the leader, and have a session with it."""
    for node in cluster:
        assert metric(node, "skep_raft_has_leader") and metric(node, "skep_session_up"), f"{node} has no leader"
    terms = {metric(node, "skep_raft_term") for node in cluster}
    assert len(terms) == 1
    return terms.pop()


def test_managers_whose_handshakes_take_three_seconds_elect_a_leader_keep_it_and_take_a_deploy(new_cluster, quota, tmp_path):
    """With fixed timeouts they abandoned each handshake and began it again, and never had a leader."""
    cluster = new_cluster(3)
    cluster[1].promote(cluster[2], cluster[3])
    restart_slowly(cluster, quota)
    began = time.monotonic()
    term = eventually(lambda: agreed_term(cluster), within_s=PATIENCE_S, every_s=5)
    elected = time.monotonic()

    follower = next(node for node in cluster if not metric(node, "skep_raft_is_leader"))
    (tmp_path / "compose.yaml").write_text(f"services: {{web: {{image: '{HTTPD}', deploy: {{mode: global}}}}}}")
    follower.skep("stack deploy --detach -c", tmp_path / "compose.yaml", "shop")
    eventually(follower.count_running, 3, within_s=PATIENCE_S, every_s=2)
    deployed = time.monotonic()
    time.sleep(KEPT_S)
    assert agreed_term(cluster) == term

    handshakes = [float(one) for node in cluster for one in (node.folder / "handshakes").read_text().split()]
    print(f"a leader in term {term} after {elected - began:.0f} s, a deploy in {deployed - elected:.0f} s; handshakes: {sorted(handshakes)}")
    assert statistics.median(handshakes) >= 3
