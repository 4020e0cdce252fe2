"""Users who create, scale and remove services during faults, and the check of what they were promised.

Each user calls a random manager and tracks each service's possible states. An answered request determines the state;
an unanswered one leaves two possibilities. Reads are linearizable, but a request that one manager has forwarded to
another may still be in flight. So with several managers the request after an unanswered one may be rejected.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import random

import pytest

from harness import (HTTPD, Engine, Lost, Reality, Repeated, all_nodes, container_id, eventually, node1, node2, node3,
                     service_spec)

REPLICAS_MAX = 4
# Longer than a manager retries a forwarded request, so nothing is in flight once a caller gives up.
TIMEOUT_S = 40
GONE = None  # a service's state is a replica count or GONE


class User(Repeated):
    def __init__(self, number, seed, managers, services=3, pause_max_s=0.3):
        super().__init__()
        self.managers, self.pause_max_s = managers, pause_max_s
        self.random = random.Random(f"{seed} user {number}")
        self.possible = {f"chaos{number}-{index}": {GONE} for index in range(services)}
        self.acknowledged = 0

    def ask(self, *request):
        return Engine(self.random.choice(self.managers).socket, TIMEOUT_S).call(*request)

    def read(self, name):
        """Returns the service's state, which must be a possible one, and the service."""
        status, service = self.ask("GET", f"/services/{name}")
        state = service["Spec"]["Mode"]["Replicated"]["Replicas"] if status == 200 else GONE
        assert state in self.possible[name], name
        if len(self.managers) == 1:
            self.possible[name] = {state}
        return state, service

    def write(self, name, wanted, *request):
        before = self.possible[name]
        self.possible[name] = before | {wanted}  # stays so if no answer comes
        status, answer = self.ask(*request)
        assert status < 300 or len(before) > 1, f"{name}, {before} -> {wanted}: {answer}"
        self.possible[name] = {wanted} if status < 300 else before
        self.acknowledged += status < 300

    def once(self):
        name, replicas = self.random.choice(list(self.possible)), self.random.randint(1, REPLICAS_MAX)
        with contextlib.suppress(Lost):
            state, service = self.read(name)
            if state is GONE:
                self.write(name, replicas, "POST", "/services/create", service_spec(name, replicas))
            elif self.random.random() < 0.3:
                self.write(name, GONE, "DELETE", f"/services/{service['ID']}")
            else:
                service["Spec"]["Mode"]["Replicated"]["Replicas"] = replicas
                path = f"/services/{service['ID']}/update?version={service['Version']['Index']}"
                self.write(name, replicas, "POST", path, service["Spec"])
        self.over.wait(self.random.uniform(0.02, self.pause_max_s))


@contextlib.contextmanager
def working(users, acknowledged_min):
    """The users work during the block. After it, the yielded dictionary has {service's name: replicas}."""
    promised = {}
    with contextlib.ExitStack() as stack:
        for user in users:
            stack.enter_context(user)
        yield promised
    for user in users:
        assert user.acknowledged >= acknowledged_min, "the test has tested nothing"
        for manager in user.managers:
            eventually(lambda: manager.get("/nodes"))
        promised |= {name: state for name in user.possible if (state := user.read(name)[0]) is not GONE}


def three_managers():
    """Promotes nodes 2 and 3. All nodes pull the image first: integration/runtime_plugin tests interrupted pulls."""
    for node in all_nodes():
        node.skep("pull -q", HTTPD)
    node1.promote(node2, node3)
    for node in (node1, node2, node3):
        node.wait_for_managers(3)
    return node1, node2, node3


def machines_match(promised, tasks_may_fail=True):
    """For `eventually`: each service has exactly its replicas, as tasks and as containers, and there are no orphans."""
    services = {service["ID"]: service["Spec"]["Name"] for service in node1.get("/services")}
    assert sorted(services.values()) == sorted(promised)
    tasks = node1.get("/tasks")
    for task in tasks:
        if task["Status"]["State"] in ("failed", "rejected", "orphaned") and not tasks_may_fail:
            pytest.fail(f"a task failed though nothing was wrong with it: {task}")
    live = [task for task in tasks if task["DesiredState"] == "running"]
    for service, name in services.items():
        assert [task["Status"]["State"] for task in live if task["ServiceID"] == service] == ["running"] * promised[name], name
    for node in all_nodes():
        node_id, reality = node1.get(f"/nodes/{node.name}")["ID"], Reality(node.number)
        wanted = {task["ID"] for task in live if task.get("NodeID") == node_id}
        assert set(reality.running()) == set(map(container_id, wanted)), node
        assert reality.kind("container") <= {container_id(task["ID"]) for task in tasks if task.get("NodeID") == node_id}, node
        assert (reality.kind("namespace"), len(reality.kind("interface"))) == (wanted, len(wanted)), node
    return True


def remove_services(names, within_s=60):
    """Removes the cluster's last services. Nothing of their containers may remain."""
    for name in names:
        node1.delete(f"/services/{name}")
    eventually(lambda: {node: left for node in all_nodes() if (left := node.leftovers())}, {}, within_s=within_s)
