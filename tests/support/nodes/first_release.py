"""Gives the nodes of a playground the programs of skep 1.0, or today's. `./dev test --release` builds those of 1.0.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import shutil
from unittest import mock

import harness
from harness import BIN, DIR, PLUGINS, TREE, Cluster, node1

OLD_SKEP = TREE / "out/skep-1.0/out/bin/skep"
OLD_LEVEL, NEW_LEVEL = 10, 14
PLAYGROUND, FILES = pathlib.Path(DIR), node1.folder / "files"
NEW = {"bin": BIN, "plugins": PLUGINS}  # by the playground's folder that each replaces


def old_client():
    return mock.patch.object(harness, "SKEP", str(OLD_SKEP))


def start_old_cluster(nodes):
    with old_client():
        Cluster(nodes)
    for name, source in NEW.items():
        (FILES / f"new-{name}").mkdir(parents=True)
        for program in (PLAYGROUND / name).iterdir():
            shutil.copy(source / program.name, FILES / f"new-{name}")


def level():
    return node1.get("/swarm")["FeatureLevel"]


def swap_programs(node, version):
    """The nodes share the playground's programs, which are those of 1.0. An upgraded one has the new ones mounted over them."""
    for name in NEW:
        if version == "old":
            node.run("umount --lazy", PLAYGROUND / name)
        else:
            node.run("mount --bind", FILES / f"new-{name}", PLAYGROUND / name)


def install(node, version):
    node.stop_skepd()
    swap_programs(node, version)
    node.playground("start")
    assert node.get("/version")["Version"].startswith("1.0.") == (version == "old")
