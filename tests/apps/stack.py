"""Shared by the scenes: the stack in site/, the stock docker client, and a visitor who writes notes.

SPDX-License-Identifier: Apache-2.0
"""
import os
import socket
import subprocess
import sys

from images import HERE
from playground import NODES, folder, wait_until
from traffic import OUTSIDE, Load, address_of, converged, expect, get, replicas

PORT = 8080
HAS_TRAEFIK = "TRAEFIK" in os.environ
# Where visitors enter during an update: Traefik's host-mode port on the manager, or else nginx's on any node.
ENTRANCE = {"nodes": (1,), "port": 8088} if HAS_TRAEFIK else {"nodes": NODES, "port": PORT}
SERVICES = ("site_db", "site_cache", "site_app", "site_proxy")
# The variables of stack.yml, as last deployed.
VARIABLES = {"PROXY_TAG": "1", "APP_TAG": "1", "DB_TAG": "1", "BACKUPS": f"{folder(2)}/backups"}


def docker(command, *words, node=1, stdin=None):
    """Returns the output. `command` is split at spaces; `words` are not."""
    done = subprocess.run(["docker", *command.split(), *words], input=stdin, text=True, capture_output=True, timeout=180,
                          env={**os.environ, **VARIABLES, "DOCKER_HOST": f"unix://{folder(node)}/skep.sock"})
    if done.returncode != 0:
        sys.exit(f"FAIL: docker {command} {words}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def run_in(service, *command):
    replica = replicas(service)[0]
    return docker("exec", replica.hostname, *command, node=replica.node)


def show_state():
    """Prints the tasks, and what node 1's containers wrote to stderr; for Traefik also to stdout."""
    print(docker("stack ps --no-trunc site"), flush=True)
    for name in docker("ps -a --format {{.Names}}").split():
        print(f"== {name}", flush=True)
        subprocess.run(["docker", "-H", f"unix://{folder(1)}/skep.sock", "logs", name],
                       stdout=None if "traefik" in name else subprocess.DEVNULL)


def tasks():
    return {service: {one.id for one in replicas(service)} for service in SERVICES}


def deploy(**variables):
    """Deploys the stack with some variables changed."""
    VARIABLES.update(variables)
    more = ["-c", HERE / "site/traefik.yml"] if HAS_TRAEFIK else []
    docker("stack deploy -c", HERE / "site/stack.yml", *more, "site")


def wait_until_serving(nodes=NODES):
    for service in SERVICES:
        converged(service, 120)
    for node in nodes:
        wait_until(60, f"a note through node {node}",
                   lambda: not (answer := get(address_of(node), PORT, "/add")).isdigit() and answer)


class Visitor(Load):
    """Requests `path` through the nodes. Keeps the builds that answered, and the notes that were acknowledged."""

    def __init__(self, path="/add", rate=5, nodes=NODES, port=PORT):
        super().__init__(OUTSIDE, socket.SOCK_STREAM, [(address_of(node), port) for node in nodes],
                         f"GET {path} HTTP/1.0\r\n\r\n".encode(), self.take, rate)
        self.builds, self.notes = [], set()

    def take(self, reply):
        head, _, body = reply.decode().partition("\r\n\r\n")
        if not head.startswith(("HTTP/1.1 200 ", "HTTP/1.0 200 ")) or not body.endswith("\n"):
            return False
        build, _, *note = body.split()
        self.builds.append(build)
        self.notes.update(note)
        return True

    def expect_notes_kept(self):
        expect("any acknowledged note", bool(self.notes), True)
        in_db = run_in("site_db", "psql", "-U", "postgres", "-Atc", "SELECT id FROM notes")
        expect("notes that PostgreSQL lost", self.notes - set(in_db.split()), set())
        expect("notes that Redis lost", self.notes - set(run_in("site_cache", "redis-cli", "smembers", "notes").split()), set())
