"""`skep backup` saves to a folder and over SFTP. What it has saved is read with restic alone.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import ctypes
import os
import signal
import subprocess

import pytest

from backups import PASSWORD, Repository, clear, labelled_volume, problems, sftp_repository, share, stalled_upload, without_staging
from harness import BUSYBOX, Matching, after, background, containing, eventually, needs, node1, node2, node3, run
from sshd import SSHD
from volume_files import described, ends, fill, new_volume, path_of, serve, start, users_become

pytestmark = [pytest.mark.cluster(3), needs("restic")]
REPOSITORY = node1.folder / "repository"
CREATE = "service create --stop-signal KILL --label skep.backup=live"
KEPT = ("loose", "db", "data")  # later tests build on these, and each removes all else
repository = Repository(REPOSITORY)
RESTIC, snapshots, saved = repository.restic, repository.snapshots, repository.saved


def init(*arguments, password=PASSWORD, **options):
    return node1.skep("backup init --password-file -", *arguments, input=password + "\n", stderr=subprocess.STDOUT, **options)


def saved_file(volume, name):
    text, = repository.texts(volume, name)
    return text


def state(node=node1):
    return node.get("/skep/v1/backups")


def label(value):
    node1.skep("service update -d db --label-add", f"skep.backup={value}")


@contextlib.contextmanager
def stalled_run():
    """Yields the client of a backup whose restic is frozen while the volume `data` is streamed, and its container is paused."""
    with without_staging(node2), stalled_upload("data") as client:
        users_become("data", 2, ["paused"])
        yield client


def test_bad_settings_create_no_repository():
    node1.skep("backup run", fails="first run `skep backup init`")
    init("relative/folder", fails="name a repository as")
    init(node1.folder / "data/backup", fails="choose another folder")
    init(REPOSITORY, password="", fails="isn't empty")
    init(REPOSITORY, "--schedule", "0 3 30 2 *", fails="never")
    init(REPOSITORY, "--schedule", "@daily Mars/Olympus", fails="Mars/Olympus")
    init(REPOSITORY, "--keep", "daily=0", fails="a count above 0")
    node2.skep("volume create --label skep.backup=yes wrong", fails="expected pause")
    node1.skep("backup restore --volume data --replace eaa366b8", fails="write --backup eaa366b8")
    node1.skep("backup ls --password-file -", REPOSITORY, input=PASSWORD + "\n", fails="finds no repository")
    assert not REPOSITORY.exists()


def test_restic_alone_reads_a_volume_back(tmp_path):
    fill(labelled_volume("loose", node3))
    assert "Created" in init(REPOSITORY, "--keep", "last=1", "--schedule", "@yearly")
    assert node1.skep("backup run") == Matching(r"^Backup \w{8} is complete")
    run("sh", "-c", '"$@" | tar -x --numeric-owner --acls --xattrs --xattrs-include="*"', "-",
        *RESTIC, "dump", saved()["loose"], "/loose.tar", cwd=tmp_path)
    assert described(tmp_path) == described(path_of("loose", 3))
    assert PASSWORD not in node1.log.read_text() + node1.skep("backup inspect") + node1.api.text("/swarm")
    assert os.listdir(node1.folder / "data/backup") == []


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_with_autolock_the_plain_state_reaches_no_disk():
    node1.skep("swarm update --autolock")
    libc, in_modify = ctypes.CDLL(None), 2
    with open(libc.inotify_init1(os.O_NONBLOCK), "rb") as events:
        assert libc.inotify_add_watch(events.fileno(), bytes(node1.folder / "data"), in_modify) > 0
        node1.skep("backup run")
        written = events.read() or b""
    node1.skep("swarm update --autolock=false")
    assert b"#" not in written  # Linux calls a nameless file #INODE


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_label_chooses_the_method_for_a_running_service():
    (new_volume("data", 2) / "file").write_bytes(os.urandom(32 << 20))
    serve("db", 2, "data")
    assert problems() == []
    assert node1.skep("backup volumes") == Matching(f"data +{node2.name} +db +pause, at most 10 s")
    old = node1.skep("backup ls -q")
    assert node1.skep("backup init", stderr=subprocess.STDOUT) == containing("schedule: @yearly")
    assert node1.skep("backup run", stderr=subprocess.STDOUT) == Matching(f"0 stored images.*\nService db was paused.*\nDeleted .* {old}")
    assert node1.skep("backup ls").endswith("(this one)") and "data" in saved()
    first = node2.container("db")
    label("exec:echo rows > /data/dump")
    node1.skep("pull", BUSYBOX)
    digest = node1.skep("image push --from manager", BUSYBOX).split(":")[-1]
    node1.skep("backup run")
    assert saved_file("data", "dump") == "rows"
    assert f"/images/{digest}/{digest}" in run(*RESTIC, "ls", "latest")
    assert (problems(), node2.container("db")) == ([], first)
    label("stop")
    node1.skep("backup run")
    assert node2.container("db") != first
    assert (len(snapshots("skep-backup")), len(snapshots("skep-volume")) - len(snapshots("foreign"))) == (1, 2)


@pytest.mark.endurance
@after(test_a_label_chooses_the_method_for_a_running_service)
def test_a_failed_volume_keeps_its_last_good_copy_and_holds_up_no_other():
    good = saved()
    label("exec:echo no database; exit 3")
    node1.skep("backup run", fails="(?s)^  . no database\n.*its command exited with 3")
    label("pause")
    with stalled_run() as client:
        node1.skep("backup run", fails="is running")
        node2.playground("crash")
    ends(client, 1, "is partial; it has no new copy of volume data")
    now = saved()
    assert now["data"] == good["data"] and now["loose"] != good["loose"]
    node3.playground("crash")
    node1.skep("backup run", fails=f"no new copy of .*volume loose of {node3.name}")
    assert saved() == now
    assert node1.skep("backup ls --format {{.State}}").split() == ["complete", "partial"]  # last=1 counts each kind
    assert problems() == ["the last backup failed"]
    for node in (node2, node3):
        node.playground("start")
    node1.wait_for_managers(1)
    users_become("data", 2, ["running"])


@pytest.mark.endurance
@after(test_a_label_chooses_the_method_for_a_running_service)
def test_no_container_stays_paused_when_the_client_or_the_manager_dies():
    label("pause")
    for fault, failure in ((lambda client: client.kill(), "client has left"), (lambda _: node1.restart(), "manager stopped")):
        with stalled_run() as client:
            fault(client)
            users_become("data", 2, ["running"])
        client.communicate()
        eventually(lambda: state()["Failure"], containing(failure))
    node1.wait_for_managers(1)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_the_volumes_of_one_replica_are_from_one_moment():
    node1.skep("service create -d --name pair --stop-signal KILL --mount source=aa,target=/a --mount source=bb,target=/b", BUSYBOX,
               "sh", "-c", "while usleep 20000; do echo x >>/a/rows; echo x >>/b/rows; done")
    for method in ("pause", "stop"):
        node1.skep(f"service update -d pair --label-add skep.backup={method}")
        eventually(lambda: node1.exec("pair.1", "cat /b/rows"))
        node1.skep("backup run")
        assert saved_file("aa", "rows").count("x") - saved_file("bb", "rows").count("x") in (0, 1)
    clear(*KEPT)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_restore_fails_if_a_pinned_image_is_gone():
    node1.skep("service create -d --name lost --label com.docker.stack.namespace=lost", f"{BUSYBOX}@sha256:{'1' * 64}")
    node1.skep("backup run")
    node1.skep("service rm lost")
    print(node1.skep("backup restore --stack lost", fails=r"(?s)service update --image [^@ ]+ lost`.*lost has failed"))
    node1.skep("service rm lost")
    node1.skep("backup restore --stack lost --detach")
    node1.skep("service rm lost")


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_volumes_are_still_saved_when_their_tasks_are_gone():
    folder = node2.folder / "share"
    folder.mkdir()
    node1.skep("node update --availability pause", node1.name)  # it never gets the volume
    node1.skep(f"{CREATE} --name each --mode global --constraint node.hostname!={node2.name} -d --mount source=own,target=/own",
               BUSYBOX, "sleep", "999")
    node1.skep(f"{CREATE} --name sharer --constraint node.hostname=={node2.name} --mount source=share,target=/share,{share(folder)}",
               BUSYBOX, "sleep", "999")
    node3.container("each")
    assert "--pause" not in node1.skep("backup run", stderr=subprocess.STDOUT)
    node1.skep("node update --availability drain", node3.name)
    node1.skep("service scale sharer=0")
    for root in folder, path_of("own", 3):
        (root / "file").write_text("late")
    node1.skep("backup run")
    assert saved_file("own", "file") == saved_file("share", "file") == "late"
    clear(*KEPT)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_replaced_volume_remembers_its_backup():
    for name in "left", "right":
        (labelled_volume(name, node3) / "file").write_text("saved")
    node1.skep("backup run")
    node1.skep("backup restore --volume left --replace")
    assert node3.get("/volumes/left")["Labels"] == {"skep.backup": "pause", "skep.restored": saved()["left"]}
    node3.pipeline("skep volume backup right - | skep volume restore --replace left -")
    node1.skep("backup restore --volume left", fails="has data")
    clear(*KEPT)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_no_task_starts_after_an_interrupted_restore_until_it_is_repeated_or_abandoned():
    def change():
        eventually(lambda: node1.exec("duo.1", "echo new | tee /one/file /two/file"))

    def stays_down():
        eventually(lambda: node1.skep("service ps --no-trunc duo"), containing("restore of its volumes is unfinished"), within_s=60)
        assert [(path_of(name, 3) / "file").read_text() for name in ("one", "two")] == ["saved\n", "new\n"]
        assert "a restore is unfinished" in problems()

    node1.skep(f"{CREATE} --name duo --label com.docker.stack.namespace=duo --constraint node.hostname=={node3.name} "
               "--mount source=one,target=/one --mount source=two,target=/two", BUSYBOX, "sleep", "999")
    node1.exec("duo.1", "echo saved | tee /one/file /two/file; head -c 5000000 /dev/zero >/two/large")  # for a snapshot of its own
    restore = "backup restore --stack duo --replace --backup " + node1.skep("backup run").split()[1]
    good = saved()
    for fault in lambda pid: os.kill(int(run("ps", "-o", "ppid=", "-p", pid)), signal.SIGKILL), lambda _: node1.restart():
        change()
        client = start(restore)
        pid = int(eventually(lambda: run("pgrep", "-f", f"^restic .*{good['two']} /two.tar"), every_s=0.02).split()[0])
        os.kill(pid, signal.SIGSTOP)
        fault(str(pid))
        client.communicate()
        stays_down()
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        node1.skep("backup run", fails="volume one .* its restore is unfinished")
        assert saved()["one"] == good["one"]
        node1.skep(restore)
        assert node1.exec("duo.1", "cat /one/file /two/file") == "saved\nsaved"
    change()
    run(*RESTIC, "unlock")
    run(*RESTIC, "forget", good["two"])
    node1.skep(restore, status=1, fails="(?s)WARNING: a restore is unfinished.*--abandon.*Not restored: volume two")
    node1.skep("backup restore --volume one --replace --detach")
    stays_down()
    assert "one, two" in node1.skep("backup restore --abandon")
    eventually(lambda: node1.exec("duo.1", "cat /one/file /two/file"), "saved\nnew")
    clear(*KEPT)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_volume_is_saved_on_a_node_that_a_constraint_rules_out():
    node1.skep(f"{CREATE} --name narrow --mode global --constraint node.hostname=={node3.name} --mount source=kept,target=/kept",
               BUSYBOX, "sleep", "999")
    (path_of("kept", 3) / "file").write_text("kept")
    node1.skep("service update -d narrow --constraint-add node.labels.absent==1")
    users_become("kept", 3, [])
    node1.skep("backup run")
    clear(*KEPT)
    assert saved_file("kept", "file") == "kept"


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_share_is_saved_although_no_task_has_mounted_it():
    folder = node2.folder / "unmounted"
    folder.mkdir()
    (folder / "file").write_text("shared")
    node1.skep(f"--node {node2.name} volume create --label skep.shared=true -o type=none -o o=bind -o device={folder} by-hand")
    node1.skep(f"{CREATE} --name never --replicas 0 --constraint node.hostname=={node2.name} --mount source=by-hand,target=/a "
               f"--mount source=unborn,target=/b --mount source=declared,target=/c,{share(folder)}", BUSYBOX)
    node1.skep("backup run")
    assert saved_file("by-hand", "file") == saved_file("declared", "file") == "shared"
    assert set(node2.skep("volume ls -q").split()) - set(KEPT) == {"by-hand"}
    node2.skep("volume rm by-hand")
    eventually(lambda: node1.get("/skep/v1/volume-records?name=by-hand"), [])
    (folder / "file").write_text("later")
    node1.skep("backup run")
    assert ("by-hand" in saved(), saved_file("declared", "file")) == (False, "later")
    clear(*KEPT)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_volumes_are_saved_although_their_tasks_were_gone_before_any_backup():
    folder = node2.folder / "slots"
    folder.mkdir()
    create = f"{CREATE} --constraint node.hostname=={node2.name}"
    sources = ("share-{{.Task.Slot}}", "padded-{{printf `%03s` .Task.Slot}}", "{{if eq .Task.Slot `2`}}second{{else}}others{{end}}")
    shares = (f"--mount=source={source},target=/{index},{share(folder)}" for index, source in enumerate(sources))
    node1.skep(create + " --name slots --replicas 2 --mount source=both-{{.Task.Slot}}-{{.Node.Hostname}},target=/a",
               *shares, BUSYBOX, "sleep", "999")
    each = f"{create} --name each --mode global --label skep.anonymous-volumes=keep --mount target=/a"
    node1.skep(each, BUSYBOX, "sleep", "999")
    both = f"both-2-{node2.name}"
    anonymous, = (name for name in node2.skep("volume ls -q").split() if name.startswith("each."))
    strangers = {"share-old", "both-2-elsewhere"}
    for name in strangers:
        node2.skep("volume create", name)
    node1.skep("service scale slots=1")
    node1.skep("service rm each")  # so that no task remains
    node1.skep(f"{each} -d --constraint node.hostname==none", BUSYBOX)
    node1.skep("backup run")
    left_behind = {"share-2", "padded-002", "second", both, anonymous}
    assert (left_behind | strangers) & set(saved()) == left_behind
    eventually(lambda: node1.skep(f"--node {node2.name} volume rm", both))
    node1.skep("service update -d each --label-add skep.backup=off")
    node1.skep("backup run")
    assert {"share-2", both, anonymous} & set(saved()) == {"share-2"}
    clear(*KEPT)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_restore_stops_the_tasks_of_a_share_on_all_nodes():
    folder = node2.folder / "everywhere"
    folder.mkdir()
    node1.skep(f"{CREATE} --name wide --mode global --mount source=wide,target=/wide,{share(folder)}", BUSYBOX, "sleep", "999")
    before = {node.container("wide") for node in (node1, node2, node3)}
    node1.skep("backup run")
    node1.skep("backup restore --volume wide --replace")
    assert not before & {node.container("wide") for node in (node1, node2, node3)}
    clear(*KEPT)


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_command_waits_for_the_task_that_an_update_starts():
    node1.skep("service create --name slow --stop-grace-period 15s --mount source=dumps,target=/dumps",
               "--label", "skep.backup=exec:echo $AGE >/dumps/file", BUSYBOX, "sleep", "999")
    node1.skep("service update -d slow --env-add AGE=new --stop-signal KILL")
    eventually(lambda: not node1.running("slow"))  # the old task serves until the new one is prepared
    node1.skep("backup run")
    clear(*KEPT)
    assert saved_file("dumps", "file") == "new"


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_shared_repository_keeps_foreign_snapshots_and_live_locks():
    init(REPOSITORY, password="wrong", fails="the password doesn't open the repository")
    assert "existing" in init(REPOSITORY)
    run(*RESTIC, "backup", "--stdin", "--host=other", "--tag=skep-volume,foreign", "--time=2020-01-01 00:00:00", input="x")
    with background("nsenter", "-a", "-t", node1.pid(), *RESTIC, "backup", "--stdin", stdin=subprocess.PIPE) as holder:
        node1.skep("backup run", fails="is complete, but old ones weren't deleted: the repository is already locked")
        os.kill(int(run("pgrep", "-P", holder.pid)), signal.SIGKILL)
        holder.wait()
    node1.skep("backup run")
    assert (len(snapshots("skep-backup")), len(snapshots("foreign")), problems()) == (1, 1, [])
    node1.skep("backup check --read-data")
    run(*RESTIC, "forget", saved()["loose"])
    node1.skep("backup check", fails="has lost the snapshot of volume loose")


@pytest.mark.endurance
@after(test_restic_alone_reads_a_volume_back)
def test_a_backup_from_the_future_neither_displaces_nor_hides_the_newest():
    run(*RESTIC, "backup", "--stdin", "--host", node1.get("/swarm")["ID"], "--tag=skep-backup,complete",
        "--time=2200-01-01 00:00:00", input="x")
    made = node1.skep("backup run").split()[1]
    assert node1.skep("backup ls -q").split()[1:] == [made]
    node1.skep("backup restore --stack gone --backup", made, fails="among the 1 searched; choose another")


@pytest.mark.endurance
@after(test_a_label_chooses_the_method_for_a_running_service)
def test_a_full_or_absent_repository_is_one_sentence():
    label("pause")
    small = node1.folder / "small"
    node1.shell(f"mkdir {small} && mount -t tmpfs -o size=8m small {small}")
    init(small)
    node1.skep("backup run", fails="is full", timeout_s=300)
    users_become("data", 2, ["running"])
    node1.shell(f"umount {small}")
    assert "\n" not in node1.skep("backup run", fails="finds no repository")
    assert "\n" not in init("s3:http://127.0.0.1:9/bucket", fails="connection refused|no credentials", timeout_s=300)


@pytest.mark.endurance
@needs("ssh", SSHD / "sbin/sshd")
@after(test_a_label_chooses_the_method_for_a_running_service)
def test_the_next_leader_keeps_the_schedule_over_sftp():
    label("pause")
    remote, known_hosts = sftp_repository(node3)
    init(*remote, fails="Host key verification failed")
    init(*remote, "--known-hosts", known_hosts, "--keep", "last=5")
    node1.promote(node2, node3)
    with stalled_run() as client:
        node1.playground("crash")
    client.communicate()
    eventually(lambda: state(node2)["Failure"], containing("manager stopped"))
    users_become("data", 2, ["running"])
    node2.skep("backup init --schedule", "* * * * *")
    eventually(lambda: state(node2)["LastSuccess"], within_s=150)
    assert node3.skep("backup ls") == Matching(r"complete +2 ")
    node2.skep("backup off")
    assert problems(node2) == ["no backup covers data and 1 more"]
