"""The shortest whole path of a backup, for a stack without a label. test_restore.py has a busy cluster, an S3 server and the faults.

SPDX-License-Identifier: Apache-2.0
"""
import time

from clocks import DAY_S, preload_clock, set_clock
from harness import HTTPD, Matching, eventually, needs

STACK = """
services:
  web:
    image: team/web:1
    stop_signal: KILL
    secrets: [password]
    volumes: [uploads:/uploads]
    deploy: {update_config: {monitor: 100ms}}
volumes: {uploads: null}
secrets: {password: {external: true}}
"""


@needs("restic")
def test_a_scheduled_backup_brings_a_lost_cluster_back_on_a_new_machine(new_cluster, tmp_path):
    (old,) = new_cluster(1)
    preload_clock()
    set_clock(old, 0)
    old.restart()
    old.wait_for_managers(1)
    old.pipeline(f"skep pull {HTTPD}; docker tag {HTTPD} team/web:1; skep image push --from manager team/web:1")
    old.skep("secret create password -", input="sesame")
    old.skep("stack deploy -c - shop", input=STACK)
    old.exec("shop_web.1", "echo cat >/uploads/picture")
    assert old.skep("status", check=False) == Matching("backups +ok +off, so nothing saves shop_uploads; `skep backup init`")
    repository = f"{tmp_path}/repository --password-file -"
    schedule = f"{(time.gmtime().tm_min + 10) % 60} * * * *"
    old.skep(f"backup init {repository} --schedule '{schedule}' --keep yearly=9", input="a password\n")
    assert not old.get("/skep/v1/backups")["LastSuccess"]
    set_clock(old, 10 * 60 / DAY_S)
    old.skep("node update --label-add disk=ssd", old.name)  # an idle leader looks at its clock only once a minute
    eventually(lambda: old.get("/skep/v1/backups")["LastSuccess"], within_s=120)
    old.playground("crash")

    (new,) = new_cluster(1)
    assert new.skep("service ls -q") == new.skep("volume ls -q") == new.skep("secret ls -q") == ""
    new.skep(f"backup restore --all {repository}", input="a password\n")
    eventually(lambda: new.exec("shop_web.1", "cat /uploads/picture /run/secrets/password"), "cat\nsesame")
    assert new.skep("status", check=False) == Matching("backups +warning +this restored cluster makes no backups")
    new.skep("backup off")
    assert new.skep("status", check=False) == Matching("backups +ok +off")
    new.skep(f"backup restore --all {repository}", input="a password\n")
    new.skep(f"backup init {repository}", input="a password\n")
    settings = new.get("/skep/v1/backups")
    assert (settings["Schedule"], settings["Keep"]) == (schedule, "yearly=9")
    assert new.skep("status", check=False) == Matching("backups +ok +there is no full backup yet")
