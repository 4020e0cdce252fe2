"""A standby on nodes that lack room or btrfs, and the driver against a hostile stream.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

from harness import BIN, PLUGINS, Matching, eventually, node1, node2, node3, run
from standbys import await_copy, inside, needs_btrfs, places, pool_of, serve, standby

pytestmark = [needs_btrfs, pytest.mark.endurance]


def test_the_driver_passes_the_kit(tmp_path):
    (tmp_path / "profile.json").write_text('{"skip": {"volume.create.full-disk": "a pool needs more than that disk of 1 MiB"}}')
    printed = run(BIN / "skep-plugin-test", PLUGINS / "volume-btrfs.so", "--profile", tmp_path / "profile.json", timeout_s=900)
    assert printed == Matching(r"^ok +volume\.snapshot\.bad-stream")


def give_disk(node, kind, free_mib, options="loop"):
    """Puts the driver's folder on a disk of 16 GiB, which is sparse and nearly full."""
    node.shell(f"""set -e; cd {node.folder}; truncate -s 16G disk; mkfs.{kind} -q disk; mkdir -p {pool_of(node).parent}
        mount -o {options} disk {pool_of(node).parent}; cd {pool_of(node).parent}
        fallocate -l $(($(df -m --output=avail . | tail -1) - {free_mib}))M filler; sync -f .""")


def serve_on(node, name, *options):
    other = node3 if node == node2 else node2
    node1.set_availability(other, "pause")
    serve(name, *options)
    node1.set_availability(other, "active")


def test_a_node_without_btrfs_runs_the_service_and_the_status_says_why_it_has_no_standby(new_cluster):
    new_cluster(3)
    node3.shell("mount --bind /dev/null /dev/loop-control")
    serve_on(node2, "db")
    eventually(lambda: standby("db")["Problem"], Matching("db.1 has no standby copy: on node3: .*no usable loop device"))
    serve_on(node3, "plain")
    eventually(lambda: standby("plain")["State"], "unconverted")
    task = node1.running("plain")[0]["ID"]
    node1.skep("standby convert plain", fails="no usable loop device")
    assert node1.running("plain")[0]["ID"] == task
    node3.shell("umount /dev/loop-control")
    assert places("db") == (node2, node3)


def test_a_full_standby_keeps_its_last_copy_and_a_full_node_gives_its_snapshots_to_the_service(new_cluster):
    new_cluster(3)
    give_disk(node2, "ext4 -m 0", 3200)
    give_disk(node3, "btrfs", 2650)
    serve_on(node2, "db")
    inside("db", "echo whole >/data/file; head -c 300000000 /dev/urandom >/data/first")
    await_copy("db")
    assert not pool_of(node3).exists(), "a node's own btrfs needs no loop file"
    inside("db", "yes $(seq 200) | dd of=/data/second bs=1000000 count=900 iflag=fullblock")  # a copy stores no zeros
    eventually(lambda: standby("db")["Problem"], Matching("behind: on node3: .*no room for the copy"))
    inside("db", "dd if=/dev/zero of=/data/second bs=1000000 count=900 conv=notrunc,fsync")
    assert "so a snapshot of db_data was deleted" in node2.log.read_text()
    inside("db", "rm /data/second; echo later >/data/file")
    # The base is gone, so a whole copy must fit beside the last one, which may have a part of the second file.
    node3.shell(f"cd {pool_of(node3).parent}; truncate -s -600M filler; sync -f .")
    await_copy("db", within_s=120)  # after several failures, attempts are half a minute apart
    node1.skep("standby switch db")
    assert inside("db", "cat /data/file; stat -c %s /data/first") == "later\n300000000"
    eventually(lambda: node3.shell(f"ls -A {pool_of(node3).parent}/volumes"), "db_data")  # the failed attempts have left nothing


def test_direct_writes_count_before_btrfs_commits_them(new_cluster):
    new_cluster(3)
    give_disk(node2, "btrfs", 1900, "loop,commit=300")
    serve_on(node2, "db", "--label skep.standby=1h")  # a snapshot would commit them
    places("db")
    node2.shell(f"dd if=/dev/zero of={pool_of(node2).parent}/volumes/db_data/_data/table bs=1M count=700 oflag=direct")
    eventually(node2.log.read_text, Matching("so a snapshot of db_data was deleted"))
