"""A playground's cluster and nodes as objects, and the one way to wait for a state.

Every command either succeeds and returns its output, or fails the test. A test that expects a failure names the
message, as in `node.docker("rm web", fails="is running")`, so that a typing mistake can't pass for the refusal.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import time

import pytest

from playground import DIR, POLL_S, PREFIX, SKEP, Lost, Reality, engine, folder, node_numbers
from traffic import address_of, namespace_of

TREE = pathlib.Path(__file__).resolve().parents[2]
# `./dev test` unpacks the client if the machine has none.
DOCKER = shutil.which("docker") or TREE / "out/docker-cli/usr/bin/docker"
# The playground's images. Both are busybox; the first serves /who on port 80.
HTTPD = "httpd:2.4.34"
BUSYBOX = "busybox:1.28.3"
# Put before a command, it runs on another machine of the nodes' network.
FROM_OUTSIDE = ("ip", "netns", "exec", "skep-net")
LOG_LINES_SHOWN = 40


def needs(*programs):
    """A mark that skips the test unless these programs are installed. Each is a name in PATH, or a path."""
    missing = [str(one) for one in programs if not shutil.which(one)]
    return pytest.mark.skipif(bool(missing), reason=f"it needs {', '.join(missing)}")


def after(*earlier):
    """A decorator for a test that goes on from the state that earlier tests leave. They run first, even if not selected.

    In that case their fixtures end only with this test.
    """
    def decorate(test):
        test.earlier = earlier
        return test
    return decorate


class Matching:
    """Equals each text in which the regular expression matches. `^` and `$` match at every line."""

    def __init__(self, pattern):
        self.pattern = pattern

    def __eq__(self, text):
        return bool(re.search(self.pattern, text, re.M))

    def __repr__(self):
        return f"Matching({self.pattern!r})"


def containing(text):
    return Matching(re.escape(text))


def run(*arguments, fails=None, status=None, check=True, stderr=subprocess.PIPE, timeout_s=120, **options):
    """Returns the program's standard output without the surrounding white space. `options` are subprocess.run's.

    With `fails`, the program must fail, and this regular expression must match in what it printed, which is returned.
    With `status`, it must end with that exit status. `check=False` allows any, for commands that report a state by it.
    """
    __tracebackhide__ = True
    arguments = [str(one) for one in arguments]
    done = subprocess.run(arguments, text=True, stdout=subprocess.PIPE, stderr=stderr, timeout=timeout_s, **options)
    printed = done.stdout + (done.stderr or "")
    outcome = f"`{shlex.join(arguments)}` ended with {done.returncode}: {printed}"
    if fails is None:
        assert done.returncode == (status or 0) or not check, outcome
        return done.stdout.strip()
    assert done.returncode != 0 and status in (None, done.returncode) and printed == Matching(fails), outcome
    return printed.strip()


@contextlib.contextmanager
def background(*arguments, output=None, errors=None, **options):
    """Yields the running process, and kills it afterwards unless it has ended. `options` are subprocess.Popen's.

    `output` and `errors` are paths of files for its standard output and its standard error.
    """
    with contextlib.ExitStack() as stack:
        files = {name: stack.enter_context(open(path, "w")) for name, path in (("stdout", output), ("stderr", errors)) if path}
        process = stack.enter_context(subprocess.Popen([str(one) for one in arguments], **files, **options))
        stack.callback(process.kill)
        yield process


def run_in(namespace, script, **options):
    """Runs a shell script in the network namespace at this path."""
    return run("nsenter", f"--net={namespace}", "sh", "-ec", script, **options)


def curl(*arguments, **options):
    """A request from another machine of the nodes' network."""
    return run(*FROM_OUTSIDE, "curl", "-sS", "--noproxy", "*", "--max-time", 5, *arguments, **options)


def eventually(probe, *wanted, within_s=60):
    """Calls `probe` until it returns `wanted`, or any true value if none is given. Returns that value.

    A failed assertion, command or request in `probe` means "not yet". At the deadline it fails the test.
    """
    __tracebackhide__ = True
    began = time.monotonic()
    while True:
        try:
            found = probe()
            assert (found == wanted[0] if wanted else found), f"still {found!r} after {within_s} s"
            return found
        except (AssertionError, Lost):
            if time.monotonic() - began > within_s:
                raise
        time.sleep(min(POLL_S + (time.monotonic() - began) / 10, 0.5))  # a long wait leaves the processors to the nodes


def playground(command, *arguments, **options):
    return run(SKEP, "playground", command, "--dir", DIR, *arguments, **options)


def stop_registry():
    """Ends the playground's registry for good."""
    os.kill(int(run("pgrep", "-f", f"{DIR}/registry/config.yml")), signal.SIGKILL)


def log_tails():
    """(title, last lines) of each node's skepd.log."""
    return [(f"the log of {log.parent.name}", "\n".join(log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:]))
            for log in sorted(pathlib.Path(DIR).glob("*/skepd.log"))]


class Node:
    """One machine. A `command` is split as a shell would, further arguments are not, and `options` are those of run()."""

    def __init__(self, number):
        self.number = number
        self.name = f"{PREFIX}{number}"
        self.address = address_of(number)
        self.folder = pathlib.Path(folder(number))  # also holds data/ and run/
        self.config, self.log, self.socket = (self.folder / name for name in ("skepd.toml", "skepd.log", "skep.sock"))
        self.host = f"unix://{self.socket}"
        self.namespace = namespace_of(number)
        self.api = engine(number, timeout=30)

    def docker(self, command, *arguments, **options):
        return run(DOCKER, "-H", self.host, *shlex.split(command), *arguments, **options)

    def skep(self, command, *arguments, **options):
        return run(SKEP, "-H", self.host, *shlex.split(command), *arguments, **options)

    def pipeline(self, script, **options):
        """Runs a bash script outside the node, in which `docker` and `skep` are its clients. Any failed command fails it."""
        path = ":".join((os.path.dirname(SKEP), os.environ["PATH"], os.path.dirname(DOCKER)))
        return run("env", f"PATH={path}", f"DOCKER_HOST={self.host}", "bash", "-eo", "pipefail", "-c", script, **options)

    def exec(self, container, script, **options):
        """Runs a shell script in a container. A manager also knows a task's container as SERVICE.SLOT."""
        return self.docker("exec", container, "sh", "-c", script, **options)

    def container(self, name):
        """Waits until a container runs here whose name matches, and returns its id."""
        return eventually(lambda: self.get(f'/containers/json?filters={{"name":["{name}"]}}'))[0]["Id"]

    def inspect(self, container):
        return self.get(f"/containers/{container}/json")

    def shell(self, script, **options):
        """Runs a script as root on the node, with its network, mounts and processes."""
        return playground("exec", self.number, "--", "sh", "-c", script, **options)

    def get(self, path):
        """The Engine API's answer, which must be 200."""
        return self.api.get(path)

    def post(self, path, body=None):
        """The Engine API's answer, which must be a success."""
        status, answer = self.api.call("POST", path, body)
        assert status < 300, answer
        return answer

    def swarm(self):
        """What the node says about its own membership."""
        return self.get("/info")["Swarm"]

    def state_of(self, node):
        return self.get(f"/nodes/{node.name}")["Status"]["State"]

    def managers(self):
        """{node's name: "Leader", "Reachable" or "Unreachable"}, as this manager lists them."""
        rows = map(str.split, self.skep("node ls --format '{{.Hostname}} {{.ManagerStatus}}'").splitlines())
        return dict(row for row in rows if len(row) == 2)

    def leader(self):
        """The leader that this manager names, as one of `node1` to `node4`."""
        managers = self.managers()
        assert "Leader" in managers.values()
        return next(node for node in (node1, node2, node3, node4) if managers.get(node.name) == "Leader")

    def wait_for_managers(self, count):
        """Waits until this manager lists that many managers, all reachable and one leading, and all nodes as ready."""
        eventually(lambda: sorted(self.managers().values()), ["Leader"] + ["Reachable"] * (count - 1))
        eventually(self.count_ready, len(node_numbers()))

    def promote(self, *nodes):
        """Waits until they vote: a new manager serves requests and stores images before it does."""
        for node in nodes:
            eventually(lambda: self.skep("node promote", node.name))  # the node's row may change meanwhile
        for node in nodes:
            eventually(lambda: self.managers().get(node.name) in ("Reachable", "Leader") and node.swarm()["ControlAvailable"])

    def join(self, manager, role="worker", **options):
        return self.skep("swarm join --token", manager.skep("swarm join-token -q", role), f"{manager.address}:2377", **options)

    def task_states(self):
        """{task's id: (node's id, desired state, state)} of the whole cluster."""
        return {one["ID"]: (one.get("NodeID"), one["DesiredState"], one["Status"]["State"]) for one in self.get("/tasks")}

    def count_running(self):
        """How many tasks of the whole cluster run, and are meant to."""
        return sum(states[1:] == ("running", "running") for states in self.task_states().values())

    def count_ready(self):
        return sum(one["Status"]["State"] == "ready" for one in self.get("/nodes"))

    def wait_for_task(self, service, pattern):
        """Waits until the regular expression matches in "STATE ERROR PORTS" of one of the service's tasks."""
        command = "service ps --no-trunc --format '{{.CurrentState}} {{.Error}} {{.Ports}}'"
        eventually(lambda: self.docker(command, service), Matching(pattern))

    def tasks(self, service, state=None):
        """The service's tasks as this manager lists them, optionally only those that are in `state`."""
        tasks = self.get("/tasks?filters=" + json.dumps({"service": [service]}, separators=",:"))
        return [task for task in tasks if state in (None, task["Status"]["State"])]

    def playground(self, command, *arguments, **options):
        """`skep playground COMMAND` for this node: crash, kill, start, pause, resume, cut or heal."""
        return playground(command, self.number, *arguments, **options)

    def processes(self):
        """The set of (container's id, process id, state) that containerd has here. It works without skepd."""
        return {tuple(line.split()) for line in self.shell("ctr -n k8s.io tasks ls").splitlines()[1:]}

    def leftovers(self):
        """Names what containers have left on the machine, or returns ""."""
        return Reality(self.number).complaint_if_not_empty()

    def pids(self, label):
        """The ids, in our PID namespace, of the processes that have this label in `skep playground pids`."""
        return [int(pid) for pid in re.findall(rf"^{label} (\d+)$", self.playground("pids"), re.M)]

    def pid(self, label="skepd"):
        pids = self.pids(label)
        assert pids, f"{self.name} runs no {label}"
        return pids[0]

    def memory_kb(self, field):
        """A field of skepd's /proc/PID/status."""
        return int(re.search(rf"{field}:\s*(\d+)", pathlib.Path(f"/proc/{self.pid()}/status").read_text())[1])

    def configure(self, table, line):
        """Adds a line to a table of skepd.toml; "" is the top level. skepd reads it at its next start."""
        text, header = self.config.read_text(), table and f"[{table}]\n"
        self.config.write_text((text if header in text else f"{text}\n{header}").replace(header, f"{header}{line}\n", 1))

    def reconfigure(self, key, value):
        """Changes a setting that skepd.toml already has."""
        text, count = re.subn(f"(?m)^{key} = .*", f"{key} = {json.dumps(value)}", self.config.read_text())
        assert count == 1
        self.config.write_text(text)

    def use_chosen_balancer(self):
        """Switches to the balancer that SKEP_BALANCER names, if it is set: tests/vm repeats some files with lb-ipvs."""
        if balancer := os.environ.get("SKEP_BALANCER"):
            self.reconfigure("balancers", [balancer])
            assert f"lb-{balancer} is the balancer in use" in self.skep("plugin reload", stderr=subprocess.STDOUT)

    def restart(self, how="kill"):
        """Starts the node again after a "kill" of skepd, or after a "crash" of the whole machine."""
        self.playground(how)
        self.playground("start")

    def stop_skepd(self):
        """Stops skepd as systemd does. The containers go on."""
        os.kill(self.pid(), signal.SIGTERM)
        eventually(lambda: self.pids("skepd"), [])


# A Node holds only names and paths, so these stand for the nodes of whichever playground is up.
node1, node2, node3, node4 = map(Node, (1, 2, 3, 4))


class Cluster:
    """A new playground, which replaces the last one. `options` are those of `skep playground up`."""

    def __init__(self, nodes=3, *options):
        self.remove()
        playground("up", "--hostname-prefix", PREFIX, "--nodes", nodes, *options)
        self.nodes = [Node(number) for number in range(1, nodes + 1)]

    @staticmethod
    def remove():
        playground("down")

    def __getitem__(self, number):
        """Nodes count from 1, as their names do."""
        return self.nodes[number - 1]

    def __iter__(self):
        return iter(self.nodes)

    def node_of(self, task):
        name = self[1].get(f"/nodes/{task['NodeID']}")["Description"]["Hostname"]
        return self[int(name.removeprefix(PREFIX))]

    def wait_until_ready(self):
        eventually(lambda: [one["Status"]["State"] for one in self[1].get("/nodes")], ["ready"] * len(self.nodes))
