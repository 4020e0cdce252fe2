"""The label skep.standby on real nodes with btrfs. node1 manages, and the services run on the other two.

SPDX-License-Identifier: Apache-2.0
"""
import json
import time
from pathlib import Path

import pytest

from backups import Repository, back_up
from harness import BUSYBOX, POLL_S, Matching, Repeated, eventually, needs, node1, node2, node3
from standbys import await_copy, cut_power, inside, needs_btrfs, places, pool_of, read_volume, serve, standby, volumes_on
from volume_files import ARCHIVE, fill_tuned, path_of, start, tuning

pytestmark = [needs_btrfs, pytest.mark.cluster(3)]


def test_a_replica_switches_over_is_promoted_and_loses_its_standby():
    serve("db", volumes=("data", "logs"))
    first, second = places("db")
    assert node1.skep("standby ls") == Matching(rf"^db\.1 +db_data,db_logs +{first} +{second} +\d+s +5s +ok +off$")
    assert node1.skep("volume ls --all-nodes") == Matching(rf"db_data +{second} .*\(standby copy, \d+s behind\)")
    assert node1.api.text("/metrics") == Matching(rf'^skep_standby_age_seconds\{{replica="db.1",node="{first}",standby_node="{second}"')
    second.skep(f"run --rm -v db_data:/data {BUSYBOX} true", fails="is a standby copy on this node")
    node1.skep("standby promote -f db", fails="is up, so use `skep standby switch db.1`")

    inside("db", "echo drained >/data/file; echo log >/logs/file; chown 70:71 /data; chmod 750 /data")
    assert "WARNING" not in node1.skep("node update --availability drain", first, stderr=-2)
    eventually(lambda: standby("db")["Hostname"], second.name)
    assert inside("db", "cat /data/file /logs/file; stat -c %u:%g:%a /data") == "drained\nlog\n70:71:750"
    node1.set_availability(first, "active")
    inside("db", "echo moved >/data/file")
    assert node1.skep("volume move db_data", first) == Matching(f"db.1 has switched to {first}, and its standby copy is on {second}")
    assert inside("db", "cat /data/file") == "moved"
    second.skep(f"run --rm -v db_data:/data {BUSYBOX} true", fails="is a standby copy on this node")

    # The first node is only cut off, and its task goes on writing.
    await_copy("db")
    first.playground("cut")
    first.exec(first.container("db"), "echo diverged >/data/file")
    eventually(lambda: node1.skep("status", check=False), Matching(f"its standby copy on {second} is from .*, \\d+s before that node fell silent"))
    node1.skep("standby promote db", input="n\n", fails="nothing was promoted")
    assert node1.skep("standby promote db", input="y\n") == Matching(rf"the last \d+s before {first} fell silent")
    eventually(lambda: second.exec(second.container("db"), "cat /data/file"), "moved")
    first.playground("heal")
    assert places("db") == (second, first)
    (spare,) = volumes_on(first, "db_data.spare-")
    assert (read_volume(first, spare, "cat /data/file"), inside("db", "cat /data/file")) == ("diverged", "moved")

    node1.skep("service update -d --label-rm skep.standby db")
    eventually(lambda: [one for one in volumes_on(first, "db_") if ".spare-" not in one], [])
    eventually(lambda: second.get("/volumes/db_data").get("Status") or {}, {})
    first.skep("volume rm", *volumes_on(first, "db_"))
    assert not pool_of(first).exists()
    assert "[audit] skep's routine" not in first.log.read_text()
    node1.skep("service rm db")


@pytest.mark.endurance
def test_a_command_that_is_the_first_to_mount_a_volume_gives_it_the_driver_for_snapshots():
    rules = {"replicas": 0, "labels": {"skep.standby": "5s"}, "placement": {"constraints": ["node.hostname==node2"]}}
    file = {"services": {"db": {"image": BUSYBOX, "volumes": ["data:/data"], "deploy": rules}}, "volumes": {"data": None}}
    node1.skep("stack deploy -c - seeded", input=json.dumps(file))
    node1.skep("stack run seeded db true", input="")
    assert node2.get("/volumes/seeded_data")["Driver"] == "volume-btrfs"
    node1.skep("stack rm --volumes seeded")  # while the command's container is still being removed


@pytest.mark.endurance
def test_a_volume_with_data_is_converted_by_one_command():
    serve("old", options="")
    inside("old", "mkdir /data/folder; echo kept >/data/folder/file; ln /data/folder/file /data/link; chown 70 /data")
    node1.skep("service update -d --label-add skep.standby=5s old")
    eventually(lambda: node1.skep("status", check=False), Matching("old.1 has no standby copy.*\n?.*skep standby convert old.1"))
    assert node1.skep("standby convert old") == Matching("Converted old_data")
    _, second = places("old")
    assert node1.skep("standby convert old") == "old.1 needs no conversion."
    node1.skep("standby switch old")
    assert standby("old")["Hostname"] == second.name
    assert inside("old", "cat /data/link; stat -c %h /data/link; stat -c %u /data") == "kept\n2\n70"
    node1.skep("service rm old")


@pytest.mark.endurance
def test_neither_a_conversion_nor_a_switch_needs_its_client_and_the_spare_of_a_move_makes_way():
    def kill_client(command, has_come_to_step):
        with start(command) as client:
            eventually(has_come_to_step, every_s=POLL_S)
            client.kill()

    serve("alone", options="--stop-signal TERM --stop-grace-period 2s")
    (home,) = node1.get("/skep/v1/volume-nodes?volume=alone_data")
    node1.skep("volume move alone_data", node2 if home["Hostname"] == node3.name else node3)
    node1.skep("service update -d --label-add skep.standby=5s alone")
    eventually(lambda: standby("alone")["State"], "unconverted")
    kill_client("standby convert alone", lambda: node1.get("/skep/v1/volume-operations"))
    steps = {"begun": lambda: standby("alone")["MoveTo"], "stopping": lambda: not node1.running("alone"),
             "switched": lambda: standby("alone")["Hostname"] == second.name}
    for step, has_come_to_it in steps.items():
        first, second = places("alone")
        inside("alone", f"echo {step} >/data/file")
        kill_client("standby switch alone", has_come_to_it)
        eventually(lambda: places("alone"), (second, first))
        assert inside("alone", "cat /data/file") == step
    node1.skep("service rm alone")


@pytest.mark.endurance
@needs("restic")
def test_holes_and_attributes_outlast_a_switch_a_move_and_both_kinds_of_backup(tmp_path):
    def files_of(volume, node):  # only the node has its pool mounted
        return Path(f"/proc/{node.pid()}/root{path_of(volume, node.number)}")

    serve("tuned", options="--label skep.standby=5s --label skep.backup=pause")
    first, second = places("tuned")
    fill_tuned(files_of("tuned_data", first))
    wanted = tuning(files_of("tuned_data", first))
    node1.skep("standby switch tuned")
    found = {"switch": tuning(files_of("tuned_data", second))}
    for name in "archived", "scheduled":
        node1.skep(f"--node {first} volume create --driver volume-btrfs {name}")
    node1.skep("volume backup tuned_data", ARCHIVE)
    node1.skep(f"volume restore --node {first} archived", ARCHIVE)
    found["archive"] = tuning(files_of("archived", first))
    node1.skep("volume move archived", second)
    found["move"] = tuning(files_of("archived", second))
    Repository(tmp_path / "repository").init()
    node1.skep("backup run", check=False)  # other tests' volumes may make it partial
    node1.skep("backup restore --volume tuned_data --as scheduled --replace")
    found["backup"] = tuning(files_of("scheduled", first))
    assert found == dict.fromkeys(found, wanted)
    node1.skep("backup off")
    node1.skep("service rm tuned")


@pytest.mark.endurance
def test_an_exec_waits_for_the_pause_in_which_two_volumes_get_their_snapshots():
    serve("busy", volumes=("data", "more"))
    first, _ = places("busy")
    began, container, pauses = time.time(), first.container("busy"), set()

    def has_paused_often():  # a node remembers only its newest events
        pauses.update(line for line in first.api.text(f"/events?since={began}&until={time.time()}").splitlines() if '"unpause"' in line)
        return len(pauses) >= 5

    with Repeated(lambda: first.skep(f"exec {container} sh -c", "date >>/data/log"), 0) as execs:
        eventually(lambda: has_paused_often() or not execs.is_alive(), within_s=120)
    node1.skep("service rm busy")


def lose_volume(node, name):
    node.shell(f"cd {pool_of(node).parent}/volumes; mv {name} .lost-$$")


@pytest.mark.endurance
def test_an_empty_volume_never_replaces_the_copy():
    serve("gone")
    first, second = places("gone")
    inside("gone", "echo precious >/data/file")
    await_copy("gone")
    node1.skep("service scale gone=0")
    lose_volume(first, "gone_data")
    node1.skep("service scale -d gone=1")
    eventually(lambda: standby("gone")["State"], "replaced")
    node1.skep("standby promote -f gone")
    eventually(lambda: second.exec(second.container("gone"), "cat /data/file"), "precious")

    assert places("gone") == (second, first)
    node1.skep("service scale gone=0")
    eventually(lambda: second.pipeline("skep ps -aq --filter volume=gone_data | xargs -r skep rm; skep volume rm gone_data"))
    eventually(lambda: [read_volume(first, one, "cat /data/file") for one in volumes_on(first, "gone_data.spare-")], ["precious"])
    node1.skep("service rm gone")


@pytest.mark.endurance
def test_a_lost_disk_is_noticed_between_two_copies_on_either_node():
    serve("rare", "--label skep.standby=1h --mount target=/anonymous")
    first, second = places("rare")
    inside("rare", "echo kept >/anonymous/file")
    before = standby("rare")["Copy"]["TakenAt"]
    lose_volume(second, "rare_data")
    eventually(lambda: (one := standby("rare"))["State"] == "ok" and one["Copy"]["TakenAt"] != before)
    lose_volume(first, "rare_data")
    eventually(lambda: standby("rare")["State"], "replaced")
    node1.skep("standby promote -f rare")
    eventually(lambda: second.exec(second.container("rare"), "cat /anonymous/file"), "kept")
    node1.skep("service rm rare")


@pytest.mark.endurance
def test_a_drain_stops_nothing_while_another_container_keeps_the_volume_and_a_rollback_keeps_the_label():
    serve("held", options="--label skep.standby=5s")
    first, second = places("held")
    task = node1.running("held")[0]["ID"]
    first.skep(f"run -d --name peek -v held_data:/data:ro {BUSYBOX} sleep 1d")
    node1.set_availability(first, "drain")
    eventually(lambda: standby("held")["Problem"], Matching(f"can't leave {first}: .* in use by the container peek"))
    assert node1.running("held")[0]["ID"] == task
    first.skep("rm -f peek")
    eventually(lambda: standby("held")["Hostname"], second.name)
    node1.set_availability(first, "active")
    assert "loses its standby" in node1.skep("service update -d --label-rm skep.standby held", stderr=-2)
    assert "skep standby convert" in node1.skep("service update -d --label-add skep.standby=5s held", stderr=-2)
    node1.skep("service rollback -d held")
    assert node1.get("/services/held")["Spec"]["Labels"]["skep.standby"] == "5s"
    node1.skep("service rm held")


def deploy_with_folder(stack, folder, period="5s"):
    (folder / "files").mkdir(exist_ok=True)
    (folder / "files/uploaded").write_text("uploaded")
    labels = {"skep.backup": "pause"} | ({"skep.standby": period} if period else {})
    (folder / "compose.yaml").write_text(json.dumps({"volumes": {"data": None}, "services": {"app": {
        "image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL", "volumes": ["./files:/files", "data:/data"],
        "deploy": {"labels": labels, "placement": {"constraints": ["node.role==worker"]}}}}}))
    node1.skep("stack deploy -c compose.yaml", stack, cwd=folder)


@pytest.mark.endurance
def test_a_project_folder_that_is_first_written_after_a_switch_replaces_its_old_upload(tmp_path):
    deploy_with_folder("late", tmp_path, period=None)
    deploy_with_folder("late", tmp_path)
    eventually(lambda: standby("late_app")["State"], "unconverted")
    node1.skep("standby convert late_app")
    node1.skep("stack deploy --refill ./files -c compose.yaml late", cwd=tmp_path)
    # A refilled folder counts as data until its node has looked at it, and may get a copy meanwhile.
    eventually(lambda: [one["Unwritten"] for one in node1.get("/skep/v1/volume-records") if one["Name"].startswith("late_files")], [True])
    eventually(lambda: standby("late_app")["Volumes"], ["late_data"])
    first, second = places("late_app")
    eventually(lambda: volumes_on(second, "late_"), ["late_data"])
    node1.skep("standby switch late_app")
    inside("late_app", "echo written >/files/written")
    eventually(lambda: len(standby("late_app")["Volumes"]), 2)
    assert places("late_app") == (second, first)
    first.restart()  # it has a stopped container from before the folder became a copy
    places("late_app")
    node1.skep("standby switch late_app")
    assert inside("late_app", "cat /files/written /files/uploaded") == "written\nuploaded"
    node1.skep("stack rm late")


@pytest.mark.endurance
@needs("restic")
def test_a_backup_reads_a_snapshot_and_pauses_for_less_than_a_second(tmp_path):
    repository = Repository(tmp_path / "repository").init()
    serve("saved", "--label skep.standby=5s --label skep.backup=pause")
    first, second = places("saved")
    inside("saved", "echo saved >/data/file; cd /data; seq 20000 | xargs touch")
    back_up()
    assert repository.texts("saved_data") == ["saved"]
    assert 0 < float(node1.api.text("/metrics").split('skep_backup_pause_seconds{service="saved"} ')[1].split()[0]) < 1
    inside("saved", "echo later >/data/file")
    repository.restore("--volume saved_data --replace")
    node1.skep("standby switch saved")
    assert inside("saved", "cat /data/file") == "saved"
    assert not [one for one in first.get("/volumes/saved_data")["Status"]["Snapshots"] if one.startswith("backup")]
    node1.skep("service rm saved")


@pytest.mark.endurance
@needs("restic")
def test_neither_a_restore_onto_the_standby_nor_an_unwritten_folder_holds_up_a_promotion(tmp_path):
    Repository(tmp_path / "repository").init()
    deploy_with_folder("cut", tmp_path)
    first, second = places("cut_app")
    inside("cut_app", "echo written >/files/written")
    eventually(lambda: len(standby("cut_app")["Volumes"]), 2)
    back_up()
    node1.skep("stack deploy --refill ./files -c compose.yaml cut", cwd=tmp_path)
    eventually(lambda: volumes_on(second, "cut_"), ["cut_data"])
    inside("cut_app", "echo newer >/data/file")
    await_copy("cut_app")
    cut_power(first)
    eventually(lambda: standby("cut_app")["State"], "down")
    node1.skep(f"backup restore --stack cut --replace --substitute {first}={second}", status=1,
               fails=f"service cut_app also mounts volume cut_data on {second}")
    node1.skep("standby promote -f cut_app")
    assert inside("cut_app", "cat /data/file") == "newer"
    first.playground("start")
    inside("cut_app", "echo written >/files/written")
    eventually(lambda: len(standby("cut_app")["Volumes"]), 2)
    assert places("cut_app") == (second, first)
    node1.skep("stack rm cut")


@pytest.mark.endurance
@pytest.mark.parametrize("stack", ["unreported", "uncopied"])
def test_a_folders_first_write_just_before_a_crash_neither_blocks_the_promotion_nor_is_deleted(tmp_path, stack):
    app = f"{stack}_app"
    deploy_with_folder(stack, tmp_path)
    first, second = places(app)
    (first if stack == "unreported" else second).playground("cut")
    first.exec(first.container(app), "echo precious >/files/first; sync")
    if stack == "uncopied":
        eventually(lambda: len(standby(app)["Volumes"]), 2)
    first.playground("crash")
    second.playground("heal")
    eventually(lambda: node1.skep("standby promote -f", app))
    inside(app, "echo second >/files/second")
    eventually(lambda: len(standby(app)["Volumes"]), 2)
    first.playground("start")
    eventually(lambda: node1.skep("status", check=False), Matching(f"{app} runs without the files that it wrote on {first}"))
    eventually(lambda: standby(app)["Problem"], Matching("other data|another volume"))
    (folder,) = volumes_on(first, f"{stack}_files")
    assert read_volume(first, folder, "cat /data/first") == "precious"
    node1.skep("stack rm", stack)


@pytest.mark.endurance
def test_a_volume_that_was_made_from_a_snapshot_is_moved_without_that():
    serve("origin")
    first, second = places("origin")
    inside("origin", "echo rescued >/data/file")
    await_copy("origin")
    eventually(lambda: node1.skep(f"--node {second} volume create -d volume-btrfs rescued -o",
                                  "from=origin_data@" + second.get("/volumes/origin_data")["Status"]["Snapshots"][-1]))
    node1.skep(f"volume move --node {second} rescued", node1)
    assert read_volume(node1, "rescued", "cat /data/file") == "rescued"
    node1.skep("service rm origin")


@pytest.mark.endurance
def test_a_slow_link_is_a_problem_and_a_power_cut_of_the_standby_costs_no_whole_copy():
    serve("slow")
    first, second = places("slow")
    inside("slow", "echo whole >/data/file")
    await_copy("slow")
    task = node1.running("slow")[0]["ID"]
    first.shell("tc qdisc add dev eth0 root tbf rate 4mbit burst 32k latency 100ms")
    inside("slow", "head -c 40000000 /dev/urandom >/data/large")
    eventually(lambda: node1.skep("status", check=False), Matching(r"(?s)the standby copy of slow.1 on \w+ is \d+s behind.*faster than"))
    cut_power(second)
    assert node1.running("slow")[0]["ID"] == task
    cut_power(first)
    second.playground("start")
    eventually(lambda: node1.skep("standby promote -f slow"))
    eventually(lambda: second.exec(second.container("slow"), "ls /data; cat /data/file"), "file\nwhole")
    first.playground("start")
    assert places("slow") == (second, first)
    node1.skep("service rm slow")
