"""`skep` on a machine outside the cluster: through a real sshd on each node, and over TLS.

The contexts `ssh` and `tls` name all three managers. The last tests take the first of them away.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json
import os
import pty
import select
import shlex
import signal
import time
from subprocess import STDOUT

import pytest

from harness import (BIN, BUSYBOX, DOCKER, FROM_OUTSIDE, TREE, Matching, all_nodes, background, containing, curl, eventually,
                     needs, node1, node2, node3, run)
from sshd import SSHD, start_sshd

pytestmark = [pytest.mark.cluster(3), needs("ssh", SSHD / "sbin/sshd")]
HOME = node1.folder / "laptop"
LAPTOP = (*FROM_OUTSIDE, "env", "-i", "-C", HOME, f"HOME={HOME}", f"TMPDIR={HOME}/tmp",
          f"PATH={HOME}/bin:{BIN}:{os.environ['PATH']}:{os.path.dirname(DOCKER)}")
both = pytest.mark.parametrize("way", ["ssh", "tls"])


def laptop(script, **options):
    """Runs a bash script without a terminal."""
    return run(*LAPTOP, "bash", "-eo", "pipefail", "-c", script, start_new_session=True, **options)


@contextlib.contextmanager
def terminal(command):
    """Runs a command on a terminal. Yields `answer(prompt, keys)`, which waits for the prompt and types the keys."""
    ours, theirs = pty.openpty()

    def answer(prompt, keys=""):
        shown = ""
        while prompt not in shown:
            assert select.select([ours], [], [], 60)[0], shown
            shown += os.read(ours, 1).decode()
        os.write(ours, keys.encode())

    with background(*LAPTOP, "setsid", "-c", *shlex.split(command), stdin=theirs, stdout=theirs, stderr=theirs) as process:
        yield answer
        process.wait(60)
    os.close(ours)
    os.close(theirs)


def allow_logins(node):
    start_sshd(node, f"{HOME}/passwd", f"""
        HostKey {HOME}/host_key
        AuthorizedKeysFile {HOME}/key.pub
        SetEnv PATH={BIN}:{TREE}/packaging SKEP_HOST={node.socket}
        Port 22
        Port 2201
        Port 2202
        Match LocalPort 2201
            MaxSessions 1
        Match LocalPort 2202
            ForceCommand test -z "$SSH_AUTH_SOCK" && PATH=/none skep
        """)


def count_logins():
    return (node1.folder / "sshd.log").read_text().count("Accepted ")


@pytest.fixture(scope="module", autouse=True)
def contexts():
    HOME.mkdir()
    laptop(f"""mkdir bin tmp; for name in key host_key; do ssh-keygen -q -t ed25519 -N '' -f $name; done
        printf '#!/bin/sh\\nexec %s -F ~/config "$@"' $(type -P ssh) >bin/ssh; chmod +x bin/ssh
        echo "known $(<host_key.pub)\nchanged $(<key.pub)" >known_hosts
        echo "ann:$(openssl passwd -6 sesame):0:0::/:/bin/sh\nsshd:*:99:99::/:/bin/false" >passwd""")
    (HOME / "config").write_text(f"""
        Host changed
            HostKeyAlias changed
        Host new
            HostKeyAlias new
        Host new keyless
            PubkeyAuthentication no
        Host behind
            ProxyJump {node2.address}
        Host changed new keyless behind m1
            HostName {node1.address}
        Host m1
            RequestTTY force
            RemoteCommand false
        Host *
            User ann
            IdentityFile {HOME}/key
            UserKnownHostsFile {HOME}/known_hosts
            HostKeyAlias known
            KexAlgorithms curve25519-sha256
            ForwardAgent yes
        """)
    for node in all_nodes():
        node.configure("api", 'listen = "0.0.0.0:2376"')
        node.restart()
        allow_logins(node)
    node1.promote(node2, node3)
    addresses = [node.address for node in all_nodes()]
    laptop(f"""skep context create ssh ssh://{' ssh://'.join(addresses)}
        skep -c ssh user add ann --role admin; tar xf ann.dockercontext
        skep context import tls ann.dockercontext
        skep context import third ann.dockercontext tcp://{node3.address}""")
    assert [laptop(f"skep -c {name} info -f {{{{.Name}}}}") for name in ("tls", "third")] == [node1.name, node3.name]
    laptop("skep context rm third")
    laptop("skep -c third service inspect web", fails="there is no context")


@pytest.fixture(autouse=True)
def no_ssh_is_left():
    yield
    eventually(lambda: run("pgrep", "-af", f"{HOME}/config|system dial-stdio", check=False), "")
    eventually(lambda: os.listdir(HOME / "tmp"), [])


@both
def test_a_stack_with_local_files_is_deployed_and_entered(way):
    (HOME / "greeting").write_text("hello\n")
    (HOME / "compose.yaml").write_text(json.dumps({"services": {"app": {
        "image": BUSYBOX, "command": "tail -f /greeting", "volumes": ["./greeting:/greeting:ro"],
        "deploy": {"update_config": {"monitor": "100ms"}, "placement": {"constraints": [f"node.hostname=={node2}"]}}}}}))
    before = count_logins()
    laptop(f"skep -c {way} stack deploy -c compose.yaml {way}")
    assert count_logins() - before == (way == "ssh")
    # `tac` prints only after the end of its input.
    laptop(f"seq 500000 | skep -c {way} exec -i {way}_app.1 tac | cmp - <(seq 500000 -1 1)")
    laptop(f"skep -c {way} exec -i {way}_app.1 sh -c 'exit 7' </dev/zero", status=7)
    with terminal(f"skep -c {way} exec -it {way}_app.1 sh") as answer:
        answer("# ", "cat /greeting\n")
        answer("hello", "exit\n")
    with terminal(f"skep -c {way} service logs -f {way}_app") as answer:
        answer("hello", "\x03")


@both
@pytest.mark.endurance
def test_backups_and_images_travel_both_ways(way):
    laptop(f"""export DOCKER_CONTEXT={way}; head -c 20M /dev/urandom >data
        skep run --rm -i -v {way}:/v {BUSYBOX} sh -c 'cat >/v/data' <data
        skep volume backup {way} {way}.backup; skep volume restore {way}2 {way}.backup; skep volume move {way}2 {node2}
        skep --node {node2} run --rm -v {way}2:/v {BUSYBOX} cat /v/data | cmp - data
        echo 'a long enough passphrase' >phrase; skep snapshot save --passphrase-file phrase {way}.snapshot
        docker tag {BUSYBOX} {way}:1; skep image push --from ssh://m1 {way}:1""")
    assert f"{way}:1" in node3.skep("image ls --cluster")
    laptop(f"skep -c {way} run -v ./data:/data {BUSYBOX}", fails="names a path on this machine")


@both
def test_the_page_is_forwarded(way):
    with background(*LAPTOP, "skep", "-c", way, "ui", output=HOME / "link"):
        page, code = eventually((HOME / "link").read_text).strip().split("/#code=")
        assert curl("-i", f"{page}/nodes").startswith("HTTP/1.1 401")
        token = json.loads(curl("-d", json.dumps({"Code": code}), f"{page}/skep/v1/ui/login"))["Token"]
        assert len(json.loads(curl("--oauth2-bearer", token, f"{page}/nodes"))) == 3
        assert "403" in curl("-iXPOST", "--oauth2-bearer", token, f"{page}/skep/v1/ui/connections")


def test_ssh_prompts_once_and_outlasts_a_ctrl_c_that_skep_handles():
    laptop("skep -H ssh://new info", fails="the host key of new isn't known")
    script = 'trap "echo got it; exit" INT; echo waiting; sleep 600 & wait'
    with terminal(f"skep -H ssh://new run --rm {BUSYBOX} sh -c '{script}'") as answer:
        answer("])? ", "yes\n")
        answer("password: ", "sesame\n")
        answer("waiting", "\x03")
        answer("got it")
    with terminal("skep -H ssh://new info") as answer:
        answer("password: ", "\x03")


def test_an_exec_whose_link_dies_says_so():
    node1.skep(f"run -d --name cut {BUSYBOX} sleep 600")
    with terminal("skep -c ssh exec cut sh -c 'echo begun; sleep 600'") as answer:
        answer("begun")
        os.kill(int(run("pgrep", "-f", f"{HOME}/config.*ControlMaster=yes")), signal.SIGKILL)
        answer("ssh has lost its connection")


def test_a_jump_host_and_a_limit_on_sessions_are_no_obstacle():
    assert laptop("skep -H ssh://behind info -f {{.Name}}") == node1.name
    assert laptop(f"skep -H ssh://m1:2201 run --rm {BUSYBOX} echo ran") == "ran"


def test_each_failure_to_connect_is_one_sentence():
    tls = f"-H {node1.address}:2376"
    for options, reason in (("-H ssh://changed", "has changed"), ("-H ssh://keyless", "ssh-copy-id keyless"),
                            ("-H ssh://m1:23", "that sshd runs"), ("-H ssh://m1/no/socket", "Is the daemon running"),
                            ("-H ssh://m1:2202", "skep isn't installed there"),  # only if no agent was forwarded
                            (f"{tls} --tls", "a client certificate is needed"), (tls, "--tlsverify"),
                            (f"{tls} --tlsverify --tlscacert {node1.folder}/data/pki/node.pem", "isn't trusted"),
                            (f"{tls} --tls --tlscert tls/docker/ca.pem --tlskey tls/docker/key.pem", "must be a pair")):
        assert "\n" not in laptop(f"ssh-agent -a agent$$ skep {options} info", fails=reason)
    verified = "DOCKER_TLS_VERIFY=1 DOCKER_CERT_PATH=tls/docker skep -H tcp://%s info"
    laptop(verified % node1.address)
    laptop(verified % "10.77.11", fails="hostname mismatch")  # the same address, under a name that the certificate lacks


def test_docker_and_skep_share_their_contexts():
    for way in ("ssh", "tls"):
        laptop(f"docker context update {way} --description ours; skep context use {way}")
        assert laptop("docker node ls -q") == laptop("skep node ls -q")
        assert laptop("skep context ls") == Matching(rf"^{way} \* +ours .*{node3.address}")
    laptop(f"docker context create theirs --docker host=ssh://{node2.address}; docker context use theirs")
    assert laptop("skep info -f {{.Name}}") == node2.name
    laptop("mount -t tmpfs run /run; mkdir /run/skep; skep info", fails="unix:///run/skep/skep.sock")  # as on a node
    laptop("mount -t tmpfs run /run; skep -c default node ls", fails="skep machine add")
    (HOME / "_ping").write_text("OK")
    with background(*LAPTOP, "python3", "-m", "http.server", "-b", "127.0.0.1", 2375):
        laptop("docker context update theirs --docker host=tcp://127.0.0.1:2375")
        eventually(lambda: laptop("skep info", fails="it isn't skepd"))
    assert laptop("skep context rm theirs; docker context show") == "theirs\ndefault"


def check_that_node2_answers(reason):
    eventually(lambda: node2.leader() != node1)
    for way in ("ssh", "tls"):
        began = time.monotonic()
        printed = laptop(f"skep -c {way} info -f {{{{.Name}}}}", stderr=STDOUT)
        assert printed == Matching(f"skipping .*{node1.address}.*{reason}.*\n{node2}$")
        assert time.monotonic() - began < 10


def test_a_command_goes_on_with_the_next_manager():
    create = f"skep -c ssh service create --name late --update-monitor 100ms --constraint node.labels.late==1 {BUSYBOX} sleep 600"
    with background(*LAPTOP, *create.split(), output=HOME / "progress") as command:
        eventually((HOME / "progress").read_text, containing("no suitable node"))
        node1.playground("kill")
        check_that_node2_answers("Is the daemon running")
        eventually(lambda: node2.skep("node update --label-add late=1", node2))
        assert command.wait(60) == 0
    laptop("skep -c ssh swarm leave --force", fails="no other manager was tried")
    node1.playground("start")


@pytest.mark.endurance
def test_a_manager_that_is_silent_or_has_no_leader_is_skipped():
    for dropped in ("ip saddr { %s, %s }" % (node2.address, node3.address), ""):
        node1.run("nft", f"add table ip hole; add chain ip hole in {{ type filter hook input priority 0; }}; add rule ip hole in {dropped} drop")
        check_that_node2_answers("")
    node1.run("nft delete table ip hole")
    node1.wait_for_managers(3)
    os.kill(node1.pid(), signal.SIGSTOP)
    check_that_node2_answers("did not answer in time")
    node2.playground("kill")
    assert laptop("skep -c ssh info -f {{.Name}}") == node3.name  # without a quorum, the last one can still say so
