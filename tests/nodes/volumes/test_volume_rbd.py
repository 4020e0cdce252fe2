"""volume-rbd against a real Ceph, in the situations in which block drivers lose data.

Two machines, a and b, call the driver without skepd. Every call starts the driver anew, so every step is also a restart.
The fixture `disk` stages a volume of that name on a. The file needs the namespaces of tests/support/isolated.sh.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness import BIN, CEPH, PLUGINS, SKEP, TREE, Matching, background, eventually, needs, run, run_in

pytestmark = [pytest.mark.endurance, needs(*CEPH)]
ADDRESS = {"a": "10.88.0.2", "b": "10.88.0.3"}
CONFIG = {"conf": "/run/ceph/ceph.conf", "user": "skep", "client": "fuse"}
settings = {"a": {}, "b": {}}  # what each machine has beyond CONFIG
last_epoch = 0


@pytest.fixture(scope="module", autouse=True)
def ceph():
    if os.geteuid() != 0 or len(run("ip", "-o", "link", "show", "up").splitlines()) != 1:
        pytest.skip("run it as root with tests/support/isolated.sh")
    run("sh", "-ec", "ip link add store up address 02:00:00:00:00:01 type bridge; ip address add 10.88.0.1/24 dev store")
    for name, address in ADDRESS.items():
        run("sh", "-ec", f"""ip netns add {name}; ip link add name to-{name} up master store type veth peer name eth0 netns {name}
            ip -n {name} address add {address}/24 dev eth0; ip -n {name} link set eth0 up""")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CEPH_CONF", CONFIG["conf"])
        subprocess.run(["bash", TREE / "cli/playground/ceph_store.sh", "/run/ceph", "10.88.0.1"], check=True)
        yield


def call(machine, operation, volume="disk", flags=(), fails=None, **fields):
    Path("/run", machine, "objects").unlink(missing_ok=True)  # or the console would restore what it has created
    run("nsenter", f"--net=/run/netns/{machine}", SKEP, "plugin", "run", "--keep", f"/run/{machine}", *flags,
        "--config", json.dumps(CONFIG | {"default_size": "32M"} | settings[machine]), PLUGINS / "volume-rbd.so",
        input=f"{operation} {json.dumps({'volume': volume, 'epoch': last_epoch} | fields)}\n", fails=fails)


def control(operation, machine, volume="disk"):
    """A call of the controller, which is b, about `machine` and with the next epoch."""
    global last_epoch
    last_epoch += 1
    call("b", operation, volume, node=ADDRESS[machine])


def bring(machine, volume="disk"):
    control("attach", machine, volume)
    call(machine, "stage", volume)


def remove(machine, volume="disk"):
    call(machine, "unstage", volume)
    call("b", "remove", volume)


def data(machine, volume="disk"):
    return Path(f"/run/{machine}/run/volumes/{volume}/mount/data")


def writing(machine, text):
    """The command that writes and syncs the text."""
    return "sh", "-c", f"printf '{text}' | dd of={data(machine)}/file conv=notrunc,fsync"


def checksum():
    return run("bash", "-o", "pipefail", "-c", "rbd export --no-progress disk - | cksum")


@pytest.fixture
def disk():
    call("b", "create")
    bring("a")
    yield
    remove("a")
    assert run("rbd", "ls") + run("rbd", "trash", "ls", "--all") == ""
    assert run("findmnt", "-rn", "-o", "TARGET") != Matching("^/run/[ab]/")


def fail_over():
    """Moves the volume to b while a is cut off in an fsync. Returns that writer, and the image's checksum afterwards."""
    run(*writing("a", "acknowledged"))
    run("ip", "link", "set", "to-a", "down")
    writer = subprocess.Popen(writing("a", "stale from a"))
    control("fence", "a")
    control("detach", "a")
    bring("b")
    assert (data("b") / "file").read_text() == "acknowledged"
    run(*writing("b", "newer from b"))
    call("b", "unstage")
    return writer, checksum()


def test_a_fenced_node_changes_nothing(disk):
    writer, moved = fail_over()
    run("ip", "link", "set", "to-a", "up")
    assert writer.wait() != 0
    call("a", "stage", fails="PRECONDITION: .*fenced")
    call("a", "unfence", node=ADDRESS["a"], fails="BUSY: .*still mapped")
    call("a", "unstage", discard=True)
    call("a", "unfence", node=ADDRESS["a"])
    call("a", "stage", fails="BUSY: .*not attached to this node")
    assert checksum() == moved


def test_a_node_without_a_link_can_discard_and_that_client_stays_blocked(disk):
    writer, moved = fail_over()
    call("a", "unstage", flags=("--deadline", "2s"), fails="error DEADLINE")
    call("a", "unstage", discard=True)
    assert writer.wait() != 0
    run("ip", "link", "set", "to-a", "up")
    call("a", "unfence", node=ADDRESS["a"])
    assert checksum() == moved
    assert run("ceph", "osd", "blocklist", "ls") == Matching(f"^{ADDRESS['a']}:0/[1-9]")


def test_a_failed_flush_is_reported(disk):
    (data("a") / "file").write_text("unflushed")
    control("fence", "a")
    call("a", "unstage", fails="last writes .* may be lost")
    call("a", "unstage")
    call("a", "unfence", node=ADDRESS["a"])


def test_a_mount_in_another_namespace_keeps_it_staged(disk):
    with background("unshare", "--mount", "sh", "-ec", f"mount --bind {data('a')} /mnt; touch /mnt/bound; exec sleep 600"):
        eventually((data("a") / "bound").exists)
        call("a", "unstage", fails="error BUSY")
        call("b", "remove", fails=f"BUSY: .*open at {ADDRESS['a']}")


def test_a_damaged_file_system_is_not_formatted(disk):
    call("a", "unstage")
    run(*"rbd bench --io-type write --io-size 64K --io-total 64K disk".split())
    damaged = checksum()
    call("a", "stage", fails="no sound ext4")
    assert checksum() == damaged


def test_an_interrupted_mkfs_is_repeated(disk, monkeypatch):
    run("install", "-D", "/dev/stdin", "/run/bin/mkfs.ext4",
        input='#!/bin/bash\nyes | dd of="${@: -1}" seek=8 count=64 conv=notrunc\nkill -KILL $PPID\n')
    call("b", "create", "fresh")
    control("attach", "a", "fresh")
    monkeypatch.setenv("PATH", "/run/bin", prepend=":")
    call("a", "stage", "fresh", fails="process is gone")
    monkeypatch.undo()
    call("a", "stage", "fresh")
    assert os.listdir(data("a", "fresh")) == []
    remove("a", "fresh")


def test_an_address_that_a_fence_would_miss_is_refused(disk, monkeypatch):
    call("a", "unstage")
    monkeypatch.setitem(ADDRESS, "a", "10.88.0.9")
    monkeypatch.setitem(settings, "a", {"address": "10.88.0.9"})
    control("attach", "a")
    call("a", "stage", fails="BUSY: .*open at 10.88.0.2, not at 10.88.0.9")


def test_a_late_call_spares_a_new_volume_of_the_same_name(disk):
    old = {"id": re.search(r"\tid: (\w+)", run("rbd", "info", "disk"))[1]}
    call("a", "unstage")
    call("b", "remove", handle=old)
    call("b", "create")
    call("b", "remove", handle=old)
    call("a", "stage", handle=old, fails="NOTFOUND")
    bring("a")
    call("b", "fence", node=ADDRESS["a"], epoch=0, fails="PRECONDITION: epoch 0 is late")


def test_a_volume_from_a_snapshot_outlives_its_origin(disk):
    run(*writing("a", "before"))
    call("b", "snapshot", snapshot="monday")
    run(*writing("a", "after."))
    call("b", "create", "copy", options={"from": "disk@sunday"}, fails="NOTFOUND")
    call("b", "create", "copy", options={"from": "disk@monday", "size": "96M"})
    remove("a")
    bring("b", "copy")
    assert (data("b", "copy") / "file").read_text() == "before"
    assert shutil.disk_usage(data("b", "copy")).total > 64 << 20
    remove("b", "copy")


def test_a_wrong_setting_is_not_a_missing_volume(disk, monkeypatch):
    for wrong in ({"pool": "absent"}, {"keyring": "/absent"}):
        monkeypatch.setitem(settings, "b", wrong)
        call("b", "remove", fails="UNAVAILABLE")


@needs(BIN / "skep-plugin-test")
def test_the_conformance_kit_passes(tmp_path):
    volume = {"create": {"capacity_bytes": 16 << 20}, "bad_option": {"name": "size", "value": "much"},
              "other_node": ADDRESS["b"], "may_fence": True}
    (tmp_path / "profile.json").write_text(json.dumps({"config": CONFIG, "volume": volume}))
    run_in("/run/netns/a", f"{BIN}/skep-plugin-test {PLUGINS}/volume-rbd.so --profile {tmp_path}/profile.json", timeout_s=1200)
