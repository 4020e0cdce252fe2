"""A playground's cluster and nodes as objects, the Engine API's client, and the one way to wait for a state.

Every command either succeeds and returns its output, or fails the test. A test that expects a failure names the
message, as in `node.docker("rm web", fails="is running")`, so that a typing mistake can't pass for the refusal.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import hashlib
import http.client
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import threading
import time

TREE = pathlib.Path(__file__).resolve().parents[3]
SKEP = os.environ.get("SKEP", str(TREE / "out/bin/skep"))
BIN = pathlib.Path(SKEP).parent
PLUGINS = BIN / "../lib/skep/plugins"
DIR = os.environ.get("SKEP_PLAYGROUND_DIR", "/var/tmp/skep-test")
PREFIX = os.environ.get("SKEP_PLAYGROUND_PREFIX", "node")
# `./dev test` unpacks the client if the machine has no current one.
DOCKER = shutil.which("docker") or TREE / "out/docker-cli/usr/bin/docker"
# The playground's images. Both are busybox; the first serves /who on port 80.
HTTPD = "httpd:2.4.34"
BUSYBOX = "busybox:1.28.3"
# Put before a command, it runs on another machine of the nodes' network.
FROM_OUTSIDE = ("ip", "netns", "exec", "skep-net")
LOG_LINES_SHOWN = 40
POLL_S = 0.05
# Each fault of `skep playground`, and the command that undoes it.
UNDO = {"crash": "start", "cut": "heal", "kill": "start", "pause": "resume"}
MISSING = "MISSING: "  # see tools/count_tests.py
# What a test with Ceph's volumes passes to `needs`.
CEPH = ("ceph-mon", "ceph-osd", "rbd-fuse", "/dev/fuse", "/dev/loop-control")


def is_available(name):
    if not name.startswith("/dev/"):
        return bool(shutil.which(name))
    try:
        os.close(os.open(name, os.O_RDWR))
        return True
    except OSError:
        return False


def missing(what):
    """The reason for a skip that fails CI: the test lacks something that ./dev installs or fetches.

    `./dev test --no-root` doesn't fetch what only tests with root need, so for other users it is an ordinary skip.
    """
    return f"{MISSING}{what}" if os.geteuid() == 0 else f"it needs {what}"


def needs(*things):
    """A mark that skips the test unless these devices, programs or files are there. A file is given as a Path."""
    import pytest  # the benchmarks and the screenshots use this file without pytest
    absent = [str(one) for one in things if not (one.exists() if isinstance(one, pathlib.Path) else is_available(one))]
    programs = [one for one in absent if not one.startswith("/dev/")]
    return pytest.mark.skipif(bool(absent), reason=missing(", ".join(programs)) if programs else f"it needs {', '.join(absent)}")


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


def eventually(probe, *wanted, within_s=60, every_s=None):
    """Calls `probe` until it returns `wanted`, or any true value if none is given. Returns that value.

    A failed assertion, command or request in `probe` means "not yet". At the deadline it fails the test.
    The pauses grow, to leave the processors to the nodes. A caller that measures the time fixes them with `every_s`.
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
        time.sleep(every_s or min(POLL_S + (time.monotonic() - began) / 10, 0.5))


class Repeated(threading.Thread):
    """Within `with`: a thread calls `once` again and again. An exception ends it, and is raised after the block."""

    def __init__(self, once=None, pause_s=0):
        super().__init__(daemon=True)
        self.once = once or self.once  # a subclass may define it
        self.pause_s, self.over, self.exception = pause_s, threading.Event(), None

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.join()
        if self.exception:
            raise self.exception

    def run(self):
        try:
            while not self.over.wait(self.pause_s):
                self.once()
        except Exception as exception:
            self.exception = exception


def playground(command, *arguments, **options):
    return run(SKEP, "playground", command, "--dir", DIR, *arguments, **options)


def node_numbers():
    """The numbers of the nodes of the playground that is up."""
    with open(os.path.join(DIR, "playground.json")) as file:
        return range(1, 1 + json.load(file)["nodes"])


def folder(node):
    return os.path.join(DIR, f"{PREFIX}{node}")


def stop_registry():
    """Ends the playground's registry for good."""
    os.kill(int(run("pgrep", "-f", f"{DIR}/registry/config.yml")), signal.SIGKILL)


def log_tails():
    """(title, last lines) of each node's skepd.log."""
    return [(f"the log of {log.parent.name}", "\n".join(log.read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:]))
            for log in sorted(pathlib.Path(DIR).glob("*/skepd.log"))]


class Lost(Exception):
    """No reply arrived: the request may or may not have taken effect."""


class Engine(http.client.HTTPConnection):
    """An Engine API client. Without `keep_alive` it connects for each request, so it survives a killed daemon."""

    def __init__(self, path, timeout=10, keep_alive=False):
        super().__init__("skep", timeout=timeout)
        self.path, self.keep_alive = str(path), keep_alive

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)

    def call(self, method, path, body=None):
        """Returns (status, answer). Raises `Lost` if the connection broke or the outcome is unknown."""
        status, text = self.exchange(method, path, body)
        answer = json.loads(text) if text.strip() else {}
        if status >= 500:
            raise Lost(f"{status}: {answer}")
        return status, answer

    def exchange(self, method, path, body=None):
        """Returns (status, bytes), whatever the status. A body is sent as JSON unless it is bytes."""
        try:
            self.request(method, "/v1.41" + path, body if isinstance(body, bytes | None) else json.dumps(body),
                         {"Content-Type": "application/json", "Connection": "keep-alive" if self.keep_alive else "close"})
            reply = self.getresponse()
            text = reply.read()
        except (OSError, http.client.HTTPException) as error:
            self.close()
            raise Lost(f"{type(error).__name__}: {error}") from error
        if not self.keep_alive:
            self.close()
        return reply.status, text

    def text(self, path):
        status, text = self.exchange("GET", path)
        assert status == 200, f"GET {path}: {status} {text}"
        return text.decode()

    def get(self, path):
        status, answer = self.call("GET", path)
        assert status == 200, f"GET {path}: {status} {answer}"
        return answer

    def change(self, method, path, body=None):
        """Returns the answer, which must be a success."""
        status, answer = self.call(method, path, body)
        assert status < 300, f"{method} {path}: {status} {answer}"
        return answer


def service_spec(name, replicas, image=HTTPD):
    return {"Name": name, "TaskTemplate": {"ContainerSpec": {"Image": image}},
            "Mode": {"Replicated": {"Replicas": replicas}}}


def container_id(task_id):
    return re.sub(r"^\d(?=\d{11})", "a", hashlib.sha256(task_id.encode()).hexdigest())


# One shell per inspection, because entering the node is slow. Each line has a kind, then the object.
LOOK = r"""
ctr -n k8s.io containers ls -q | sed 's/^/container /'
ctr -n k8s.io tasks ls | awk 'NR > 1 {print "process", $1, $3, $2}'
ctr -n k8s.io snapshots ls | awk '$3 == "Active" {print "snapshot", $1}'
ctr -n k8s.io leases ls | awk 'NR > 1 {print "lease", $1}'
ip -o link | awk '{print $2}' | sed -n 's/^\(skv[^@:]*\).*/interface \1/p'
ls "$RUN/netns" 2>/dev/null | sed 's/^/namespace /'
awk '{print $5}' /proc/self/mountinfo | grep "^$RUN/netns/" | sed 's/^/mount /'
awk '{print $5}' /proc/self/mountinfo | grep '^/run/containerd/.*rootfs$' | sed 's/^/rootfs /'
ls "$DATA/containers" 2>/dev/null | sed 's/^/files /'
ls "$DATA/logs" 2>/dev/null | sed 's/^/log /'
ls "$RUN/exec" 2>/dev/null | sed 's/^/exec /'
find "$DATA" -path '*/started/*' | sed 's/^/started /'
ls -d /run/containerd/io.containerd.runtime.v2.task/k8s.io/* 2>/dev/null | sed 's/^/bundle /'
ls -d /sys/fs/cgroup/*/skep/$NODE/* /sys/fs/cgroup/skep/$NODE/* 2>/dev/null |
  while read -r one; do [ -d "$one" ] && echo "cgroup $one"; done
true
"""


class Reality:
    """What containerd, the kernel and the disk have on one node, by kind. It never asks skepd."""

    def __init__(self, node):
        place = folder(node)
        script = f"RUN={place}/run DATA={place}/data NODE={PREFIX}{node}\n{LOOK}"
        self.found = {}
        for line in Node(node).shell(script, stderr=subprocess.STDOUT).splitlines():
            kind, rest = line.split(" ", 1)
            self.found.setdefault(kind, set()).add(rest)

    def kind(self, kind):
        return self.found.get(kind, set())

    def running(self):
        """{container id: process id} of the containers whose process runs."""
        parts = (line.split() for line in self.kind("process"))
        return {one[0]: int(one[2]) for one in parts if one[1] == "RUNNING"}

    def leftovers(self):
        # A bundle alone is a few files in memory, which containerd removes at its next start.
        left = {kind: sorted(found)[:3] for kind, found in self.found.items() if found and kind != "bundle"}
        if not left and self.kind("bundle"):
            print(f"left to containerd: {len(self.kind('bundle'))} bundles without a task")
        return f"left behind: {left}" if left else ""


class Node:
    """One machine. A `command` is split as a shell would, further arguments are not, and `options` are those of run()."""

    def __init__(self, number, keep_alive=False):
        self.number = number
        self.name = f"{PREFIX}{number}"
        self.address = f"10.77.0.{10 + number}"
        self.folder = pathlib.Path(folder(number))  # also holds data/ and run/
        self.config, self.log, self.socket = (self.folder / name for name in ("skepd.toml", "skepd.log", "skep.sock"))
        self.host = f"unix://{self.socket}"
        self.namespace = f"/run/netns/skep-{self.name}"
        self.kept_api = keep_alive and Engine(self.socket, 120, keep_alive)

    def __repr__(self):
        return self.name

    @property
    def api(self):
        """A new client, so that threads can share a Node. With `keep_alive`, for benchmarks, always the same one."""
        return self.kept_api or Engine(self.socket, 30)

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
        """Waits until a container runs here whose name matches, and returns its id. A task's random id, which ends
        its container's name, doesn't count: one in fifty has the letters db."""
        return eventually(lambda: [one["Id"] for one in self.get("/containers/json")
                                   if re.search(name, re.sub(r"(?<=\.)[0-9a-z]{25}$", "", one["Names"][0][1:]))])[0]

    def inspect(self, container):
        return self.get(f"/containers/{container}/json")

    def run(self, command, *arguments, **options):
        """Runs a program as root on the node, with its network, mounts and processes."""
        return playground("exec", self.number, "--", *shlex.split(command), *arguments, **options)

    def shell(self, script, **options):
        return self.run("sh -c", script, **options)

    def get(self, path):
        """The Engine API's answer, which must be 200."""
        return self.api.get(path)

    def post(self, path, body=None):
        """The Engine API's answer, which must be a success."""
        return self.api.change("POST", path, body)

    def delete(self, path):
        return self.api.change("DELETE", path)

    @contextlib.contextmanager
    def editing(self, path):
        """Yields the spec of a service, a node or the swarm, and stores what the block has made of it."""
        found = self.get(path)
        yield found["Spec"]
        self.post(f"{path}/update?version={found['Version']['Index']}", found["Spec"])

    def scale(self, service, replicas):
        with self.editing(f"/services/{service}") as spec:
            spec["Mode"]["Replicated"]["Replicas"] = replicas

    def set_availability(self, node, availability, **deadline):
        """Tries again if an election or a change of the node comes between."""
        eventually(lambda: self.skep("node update --availability", availability, node.name), **deadline)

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
        """The leader that this manager names."""
        managers = self.managers()
        assert "Leader" in managers.values()
        return next(node for node in all_nodes() if managers.get(node.name) == "Leader")

    def wait_for_managers(self, count):
        """Waits until this manager lists that many managers, all reachable and one leading, and all nodes as ready."""
        eventually(lambda: sorted(self.managers().values()), ["Leader"] + ["Reachable"] * (count - 1))
        eventually(self.count_ready, len(node_numbers()))

    def promote(self, *nodes):
        """Promotes the nodes, and waits until they vote: a new manager serves requests and stores images before it does."""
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

    def running(self, service):
        """The service's tasks that run, and are meant to."""
        return [task for task in self.tasks(service, "running") if task["DesiredState"] == "running"]

    def playground(self, command, *arguments, **options):
        """`skep playground COMMAND` for this node: crash, kill, start, pause, resume, cut or heal."""
        return playground(command, self.number, *arguments, **options)

    def processes(self):
        """The set of (container's id, process id, state) that containerd has here. It works without skepd."""
        return {tuple(line.split()) for line in self.shell("ctr -n k8s.io tasks ls").splitlines()[1:]}

    def leftovers(self):
        """Names what containers have left on the machine, or returns ""."""
        return Reality(self.number).leftovers()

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
        """Switches to the balancer that SKEP_BALANCER names, if it is set: with_ipvs.sh repeats some files with lb-ipvs."""
        if balancer := os.environ.get("SKEP_BALANCER"):
            self.reconfigure("balancers", [balancer])
            assert f"lb-{balancer} is the balancer in use" in self.skep("plugin reload", stderr=subprocess.STDOUT)

    def restart(self, how="kill"):
        """Starts the node again after a "kill" of skepd, or after a "crash" of the whole machine."""
        self.playground(how)
        self.playground("start")

    def use_small_disk(self, size):
        """Restarts skepd with its data on a file system of this size."""
        self.playground("kill")
        self.shell(f"""set -e; cd {self.folder}; mv data old; mkdir data
            mount -t tmpfs -o size={size},mode=711 small data; cp -a old/. data/""")
        self.playground("start")

    def stop_skepd(self):
        """Stops skepd as systemd does. The containers go on."""
        os.kill(self.pid(), signal.SIGTERM)
        eventually(lambda: self.pids("skepd"), [])


# A Node holds only names and paths, so these stand for the nodes of whichever playground is up.
node1, node2, node3, node4, node5, node6 = map(Node, range(1, 7))


def all_nodes():
    return [node1, node2, node3, node4, node5, node6][:len(node_numbers())]


class Cluster:
    """A new playground, which replaces the last one. `options` are those of `skep playground up`."""

    def __init__(self, nodes=3, *options):
        self.remove()
        playground("up", "--hostname-prefix", PREFIX, "--nodes", nodes, *options)
        self.nodes = all_nodes()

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
