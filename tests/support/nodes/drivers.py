"""Builds of third parties' drivers, and what a cluster says about them.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json
import pathlib

from harness import DIR, TREE, eventually, node1

FAKES = TREE / "out/build/tests/support/fakes/plugins/built"
NULL_BALANCER = TREE / "out/lib/skep/examples/lb-null.so"
# Versions of fake-disk: see tests/support/fakes/plugins/disk.cpp.
CRASHES_AT_ONCE, HANGS, CRASHES_SOON, REFUSES_HANDLES = "6.0.1", "6.0.2", "6.0.3", "6.0.4"


def disk(version="1.0.0", name="fake-disk", folder=f"{DIR}/plugins"):
    """Writes a build of fake-disk, by default where skepd may load it, and returns its path."""
    data = (FAKES / "fake-disk.so").read_bytes()
    for old, new in (("1.0.0", version), ("fake-disk", name)):
        assert len(old) == len(new)
        data = data.replace(f"={old};".encode(), f"={new};".encode()).replace(f"{old}\0".encode(), f"{new}\0".encode())
    file = pathlib.Path(folder, f"{name}-{version}.so")
    file.write_bytes(data)
    return file


def state(node, name):
    """What the node itself says about a driver."""
    return node.get(f"/skep/v1/plugins/{name}")


def versions(nodes, name="fake-disk"):
    """Each node's version of the driver, or None."""
    return [next((one["version"] for one in node.get("/skep/v1/plugins")["plugins"] if one["name"] == name), None) for node in nodes]


def balancer(node):
    return node.get("/skep/v1/plugins")["lb"]["used"]


def problems(manager=node1):
    """The problems of `skep status`, a line for each."""
    found = json.loads(manager.skep("status --format json", check=False))["Problems"]
    return "\n".join(f"{one['What']}: {one.get('Why', '')}" for one in found)


def kill_until_unhealthy(node, name):
    def kill_once():
        now = state(node, name)
        if now["pid"]:
            with contextlib.suppress(AssertionError):
                node.run("kill -9", now["pid"])
        return now["state"]
    eventually(kill_once, "unhealthy")
