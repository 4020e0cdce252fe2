"""A Compose project in a temporary folder, and the fixture `project`, which removes its stack afterwards.

SPDX-License-Identifier: Apache-2.0
"""
import json
import subprocess

import pytest

from harness import BUSYBOX, Node, eventually, node1, node2
from traffic import node_number


class Project:
    def __init__(self, folder):
        self.folder, self.services, self.volumes = folder, {}, {}
        self.name = folder.name.replace("_", "")[4:].lower()

    def write(self, name, text="", mode=0o644):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)

    def service(self, name, *volumes, on=node2, **keys):
        placement = {"placement": {"constraints": [f"node.hostname=={on.name}"]}} if on else {}
        self.services[name] = {"image": BUSYBOX, "command": "sleep 600", "stop_signal": "KILL", "volumes": volumes,
                               "labels": {"skep.written-for": "machine"},
                               "deploy": {"update_config": {"monitor": "100ms"}, **placement}, **keys}

    def deploy(self, flags="", **options):
        self.write("compose.yaml", json.dumps({"services": self.services, "volumes": self.volumes}))
        return node1.skep(f"stack deploy {flags}", self.name, cwd=self.folder, stderr=subprocess.STDOUT, **options)

    def node_of(self, service):
        """The node of the service's only task, once that runs."""
        [task] = eventually(lambda: node1.running(f"{self.name}_{service}"))
        return Node(node_number(task["NodeID"]))

    def wait_until_unwritten(self, expected=True):
        """Waits for the managers to know whether the program has written to the project's only folder."""
        eventually(lambda: {one["Unwritten"] for one in node1.get("/skep/v1/volume-records")
                            if one["Name"].startswith(self.name)}, {expected})

    def run(self, service, script, **options):
        """Returns what the script prints in each of the service's tasks."""
        return [node1.exec(task["Status"]["ContainerStatus"]["ContainerID"], script, **options)
                for task in eventually(lambda: node1.running(f"{self.name}_{service}"))]


@pytest.fixture
def project(cluster, tmp_path):
    made = Project(tmp_path)
    yield made
    node1.skep("stack rm", made.name)
    assert node1.get("/skep/v1/images") == []
