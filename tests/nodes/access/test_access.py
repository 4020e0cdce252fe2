"""The API from elsewhere, with the stock client: over ssh, as a user over TLS, and from a task that may only read.

SPDX-License-Identifier: Apache-2.0
"""
import os

import pytest

from harness import BUSYBOX, DOCKER, FROM_OUTSIDE, HTTPD, TREE, Matching, background, curl, eventually, node1, node2, run
from sshd import HIDE_DOCKER

pytestmark = pytest.mark.cluster(2)
WORK = node1.folder / "access"  # has each user's context as NAME.tar, and its certificates in NAME/
API = f"https://{node1.address}:2376"
CREATE = f"service create -d --no-resolve-image --constraint node.hostname=={node1.name} --stop-signal KILL"


def as_user(name, command, *arguments, **options):
    return run(*FROM_OUTSIDE, DOCKER, "--config", WORK, "--context", name, *command.split(), *arguments, **options)


def certificate_of(name):
    return "-k", "--cert", WORK / name / "cert.pem", "--key", WORK / name / "key.pem"


@pytest.fixture(scope="module", autouse=True)
def web():
    """Adds the users ann and bob. Returns the container of a service of bob's."""
    WORK.mkdir()
    curl(f"{API}/_ping", fails="Couldn't connect|refused")  # the first user opens the port
    node1.promote(node2)
    for name, role in (("ann", "read"), ("bob", "deploy")):
        node1.skep(f"user add {name} --role {role} -o {WORK}/{name}.tar")
        run(DOCKER, "--config", WORK, "context", "import", name, WORK / f"{name}.tar")
        (WORK / name).mkdir()
        run("tar", "-C", WORK / name, "--strip-components", 2, "-xf", WORK / f"{name}.tar", "tls/docker")
    as_user("bob", f"{CREATE} --name web -e PASSWORD=hush {BUSYBOX} sleep 600")
    return node1.container("web")


def test_users_may_do_what_their_roles_allow():
    assert run("stat", "-c%a", WORK / "ann.tar") == "600"
    assert node2.skep("user ls --format '{{.Name}} {{.Role}}'") == "ann read\nbob deploy"
    as_user("bob", "service update -d --mount-add type=bind,src=/,dst=/host web", fails="a bind needs the role admin")
    as_user("ann", "service rm web", fails="needs the role deploy, but user:ann has the role read")
    assert as_user("ann", "service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Env}} web") == "[]"


def test_the_audit_log_has_what_a_user_did(web):
    # The end of the input is not the end of the connection.
    script = 'read -r line; cat; sleep 0.5; echo "$PASSWORD $line"'
    assert as_user("bob", f"exec -i {web} sh -c", script, input="in\n") == "hush in"
    # No value of the query hides another, or poses as a field.
    curl(*certificate_of("bob"), "-X", "PUT", f"{API}/containers/{web}/archive?path=/tmp&force=+tag={'0' * 40000}")
    service = node1.get("/services/web")["ID"]
    for line in (rf"POST 201 /services/create {service} image=\S+ service=web", f'runs in {web[:12]}.*"sh"',
                 f"PUT 200 /containers/{web}/archive force=%20tag=0+ path=/tmp$", f"copies to {web[:12]}.* /tmp$"):
        eventually(node1.log.read_text, Matching(rf"\d\] \[info\] \[audit\] user:bob {line}"))


def test_the_client_works_over_ssh(web):
    (WORK / "ssh").write_text(f"""#!/bin/sh
        while [ "$1" != server ]; do shift; done
        shift
        PATH={TREE}/packaging:$PATH SKEP_HOST={node1.socket} exec unshare -m bash -c "{HIDE_DOCKER} && $*"
        """)
    (WORK / "ssh").chmod(0o755)
    assert node1.pipeline(f"unset DOCKER_HOST; echo in | PATH={WORK}:$PATH docker -H ssh://server exec -i {web} cat") == "in"


def test_a_label_gives_a_task_a_socket_that_only_reads():
    node1.skep(f"{CREATE} --name watcher -l skep.api=read --mount type=bind,src=/var/run/docker.sock,dst=/docker.sock {HTTPD}")
    pid = node1.inspect(node1.container("watcher"))["State"]["Pid"]
    path = os.path.join(f"/proc/{pid}/root", "docker.sock")
    assert node1.shell(f"stat -c %a {path}") == "666"
    assert '"Name":"web"' in node1.shell(f"curl -sS --unix-socket {path} http://skep/services")
    assert "has the role read" in node1.shell(f"curl -sS --unix-socket {path} -X DELETE http://skep/services/web")


def test_each_port_takes_only_its_own_kind_of_certificate():
    refused = "unknown ca|reset by peer|Broken pipe"
    assert "a client certificate is needed" in curl("--cacert", WORK / "ann/ca.pem", f"{API}/info")
    curl(f"http://{node1.address}:2376/_ping", fails="Empty reply|reset by peer|HTTP/0.9")
    curl("-k", "--cert", node1.folder / "data/pki/node.pem", f"{API}/_ping", fails=refused)
    curl(*certificate_of("ann"), f"https://{node1.address}:2377/", fails=refused)
    node1.skep("swarm ca --rotate")
    eventually(lambda: as_user("ann", "node ls"))


def test_a_removed_user_loses_its_streams_and_its_certificate():
    client = (*FROM_OUTSIDE, "env", "DOCKER_TLS_VERIFY=1", f"DOCKER_CERT_PATH={WORK}/ann", DOCKER, f"-H={node2.address}:2376")
    with background(*client, "events", "--since=1", output=WORK / "events") as stream:
        eventually((WORK / "events").read_text, Matching("service create"))
        assert stream.poll() is None
        node1.skep("user rm ann")
        stream.wait(3)
    run(*client, "ps", fails="the user of this certificate was removed")
    node1.skep("user add ann --role admin -o", WORK / "ann2.tar")
    as_user("ann", "ps", fails="the user of this certificate was removed")
    assert "web" in as_user("bob", "service ls")
    node1.skep("user rm ann bob")
    for node in node1, node2:
        eventually(lambda: curl("-k", f"https://{node.address}:2376/_ping", fails="Couldn't connect|refused"))
