"""Docker's volume plugins that start late, refuse, hang, lie and forget. Each fault is reported, and leaves nothing mounted.

The plugin is tests/support/fakes/docker_volume_plugin.py. Each fault has a service and a volume of the same name, so that the
faults happen side by side.

SPDX-License-Identifier: Apache-2.0
"""
import re
import sys
import time

import pytest

from harness import HTTPD, TREE, Matching, after, eventually, node1

pytestmark = [pytest.mark.cluster(1), pytest.mark.endurance]
PLUGIN = node1.folder / "double"  # VOLUME.CALL there names a fault, and VOLUME.calls lists the calls


def start_plugin(address):
    PLUGIN.mkdir(exist_ok=True)
    node1.shell(f"setsid -f {sys.executable} {TREE}/tests/support/fakes/docker_volume_plugin.py /run/docker/plugins/{address} {PLUGIN} "
                f"</dev/null >>{PLUGIN}.log 2>&1")


def enabled():
    return node1.docker("plugin ls --filter capability=volumedriver --filter enabled=true --format {{.Name}}").split()


def calls(volume, pattern):
    return len(re.findall(f"(?m)^{pattern}", (PLUGIN / f"{volume}.calls").read_text()))


def mounts(volume):
    return node1.shell("cat /proc/self/mounts").count(f" {PLUGIN}/mounts/{volume}")


def serve(name, mount=None, **options):
    node1.docker(f"service create -d --no-resolve-image --stop-grace-period 0s --name {name} "
                 f"--mount volume-driver=double,target=/data,source={mount or name} {HTTPD}", **options)


def test_a_plugin_comes_late():
    node1.docker("volume create --driver double early", fails='plugin "double" not found; this node has: local, volume-btrfs$')
    serve("early", "early,volume-opt=size=1")
    node1.wait_for_task("early", "Pending.*missing plugin .* on 1 node")
    start_plugin("double.sock")
    node1.wait_for_task("early", "Running")
    assert "double" in enabled()
    assert node1.docker("volume inspect --format '{{.Driver}} {{.Scope}}' early") == "double global"


def test_plugins_are_reached_over_tcp():
    start_plugin("by-spec.spec")
    start_plugin("by-json/by-json.json")
    for name in ("by-spec", "by-json"):
        eventually(lambda: name in enabled())
        assert node1.docker("volume create --driver", name, name) == node1.docker("volume rm", name) == name


@after(test_a_plugin_comes_late)
def test_defaults_lie_under_the_users_options():
    node1.configure("volume_drivers.double", 'timeout_ms = 2000\noptions = { at = "/{volume}", size = "5" }')
    node1.skep("plugin reload double")
    eventually(lambda: node1.docker("volume create --driver double --opt size=7 sized"))
    assert calls("sized", 'Create .*"Opts":{"at":"/sized","size":"7"}')


@after(test_a_plugin_comes_late)
def test_the_existing_volume_wins():
    serve("second", "early,volume-opt=size=2")
    node1.wait_for_task("second", "Running.*volume early exists with other options.*ignored: size")
    assert calls("early", "Mount ") == 1
    serve("twice", "twice --mount source=other,target=/data", fails="duplicate mount point: /data")


@after(test_defaults_lie_under_the_users_options)
def test_each_fault_gets_a_sentence():
    began, silence = time.monotonic(), "no answer to VolumeDriver.Mount within 2000 ms"
    sentences = {"refuse": "driver double.*the array says no", "garbage": "not a JSON object.*<html>",
                 "lie": "/nowhere.*not a usable directory", "drop": "VolumeDriver.Mount at .*double.sock failed",
                 "hang": silence, "slow": silence}
    (PLUGIN / "unmade.Create").write_text("refuse")
    serve("unmade", "unmade --restart-condition none")
    for name in sentences:
        (PLUGIN / f"{name}.Mount").write_text("hang" if name == "slow" else name)
        serve(name)
    node1.wait_for_task("unmade", "Rejected.*driver double.*the array says no")
    for name, sentence in sentences.items():
        node1.wait_for_task(name, f"Preparing.*{sentence}")
    assert calls("refuse", "Mount ") <= 4 + (time.monotonic() - began) / 8
    assert node1.docker("volume create plain") == "plain"


@after(test_each_fault_gets_a_sentence)
def test_a_late_mount_is_used_or_undone():
    node1.docker("service rm hang garbage lie unmade")
    for name in ("hang", "slow", "drop", "refuse"):
        (PLUGIN / f"{name}.Mount").unlink()
    for name in ("slow", "drop", "refuse"):
        node1.wait_for_task(name, "Running")
        assert mounts(name) == 1
    eventually(lambda: node1.docker("volume rm hang"))
    assert (calls("slow", "Mount "), calls("hang", "Mount "), mounts("hang")) == (1, 1, 0)


@after(test_defaults_lie_under_the_users_options)
def test_a_forgotten_volume_is_created_again():
    (PLUGIN / "sized.Get").write_text("forget")
    serve("sized")
    node1.wait_for_task("sized", "Running")
    assert calls("sized", 'Create .*"size":"7"') == 2


@after(test_a_plugin_comes_late, test_plugins_are_reached_over_tcp)
def test_a_plugin_does_not_choose_any_folder():
    """A plugin had the manager's keys mounted into a task."""
    (PLUGIN / "link").symlink_to(node1.folder / "data")
    paths = {"data": "data", "below": "run/netns", "above": "", "linked": "double/link/containers"}
    for name, path in paths.items():
        (PLUGIN / f"{name}.Mount").write_text(str(node1.folder / path))
        serve(name)
        node1.wait_for_task(name, "Preparing.*would expose skep's own files")
    (PLUGIN / "etc.Mount").write_text("/etc")
    for name, outcome in (("etc", "Preparing.*/etc.*not a mount named after the volume"), ("remote", "Running")):
        serve(name, f"{name},volume-driver=by-spec")
        node1.wait_for_task(name, outcome)
    node1.docker("service rm etc remote", *paths)


@after(test_a_late_mount_is_used_or_undone, test_a_forgotten_volume_is_created_again)
def test_nothing_is_left_although_an_unmount_fails():
    (PLUGIN / "sized.Unmount").write_text("forget")
    (PLUGIN / "refuse.Unmount").write_text("refuse")
    node1.pipeline("docker service rm $(docker service ls -q)")
    eventually((PLUGIN / "refuse.calls").read_text, Matching(r"^Get.*\n\Z"))
    (PLUGIN / "refuse.Unmount").unlink()
    eventually(lambda: mounts(""), 0)
    for name in node1.docker("volume ls -q").split():
        eventually(lambda: node1.docker("volume rm", name))
    assert calls("early", "Unmount ") == 1
