"""Three bare machines become a cluster by one command, and live through an upgrade, reboots and a power cut.

All is done from the laptop, with the archive's `skep`. Each test finds the stack serving on three managers, and leaves
it so. PostgreSQL is on the first machine. The commands are those of two pages of the manual.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import contextlib
import itertools
import math
import re
import time

import pytest

import pages
from harness import HTTPD, Repeated, after, curl
from machine_apps import POSTGRES, image_file, push
from machines import Machine, all_machines, archive, laptop, patiently
from traffic import TRIES_PER_REPLICA, Load, Replica

one, two, three = map(Machine, (1, 2, 3))
PORT = 8080
SLOW = 4  # also with KVM, since the arm64 guest is always emulated, and the clocks must agree
TUTORIAL, GUIDE = "tutorial/real-machines.md", "guides/machines.md"
# What the pages say, and what these guests need instead.
REPLACED = {"192.168.1.": "10.77.0.", "httpd:2.4": HTTPD, "/usr/local/apache2/htdocs": "/www",
            **{f"skep machine {verb}": f"skep machine {verb} --timeout 30m" for verb in ("add", "upgrade", "reboot", "rm")}}
# It is added to the tutorial's Compose file.
OVERRIDE = f"""
services:
  db:
    image: {POSTGRES}
    environment: {{POSTGRES_PASSWORD: secret}}
    volumes: [db:/var/lib/postgresql/data]
    command: postgres -c logging_collector=on -c log_filename=all
    deploy: {{placement: {{constraints: [node.hostname == {one}]}}}}
volumes:
  db:
"""


def follow(page, heading, replaced=None):
    """Runs a section's commands on the laptop. skep warns about the guests' slow clocks and late answers."""
    with pages.Shell(*laptop.prefix, timeout_s=3600, noise="WARNING: ") as shell:
        shell.follow(pages.read(page, heading), REPLACED | (replaced or {}))


def members():
    names = [node["Description"]["Hostname"] for node in one.get("/nodes")]
    return [guest for guest in all_machines() if guest.name in names]


def sql(statement):
    return one.skep("exec app_db.1 psql -U postgres -Atc", statement)


def replicas():
    return [Replica(task) for task in one.running("app_web")]


def check_serving(guests):
    """Each of these machines leads to all three replicas (moby 24496, 30327, 35717), and a replica to the database."""
    assert one.count_running() == 4
    wanted = {replica.hostname for replica in replicas()}
    for guest in guests:
        answers = (curl(f"{guest.address}:{PORT}/who").split()[-1] for _ in range(3 * TRIES_PER_REPLICA))
        assert wanted in itertools.accumulate(({answer} for answer in answers), set.union), guest
    one.skep("exec app_web.1 nc -w 5 db 5432 -e true")


def wait_until_whole(managers=3):
    patiently(lambda: sorted(one.managers().values()), ["Leader"] + ["Reachable"] * (managers - 1))
    patiently(one.count_ready, 3)
    patiently(lambda: check_serving(members()), None)


def spread():
    follow(GUIDE, "Spread a service again")
    patiently(lambda: len({replica.node for replica in replicas()}), 3)


@contextlib.contextmanager
def database(clean_stops=0, recoveries=0):
    """Expects that PostgreSQL logs this during the block, and keeps a row that was written before."""
    def log():
        return one.shell("cat $(find /var/lib/skep/plugins -path '*/log/all')")

    row, known = time.time_ns(), len(log())
    sql(f"CREATE TABLE IF NOT EXISTS notes (id bigint); INSERT INTO notes VALUES ({row})")
    one.run("sync")  # PostgreSQL doesn't sync its log
    yield
    assert sql("SELECT max(id) FROM notes") == str(row)
    found = collections.Counter(re.findall("fast shutdown request|was shut down at|automatic recovery", log()[known:]))
    assert found == collections.Counter({"fast shutdown request": clean_stops, "was shut down at": clean_stops,
                                         "automatic recovery": recoveries}), log()[known:]


class Absence(Repeated):
    """Watches a machine. It is away from the first word of a shutdown on its console, until it serves after its boot."""

    def __init__(self, guest):
        super().__init__(pause_s=0.5)
        self.guest, self.known = guest, guest.console.stat().st_size
        self.begin = self.end = math.inf

    def once(self):
        news = self.guest.console.read_bytes()[self.known:]
        if b"Stopp" in news:
            self.begin = min(self.begin, time.monotonic())
        if b"Welcome to" in news and self.end == math.inf and curl(f"{self.guest.address}:{PORT}/who", check=False):
            self.end = time.monotonic()

    def excuses(self, failure):
        return failure.target[0] == self.guest.address and self.begin <= failure.begun <= self.end


@contextlib.contextmanager
def no_lost_request(what, reboots):
    """Expects this many reboots, one after the other, and an answer to each request at a machine that is up."""
    load = Load.connections(PORT, 3, [guest.number for guest in members()])
    load.TIMEOUT_S *= SLOW
    with contextlib.ExitStack() as stack:
        absences = [stack.enter_context(Absence(guest)) for guest in members()]
        with load:
            yield
            load.wait_for(10)
    load.expect_no_failure(what, excused=lambda failure: any(absence.excuses(failure) for absence in absences))
    times = sorted((absence.begin, absence.end) for absence in absences if absence.end < math.inf)
    assert len(times) == reboots and all(end < begin for (_, end), (begin, _) in itertools.pairwise(times))


def test_one_command_forms_the_cluster(boot):
    boot("debian12", "debian12", "debian13", slow=SLOW)
    laptop.shell(f"cp {archive()}* .; ln -sf ../skep/bin/skep bin")
    follow(TUTORIAL, "1. Unpack skep")
    follow(TUTORIAL, "2. Form the cluster")


@after(test_one_command_forms_the_cluster)
def test_a_compose_file_is_deployed_and_served():
    push(laptop, HTTPD)
    push(laptop, POSTGRES)
    (laptop.home / "compose.override.yaml").write_text(OVERRIDE)
    follow(TUTORIAL, "3. Deploy a web site")
    wait_until_whole()
    follow(TUTORIAL, "4. Visit the site")


with_stack = after(test_a_compose_file_is_deployed_and_served)


@with_stack
def test_an_upgrade_loses_no_request_and_restarts_no_task():
    # The same programs as another build. release_upgrade.py has a cluster of two versions.
    laptop.shell(f"""mkdir -p next; cd next; tar -xvf {archive()} >members; sed -i 's/^build=..../build=0000/' skep/release
        tar -c --no-recursion -T members | gzip -1 >skep.tar.gz; sha256sum skep.tar.gz >skep.tar.gz.sha256
        echo a long enough passphrase >passphrase""")
    tasks = one.task_states()
    with database(), no_lost_request("machine upgrade", reboots=0):
        follow(GUIDE, "Upgrade skep", {"skep-1.1.0-linux-amd64.tar.gz": "next/skep.tar.gz --passphrase-file next/passphrase"})
    assert all("build=0000" in guest.run("cat /opt/skep/release") for guest in members())
    assert one.task_states() == tasks and list(laptop.home.glob("*.snapshot"))


@with_stack
def test_a_reboot_of_each_machine_loses_no_request():
    with database(clean_stops=1), no_lost_request("machine reboot", reboots=3):
        follow(GUIDE, "Reboot the machines")
    check_serving(members())
    assert one.tasks("app_web", "failed") + one.tasks("app_db", "failed") == []


@with_stack
@pytest.mark.parametrize("role", ["worker", "leader"])
def test_tasks_and_traffic_leave_a_machine_that_shuts_down(role):
    guest = three if role == "worker" else next(guest for guest in members() if one.managers()[guest.name] == "Leader")
    if role == "worker":
        laptop.skep("node demote", guest.name)
        wait_until_whole(managers=2)
    spread()
    with database(clean_stops=int(guest.name == one.name)), no_lost_request(f"shutdown -r of the {role}", reboots=1):
        guest.reboot()
        if role == "worker":
            patiently(lambda: laptop.skep("node promote", guest.name))
        wait_until_whole()
    assert guest.number not in {replica.node for replica in replicas()}


@with_stack
def test_the_cluster_is_back_after_all_machines_shut_down_at_once():
    with database(clean_stops=1):
        for guest, ending in [(guest, guest.begin_reboot()) for guest in members()]:
            guest.wait_for_boot(after=ending)
        wait_until_whole()
    assert one.tasks("app_web", "failed") + one.tasks("app_db", "failed") == []


@with_stack
def test_after_a_power_cut_replicas_move_and_the_database_recovers():
    spread()
    others = members()[1:]
    with database(recoveries=1):
        one.cut_power()  # the first manager of the laptop's context
        places = "service ps -f desired-state=running --format '{{.Node}} {{.CurrentState}}' app_web"
        patiently(lambda: len(re.findall(f"({others[0]}|{others[1]}) Running", laptop.skep(places))), 3)
        patiently(lambda: all(curl(f"{guest.address}:{PORT}/who") for guest in others * 10))
        one.power_on()
        one.wait_for_boot()
        wait_until_whole()


@with_stack
def test_an_arm64_machine_takes_the_place_of_another(boot):
    follow(GUIDE, "Remove a machine")
    two.run("test ! -e /opt/skep")
    two.cut_power()
    (arm,) = boot("arm64", slow=SLOW)
    follow(GUIDE, "Add a machine", {arm.address: f"{arm.address} --archive {archive('arm64')}"})
    laptop.skep("image push --append -i", image_file(HTTPD, "arm64"), HTTPD)
    laptop.skep("stack deploy app")
    spread()
    wait_until_whole()
    for guest in one, arm:
        assert {curl(f"{guest.address}:{PORT}/architecture") for _ in range(3 * TRIES_PER_REPLICA)} == {"x86_64", "aarch64"}
