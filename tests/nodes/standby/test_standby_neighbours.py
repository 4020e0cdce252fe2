"""A standby belongs to its data: neither another stack's service of the same name nor a one-off command changes it.

SPDX-License-Identifier: Apache-2.0
"""
import json
import subprocess

import pytest

from harness import BUSYBOX, FROM_OUTSIDE, SKEP, Matching, background, eventually, node1, run
from standbys import await_copy, needs_btrfs, places, standby, volumes_on

pytestmark = [needs_btrfs, pytest.mark.cluster(3), pytest.mark.endurance]
SLEEPER = {"image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL"}


def deploy_with_standby(stack):
    """Returns the nodes of the live volume and of the copy."""
    db = SLEEPER | {"volumes": ["data:/data"], "deploy": {"labels": {"skep.standby": "5s"}, "update_config": {"monitor": "100ms"},
                                                          "placement": {"constraints": ["node.role==worker"]}}}
    node1.skep("stack deploy -c -", stack, input=json.dumps({"volumes": {"data": None}, "services": {"db": db}}))
    return places(f"{stack}_db")


def test_a_standby_stays_usable_beside_a_one_off_command_which_only_holds_up_a_move():
    first, second = deploy_with_standby("blog")
    with background(SKEP, "-H", node1.host, "stack", "run", "blog", "db", "sh", "-c", "echo up; read line",
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        assert client.stdout.readline() == b"up\n"
        await_copy("blog_db")
        assert standby("blog_db")["State"] == "ok"
        for command in ("standby switch blog_db", f"volume move blog_data {second}"):
            node1.skep(command, fails="one-off command")
        client.communicate(b"\n", timeout=60)
    assert (client.returncode, places("blog_db")) == (0, (first, second))
    node1.skep("stack rm --volumes blog")


def test_a_key_does_not_delete_the_copy_of_another_stack_by_taking_its_services_name(tmp_path):
    _, second = deploy_with_standby("shop_test")
    node1.skep("stack rm shop_test")
    node1.skep("user add ci --role deploy --stack shop -o", tmp_path / "key")
    as_ci = (*FROM_OUTSIDE, "env", f"HOME={tmp_path}", SKEP)
    run(*as_ci, "context", "import", "ci", tmp_path / "key")
    eventually(lambda: run(*as_ci, "-c", "ci", "version"))
    run(*as_ci, "-c", "ci", "stack", "deploy", "-c", "-", "shop", input=json.dumps({"services": {"test_db": SLEEPER}}))
    deploy_with_standby("later")  # by the end of its first copy, the leader has done what was due before
    assert volumes_on(second, "shop_test_") == ["shop_test_data"]
    assert node1.skep("standby ls") == Matching(rf"shop_test_data +\w+ +{second} ")
