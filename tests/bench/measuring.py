"""What the benchmarks add to tests/support/nodes/harness.py: exact waits, and rows of results.

`./dev bench` puts that folder into PYTHONPATH. SKEP_PLAYGROUND_DIR chooses the disk that is measured.

SPDX-License-Identifier: Apache-2.0
"""
import atexit
import functools
import os
import statistics
import sys
import time

from harness import POLL_S, TREE, Cluster, eventually, node1


def need_root():
    if os.geteuid() != 0:
        sys.exit("bench: the playground needs root")


def isolate():
    """Runs the benchmark again inside tests/support/isolated.sh. Whatever it leaves behind ends with those namespaces."""
    need_root()
    if os.getppid() != 1 or "SKEP_PLAYGROUND_DIR" not in os.environ:
        os.execv(TREE / "tests/support/isolated.sh", ["isolated.sh", sys.executable, *sys.argv])


def start_cluster(nodes, *options, managers=1, keep=False):
    """The playground is removed when the benchmark ends, unless `keep` is set."""
    need_root()
    if not keep:
        atexit.register(Cluster.remove)
    node1.promote(*Cluster(nodes, *options).nodes[1:managers])


def poll(probe, *wanted, every_s=POLL_S):
    """`eventually` with even pauses, which bound the error of a measured time."""
    return eventually(probe, *wanted, within_s=120, every_s=every_s)


def timed(action, is_done=lambda: True, every_s=POLL_S):
    """The seconds from the start of `action` until `is_done`."""
    begun = time.monotonic()
    action()
    poll(is_done, every_s=every_s)
    return time.monotonic() - begun


@functools.cache
def with_digest(image):
    """The image as clients deploy it. A bare tag would be pulled for every new task."""
    return image + "@" + node1.get(f"/distribution/{image}/json")["Descriptor"]["digest"]


def row(name, seconds, peer=None, factor=1e3):
    """Prints milliseconds, unless the values are not seconds and come with their own `factor`."""
    def spread(values):
        return f"{statistics.median(values) * factor:8.0f}  ({min(values) * factor:.0f}-{max(values) * factor:.0f})"
    ratio = f"{statistics.median(seconds) / statistics.median(peer):6.2f}" if peer else "     -"
    print(f"{name:38} {spread(seconds):>24} {spread(peer) if peer else '-':>24} {ratio}  n={len(seconds)}", flush=True)


def wait_until_idle(limit_s=30):
    """Keeps one measurement's cleanup (container deletion) out of the next."""
    def busy():
        with open("/proc/stat") as file:
            return sum(map(int, file.readline().split()[1:4]))
    window_s, most = 0.2, 0.15 * 0.2 * os.sysconf("SC_CLK_TCK") * os.cpu_count()
    limit = time.monotonic() + limit_s
    before = busy()
    while time.monotonic() < limit:
        time.sleep(window_s)
        now = busy()
        if now - before <= most:
            return
        before = now


def machine():
    return f"{os.cpu_count()} cores, load {' '.join(f'{x:.1f}' for x in os.getloadavg())}"
