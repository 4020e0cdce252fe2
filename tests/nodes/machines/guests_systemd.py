"""skep under systemd, on one machine that boots: units, scopes, the journal and the shutdown.

SPDX-License-Identifier: Apache-2.0
"""
import pytest

import machine_apps
from harness import HTTPD, Matching
from machines import patiently
from test_shutdown import database, expect_clean_stops

SAVING_S = 20  # longer than skepd's TimeoutStopSec


@pytest.fixture(scope="module")
def guest(boot):
    (one,) = boot("debian12")
    one.install()
    one.skep("swarm init --advertise-addr", one.address)
    machine_apps.push(one, HTTPD)
    one.skep(f"service create -d --name web -p 8080:80 {HTTPD}")
    one.skep(f"service create -d --restart-condition none --stop-grace-period 2m {database('db', SAVING_S, HTTPD)}")
    patiently(one.count_running, 2)
    return one


def test_restarts_of_the_units_touch_no_container_and_leave_a_clean_journal(guest):
    def processes():
        return guest.shell("cd /sys/fs/cgroup/system.slice; cat skep-[0-9a-f]*.scope/cgroup.procs skep-ports-*.scope/cgroup.procs")

    before = processes(), guest.task_states()
    guest.shell("systemctl daemon-reexec; systemctl restart skepd skep-shutdown '*containerd.service'")
    patiently(lambda: guest.skep("exec db.1 true"), "")
    assert (processes(), guest.task_states()) == before
    assert "left-over" not in guest.run("journalctl -u skepd")
    assert guest.run("journalctl -u skepd -o cat -p info..info") == Matching(r"^\[skepd\] stopping")


def test_a_scope_has_statistics_and_limits(guest):
    assert guest.get("/info")["CgroupDriver"] == "systemd"
    assert guest.get(f"/containers/{guest.container('db')}/stats?stream=0")["memory_stats"]["usage"] > 0
    # The kill comes while skepd is away, so no event tells of it.
    # runc counts against the limit while it starts the container, and 16 MB isn't always enough for it.
    hog = guest.docker(f"run -d -m 32m -v /run/flags:/flags {HTTPD} sh -c",
                       "until rm /flags/go; do sleep 1; done; [ -e /ran ] && exit 3; touch /ran; exec tail /dev/zero")
    guest.shell(f"""systemctl stop skepd; touch /run/flags/go
        while [ -e /sys/fs/cgroup/system.slice/skep-{hog}-*.scope ]; do sleep 1; done; systemctl start skepd""")
    assert (guest.docker("wait", hog), guest.inspect(hog)["State"]["OOMKilled"]) == ("137", True)
    guest.docker("start", hog)
    guest.run("touch /run/flags/go")
    assert (guest.docker("wait", hog), guest.inspect(hog)["State"]["OOMKilled"]) == ("3", False)


def test_a_device_that_udev_does_not_know_outlasts_a_reload(guest):
    guest.run("rm /dev/char/4:9")
    user = guest.docker(f"run -d --device /dev/tty9 {HTTPD}")
    guest.run("systemctl daemon-reload")
    guest.exec(user, ": </dev/tty9")


def test_a_reboot_waits_for_a_slow_database_even_if_skepd_is_down(guest):
    guest.reboot()
    expect_clean_stops(guest, "db", 1, patiently)
    guest.run("systemctl stop skepd")
    guest.reboot()
    expect_clean_stops(guest, "db", 2, patiently)
    assert not guest.tasks("db", "failed") + guest.tasks("web", "failed")
