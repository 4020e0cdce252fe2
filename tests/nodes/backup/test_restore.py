"""`skep backup restore`: a cluster is backed up to an S3 server by its schedule, is destroyed, and comes back on new machines.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json
import os
import pathlib
import signal
import tempfile
from subprocess import STDOUT

import pytest

import images
from acme import OUTSIDE, Pebble, point
from backups import renamed_node
from harness import (BUSYBOX, CEPH, FROM_OUTSIDE, HTTPD, SKEP, TREE, Cluster, Matching, after, background, curl, eventually, needs,
                     node1, node2, node3, playground, run)
from sites import Sites

WEED = TREE / "out/seaweedfs/bin/weed"  # `./dev test --all` fetches it from conda-forge if micromamba is installed
pytestmark = [pytest.mark.endurance, needs("restic", "pebble", "uacme", WEED)]
NET = "10.78.0"  # of the new machines
HOST = "shop.example.com"
KEYS = {"AWS_ACCESS_KEY_ID": "tester", "AWS_SECRET_ACCESS_KEY": "only-for-this-test"}
STACK = f"""
services:
  db:
    image: team/postgres:1
    environment: {{POSTGRES_PASSWORD_FILE: /run/secrets/password}}
    secrets: [password]
    volumes: [db:/var/lib/postgresql/data]
    deploy:
      labels: {{skep.backup: pause}}
      placement: {{constraints: [node.labels.disk==ssd]}}
  web:
    image: team/web:1
    stop_signal: KILL
    configs: [motto]
    volumes: [uploads:/uploads, /anonymous]
    deploy:
      labels: {{skep.backup: live, skep.https: {HOST}, skep.anonymous-volumes: keep}}
      placement: {{constraints: [node.hostname=={node3.name}]}}
volumes: {{db: null, uploads: null}}
secrets: {{password: {{external: true}}}}
configs: {{motto: {{content: hello}}}}
"""


class Bucket(contextlib.ExitStack):
    """SeaweedFS on the nodes' network. Its files outlive the playground; close() ends the server."""

    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        (folder / "password").write_text("a password\n")
        (folder / "keys").write_text("".join(f"{name}={value}\n" for name, value in KEYS.items()))

    def serve(self, address):
        self.url = f"s3:http://{address}:8333/backups"
        self.flags = f"{self.url} --password-file {self.folder}/password --env-file {self.folder}/keys"
        # SeaweedFS has sockets with fixed names in /tmp. `ip netns exec` makes this mount private.
        own_tmp = "sh", "-c", 'exec 3<"$0" && mount --bind . /tmp && exec /dev/fd/3 "$@"'
        self.server = self.enter_context(background(
            *FROM_OUTSIDE, *own_tmp, WEED, "server", "-s3", "-dir=/tmp", "-ip=127.0.0.1", f"-s3.ip.bind={address}",
            "-master.volumeSizeLimitMB=512", "-volume.max=100", "-volume.minFreeSpace=0", "-master.telemetry=false",
            errors=self.folder / "log", cwd=self.folder, env={"PATH": os.environ["PATH"], **KEYS}, start_new_session=True))
        eventually(lambda: curl(f"http://{address}:8333/"), Matching("AccessDenied"), within_s=120)

    def restic(self, script):
        """Runs restic's own command, and the rest of a pipeline."""
        return run(*FROM_OUTSIDE, "bash", "-o", "pipefail", "-c", f"restic --no-cache --no-lock {script}",
                   env={"PATH": os.environ["PATH"], "RESTIC_REPOSITORY": self.url, "RESTIC_PASSWORD": "a password", **KEYS})


@pytest.fixture(scope="module")
def bucket(shared):
    with tempfile.TemporaryDirectory() as folder, Bucket(pathlib.Path(folder)) as made:
        yield made


@pytest.fixture(scope="module")
def before():
    """What was true of the lost cluster."""
    return {}


@pytest.fixture
def new():
    """The second of the new managers, which doesn't lead."""
    return new_node(2)


def new_node(number):
    node = renamed_node(number)
    node.address = f"{NET}.{10 + number}"
    return node


def sql(node, statement):
    return node.skep("exec shop_db.1 psql -U postgres -Atc", statement)


def push(source, name):
    node1.docker("pull", source)
    node1.docker("tag", source, name)
    node1.skep("image push --from manager", name)


def restore(node, bucket, flags, **options):
    return node.skep(f"backup restore {bucket.flags} {flags}", stderr=STDOUT, timeout_s=600, **options)


def test_a_busy_cluster_is_saved_by_its_schedule_and_then_lost(bucket, before, tmp_path):
    Cluster(3)
    bucket.serve(OUTSIDE)
    node1.configure("api", 'listen = "0.0.0.0:2376"')
    node1.restart()
    eventually(lambda: node1.skep("user add ann --role read -o", tmp_path / "ann.tar"))
    run("tar", "-xf", tmp_path / "ann.tar", "-C", bucket.folder, "--strip-components", 2, "tls/docker")
    images.push("postgres", "postgres:1")
    push("postgres:1", "team/postgres:1")
    push(HTTPD, "team/web:1")
    node1.skep("swarm update --task-history-limit 3")
    node1.skep("node update --label-add disk=ssd", node2.name)
    node1.skep("secret create password -", input="open sesame")
    node1.skep("service create -d --name cache --mount source=cache,target=/cache", HTTPD)
    node1.skep("service create -d --name once --mode replicated-job --entrypoint true", HTTPD)
    point(HOST, node1.address)
    with Pebble(tmp_path, node1) as ca:
        node1.skep(f"https setup --agree-tos {ca.flags}")
        node1.skep("stack deploy -c - shop", input=STACK, timeout_s=300)
        before["sites"] = sites = Sites(ca.root)
        sites.wait_for(HOST, "/who")
    before.update(serial=sites.serial(HOST), ca=node1.skep("https ca"))
    push(BUSYBOX, "team/web:1")  # the service stays with the earlier build
    node1.exec("shop_web.1", "echo cat >/uploads/picture; echo dog >/anonymous/picture")
    node1.exec("cache.1", "echo mouse >/cache/picture")
    sql(node1, "create table orders (id serial primary key, filler text)")
    node1.docker("exec -d shop_db.1 sh -c", "while :; do echo \"insert into orders (filler) values (repeat('x', 999));"
                 " select pg_sleep(0.005);\"; done | psql -U postgres >/dev/null")
    before["rows"] = eventually(lambda: (rows := int(sql(node1, "select count(*) from orders"))) > 500 and rows)
    node1.skep(f"backup init {bucket.flags} --schedule '* * * * *'")
    eventually(lambda: node1.skep("backup ls -q"), within_s=300, every_s=5)
    rows = sql(node1, "select count(*) from orders")
    eventually(lambda: sql(node1, "select count(*) from orders") != rows)  # the load has outlasted the backup
    for node in node1, node2, node3:
        node.playground("crash")
    bucket.server.terminate()
    bucket.server.wait()
    Cluster.remove()
    playground("up", "--hostname-prefix", "new", "--net", NET)
    new_node(1).promote(new_node(2), new_node(3))
    bucket.serve(f"{NET}.1")
    before["snapshots"] = eventually(lambda: bucket.restic("list snapshots"))


@after(test_a_busy_cluster_is_saved_by_its_schedule_and_then_lost)
def test_restic_reads_the_data_without_skep(bucket):
    snapshots = {one["Name"]: one["Snapshot"] for one in json.loads(bucket.restic("dump --tag skep-backup latest /backup.json"))["Volumes"]}
    assert bucket.restic(f"dump {snapshots['shop_uploads']} /shop_uploads.tar | tar -xO") == "cat"
    assert "shop_db" in snapshots


@after(test_a_busy_cluster_is_saved_by_its_schedule_and_then_lost)
def test_bad_input_and_a_dry_run_change_nothing(bucket, new, tmp_path):
    (tmp_path / "wrong").write_text("wrong")
    new.skep("backup restore --all " + bucket.flags.replace(f"{bucket.folder}/password", f"{tmp_path}/wrong"), fails="password")
    new.skep("backup restore --all " + bucket.flags.replace("/backups", "/absent"), fails="bucket does not exist")
    restore(new, bucket, "", fails="give one of --all")
    restore(new, bucket, "--stack nothing", fails="no backup has a stack nothing")
    restore(new, bucket, "--volume nothing", fails="no backup has a volume nothing")
    restore(new, bucket, "--all --backup 12345678", fails="has no backup 12345678")
    restore(new, bucket, "--all --substitute nobody=new1", fails="nobody isn't a node that was lost")
    assert restore(new, bucket, "--all --dry-run") == Matching("volume cache on new")
    assert new.skep("service ls -q") == new.skep("secret ls -q") == new.skep("volume ls --all-nodes -q") == ""


@after(test_a_busy_cluster_is_saved_by_its_schedule_and_then_lost)
def test_an_interrupted_restore_keeps_its_finished_volumes_and_starts_no_service(bucket, new, tmp_path):
    output = tmp_path / "output"
    with background(SKEP, "-H", new.host, "backup", "restore", "--all", *bucket.flags.split(), output=output, stderr=STDOUT):
        eventually(output.read_text, Matching("Restored volume"), within_s=180, every_s=0.05)
        bucket.server.send_signal(signal.SIGSTOP)
        job = new.pids("process:skep-backup")
    try:
        restore(new, bucket, "--all", fails="a restore is running")  # although its client is gone
        os.kill(job[0], signal.SIGKILL)
        eventually(lambda: new.pids("process:skep-backup"), [])
    finally:
        bucket.server.send_signal(signal.SIGCONT)
    assert new.skep("service ls -q") == ""
    assert restore(new, bucket, "--all --dry-run") == Matching("Keeping volume .* restored before")


@after(test_a_busy_cluster_is_saved_by_its_schedule_and_then_lost)
def test_one_command_brings_the_cluster_back(bucket, new, before):
    print(restore(new, bucket, "--all"))
    rows = before["rows"]
    eventually(lambda: sql(new, f"select count(*) from orders where id <= {rows}"), str(rows), within_s=180)
    before["sites"].wait_for(HOST, "/who", new)
    assert before["sites"].serial(HOST, new) == before["serial"] and new.skep("https ca") == before["ca"]
    assert new.exec("shop_web.1", "cat /uploads/picture /anonymous/picture /motto") == "cat\ndog\nhello"
    assert new.exec("cache.1", "cat /cache/picture") == "mouse"
    assert new.exec("shop_db.1", "cat /run/secrets/password") == "open sesame"
    assert new.get("/swarm")["Spec"]["Orchestration"]["TaskHistoryRetentionLimit"] == 3
    assert not new.tasks("once")
    new.skep("backup run", fails="backup init")
    assert bucket.restic("list snapshots") == before["snapshots"]
    new.configure("api", 'listen = "0.0.0.0:2376"')
    new.restart()
    ann = "--cacert", bucket.folder / "ca.pem", "--cert", bucket.folder / "cert.pem", "--key", bucket.folder / "key.pem"
    eventually(lambda: curl(*ann, f"https://{new.address}:2376/services"), Matching("shop_db"))


@after(test_one_command_brings_the_cluster_back)
def test_data_is_overwritten_only_with_a_flag(bucket, new):
    eventually(lambda: new.exec("shop_web.1", "echo bird | tee /uploads/picture"))
    assert "Restored" not in restore(new, bucket, "--all")
    assert new.exec("shop_web.1", "cat /uploads/picture") == "bird"
    new.skep(f"backup init {bucket.flags}")
    new.skep("backup run", timeout_s=300)
    new.exec("shop_web.1", "echo fish >/uploads/picture")
    new.skep("stack rm shop")
    new.skep("backup restore --all", fails="several clusters")
    new.skep("backup restore --stack shop", fails="has data; add --replace to overwrite it, or --skip-existing")
    skipped = new.skep("backup restore --stack shop --skip-existing --dry-run", stderr=STDOUT)
    assert skipped == Matching(r"Keeping volume shop_uploads on \w+\.")
    new.skep("backup restore --stack shop --replace", timeout_s=300)
    eventually(lambda: new.exec("shop_web.1", "cat /uploads/picture"), "bird")


@needs(*CEPH)
def test_a_cluster_volume_and_the_volumes_of_a_global_service_come_back(new_cluster, tmp_path):
    new_cluster(2, "--ceph")
    create = "volume create --driver rbd --required-bytes 64M disk"
    node1.skep(create)
    for flags in "db --mount type=cluster,source=disk,target=/data", "each --mode global --mount source=own,target=/data":
        node1.skep(f"service create --stop-signal KILL --label skep.backup=pause --name {flags}", HTTPD)
    node1.exec("db.1", "echo rows >/data/file")
    for node in node1, node2:
        node.exec(node.container("each"), f"echo {node.name} >/data/file")
    node1.skep(f"backup init {tmp_path}/repository --password-file -", input="a password\n")
    node1.skep("backup run")
    node1.skep("service rm db each")
    for node, volume in (node1, "disk"), (node1, "own"), (node2, "own"):
        eventually(lambda: node.skep("volume rm", volume))
    eventually(lambda: node1.skep("volume ls --cluster -q"), "")
    node1.skep("backup restore --all", status=1,
               fails="(?s)Not restored: volume disk: create it.*Not restored: service db: create the cluster volume disk")
    for node in node1, node2:
        assert node.exec(node.container("each"), "cat /data/file") == node.name
    node1.skep(create)
    node1.skep("backup restore --all")
    eventually(lambda: node1.exec("db.1", "cat /data/file"), "rows")
