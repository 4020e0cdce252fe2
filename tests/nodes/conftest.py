"""The fixtures of the tests on real nodes: a cluster, a node and a load.

A test that only uses a cluster takes `cluster` or `node`. The tests of a file share that cluster, so each gives its
objects names of its own. A test that damages nodes, or needs another shape, calls `new_cluster`. One playground is up
at a time. A failed test prints the end of each node's log. `./dev nodes -k WORDS` runs tests by their names.

A file whose tests build on the same services has the mark `cluster` instead, and uses `node1`, `node2` and so on. Its
tests that do lasting damage come last. pytest.ini explains the marks.

pytest collects soak_*.py, release_*.py and guests_*.py only by name, for `./dev soak` and `./dev test --release`.

SPDX-License-Identifier: Apache-2.0
"""
import inspect
import os
import random
import shutil

import pytest

pytest.register_assert_rewrite("backups", "chaos", "drivers", "encrypted", "harness", "machines", "projects", "promises", "samples", "standbys", "traffic", "volume_files")
import machines
from harness import DOCKER, MISSING, Cluster, log_tails, missing
from traffic import Load

USED_SEED = pytest.StashKey()
failed_tests = set()  # their functions


def pytest_addoption(parser):
    parser.addoption("--seed", type=int, default=os.environ.get("SKEP_SEED") or random.randrange(10**9),
                     help="repeats the choices of a random test, but not their timing")
    parser.addoption("--rounds", type=int, help="how many faults a random test causes")
    parser.addoption("--seconds", type=int, help="the length of the soaks `data`, `mesh`, `networks` and `nodes`")
    parser.addoption("--fault-every", type=int, default=60, help="seconds from one fault to the next in the soak `nodes`")
    parser.addoption("--rate", type=int, default=400, help="connections a second in the soak `mesh`")
    parser.addoption("--syns", type=int, default=1_000_000, help="the size of the flood in test_flood.py")


@pytest.fixture
def option(pytestconfig):
    """The options of the command line."""
    return pytestconfig.option


@pytest.fixture
def seed(pytestconfig):
    return pytestconfig.stash.setdefault(USED_SEED, pytestconfig.option.seed)


@pytest.fixture(scope="module")
def shared():
    """The cluster that the tests of this file share, by its number of nodes. It has at most one entry."""
    if os.geteuid() != 0:
        pytest.skip("the playground needs root")
    if not shutil.which(DOCKER):
        pytest.skip(missing("docker"))
    yield {}
    Cluster.remove()


@pytest.fixture(scope="module", autouse=True)
def marked_cluster(request):
    if mark := request.node.get_closest_marker("cluster"):
        request.getfixturevalue("shared")
        Cluster(*mark.args)


@pytest.fixture(scope="module")
def started_tests():
    return set()


@pytest.fixture(autouse=True)
def earlier_tests(request, started_tests):
    """Runs the tests that `@after` names, unless they have run. After one that failed, waiting for its state is futile."""
    def prepare(test):
        started_tests.add(test)
        for earlier in getattr(test, "earlier", ()):
            if earlier in failed_tests:
                pytest.fail(f"it builds on {earlier.__name__}, which failed", pytrace=False)
            if earlier not in started_tests:
                prepare(earlier)
                earlier(*map(request.getfixturevalue, inspect.signature(earlier).parameters))

    prepare(request.function)


def shared_cluster(shared, nodes):
    if nodes not in shared:
        shared.clear()
        shared[nodes] = Cluster(nodes)
    return shared[nodes]


@pytest.fixture
def cluster(shared):
    """A manager, `cluster[1]`, and two workers."""
    return shared_cluster(shared, 3)


@pytest.fixture
def node(shared):
    """The manager of a cluster of one node."""
    return shared_cluster(shared, 1)[1]


@pytest.fixture
def new_cluster(shared):
    """`new_cluster(nodes, *options)` makes a cluster that no other test uses."""
    shared.clear()
    return Cluster


@pytest.fixture(scope="module")
def boot():
    """`boot(*systems)` returns new guests, which stay until the file's last test has ended: see machines.py."""
    if os.geteuid() != 0 or os.uname().machine != "x86_64":
        pytest.skip("guests need root on an x86-64 machine")
    yield machines.boot
    machines.remove_all()


@pytest.fixture
def load():
    """`with load(port, nodes) as client` requests a published port through these nodes, `rate` times a second.

    Afterwards `client.failures` lists the requests that failed.
    """
    return lambda port, nodes, rate=50: Load.connections(port, rate, [one.number for one in nodes])


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed:
        failed_tests.add(item.function)
        report.sections.extend(log_tails())
        for machine in machines.all_machines():
            report.sections.extend(machine.log_tails())


def pytest_terminal_summary(terminalreporter, config):
    """Names the seed and the skipped tests, in the forms that `./dev test` reads."""
    if USED_SEED in config.stash:
        terminalreporter.write_line(f"seed {config.stash[USED_SEED]}")
    for report in terminalreporter.stats.get("skipped", []):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        terminalreporter.write_line(f"{'' if reason.startswith(MISSING) else 'SKIP: '}{reason} [{report.nodeid}]")
