"""`build:` with Debian's Buildah, Podman and dockerd. The client runs on node 1, and a relay counts the bytes that it sends.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import platform
import select
import shutil
import socket
import socketserver
import threading
from subprocess import STDOUT

import pytest

from firewalls import IPTABLES, firewalls, needs_packages
from harness import DIR, SKEP, TREE, eventually, node1, node2, run

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance, needs_packages(*IPTABLES, "dockerd")]
with_builders = needs_packages("builders/buildah", "builders/podman", "builders/conmon")
DOCKERFILE = """FROM scratch
COPY busybox large /
ARG WORD
ENV WORD=$WORD
COPY text /
HEALTHCHECK --interval=1s CMD ["/busybox", "true"]
STOPSIGNAL KILL
CMD ["/busybox", "sleep", "900"]
"""
LARGE_BYTES = 3_000_000


class Relay(socketserver.BaseRequestHandler):
    def handle(self):
        with socket.socket(socket.AF_UNIX) as daemon, contextlib.suppress(ConnectionError):
            daemon.connect(str(node1.socket))
            other = {self.request: daemon, daemon: self.request}
            while piece := (source := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                if source is self.request:
                    self.server.sent += len(piece)
                other[source].sendall(piece)


@pytest.fixture(scope="module")
def relay():
    # The builders write to these folders, which the node shares with this machine.
    firewalls("lay_packages 1 nft")
    node1.shell("""for one in /var/lib /var/cache /dev/shm; do mount -t tmpfs builds $one; done; mkdir -p /etc/containers
                   echo '{"default": [{"type": "insecureAcceptAnything"}]}' >/etc/containers/policy.json""")
    firewalls("""start_dockerd 1 '{"bridge": "none", "iptables": false}'""")
    with socketserver.ThreadingUnixStreamServer(str(node1.folder / "relay.sock"), Relay) as server:
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


class Project:
    """A folder with a Compose file, on a computer that has these `programs`. Its DOCKER_HOST is skep."""

    def __init__(self, relay, name, services, *programs):
        self.relay, self.folder = relay, node1.folder / "projects" / name
        self.folder.mkdir(parents=True, exist_ok=True)
        self.path = "".join(f"{TREE}/out/builders/{one}/usr/bin:" for one in ("conmon", *programs)) + "/usr/bin:/usr/sbin"
        shutil.copy(shutil.which("busybox"), self.folder)
        (self.folder / "large").write_bytes(os.urandom(LARGE_BYTES))
        for file, text in {"Dockerfile": DOCKERFILE, "text": "one", "compose.yaml": f"services: {services}"}.items():
            (self.folder / file).write_text(text)

    def deploy(self, *flags, buildkit=0, **options):
        self.relay.sent = 0
        return node1.run(f"env PATH={self.path} HOME={node1.folder} STORAGE_DRIVER=vfs BUILDAH_ISOLATION=chroot",
                         f"DOCKER_HOST=unix://{self.relay.server_address}", f"DOCKER_BUILDKIT={buildkit}",
                         SKEP, "stack", "deploy", "--build", "-c", self.folder / "compose.yaml", *flags, stderr=STDOUT, **options)


def stored_platforms(image):
    return [one["Platforms"] for one in node1.get("/skep/v1/images") if one["Name"] == f"{image}:latest" and not one["Replaced"]]


def in_task(service, command):
    return node1.skep(f"exec {service}.1 /busybox sh -c", command)


@pytest.mark.parametrize("builder", [pytest.param("buildah", marks=with_builders), pytest.param("podman", marks=with_builders),
                                     pytest.param("docker", marks=pytest.mark.daily)])
def test_a_second_deploy_sends_only_the_layers_that_changed(relay, builder):
    node1.run("ln -sf", "/run/dockerd.sock" if builder == "docker" else node1.socket, "/run/docker.sock")
    project = Project(relay, builder, """{a: {deploy: {placement: {constraints: [node.role==worker]}, update_config: {monitor: 100ms}},
        build: {args: [WORD=text], labels: [a=b], pull: false, shm_size: 1m, extra_hosts: [a=10.0.0.1], ulimits: {nofile: 999}}}}""", builder)
    assert f"with {builder}" in project.deploy()
    assert relay.sent > LARGE_BYTES
    service = f"{builder}_a"
    container = node2.container(service)
    assert node2.inspect(container)["State"]["Health"]["Status"] == "healthy"

    assert "Nothing to change" in project.deploy()
    assert relay.sent < 20_000 and node2.container(service) == container

    (project.folder / "text").write_text("two")
    project.deploy()
    assert relay.sent < 100_000
    assert in_task(service, "echo $WORD $(/busybox cat /text)") == "text two"
    node1.skep("stack rm", builder)


@with_builders
@pytest.mark.parametrize("kind", ["docker-archive", "oci-archive"])
def test_an_archive_from_podman_is_pushed_and_loaded(relay, kind):
    project = Project(relay, kind, "{}", "podman")
    node1.shell(f"""cd {project.folder}; export PATH={project.path} HOME={node1.folder} STORAGE_DRIVER=vfs BUILDAH_ISOLATION=chroot
                    podman build -qt my-{kind}:1 .; podman save -q --format {kind} -o app.tar my-{kind}:1""")
    node1.skep(f"image push -i {project.folder}/app.tar my-{kind}:1")
    node1.skep(f"service create -q --name {kind} --update-monitor 0s my-{kind}:1")
    assert in_task(kind, "/busybox cat /text") == "one"
    assert node1.docker(f"load -i {project.folder}/app.tar") == f"Loaded image: localhost/my-{kind}:1"
    node1.skep("service rm", kind)


@with_builders
def test_a_layer_that_the_manager_has_damaged_is_sent_again(relay):
    project = Project(relay, "damaged", "{a: {build: ., scale: 0}}", "buildah")
    project.deploy("--builder=buildah")
    node1.shell(f"""find {node1.folder}/*/stored-images -size +1M -exec truncate -s 9 {{}} +
                    ctr -n k8s.io content ls -q | xargs ctr -n k8s.io content rm""")
    project.deploy("--builder=buildah")
    assert relay.sent > LARGE_BYTES
    node1.skep("service scale damaged_a=1")


@with_builders
def test_an_image_is_built_after_its_base_and_with_a_secret(relay):
    project = Project(relay, "based", r"""
  a:
    build:
      additional_contexts: {base: "service:b"}
      cache_from: [a:1]
      secrets: [word]
      dockerfile_inline: |
        FROM base
        RUN --mount=type=secret,id=word ["/busybox", "cp", "/run/secrets/word", "/copy"]
  b: {build: ., scale: 0}
secrets: {word: {file: text}}""", "buildah")
    assert "--cache-from=a:1 is ignored" in project.deploy("--builder=buildah")
    assert relay.sent < 1.5 * (LARGE_BYTES + (project.folder / "busybox").stat().st_size), "a shared layer is sent once"
    assert in_task("based_a", "/busybox cat /copy") == "one"


@with_builders
def test_a_build_that_was_rolled_back_returns_only_if_it_is_built_again(relay):
    project = Project(relay, "undone", "{a: {build: .}}", "buildah")
    project.deploy("--builder=buildah")
    (project.folder / "text").write_text("two")
    project.deploy("--builder=buildah")
    node1.skep("stack rollback undone")
    assert "was rolled back" in node1.skep("stack deploy -c", project.folder / "compose.yaml", stderr=STDOUT)
    assert in_task("undone_a", "/busybox cat /text") == "one"
    project.deploy("--builder=buildah")
    assert in_task("undone_a", "/busybox cat /text") == "two"


@with_builders
def test_a_built_image_belongs_to_its_stack_and_is_built_once(relay):
    def services(word):
        return "{a: {build: ., image: shop-app, environment: {A: %s}}, b: {build: ., image: shop-worker}}" % word

    project = Project(relay, "shop", services(1), "buildah")
    assert "warning" not in project.deploy("--builder=buildah", "--dry-run").lower()
    builds = project.deploy("--builder=buildah").count("with buildah")
    (project.folder / "text").write_text("a branch")
    project.deploy("--builder=buildah", "staging")
    (project.folder / "compose.yaml").write_text(f"services: {services(2)}")
    node1.skep("stack deploy -c", project.folder / "compose.yaml")
    assert [in_task(name, "/busybox cat /text") for name in ("shop_a", "shop_b", "staging_a")] == ["one", "one", "a branch"]
    assert builds == 1
    node1.skep("stack rm shop staging")


@with_builders
def test_nothing_is_stored_if_a_build_fails(relay):
    project = Project(relay, "failing", "{a: {build: .}, b: {build: {target: nope}}}", "buildah")
    project.deploy("--builder=buildah", fails="can't build failing-b")
    project.deploy(f"--builder={node1.host}", fails="not Docker")
    project.deploy("--builder=kaniko", fails="--builder takes")
    assert stored_platforms("failing-a") == []
    Project(relay, "foreign", "{a: {build: {platforms: [linux/s390x]}}}").deploy(fails="no node can run foreign-a")


@with_builders
@pytest.mark.skipif(platform.machine() != "x86_64", reason="it needs `setarch i686`")
@pytest.mark.parametrize("builder", ["podman", "unix:///run/dockerd.sock"])
def test_images_are_built_for_the_platforms_of_the_nodes_that_may_run_them(relay, builder):
    node2.playground("crash")
    run("setarch", "i686", SKEP, "playground", "start", "--dir", DIR, 2)
    eventually(lambda: node1.get(f"/nodes/{node2.name}")["Description"]["Platform"]["Architecture"], "i686")
    Project(relay, "mixed", """{all: {build: ., scale: 0}, listed: {build: {platforms: [linux/amd64, linux/s390x]}, scale: 0},
        placed: {build: ., deploy: {replicas: 0, placement: {constraints: [node.role==worker]}}}}""", "podman").deploy(f"--builder={builder}", buildkit=1)
    assert stored_platforms("mixed-all") == [["linux/386", "linux/amd64"]]
    assert stored_platforms("mixed-listed") == [["linux/amd64"]]
    assert stored_platforms("mixed-placed") == [["linux/386"]]
