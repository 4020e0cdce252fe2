"""What earlier versions have stored opens, whole. Each test runs for each sample in tests/samples.

The samples stand for users' disks: never remake one of a released version. See docs/reference/formats.md.

SPDX-License-Identifier: Apache-2.0
"""
import json
import pathlib
import shutil

import pytest

import samples
import standbys
from backups import Repository
from harness import BUSYBOX, DIR, Cluster, Matching, eventually, needs, node1, node2, node3, run
from promises import check
from samples import CREATE, FACTS, PASSWORD, PLAYGROUND, ROOT, whereabouts

NAMES = sorted(path.name.removesuffix(".tar.xz") for path in samples.SAMPLES.glob("*.tar.xz"))
# Each sample takes over a minute. These are the oldest two, and those of releases.
DAILY = {"db0a0262", "49c75762", *(name for name in NAMES if "." in name)}
pytestmark = needs("restic", "xz")


class Sample:
    def __init__(self, name):
        self.path = samples.SAMPLES / f"{name}.tar.xz"
        self.facts = json.loads(run("tar", "-xOf", self.path, FACTS.name))
        self.has_standby = "ledger.1" in self.facts["Places"]

    def new_machines(self, count, with_data):
        """Returns nodes whose skepd is stopped. They keep their data at the sample's paths."""
        nodes = Cluster(count, "--no-cluster").nodes
        for node in nodes:
            node.playground("kill")
            node.reconfigure("data_dir", str(PLAYGROUND / node.name / "data"))
            shutil.rmtree(node.folder / "data")
        for folder in (samples.CLIENT, samples.REPOSITORY):
            shutil.rmtree(folder, ignore_errors=True)
        run("tar", "-xf", self.path, "--xattrs", "--xattrs-include=*", "-C", ROOT, *([] if with_data else [f"--exclude={PLAYGROUND.name}"]))
        return nodes

    def start(self, nodes):
        samples.start_at(nodes, self.facts["Time"] + 60)

    def check_objects(self, but=()):
        for path, answer in self.facts["Cluster"].items():
            check(eventually(lambda path=path: node1.get(path)), {key: answer[key] for key in answer if key not in but}, path)
        check(node1.get("/skep/v1/stacks/shop/history"), self.facts["History"])
        assert node1.skep("user ls --format", "{{.Name}} {{.Role}}") == "ann deploy"

    def check_data(self, replicas):
        for replica in replicas:
            if replica != "ledger.1" or standbys.HAS_BTRFS:
                eventually(lambda replica=replica: whereabouts(node1, replica), self.facts["Places"][replica])


@pytest.fixture(scope="module", params=[pytest.param(name, marks=[] if name in DAILY else pytest.mark.endurance) for name in NAMES])
def sample(request, shared):
    """Also shows the playground's parent folder at ROOT, in the private mounts of isolated.sh."""
    run("mount", "--bind", pathlib.Path(DIR).parent, ROOT)
    yield Sample(request.param)
    Cluster.remove()
    run("umount", "--lazy", ROOT)


@pytest.fixture(scope="module")
def opened(sample):
    """The sample's cluster runs, as after a reboot with the present programs. Their first start is cut short."""
    nodes = sample.new_machines(3, with_data=True)
    sample.start(nodes)
    for node in nodes:
        node.restart()
    node1.wait_for_managers(2)
    return sample


def check_files_of_stack():
    assert node1.exec("shop_db.1", "cat /motd /run/secrets/word; echo $VERSION") == "hellosesame2"
    assert node1.exec("shop_web.1", "cat /conf/site.conf") == "listen 80"


def test_the_managers_have_their_objects(opened):
    opened.check_objects()
    assert node2.get("/services/shop_db")["ID"] == opened.facts["Cluster"]["/services/shop_db"]["ID"]
    node1.wait_for_task("homeless", "no suitable node")


def test_the_history_has_its_timeline_and_its_figures(opened):
    assert set(opened.facts.get("Timeline", [])) <= set(samples.timeline(node1))
    eventually(lambda: set(opened.facts.get("Figures", [])) <= set(samples.figures(node1)))


def test_the_worker_has_its_own_objects(opened):
    for path, answer in opened.facts["Worker"].items():
        check(node3.get(path), answer, path)
    assert node3.docker("run --rm -v by-hand:/data", BUSYBOX, "cat", "/data/file") == "kept"
    assert not list(PLAYGROUND.glob("*/data/*.damaged"))


def test_each_replica_starts_on_its_node_with_its_data(opened):
    opened.check_data(opened.facts["Running"])
    check_files_of_stack()


def test_its_addresses_are_held_and_its_witnesses_answer(opened):
    addresses = opened.facts.get("Addresses", [])
    assert [one["Address"] for one in node1.get("/skep/v1/addresses")] == addresses
    for address in addresses:
        eventually(lambda address=address: sum(f" {address}/" in node.run("ip -o address") for node in (node1, node2, node3)), 1)
    if addresses and standbys.HAS_BTRFS:
        standbys.armed("ledger")


def test_the_next_backup_also_saves_a_volume_without_a_task(opened):
    if opened.has_standby and not standbys.HAS_BTRFS:
        pytest.skip("it needs btrfs in the kernel, btrfs-progs and loop devices")
    opened.check_data(opened.facts["Running"])
    node1.skep("backup run")
    repository = Repository(samples.REPOSITORY)
    assert [repository.texts(volume) for volume in ("parked", "cache")] == [["parked 1"], ["cache 1", "cache 2"]]
    node1.skep("backup check --read-data")


def test_a_service_returns_to_the_volume_that_it_has_left(opened):
    node1.skep("service scale -d parked=1")
    node1.skep(f"{CREATE} --name removed --mount source=left,target=/data {BUSYBOX} sleep 1d")
    opened.check_data(["parked.1", "removed.1"])


def test_a_context_logs_in(opened, tmp_path):
    samples.as_user(node1, tmp_path, f"context import ann {samples.CONTEXT}")
    for config in (samples.CLIENT, tmp_path):
        eventually(lambda config=config: samples.as_user(node1, config, "--context ann stack ls"), Matching("^shop "))


def test_a_volumes_archive_is_restored(opened):
    node1.skep(f"volume restore --node {node1} unpacked", samples.ARCHIVE)
    assert node1.docker("run --rm -v unpacked:/data", BUSYBOX, "cat", "/data/file") == "shop_db 1"


def test_a_moved_volume_returns_to_its_spare(opened):
    has_spare = "moved" in node3.skep("volume ls -q").split()
    assert has_spare == ("moved.1" in opened.facts["Places"])
    if has_spare:
        opened.check_data(["moved.1"])
        node3.docker("run --rm -v moved:/data", BUSYBOX, "true", fails="is a spare copy")
        node1.skep(f"volume move moved {node3}")
        eventually(lambda: whereabouts(node1, "moved.1"), [node3.name, "after the move"])


@standbys.needs_btrfs
def test_a_standby_takes_over(opened):
    assert bool(node1.get("/skep/v1/standbys")) == opened.has_standby
    if opened.has_standby:
        opened.check_data(["ledger.1"])
        live, copy = standbys.places("ledger")
        node1.set_availability(live, "drain")
        eventually(lambda: whereabouts(node1, "ledger.1"), [copy.name, "ledger 1"])


def test_a_stack_returns_to_a_stored_revision(opened):
    node1.skep("stack rollback --detach shop")
    assert node1.get("/services/shop_db")["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"] == ["VERSION=1"]


def test_a_snapshot_is_restored(sample):
    sample.start(sample.new_machines(1, with_data=False))
    node1.skep(f"snapshot restore --advertise-addr {node1.address} --passphrase-file -", samples.SNAPSHOT, input=PASSWORD)
    sample.check_objects()


def test_a_backup_is_restored_on_new_machines(sample):
    sample.start(sample.new_machines(3, with_data=False))
    node1.skep("swarm init --advertise-addr", node1.address)
    node2.join(node1, "manager")
    node3.join(node1)
    node1.wait_for_managers(2)
    node1.skep(f"backup restore --all --detach {samples.REPOSITORY} --password-file -", input=PASSWORD)
    node1.skep("service scale -d parked=1")
    sample.check_data(sample.facts["Saved"])
    check_files_of_stack()
    assert node1.skep("user ls -q") == "ann"


@pytest.mark.endurance
def test_a_worker_finds_its_objects_in_its_records(sample):
    sample.new_machines(3, with_data=True)
    for path in (PLAYGROUND / node3.name).glob("data/agent.db*"):
        path.unlink()
    sample.start([node3])
    for path in ("/containers/alone/json", "/networks/own"):
        check(node3.get(path), sample.facts["Worker"][path], path)
