"""Random days of a cluster with data, checked against a model of what its user expects. tests/sim/data has the same on the rules.

The steps: deploy, scale, drain, move, remove, crash, back up, lose a node, restore a stack, lose the cluster. After each, every
task writes a numbered *token*, an empty file, into each of its volumes. The model finds the tokens on the nodes' disks, and
never asks the managers where data is. It checks:

  1. A backup that says complete has every token, also those of a node that was lost. With all nodes up, it is complete.
  2. A replica that is to stay with its data never starts without the tokens that it had. After a restore, those are the
     tokens that it had when the backup was made.
  3. A restore puts all tokens of the backup somewhere, except for the services that it names as not restored.

It takes an hour; `--seconds 300` makes a short run. The seed repeats the dice, but not where the scheduler puts a task.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import itertools
import random
import re
import shutil
import time
from subprocess import STDOUT

from backups import Repository, device, mount_own_folder, remove, remove_services, share
from harness import BUSYBOX, Cluster, Matching, eventually, needs, node1, node2, node3

NODES = (node1, node2, node3)
WORKERS = NODES[1:]
KINDS = ("named", "anonymous", "slot", "bind", "device", "share")  # each is mounted at /KIND
SERVICES_MAX = 3
LIMIT_S = 180
WEIGHTS = {"deploy": 6, "scale": 3, "drain": 3, "move": 3, "remove": 2, "crash": 2, "reboot": 2, "back_up": 6, "lose_node": 1,
           "restore_stack": 4, "lose_cluster": 1}
GOOD_REASONS_AGAINST_A_MOVE = "it has data there|can't run on|a move leaves behind"

# Its name begins the names of its stack, volumes, folders and tokens.
Service = collections.namedtuple("Service", "name options kinds is_global is_pinned")
# `promised` is what its restore must give back, for the services that were `deployed`.
Backup = collections.namedtuple("Backup", "id tokens promised services deployed")


def soon(probe, *wanted):
    return eventually(probe, *wanted, within_s=LIMIT_S)


def say(text):
    print(f"{time.strftime('%T')} {text}", flush=True)


def deployed():
    """{name: mode} of the cluster's services."""
    return {one["Spec"]["Name"]: one["Spec"]["Mode"] for one in node1.get("/services")}


def wanted_tasks(service):
    return [task for task in node1.tasks(service) if task["DesiredState"] in ("ready", "running")]


class Soak:
    def __init__(self, seed, folder):
        self.random, self.folder, self.numbers = random.Random(seed), folder, itertools.count(1)
        self.own, self.shares = folder / "own", folder / "shares"  # each node has other files in the first
        self.counts = collections.Counter()
        self.services = {}  # by name, including those that were removed but have left their data
        self.new_cluster()
        self.new_repository()

    # ---- the machines ----

    def new_cluster(self):
        Cluster(len(NODES))
        shutil.rmtree(self.shares, ignore_errors=True)
        self.hostnames = {node: node.name for node in NODES}
        self.drained = None
        self.promised = {}  # {(service, slot, kind): the tokens that it must find}; a share has the slot 0
        for node in NODES:
            mount_own_folder(node, self.own)
        self.make_folders()

    def new_repository(self):
        shutil.rmtree(self.folder / "repository", ignore_errors=True)
        self.repository = Repository(self.folder / "repository").init("--keep last=3")
        self.backup = None  # the newest

    def folders_of(self, name):
        return [self.shares / name, *(node.folder / "own" / f"{name}_{kind}" for node in NODES for kind in ("bind", "device"))]

    def make_folders(self):
        for name in self.services:
            for folder in self.folders_of(name):
                folder.mkdir(parents=True, exist_ok=True)

    def boot(self, node):
        """A crash has undone the node's mounts and settings."""
        node.playground("start", "--no-skepd")
        mount_own_folder(node, self.own)
        self.make_folders()
        node.reconfigure("hostname", self.hostnames[node])
        node.playground("start")

    def wait_for_nodes(self):
        soon(node1.count_ready, len(NODES))
        for hostname in self.hostnames.values():
            soon(lambda: node1.skep("--node", hostname, "volume", "ls"))  # a node that is still Ready may have no session

    def tokens_on_disks(self):
        patterns = ("data/plugins/volume-local/volumes/*/_data/*", "own/*/*")
        files = itertools.chain(self.shares.glob("*/*"), *(node.folder.glob(pattern) for node in NODES for pattern in patterns))
        return {file.name for file in files if not file.name.startswith(".")}

    # ---- the replicas ----

    def settled_tasks(self, name, mode, may_wait):
        """Returns the service's running tasks. Fails unless all others wait for a reason that matches `may_wait`."""
        active = [one["ID"] for one in node1.get("/nodes") if one["Spec"]["Availability"] == "active"]
        tasks = wanted_tasks(name)
        assert len(tasks) == (len(active) if "Global" in mode else mode["Replicated"]["Replicas"]), f"the tasks of {name}"
        running = [task for task in tasks if task["Status"]["State"] == "running" and task["NodeID"] in active]
        for task in tasks:
            status = task["Status"]
            assert task in running or (status["State"], status.get("Err", "")) == ("pending", Matching(may_wait)), f"{name}: {status}"
        return running

    def write_tokens(self, service, task):
        """Returns {kind: all tokens that the task then has there}."""
        script = (f"touch /{kind}/{service.name}-{next(self.numbers)}; echo {kind} $(ls /{kind})" for kind in service.kinds)
        lines = node1.skep("exec", task["ID"], "sh", "-ec", "; ".join(script)).splitlines()
        return {kind: set(tokens) for kind, *tokens in map(str.split, lines)}

    def settle(self, may_wait=r"\(it is drained\)"):
        """Waits for the tasks, checks what they have, and lets them write."""
        for name, mode in sorted(deployed().items()):
            service, visits = self.services[name], []

            def visit():
                tasks = self.settled_tasks(name, mode, may_wait)
                visits.extend((task.get("Slot", 0), self.write_tokens(service, task)) for task in tasks)

            soon(visit, None)
            for slot, found in visits:
                for kind, tokens in found.items():
                    if kind == "share" or service.is_pinned:
                        self.check_replica((name, 0 if kind == "share" else slot, kind), tokens)

    def check_replica(self, use, tokens):
        missing = self.promised.get(use, set()) - tokens
        assert not missing, f"{use} runs without {sorted(missing)}"
        self.promised[use] = tokens
        self.counts["checked mounts"] += 1

    def retire(self, name):
        """The user gives up a service and all its data."""
        say(f"  give up {name}")
        remove(lambda other: name in other)
        for folder in self.folders_of(name):
            shutil.rmtree(folder)
        del self.services[name]
        self.promised = {use: tokens for use, tokens in self.promised.items() if use[0] != name}

    def some(self, names):
        return self.random.choice(sorted(names)) if names else None

    # ---- the steps ----

    def invent_service(self):
        name, is_global = f"app{next(self.numbers):06}", self.random.random() < 0.2
        is_pinned = not is_global and self.random.random() < 0.75
        mounts = {"named": f"source={name}_named", "anonymous": "type=volume", "slot": "source=" + name + "_slot{{.Task.Slot}}",
                  "bind": f"type=bind,source={self.own}/{name}_bind",
                  "device": f"source={name}_device,{device(self.own / f'{name}_device')}",
                  "share": f"source={name}_share,{share(self.shares / name)}"}
        kinds = self.random.sample([kind for kind in KINDS if kind != "slot" or not is_global], self.random.randint(1, 2))
        options = [f"--mount={mounts[kind]},target=/{kind}" for kind in kinds]
        options += ["--mode=global"] if is_global else [f"--replicas={self.random.randint(1, 3)}",
                                                        f"--label=skep.volumes={'pin' if is_pinned else 'move'}"]
        options.append(f"--label=skep.backup={self.random.choice(('pause', 'stop', 'live'))}")
        self.services[name] = Service(name, options, kinds, is_global, is_pinned)
        self.make_folders()
        return name

    def deploy(self):
        name = self.invent_service() if len(self.services) < SERVICES_MAX else self.some(self.services.keys() - deployed())
        if name:
            say(f"deploy {name} {' '.join(self.services[name].options)}")
            node1.skep(f"service create -d --name {name} --label com.docker.stack.namespace={name} --stop-signal KILL --restart-delay 1s "
                       "--label skep.anonymous-volumes=keep", *self.services[name].options, BUSYBOX, "sleep", "1d")

    def scale(self):
        if name := self.some([name for name in deployed() if not self.services[name].is_global]):
            replicas = self.random.randrange(4)
            say(f"scale {name} to {replicas}")
            node1.skep(f"service scale -d {name}={replicas}")

    def drain(self):
        node = self.drained or self.random.choice(NODES)
        availability, self.drained = ("active", None) if self.drained else ("drain", node)
        say(f"{availability} {self.hostnames[node]}")
        soon(lambda: node1.skep("node update --availability", availability, self.hostnames[node]))

    def move(self):
        source, target = self.random.sample(NODES, 2)
        mounts = (mount for container in source.get("/containers/json") for mount in container["Mounts"])
        movable = [name for name in deployed() if not self.services[name].is_global]
        volume = self.some({one["Name"] for one in mounts if one.get("Name", "").startswith(tuple(movable)) and "share" not in one["Name"]})
        if not volume:
            return
        say(f"move {volume} from {self.hostnames[source]} to {self.hostnames[target]}")
        output = node1.skep("volume move --node", self.hostnames[source], volume, self.hostnames[target], check=False, stderr=STDOUT)
        moved = re.findall(r"^Moved volume (\S+) to", output, re.M)
        assert moved or output == Matching(GOOD_REASONS_AGAINST_A_MOVE)
        self.counts["moved volumes"] += len(moved)
        for name in moved:
            soon(lambda: self.delete_spare_copy(name, source))

    def delete_spare_copy(self, name, node):
        """Does what the move advises, so that each token on a disk is one that a backup must have."""
        there = f"--node {self.hostnames[node]}"
        for container in node1.skep(f"{there} ps -aq --filter volume={name}").split():
            node1.skep(f"{there} rm", container)
        removed = node1.skep(f"{there} volume rm", name)
        for file in list(node.folder.glob(f"own/{name}/*")):
            file.unlink()
        return removed

    def remove(self):
        if not (name := self.some(self.services)):
            return
        say(f"remove {name}")
        if name in deployed() and self.random.random() < 0.5:
            remove_services(name)
        else:
            self.retire(name)

    def crash(self):
        node = self.random.choice(NODES)
        if container := self.some([one["Id"] for one in node.get("/containers/json")]):
            say(f"crash a container on {self.hostnames[node]}")
            node.post(f"/containers/{container}/kill")

    def reboot(self):
        node = self.random.choice(NODES)
        say(f"reboot {self.hostnames[node]}")
        node.playground("crash")
        if node != node1 and self.random.random() < 0.5:
            soon(lambda: node1.get(f"/nodes/{self.hostnames[node]}")["Status"]["State"], "down")
            self.back_up(may_be_partial=True)
        self.boot(node)
        self.wait_for_nodes()

    def back_up(self, may_be_partial=False, lost=frozenset()):
        owed, names = self.tokens_on_disks() | lost, deployed()
        slots = {(name, task.get("Slot", 0)) for name in names for task in wanted_tasks(name)} | {(name, 0) for name in names}
        output = node1.skep("backup run", check=False, stderr=STDOUT, timeout_s=600)
        outcome = re.search(r"[Bb]ackup (\w{8}) is (complete\.|partial;)", output)
        assert outcome and (may_be_partial or outcome[2] == "complete."), output
        say(outcome[0])
        tokens = {token for entry in self.repository.entries() for token in self.repository.files(entry)}
        promised = {use: found for use, found in self.promised.items() if use[:2] in slots}
        if outcome[2] == "complete.":
            assert owed <= tokens, f"a complete backup lacks {sorted(owed - tokens)}"
        else:
            earlier = self.backup.promised if self.backup else {}
            promised = {use: found & earlier.get(use, set()) for use, found in promised.items()}
        self.counts[f"{outcome[2][:-1]} backups"] += 1
        self.backup = Backup(outcome[1], tokens, promised, dict(self.services), set(names))

    def restore(self, flags, names):
        """Restores the services `names` from the newest backup."""
        say(f"restore {flags}")
        existed = deployed()
        output = self.repository.restore(f"--detach --backup {self.backup.id} {flags}", check=False, timeout_s=600)
        assert output == Matching("^Using backup") and output != Matching("^Error|^WARNING: a restore is unfinished")
        left_out = "\n".join(re.findall("^Not restored: .*", output, re.M))
        self.counts["other restores" if left_out else "whole restores"] += 1
        if left_out:
            say(left_out)
        created, found = deployed().keys() - existed, self.tokens_on_disks()
        for name in names:
            is_whole = name not in left_out
            missing = {token for token in self.backup.tokens if token.startswith(name)} - found
            assert not (is_whole and missing), f"the restore has left out {sorted(missing)} without a word:\n{output}"
            assert not (is_whole and name in self.backup.deployed) or name in deployed(), output
            for use in {use for use in (*self.promised, *self.backup.promised) if use[0] == name}:
                saved = self.backup.promised.get(use, set())
                self.promised[use] = saved if is_whole or name in created else saved & self.promised.get(use, set())

    def restorable(self):
        return self.backup.deployed & self.services.keys() if self.backup else set()

    def restore_stack(self):
        if name := self.some(self.restorable()):
            self.restore(f"--stack {name} --replace", [name])

    def lose_node(self):
        """An empty machine with another name replaces a worker. The user restores what has a copy, and gives up the rest."""
        def services_with_lost_data():
            volumes = [one["Name"] for one in node1.get("/skep/v1/backups/volumes") if one["Lost"]]
            return {name for name in self.services if any(name in volume for volume in volumes)}

        node = self.random.choice(WORKERS)
        old, new = self.hostnames[node], f"spare{next(self.numbers)}"
        say(f"lose {old}, and add {new}")
        node.playground("crash")
        before = self.tokens_on_disks()
        for name in "data", "own", "containerd":
            shutil.rmtree(node.folder / name)
        soon(lambda: node1.skep("node rm --force", old))
        self.hostnames[node] = new
        self.drained = None if self.drained == node else self.drained
        self.boot(node)
        lost = before - self.tokens_on_disks()
        node.join(node1)
        self.wait_for_nodes()
        self.settle(may_wait=r"\(it is drained\)|\(it has left the cluster\)")
        self.back_up(may_be_partial=True, lost=lost)
        for name in sorted(services_with_lost_data() & self.restorable()):
            if any(entry["Hostname"] == old and name in entry["Name"] for entry in self.repository.entries()):
                self.restore(f"--stack {name} --replace --substitute {old}={new}", [name])
        for name in sorted(services_with_lost_data()):
            self.retire(name)
        self.settle()
        self.back_up()

    def lose_cluster(self):
        if self.backup:
            say("lose the cluster")
            self.services = dict(self.backup.services)
            self.new_cluster()
            self.restore("--all", self.services)
            self.new_repository()


@needs("restic")
def test_no_replica_starts_without_its_data_and_a_complete_backup_has_all(shared, option, seed, tmp_path):
    end = time.monotonic() + (option.seconds or 3600)
    say(f"seed {seed}")
    soak = Soak(seed, tmp_path)
    while time.monotonic() < end:
        step, = soak.random.choices(list(WEIGHTS), list(WEIGHTS.values()))
        getattr(soak, step)()
        soak.settle()
        soak.counts[step] += 1
    soak.back_up()
    node1.skep("backup check --read-data", timeout_s=600)
    say(", ".join(f"{name}: {count}" for name, count in sorted(soak.counts.items())))
