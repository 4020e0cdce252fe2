"""Images and placement in a cluster of two architectures. Node 2 runs under `setarch`, so its skepd takes it for linux/386.

SPDX-License-Identifier: Apache-2.0
"""
import json
import platform
import shutil
from pathlib import Path
from subprocess import STDOUT

import pytest

from harness import DIR, SKEP, containing, eventually, node1, node2, run
from image_archives import for_platforms
from images import REGISTRY, Repository

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance,
              pytest.mark.skipif(platform.machine() != "x86_64", reason="it needs `setarch i686`")]


@pytest.fixture(scope="module", autouse=True)
def mixed():
    node2.playground("crash")
    run("setarch", "i686", SKEP, "playground", "start", "--dir", DIR, 2)
    eventually(lambda: node1.get(f"/nodes/{node2.name}")["Description"]["Platform"]["Architecture"], "i686")


def push(arguments, version, *platforms, node=node1, **options):
    programs = dict.fromkeys(platforms, Path(shutil.which("busybox")).read_bytes())
    archive = node.folder / "image.tar"
    archive.write_bytes(for_platforms(programs, [("version", version.encode())], Cmd=["sleep", "1000"], StopSignal="SIGKILL"))
    return node.skep(f"image push -i {archive} {arguments}", stderr=STDOUT, **options)


def run_everywhere(name, image):
    """Without seccomp, because node 2's filter for 386 would break the amd64 busybox that all these images have."""
    container = {"Image": image, "Privileges": {"Seccomp": {"Mode": "unconfined"}}}
    node1.post("/services/create", {"Name": name, "Mode": {"Global": {}}, "UpdateConfig": {"Parallelism": 0},
                                    "TaskTemplate": {"ContainerSpec": container}})


def wait_for_build(node, service, build):
    eventually(lambda: node.exec(node.container(service), "echo $(cat /platform) $(cat /version)"), build)


def test_each_node_fetches_and_runs_its_own_platform_of_a_pushed_archive():
    pinned = push("app:1", "one", "amd64/v3", "amd64", "386", "aarch64/v8")
    assert node1.skep("image ls --cluster --format {{.Platforms}}") == "linux/386,linux/amd64,linux/arm64"
    run_everywhere("app", "app:1")
    assert node1.get("/services/app")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"] == pinned
    wait_for_build(node1, "app", "amd64 one")
    wait_for_build(node2, "app", "386 one")
    assert len(node2.shell("ctr -n k8s.io content ls -q").split()) == 4  # a manifest, a config and two layers


def test_platforms_are_pushed_one_by_one_and_a_new_version_keeps_none_of_the_old():
    node1.promote(node2)
    push("--append web", "one", "386", fails="push its first platform without --append")
    assert "only for linux/386, so 1 of the nodes can't run it" in push("web", "one", "386")
    assert push("--append web", "one", "amd64", node=node2) == push("web", "one", "amd64", "386")
    run_everywhere("web", "web")
    wait_for_build(node2, "web", "386 one")

    push("--append web", "two", "amd64", fails="already has another image for linux/amd64")
    assert "only for linux/amd64" in push("web", "two", "amd64")
    node2.docker("pull web", fails="no version for linux/386, only for linux/amd64")
    node1.docker("service update -d --image web web")
    wait_for_build(node1, "web", "amd64 two")
    node1.wait_for_task("web", "unsupported platform on 1 node")
    # Node 2's old task serves until it can be replaced, and the cluster's status says why it can't.
    eventually(lambda: node1.skep("status", check=False), containing("unsupported platform"))

    pinned = push("--append web", "two", "386")
    node1.docker(f"service update -d --no-resolve-image --image {pinned} web")
    wait_for_build(node2, "web", "386 two")


def test_every_client_pins_a_registrys_index_with_its_platforms():
    repository = Repository(REGISTRY, "pi")
    manifests = [repository.image(*target.split("/"), {}, [repository.layer({"/a": target})])
                 for target in ("linux/arm64", "linux/arm", "unknown/unknown")]
    pinned = "pi:1@" + repository.manifest("index.v1+json", {"manifests": manifests}, "1")["digest"]

    def deploy(client, stack, **service):
        client(f"stack deploy --detach -c - {stack}", input=json.dumps({"version": "3.8", "services": {"pi": service}}))
    deploy(node1.docker, "docker", image="pi:1")
    deploy(node1.skep, "tag", image="pi:1", platform="linux/s390x")
    deploy(node1.skep, "tag", image="pi:1")
    deploy(node1.skep, "digest", image=pinned)
    node1.docker("service create -d --name by-docker pi:1")
    node1.skep("service create -d --name by-skep pi:1")
    for name in ("docker_pi", "tag_pi", "digest_pi", "by-docker", "by-skep"):
        task = node1.get(f"/services/{name}")["Spec"]["TaskTemplate"]
        assert task["ContainerSpec"]["Image"] == pinned
        assert [one.get("Architecture", "") for one in task["Placement"]["Platforms"]] == ["arm64", ""]
        node1.wait_for_task(name, "unsupported platform on 2 nodes")
    node1.docker("pull pi:1", fails="has no version for linux/amd64")
