"""Deploys a stack of examples/ as its reader would: with the commands in the comment at the top of its compose.yaml.

The files aren't changed. The playground's registry gets our images under the names of the official ones.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re

import images
from harness import TREE, node1

EXAMPLES = TREE / "examples"


def push_postgres():
    """The official image has no health check, so the examples must bring their own."""
    images.push("postgres", "postgres:17", config={"Healthcheck": None})


def deploy_example(folder, flags="", **variables):
    """`flags` are appended to the last command, which is `skep stack deploy`."""
    commands = re.findall(r"^#   (.*)", (folder / "compose.yaml").read_text(), re.M)
    node1.pipeline("\n".join(commands) + f" {flags}", cwd=folder, env=os.environ | variables, timeout_s=600)
