"""Compose and testcontainers against a node. `./dev test --all` fetches both; Compose only if micromamba is installed.

SPDX-License-Identifier: Apache-2.0
"""
import os
import shutil
import sys

import pytest

import images
from harness import TREE, eventually, needs, run

FILES = TREE / "tests/nodes/clients"
COMPOSE = os.environ.get("SKEP_COMPOSE", TREE / "out/compose/bin/docker-compose")
# Compose 1 is written in Python, and connects each container anew to give it its aliases.
COMPOSE_1 = "/usr/bin/docker-compose"


@needs(TREE / "out/compose/bin/docker-compose")
def test_skep_reads_the_corners_of_the_specification_as_compose_does():
    projects = FILES / "compose_project", TREE / "tests/support/apps/compose"
    assert "'agree': 2" in run(sys.executable, "-B", TREE / "tests/support/nodes/compose_files.py", *projects)


@pytest.mark.parametrize("program", [pytest.param(COMPOSE, marks=needs(COMPOSE), id="current"),
                                     pytest.param(COMPOSE_1, marks=[needs(COMPOSE_1), pytest.mark.endurance], id="1.29")])
def test_compose_starts_updates_and_removes_a_project(node, program, monkeypatch):
    def shop(command):
        return node.pipeline(f"{program} -p shop -f {FILES}/compose.yml {command}")

    if program == COMPOSE_1 and not shop("version --short").startswith("1."):
        pytest.skip("this release of Debian has a later docker-compose than 1.29")
    shop("up -d")
    eventually(lambda: shop("exec -T web wget -qO- http://store"), "db")
    eventually(lambda: node.shell(f"curl -sS --max-time 2 http://{shop('port web 80')}"), "web")
    assert shop("exec -T sidecar wget -qO- http://linked") == "db"
    db = shop("ps -q db")
    monkeypatch.setenv("WORD", "again")
    shop("up -d")
    assert shop("ps -q db") == db
    eventually(lambda: shop("exec -T db wget -qO- http://web"), "web again")
    shop("down -v")
    for listing in ("ps -a", "network ls", "volume ls"):
        assert node.docker(f"{listing} -q -f label=com.docker.compose.project=shop") == ""


@pytest.mark.endurance
@needs("node", TREE / "out/testcontainers/node_modules")
def test_testcontainers_works_and_its_reaper_cleans_up(node):
    """The client runs inside the node, as it would on a developer's machine."""
    modules, home = TREE / "out/testcontainers/node_modules", node.folder / "client"
    if int(run("node", "-p", "process.versions.node").split(".")[0]) < 20:
        pytest.skip("it needs Node.js 20, which Debian 12 lacks")
    images.push("redis", config={"Healthcheck": None})
    images.push("redis", "built", config={"Labels": {"com.docker.compose.project": "built"}})
    images.push("notes", "reaper", config={"Cmd": ["python3", "/reaper.py"], "User": None, "Healthcheck": None},
                files={"/reaper.py": (FILES / "reaper.py").read_text()})
    home.mkdir()
    # Without the override, the client would choose its host by whether this machine has /.dockerenv.
    node.shell(f"NODE_PATH={modules} DOCKER_HOST={node.host} HOME={home} TMPDIR={home} RYUK_CONTAINER_IMAGE=reaper:latest "
               f"TESTCONTAINERS_HOST_OVERRIDE=localhost {shutil.which('node')} {FILES}/testcontainers.js")
    # The client has gone. The reaper removes what has its labels, and then goes too.
    eventually(lambda: node.docker("ps -a --format {{.Names}}"), "reused")
    assert node.docker("network ls -q -f type=custom -f scope=local") == ""
    assert node.docker("volume ls -q") == "spared"
    assert node.docker("images -q built") == ""
