"""The playground itself, with containerd only: it comes up, survives power cuts, trusts no other user and leaves nothing.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path
from subprocess import PIPE

import pytest

from harness import DIR, HTTPD, SKEP, Cluster, Matching, background, curl, eventually, node1, node2, node3, playground, run

pytestmark = pytest.mark.endurance
WHO = f"2.4.34 {node2.name}"
NOBODY = 65534
# Everything that a playground could leak. Zombies wait for the machine's init.
TRACES = """
ls /run/netns | grep -E '^skep-(net|node[0-9]+)$'
cut -d' ' -f5 /proc/self/mountinfo | grep -E "^$DIR|^/run/netns/skep-" | sort
find /sys/fs/cgroup -type d -path '*/skep/node*' | sort
ps -eo stat=,args= | grep -E "$DIR|htdoc[s]" | grep -vE '^Z|grep|bash'
ls -d "$DIR" /run/skep-playground*
"""
# This process is nearly always in vfork, as containerd sometimes is. It ends when its file is removed.
SPAWNER = """
import os, sys
open(sys.argv[1], "w").close()
while os.path.exists(sys.argv[1]):
    os.posix_spawn("/bin/true", ["true"], {}, file_actions=[(os.POSIX_SPAWN_OPEN, 0, "/." * 500, 0, 0)] * 50000)
"""


def wait_for_web():
    eventually(lambda: curl(f"{node2.address}/who"), WHO)


def run_web():
    node2.shell(f"ctr run -d --net-host --cgroup /skep/{node2.name}/web docker.io/library/{HTTPD} web")
    wait_for_web()


def freeze_web():
    """runc does that briefly, and under cgroups v1 a kill alone doesn't end a frozen process."""
    if cgroup := re.search(":freezer:(/skep/.*)", run("cat", f"/proc/{node2.pid('container:web')}/cgroup")):
        Path(f"/sys/fs/cgroup/freezer{cgroup[1]}/freezer.state").write_text("FROZEN")


def has_ended(pid):
    return not run("grep", "^State:.[^ZX]", f"/proc/{pid}/status", check=False)


def relayed(port, path="/who"):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}{path}", timeout=10) as page:
        return page.read()


@pytest.fixture(autouse=True)
def nothing_is_left(shared):
    def traces():
        Cluster.remove()
        return run("env", f"DIR={DIR}", "bash", input=TRACES, check=False)

    before = traces()
    yield
    assert traces() == before


@pytest.fixture
def web():
    """A real pull through the mirror of docker.io, and a real container on node 2."""
    Cluster(3, "--no-skepd")
    node2.shell(f"ctr images pull --hosts-dir {node2.folder}/certs.d docker.io/library/{HTTPD}")
    run_web()


@pytest.fixture
def relay(web):
    """A port of this machine that leads to port 80 of the first node that listens there."""
    return int(re.search(r":(\d+)", playground("forward", 80, 0))[1])


@pytest.fixture
def scratch():
    """A folder with a short path that all users can enter."""
    with tempfile.TemporaryDirectory(prefix="skep-", dir="/var/tmp") as path:
        os.chmod(path, 0o755)
        yield Path(path)


def test_a_forwarded_port_leads_to_a_node_until_the_playground_ends(relay):
    assert relayed(relay, "/").strip() == b"<html><body><h1>It works!</h1></body></html>"
    assert node2.shell("hostname") == node2.name
    assert playground("forward", 80, relay).startswith(f"127.0.0.1:{relay} leads to port 80 ")
    playground("forward", 81, relay, fails=f"{relay} is in use")
    playground("forward", 80, 65536, fails="65536")
    node2.shell("ctr task exec --exec-id copy web cp /bin/busybox /usr/local/apache2/htdocs/large </dev/null")
    assert relayed(relay, "/large") == Path("/bin/busybox").read_bytes()
    node1.playground("cut")
    assert relayed(relay).decode().strip() == WHO
    Cluster.remove()
    with pytest.raises(OSError, match="refused"):
        relayed(relay)


def test_the_idlest_connections_of_the_relay_make_room(relay):
    """Regression: 128 idle connections blocked it."""
    def some_idle():
        made = [socket.create_connection(("127.0.0.1", relay), 30) for _ in range(4)]  # fewer than the listen queue holds
        assert relayed(relay).decode().strip() == WHO
        return made

    oldest, *idle = [one for _ in range(25) for one in some_idle()]
    oldest.sendall(b"GET /who HTTP/1.0\r\n")
    idle += [one for _ in range(10) for one in some_idle()]
    oldest.sendall(b"\r\n")
    assert oldest.makefile().read().endswith(f"{WHO}\n") and idle[0].recv(1) == b""


def test_another_users_process_is_taken_neither_for_the_relay_nor_for_a_node(relay, scratch):
    @contextlib.contextmanager
    def impostor(command, *arguments):
        (scratch / command).write_text("import signal; print(flush=True); signal.pause()")
        with background("/usr/bin/python3", command, "--dir", DIR, *arguments, cwd=scratch, user=NOBODY, stdout=PIPE) as process:
            assert process.stdout.readline()
            yield

    with impostor("playground-forward", 81, relay):
        playground("forward", 81, relay, fails=f"{relay} is in use")
    node3.playground("crash")
    with impostor("playground-node", "--node", node3.name):
        node3.shell("true", fails=f"{node3.name} is down")


def test_a_node_is_cut_off_or_paused_and_returns(web):
    for fault, repair in (("cut", "heal"), ("pause", "resume")):
        node2.playground(fault)
        curl(f"{node2.address}/who", "--max-time", 1, fails="timed out|Timeout|Failed to connect")
        node2.playground(repair)
        wait_for_web()
    flag = node2.folder / "spawning"
    with background(SKEP, "playground", "exec", "--dir", DIR, 2, "--", sys.executable, "-c", SPAWNER, flag) as spawner:
        eventually(flag.exists)
        for command in ("pause", "resume") * 5:
            node2.playground(command)
        flag.unlink()
        assert spawner.wait(60) == 0


def test_exec_passes_on_all_that_follows_the_node(web):
    for separator in ([], ["--"]):
        assert playground("exec", 2, *separator, "echo", "-ld", "--dir", "--", "status") == "-ld --dir -- status"
    playground("exec", 2, "--", fails="name a command")


def test_a_power_cut_ends_every_process_and_keeps_the_disk(web):
    pids = node2.pids(r"\S+")
    freeze_web()
    assert playground("crash", 2) == f"{node2.name}: the power is off"
    assert pids and all(map(has_ended, pids))
    assert playground("status", check=False) == Matching(f"^{node2.name} +{node2.address} +off +off +off +off")
    node2.playground("start", "--no-skepd")
    assert HTTPD in node2.shell("ctr images ls -q")
    node2.shell("ctr container rm web")
    run_web()
    # The web server ends on SIGTERM, which process 1 ignores by default.
    server = node2.pid("container:web")
    os.kill(server, signal.SIGTERM)
    eventually(lambda: has_ended(server))


def test_a_second_up_restarts_only_what_is_missing(web):
    containerd = node1.pid("containerd")
    freeze_web()
    run("kill", "-KILL", node3.pid("containerd"), node2.pid("init"))
    playground("up", "--no-skepd")
    assert node1.pid("containerd") == containerd and node2.pids("containerd") and node3.pids("containerd")
    playground("up", "--no-skepd", "--shared-volumes", fails="was made without --shared-volumes|--shared-volumes needs")
    run(SKEP, "playground", "up", "--no-skepd", "--dir", f"{DIR}-2", fails="two can.t run at once")
    node2.shell("ctr container rm web")
    run_web()
    freeze_web()  # for `down`


@pytest.mark.parametrize("after_s, command", [(0.02, "up"), (0.05, "up"), (0.1, "down"), (0.2, "up"), (0.3, "up"), (0.4, "up")])
def test_a_killed_up_is_completed_or_cleaned_up(after_s, command):
    subprocess.run(["timeout", "-sKILL", str(after_s), SKEP, "playground", "up", "--no-skepd", "--dir", DIR])
    if command == "up":
        playground("up", "--no-skepd")


def test_a_folder_that_a_killed_up_has_begun_is_taken():
    """Regression: `up` was killed while it wrote its first file, and the folder was "not empty and not a playground"."""
    begin = ("install", "-D", "/dev/null", f"{DIR}/playground.json.new")
    run(*begin)
    playground("down")
    assert not os.path.exists(DIR)
    run(*begin)
    # A child of the killed command still holds the lock.
    with background("flock", "/run/skep-playground.lock", "-c", "echo; sleep 1", stdout=PIPE) as child:
        assert child.stdout.readline()
        playground("up", "--no-skepd", "--nodes", 1)


def test_a_folder_in_which_another_user_could_plant_programs_is_refused(scratch):
    """Regression: the playground accepted such a folder, and root would have run the planted programs."""
    run("sh", "-ec", f"install -do {NOBODY} theirs; install -dm 775 group; install -dm 1777 sticky; ln -s . link", cwd=scratch)
    for path, reason in (("theirs", "theirs belongs to another user"), ("theirs/new", "theirs belongs to another user"),
                         ("group/new", "group is writable"), ("sticky", "sticky is writable"),
                         ("link/new", "link is a symbolic link")):
        run(SKEP, "playground", "up", "--no-skepd", "--dir", scratch / path, fails=f"only root can change: {scratch}/{reason}")
    # The other commands don't trust a playground that is planted there.
    (scratch / "theirs/playground.json").write_text('{"net": "10.77.0", "hostname_prefix": "node", "nodes": 1}')
    run(SKEP, "playground", "start", 1, "--dir", scratch / "theirs", fails="belongs to another user")


def test_without_cephs_packages_nothing_is_made():
    hide_program = 'if path=$(command -v "$0"); then mount --bind /dev/null "$path"; fi; exec "$@"'
    run("unshare", "--mount", "sh", "-ec", hide_program, "ceph-mon", SKEP, "playground", "up", "--ceph", "--dir", DIR,
        fails="--ceph needs the packages .*: there is no program ceph-mon")
    assert not os.path.exists(DIR)
