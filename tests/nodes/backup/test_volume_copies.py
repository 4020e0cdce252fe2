"""Moves and backups of volumes beside prunes, other containers and clients that hang.

SPDX-License-Identifier: Apache-2.0
"""
import signal
import subprocess

import pytest

from harness import BUSYBOX, HTTPD, SKEP, eventually

pytestmark = pytest.mark.endurance


def test_a_prune_leaves_a_moved_volume_until_it_was_mounted(cluster):
    cluster[2].docker(f"run --rm -v moved:/data {BUSYBOX} touch /data/file")
    assert f"skep --node {cluster[2].name} volume rm moved" in cluster[1].skep(f"volume move moved {cluster[3].name}")
    cluster[3].skep("volume prune --all --force")
    assert cluster[3].docker(f"run --rm -v moved:/data {BUSYBOX} ls /data") == "file"
    eventually(lambda: "moved" in cluster[3].skep("volume prune --all --force"))


def test_a_standalone_container_does_not_get_the_old_data_of_a_moved_volume(cluster):
    cluster[2].docker(f"run --name earlier -v left:/data {BUSYBOX} ls /data")
    cluster[1].skep(f"volume move left {cluster[3].name}")
    cluster[3].docker(f"run -v left:/data {BUSYBOX} touch /data/newer")
    cluster[2].docker(f"run --rm -v left:/data {BUSYBOX} true", fails="is a spare copy")
    cluster[2].docker("start earlier", fails="is a spare copy")
    cluster[1].skep(f"volume move left {cluster[2].name}")
    assert cluster[2].docker("start -a earlier") == "newer"


def test_a_backup_whose_client_is_suspended_gives_up_its_stop(cluster):
    manager = cluster[1]
    manager.docker(f"run --rm -v held:/data {BUSYBOX} dd if=/dev/urandom of=/data/file bs=1M count=16")
    manager.docker(f"service create -d --name db --constraint node.role==manager --mount src=held,dst=/data {HTTPD}")
    eventually(lambda: manager.tasks("db", "running"))
    command = [SKEP, "-H", manager.host, "volume", "backup", "--stop", "held", "-"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as backup:
        try:
            assert backup.stdout.read(1) and manager.tasks("db", "pending")
            backup.send_signal(signal.SIGSTOP)
            eventually(lambda: manager.tasks("db", "pending"), [])
            backup.send_signal(signal.SIGCONT)
            backup.stdout.read()
            assert backup.wait() == 1
        finally:
            backup.kill()
    eventually(lambda: manager.tasks("db", "running"))
