"""PostgreSQL with a standby on machines that boot, and have only the archive: a reboot, a power cut, and a removal.

SPDX-License-Identifier: Apache-2.0
"""
from harness import Matching
from machine_apps import POSTGRES, push
from machines import PATIENCE_S, archive, laptop, patiently
from standbys import standby


def test_a_database_outlives_the_reboot_the_crash_and_the_removal_of_its_machine(boot):
    def sql(statement):
        return patiently(lambda: [manager.skep("exec db.1 psql -h 127.0.0.1 -U postgres -Atc", statement)])[0]

    def places():
        one = patiently(lambda: (found := standby("db", manager))["State"] == "ok" and not found["Failure"] and found)
        return (next(machine for machine in workers if machine.name == name) for name in (one["Hostname"], one["Copy"]["Hostname"]))

    manager, *workers = machines = boot("debian12", "debian12", "debian12")
    patience = f"--timeout {PATIENCE_S}s"
    laptop.skep(f"machine add {patience} --role worker --archive", archive(), *(one.address for one in machines), timeout_s=2 * PATIENCE_S)
    push(laptop, POSTGRES)
    laptop.skep("service create -d --name db --constraint node.role==worker --label skep.standby=20s --no-healthcheck -e POSTGRES_PASSWORD=unused "
                "-e PGPASSWORD=unused --mount source=db,target=/var/lib/postgresql/data", POSTGRES)
    sql("CREATE TABLE IF NOT EXISTS rows AS SELECT 'first' AS key")
    first, second = places()

    assert laptop.skep(f"machine reboot {patience}", first, timeout_s=2 * PATIENCE_S) == Matching(f"db.1 has switched to {second}")
    sql("INSERT INTO rows VALUES ('second')")
    for _ in range(2):  # a copy that was under way may lack that row
        taken_at = standby("db", manager)["Copy"]["TakenAt"]
        patiently(lambda: standby("db", manager)["Copy"]["TakenAt"] != taken_at)

    second.cut_power()
    patiently(lambda: laptop.skep("standby promote -f db"))
    assert sql("SELECT key FROM rows") == "first\nsecond"
    second.power_on()
    second.wait_for_boot()
    patiently(lambda: second.skep("volume ls -q"), Matching(r"^db\.spare-"))

    sql("INSERT INTO rows VALUES ('third')")
    assert laptop.skep(f"machine rm {patience}", first, timeout_s=2 * PATIENCE_S) == Matching(f"db.1 has switched to {second}")
    assert sql("SELECT count(*) FROM rows") == "3"
