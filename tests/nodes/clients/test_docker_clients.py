"""What programs that were written for Docker expect of containers: fields, files and the words of refusals.

SPDX-License-Identifier: Apache-2.0
"""
import io
import tarfile

import pytest

from harness import BUSYBOX, eventually

pytestmark = pytest.mark.endurance

docker = pytest.importorskip("docker")


@pytest.fixture
def client(node):
    node.docker(f"pull {BUSYBOX}")
    with docker.APIClient(node.host, version="1.41") as connection:
        yield connection


def test_a_file_that_is_put_into_a_created_container_is_in_its_log_right_after_its_exit(client):
    text, archive, entry = b"no newline", io.BytesIO(), tarfile.TarInfo("note")
    entry.size = len(text)
    with tarfile.open(mode="w", fileobj=archive) as tar:
        tar.addfile(entry, io.BytesIO(text))
    for _ in range(4):  # the client races with the logger
        container = client.create_container(BUSYBOX, "cat /data/note", volumes=["/data"])
        client.put_archive(container, "/data", archive.getvalue())
        client.start(container)
        client.wait(container)
        assert client.logs(container) == text


def test_df_and_prune_count_the_files_of_a_container(node, client):
    node.docker(f"run --name large --label large {BUSYBOX} dd if=/dev/urandom of=/file bs=1M count=2")
    sizes = {one["Names"][0]: one.get("SizeRw") for one in client.df()["Containers"]}
    reclaimed = client.prune_containers({"label": "large"})["SpaceReclaimed"]
    assert 2 << 20 <= reclaimed < 3 << 20
    assert sizes["/large"] == reclaimed


def test_a_container_has_dockerenv_and_may_remove_it(node):
    node.docker(f"run --rm --read-only --user 1000 {BUSYBOX} cat /.dockerenv")
    node.docker(f"run --rm {BUSYBOX} rm /.dockerenv")


def test_refusals_contain_dockers_words(node):
    node.docker(f"run -d --name busy -p 8080:80 --log-driver none {BUSYBOX} sleep 1d")
    node.docker("rm busy", fails="stop the container before removing")
    node.docker("pause busy")
    for command, words in {
        "start busy": "cannot start a paused container",
        "exec busy true": "is paused, unpause the container before exec",
        "logs busy": "configured logging driver does not support reading",
        f"rmi {BUSYBOX}": "conflict: unable to remove repository reference",
        f"run --rm -p 8080:80 {BUSYBOX} true": "port is already allocated",
        f"create --name busy {BUSYBOX}": r"You have to remove \(or rename\) that container",
        f"create --name a+b {BUSYBOX}": "Invalid container name",
        f"create --log-driver odd {BUSYBOX}": "no log driver named 'odd' is registered",
        f"create --log-driver local --log-opt odd=1 {BUSYBOX}": "unknown log opt 'odd' for local log driver",
    }.items():
        node.docker(command, fails=words)
    node.docker("rm -f busy")


def test_a_generic_resource_is_reserved_by_name_and_by_number(node, client):
    def create(name, wanted):
        resources = docker.types.Resources(generic_resources=wanted)
        task = docker.types.TaskTemplate(docker.types.ContainerSpec(BUSYBOX, "sleep 1d"), resources=resources)
        assert client.inspect_service(client.create_service(task, name))["Spec"]["TaskTemplate"]["Resources"] == resources

    node.stop_skepd()
    config = node.folder / "skepd.toml"
    config.write_text('generic_resources = ["gpu=a", "gpu=b", "gpu=c"]\n' + config.read_text())
    node.playground("start")
    eventually(lambda: "GenericResources" in node.get("/nodes")[0]["Description"]["Resources"])
    create("both", [{"DiscreteResourceSpec": {"Kind": "gpu", "Value": 1}}, {"NamedResourceSpec": {"Kind": "gpu", "Value": "a"}}])
    given = eventually(lambda: node.tasks("both", "running"))[0]["GenericResources"]
    assert sorted(one["NamedResourceSpec"]["Value"] for one in given) == ["a", "b"]
    create("taken", {"gpu": "a"})
    assert "insufficient resources" in eventually(lambda: node.tasks("taken", "pending"))[0]["Status"]["Err"]
