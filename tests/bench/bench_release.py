#!/usr/bin/env python3
"""What skep adds to a release of PostgreSQL, an API and a site of two replicas, each with a check of `interval: 10s`.

Each service waits until the one before is healthy, and the web programs are gunicorn. A program's *own start time* runs
from its container's start to its line that it is ready, and is subtracted. The first round pulls the images, and doesn't count.

SPDX-License-Identifier: Apache-2.0
"""
import datetime
import json
import subprocess
import time

import images
from harness import SKEP, background, node1
from measuring import isolate, machine, poll, row, start_cluster, wait_until_idle
from sites import Sites, Visitor

ROUNDS = 3
READY = {"db": "ready to accept connections", "api": "Booting worker", "web": "Booting worker"}


def write_file(build: str) -> str:
    def service(image: str, check: str, after: str = "", **keys: object) -> dict[str, object]:
        waits = {after: {"condition": "service_healthy"}} if after else {}
        return {"image": image, "healthcheck": {"test": check, "interval": "10s"}, "depends_on": waits, **keys}

    who = "wget -qO- http://127.0.0.1:8000/who"
    path = node1.folder / "compose.yaml"
    path.write_text(json.dumps({"volumes": {"data": {}}, "services": {
        "db": service("postgres", "pg_isready", environment={"POSTGRES_PASSWORD": "x"}, volumes=["data:/var/lib/postgresql/data"]),
        "api": service("web:one", who, "db"),
        "web": service(f"web:{build}", who, "api", labels={"skep.https": "shop.test:8000"}, deploy={"replicas": 2})}}))
    return str(path)


def seconds(text: str) -> float:
    return datetime.datetime.fromisoformat(text).timestamp()


def starts(service: str) -> list[tuple[float, float]]:
    """When each running task's container has started, and when its program was ready."""
    found = []
    for task in node1.running(f"shop_{service}"):
        lines = node1.skep("service logs -t --raw", task["ID"], stderr=subprocess.STDOUT).splitlines()
        ready = [line.split()[0] for line in lines if READY[service] in line][-1 if service == "db" else 0]
        found.append((seconds(node1.inspect(task["Status"]["ContainerStatus"]["ContainerID"])["State"]["StartedAt"]), seconds(ready)))
    return found


def beyond_own_starts(build: str, *services: str) -> float:
    """Deploys, and returns how much longer than `services` themselves it took until two tasks of `build` ran."""
    def count() -> int:
        return sum(f"web:{build}" in one["Spec"]["ContainerSpec"]["Image"] and one["Status"]["State"] == "running" for one in node1.get("/tasks"))

    wait_until_idle()
    begun = time.time()
    with background(SKEP, "-H", node1.host, "stack", "deploy", "-q", "-c", write_file(build), "shop", output="/dev/null") as deploy:
        poll(lambda: count() >= 2 + (build == "one"))
        taken = time.time() - begun
        assert deploy.wait() == 0
    own = [sorted(ready - start for start, ready in starts(service)) for service in services]
    return taken - sum(sum(one) if build == "two" else one[-1] for one in own)  # an update starts one after the other


def one_round() -> tuple[float, float, float, int, int]:
    first = beyond_own_starts("one", "db", "api", "web")
    sites.wait_for("shop.test", "/who")
    with Visitor(sites, "shop.test", "/who") as visitor:
        update = beyond_own_starts("two", "web")
        node1.skep("stack rollback shop")
        rollback = time.time()
        rollback -= max(ready for _, ready in starts("web"))
    node1.skep("stack rm --volumes shop")
    return first, update, rollback, visitor.answers.total(), len(visitor.failures)


isolate()
start_cluster(1)
sites = Sites()
images.push("postgres", config={"Healthcheck": None})
for name in "one", "two":
    images.push("notes", f"web:{name}", {"Healthcheck": None, "Volumes": None}, {"/app/build": name})
firsts, updates, rollbacks, answers, failures = zip(*[one_round() for _ in range(ROUNDS + 1)][1:], strict=True)
print(f"{machine()}; milliseconds beyond the programs' own start times")
row("three services start (goal 3000)", firsts)
row("two replicas are updated (goal 3000)", updates)
row("a rollback returns (goal 1000)", rollbacks)
print(f"{sum(failures)} of {sum(answers) + sum(failures)} requests failed")
