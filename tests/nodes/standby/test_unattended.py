"""The guide to a cluster that is left alone, word for word, with WordPress and MariaDB. Then the database's node dies.

SPDX-License-Identifier: Apache-2.0
"""
import os

import pytest

import more_images
import pages
from harness import BIN, containing, curl, eventually, needs, node1, node2, node3
from receivers import Webhooks
from s3 import S3
from standbys import armed, await_copy, cut_power, needs_btrfs, other_than

pytestmark = [pytest.mark.endurance, pytest.mark.cluster(3), needs_btrfs, needs("restic", more_images.LAYER)]
GUIDE, ADDRESS = "guides/unattended.md", "10.77.0.100"
OWNER = "weblog_title=Honey&user_name=ann&admin_email=ann@example.com&admin_password=six-Bees&admin_password2=six-Bees"


def test_the_guide_gives_a_site_that_outlives_its_databases_node(tmp_path):
    node1.promote(node2, node3)
    more_images.push("wordpress", "6")
    more_images.push("mariadb", "11")
    (tmp_path / "password").write_text("a long enough password")
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node1.host}
    with S3() as bucket, Webhooks() as phone, pages.Shell(cwd=tmp_path, env=environment) as shell:
        replace = {"192.168.1.100": ADDRESS, "https://ntfy.sh": phone.url,
                   "s3:s3.example.com/backups": f"{bucket.url} --password-file password"}  # nobody is there to type it
        shell.follow(pages.read(GUIDE, "Keep a copy of the data"))
        shell.follow(pages.read(GUIDE, "Give visitors an address that moves"), replace)
        eventually(lambda: curl("-f", f"{ADDRESS}/wp-admin/install.php"), containing("Installation"))
        assert "has been installed" in curl("-f", "--max-time", 50, "-d", OWNER, f"{ADDRESS}/wp-admin/install.php?step=2")
        shell.follow(pages.read(GUIDE, "Turn on backups and an alert"), replace)
        shell.follow(pages.read(GUIDE, "Check it"))
        shell.follow(pages.read(GUIDE, "Try it"))

        first = node1.running("shop_db")[0]["ID"]
        node1.skep("exec shop_db.1 sh -c", "kill 1", check=False)  # MariaDB then exits with 0
        eventually(lambda: [task["ID"] != first for task in node1.running("shop_db")], [True])

        await_copy("shop_db")
        lost, _ = armed("shop_db")
        cut_power(lost)
        eventually(lambda: curl("-f", ADDRESS), containing("<title>Honey"))
        assert "shop_db" in other_than(lost).skep("status", check=False)
        eventually(lambda: "".join(body for _, body in phone.got("/a-long-secret-topic")), containing(f"{lost} is down"), within_s=120)
