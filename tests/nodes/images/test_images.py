"""Digests, registries, archives, a full disk and what an image asks for, with the stock docker client.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import json
import re
import shutil
import sys
import time
from subprocess import STDOUT

import pytest

from harness import FROM_OUTSIDE, HTTPD, TREE, Matching, after, background, curl, eventually, node1, run
from traffic import OUTSIDE_ADDRESS, converged, replicas

pytestmark = pytest.mark.cluster(1)
WORK = node1.folder / "registries"  # tests/support/nodes/image_registry.py explains its files
CERTS = node1.folder / "certs.d"
OPEN, BASIC, TOKEN = (f"{OUTSIDE_ADDRESS}:{port}" for port in (5001, 5002, 5003))
# With its digest, this image's name is longer than the id of a driver's object may be.
APP = f"{OPEN}/a-team-with-a-long-name/and-a-project-with-a-long-name/app:latest"
BAD_ARCHIVES = {
    "empty": "no tar archive", "text": "no tar archive", "truncated": "is truncated", "truncated-gzip": "is truncated",
    "rootfs": "holds no image", "dots": "leads out of it", "link": "leads out of it", "device": "has a device",
    "foreign": "is for linux/mips", "foreign-index": "no version for .* only for: linux/s390x, linux/mips",
    "swapped": "layer .* is damaged", "swapped-gzip": "layer .* is damaged", "misnamed": "blob .* is damaged",
    "posing": "invalid name", "long-tag": "invalid name", "dashed": "invalid name", "bad-port": "invalid name",
    "deep": "nested too deeply", "mistyped": "must be string"}


def push(build):
    (WORK / "build").write_text(build)


def create(arguments):
    node1.docker(f"service create -d --update-monitor 0s --name {arguments}")


def wait_for_build(service, build):
    eventually(lambda: node1.exec(f"{service}.1", "echo $BUILD"), build)


def image_of(service):
    return node1.get(f"/services/{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]


def build_of(image):
    return node1.docker(f"run --rm --network none {image} sh -c 'read -r build </build; echo $build'")


def repositories():
    return set(node1.docker("images --format {{.Repository}}").split())


@pytest.fixture(scope="module", autouse=True)
def registries():
    WORK.mkdir()
    run(*"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout ca.key -out ca.crt".split(),
        "-addext", f"subjectAltName=IP:{OUTSIDE_ADDRESS}", cwd=WORK)
    push("one")
    for registry in (OPEN, BASIC):
        (CERTS / registry).mkdir()
        (CERTS / registry / "hosts.toml").write_text(f'server = "http://{registry}"\n[host."http://{registry}"]\n')
    with background(*FROM_OUTSIDE, sys.executable, "-B", TREE / "tests/support/nodes/image_registry.py", OUTSIDE_ADDRESS, WORK):
        eventually(lambda: curl(f"{OPEN}/v2/"), "")
        yield


@pytest.fixture(autouse=True)
def own_logins(tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))


def test_archives_are_loaded_and_saved_and_a_bad_one_leaves_nothing(tmp_path, monkeypatch):
    def stored():
        return [re.findall(r"(?m)^\S+", node1.shell(f"ctr -n k8s.io {listing}"))
                for listing in ("content ls", "content active", "snapshots ls", "leases ls", "images ls")]

    monkeypatch.chdir(tmp_path)
    run(sys.executable, "-B", TREE / "tests/support/nodes/image_archives.py", ".")
    assert node1.docker("load -i old.tar") == "Loaded image: old:1"
    before = stored()
    for name, message in BAD_ARCHIVES.items():
        node1.docker(f"load -i {name}.tar", fails=message)
    assert stored() == before
    assert node1.pipeline("docker load <oci.tar") == "Loaded image: oci:1"
    assert node1.docker("load -i unnamed.tar").startswith("Loaded image ID: sha256:")
    node1.docker("tag old:1 old:2")
    assert node1.docker("images --format {{.Repository}}:{{.Tag}} o*:2") == "old:2"
    node1.docker("save -o saved.tar old oci:1")
    node1.docker("save -o none.tar old:1 never:1", fails="No such image")
    assert node1.docker("image prune -f") == Matching("^deleted: sha256:")
    assert "untagged: old:2" in node1.docker("system prune -af --filter label=made=here")
    assert "oci" not in repositories()
    assert node1.docker("load -i saved.tar") == "Loaded image: oci:1\nLoaded image: old:1\nLoaded image: old:2"
    assert (build_of("old:2"), build_of("oci:1")) == ("old", "oci")
    assert node1.docker("system df") == Matching("^Images +[1-9]")


@pytest.mark.endurance
def test_a_deploy_pins_the_newest_build_and_keeps_it_if_the_registry_is_silent(request):
    """Regression: a new build under the same tag was never deployed."""
    def deploy(flags="", **options):
        stack = json.dumps({"version": "3.8", "services": {"app": {"image": APP}}})
        return node1.docker(f"stack deploy --detach -c - {flags} shop", input=stack, stderr=STDOUT, **options)

    for build in ("one", "two"):
        push(build)
        deploy()
        wait_for_build("shop_app", build)
    assert image_of("shop_app").startswith(f"{APP}@sha256:")
    first = node1.container("shop_app")
    assert "No such image" in node1.docker("rmi -f", image_of("shop_app").replace(APP, "never/pulled"), stderr=STDOUT)
    create(f"slow --replicas 0 {OPEN}/slow")
    assert "@sha256:" in image_of("slow")

    (WORK / "silent").touch()
    request.addfinalizer((WORK / "silent").unlink)
    assert "keeps its digest" in deploy(timeout_s=6)
    deploy("--resolve-image changed")
    (WORK / "requests").write_text("")
    node1.docker("service update -d --replicas 2 shop_app")
    eventually(lambda: len(replicas("shop_app")), 2)
    assert node1.inspect(first)["State"]["Running"]
    assert (WORK / "requests").read_text() == ""
    node1.docker("service rm slow")
    node1.docker("stack rm shop")


def test_a_tag_without_a_digest_is_pulled_for_each_task():
    node1.skep("pull", APP.replace(":latest", "@"), fails="invalid reference format")
    push("one")
    create(f"tag --no-resolve-image {APP}")
    wait_for_build("tag", "one")
    first = node1.container("tag[.]")
    push("three")
    node1.docker("service update -d --force tag")
    wait_for_build("tag", "three")
    # The stop signal is that of the container's own build, not that of the tag's newest.
    assert node1.inspect(first)["State"]["ExitCode"] == 7
    create(f"id {node1.inspect(first)['Image']}")
    wait_for_build("id", "one")
    node1.docker("service rm tag id")


def test_a_service_pulls_with_its_login():
    node1.docker(f"login -u user -p right {TOKEN}", fails="certificate")
    (CERTS / TOKEN).mkdir()
    shutil.copy(WORK / "ca.crt", CERTS / TOKEN)
    node1.docker(f"login -u user -p wrong {TOKEN}", fails="login failed: .* 401")
    assert "Login Succeeded" in node1.docker(f"login -u user -p right {TOKEN}")
    assert "does not match expected scopes" in curl("--unix-socket", node1.socket, f"http://skep/distribution/{TOKEN}/forbidden/json")
    push("four")
    create(f"token --with-registry-auth {TOKEN}/app")
    wait_for_build("token", "four")
    push("five")
    node1.docker(f"service update -d --image {TOKEN}/app token")  # with the login that the service has
    assert "@sha256:" in image_of("token")
    wait_for_build("token", "five")
    node1.docker("service rm token")
    node1.docker("logout", TOKEN)


def test_the_target_of_a_redirect_gets_no_login():
    """Regression: it named its own token server."""
    shutil.copy(WORK / "ca.crt", CERTS / OPEN)
    hosts = CERTS / OPEN / "hosts.toml"
    plain = hosts.read_text()
    hosts.write_text(plain + "ca = 'ca.crt'\n")
    (WORK / "requests").write_text("")
    login = "X-Registry-Auth: " + base64.b64encode(b'{"username":"user","password":"right"}').decode()
    assert "access denied" in curl("--unix-socket", node1.socket, "-H", login, f"http://skep/distribution/{OPEN}/redirected/json")
    assert "/token" not in (WORK / "requests").read_text()
    hosts.write_text(plain)  # with a CA, containerd 2 repeats a refused request over TLS


def test_skep_asks_a_credential_helper(tmp_path):
    helper = tmp_path / "docker-credential-test"
    helper.write_text("""#!/bin/sh\necho '{"Username":"user","Secret":"right"}'\n""")
    helper.chmod(0o755)
    (tmp_path / "config.json").write_text(json.dumps({"credHelpers": {BASIC: "test"}}))
    push("six")
    node1.pipeline(f"PATH={tmp_path}:$PATH skep service create -d --with-registry-auth --name basic {BASIC}/app")
    assert "@sha256:" in image_of("basic")
    wait_for_build("basic", "six")
    node1.docker("service rm basic")


def test_an_images_volume_and_health_check_are_honoured():
    """Regression: they were dropped without a word."""
    create(f"volume --read-only {APP}")
    converged("volume")
    assert node1.exec("volume.1", "touch /data/new && cat /data/seed && stat -c %u:%g /data") == "seed\n1000:1001"
    assert node1.docker("ps -f name=volume --format '{{.Status}} {{.Ports}}'").endswith("(healthy) 80/tcp")
    volume = node1.inspect("volume.1")["Mounts"][0]["Name"]
    node1.docker("service rm volume")
    eventually(lambda: node1.docker("volume inspect", volume, fails="no such volume"))


def test_the_mounts_below_a_read_only_bind_are_read_only():
    """Regression: they were writable. The image comes through the playground's mirror."""
    create(f"reader --mount type=bind,source=/,target=/host,readonly --mount type=tmpfs,target=/host/tmp {HTTPD}")
    converged("reader")
    node1.exec("reader.1", "touch /host/run/written", fails="Read-only file system")
    node1.exec("reader.1", "touch /host/tmp/written")
    assert image_of("reader").startswith(f"{HTTPD}@sha256:")


@after(test_archives_are_loaded_and_saved_and_a_bad_one_leaves_nothing, test_a_service_pulls_with_its_login)
def test_an_image_is_pushed():
    plain, pushed = f"{OUTSIDE_ADDRESS}:5000/plain:1", f"{TOKEN}/pushed:1"
    node1.docker("tag old:1", plain)
    node1.docker("push", plain, fails="doesn't speak TLS.*hosts.toml")
    node1.docker("rmi", plain)
    node1.docker("tag old:1", pushed)
    node1.docker("push", pushed, fails="access denied")
    node1.docker("login -u user -p right", TOKEN)
    assert ": Pushed" in node1.docker("push", pushed)
    assert "Layer already exists" in node1.docker("push", pushed)
    # A real registry: the playground's stands for Docker Hub.
    node1.docker("tag oci:1 team/oci:1")
    assert node1.docker("push -a team/oci") == Matching("^1: digest: sha256:")
    node1.docker("rmi oci:1 team/oci:1")
    assert build_of("team/oci:1") == "oci"


@after(test_an_image_is_pushed)
def test_a_full_disk_costs_a_pulled_image_but_not_a_loaded_one_or_that_of_a_previous_spec():
    push("seven")
    node1.docker("pull -q", APP)
    create(f"kept --replicas 0 {APP}")
    previous = image_of("kept").partition("@")[2]
    node1.docker("service update -d --image httpd:2.4.35 kept")
    node1.configure("images", 'full_below = "1000000g"')
    node1.restart()
    eventually(lambda: node1.skep("node ls"), Matching("the disk that holds the images is full"))
    eventually(lambda: repositories() & {"old", "team/oci"}, {"old"})
    assert previous in node1.docker("images --digests --no-trunc")


def manifest_requests():
    """Returns their methods, and forgets them."""
    lines = (WORK / "requests").read_text().splitlines()
    (WORK / "requests").write_text("")
    return [line.split()[0] for line in lines if "/manifests/" in line]


def deploy_tag(flags="", keys=None, **options):
    web = {"image": f"{OPEN}/tagged:1", "deploy": {"update_config": {"monitor": "100ms"}}, "labels": {"skep.volumes": "move"}}
    return node1.skep(f"stack deploy {flags} -c - tagged", input=json.dumps({"services": {"web": web | (keys or {})}}), stderr=STDOUT, **options)


def test_a_newer_image_is_noticed_by_requests_that_count_as_no_pull():
    deploy_tag()
    manifest_requests()
    assert "Nothing to change" in deploy_tag()
    assert set(manifest_requests()) == {"HEAD"}
    push("newer")
    assert node1.skep("stack outdated") == Matching("^tagged_web +.*tagged:1$")
    assert node1.skep("status", check=False) == Matching("^images +ok +1 service has a newer image: tagged_web")
    assert "Nothing to change" in deploy_tag(keys={"pull_policy": "missing"})
    deploy_tag()
    assert "newer image" not in node1.skep("status", check=False)
    push("one")
    node1.skep("stack rm tagged")


@pytest.mark.endurance
@pytest.mark.parametrize("fault", ["silent", "limited"])
def test_a_deploy_fails_if_the_registry_cannot_say_what_a_tag_is(fault):
    deploy_tag()
    push(fault)
    (WORK / fault).touch()
    try:
        deploy_tag(fails="could not be looked up .* so nothing was changed" if fault == "silent" else "limit of requests.*nothing was changed")
    finally:
        (WORK / fault).unlink()
    deploy_tag()
    wait_for_build("tagged_web", fault)
    push("one")
    node1.skep("stack rm tagged")


@pytest.mark.endurance
def test_a_task_waits_long_for_a_registry_at_its_limit():
    push("rationed")
    (WORK / "limited").touch()
    try:
        create(f"rationed --no-resolve-image {OPEN}/rationed")
        node1.wait_for_task("rationed", "limit of pulls.*docker login")
        manifest_requests()
        time.sleep(10)
        assert manifest_requests() == []
    finally:
        (WORK / "limited").unlink()
        push("one")
        node1.skep("service rm rationed")
