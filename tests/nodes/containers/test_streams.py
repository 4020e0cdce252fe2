"""Attach, exec and copy, with the stock docker client and with skep; also in a terminal, and with hostile input.

SPDX-License-Identifier: Apache-2.0
"""
import re
import tarfile
import time

import pytest

import image_archives
from harness import BUSYBOX, DOCKER, SKEP, Engine, Matching, background, eventually, needs, node1, run

pytestmark = pytest.mark.cluster(1)
both_clients = pytest.mark.parametrize("client", ["docker", "skep"])


@pytest.fixture(scope="module")
def talker():
    """A task's container that has written a long line."""
    script = r'echo begin; head -c 40000 /dev/zero | tr "\0" x; echo; echo end; sleep 10000'
    node1.skep(f"service create -d --name talker {BUSYBOX} sh -c", script)
    eventually(lambda: node1.skep("logs talker.1").endswith("end"))
    return node1.container("talker")[:12]


@pytest.fixture
def box():
    """The container `box`, which has never run."""
    node1.docker(f"create --name box --stop-timeout 0 -v kept:/data -v kept:/frozen:ro {BUSYBOX} sleep 600")
    yield
    node1.docker("rm -f box")
    node1.docker("volume rm kept")


def stream(method, path):
    """The response, with its body unread."""
    connection = Engine(str(node1.socket), 20)
    connection.request(method, f"/containers/{path}")
    return connection.getresponse()


@both_clients
def test_run_passes_on_the_streams_and_the_exit_status(client):
    start = f"{client} run --rm"
    assert node1.pipeline(f"{start} {BUSYBOX} sh -c 'echo out; exit 7'", status=7) == "out"
    assert node1.pipeline(f"{start} {BUSYBOX} sh -c 'echo err >&2' 2>&1 >/dev/null") == "err"
    assert node1.pipeline(f"head -c 3000000 /dev/zero | {start} -i -u 1 {BUSYBOX} cat /dev/stdin | wc -c") == "3000000"
    node1.pipeline(f"{start} -i {BUSYBOX} no-such-program </dev/null", fails="not found", status=127)


def test_skep_run_takes_the_common_options():
    command = f"skep run --rm -t -e A=a -w /tmp -v /data --entrypoint sh {BUSYBOX}"
    assert node1.pipeline(f"""{command} -c 'echo $A $PWD $(grep -c " /data " /proc/mounts)' | cat -v""") == "a /tmp 1^M"


def test_the_input_outlives_skepd():
    node1.docker(f"run -d -i --name reader {BUSYBOX} sh -c 'read a; echo $a; read b; echo $b'")
    with background("bash", "-c", f"exec {DOCKER} -H {node1.host} attach reader <<<one"):  # it waits for the container's exit
        eventually(lambda: node1.docker("logs reader"), "one")
        node1.restart()
    node1.docker("attach reader", input="two\n")
    assert node1.docker("wait reader") == "0"
    assert node1.docker("logs reader") == "one\ntwo"
    node1.docker("rm reader")


def test_files_are_copied_into_a_created_container_and_out_of_a_stopped_or_running_one(box, tmp_path):
    source = tmp_path / "in"
    (source / "sub").mkdir(parents=True)
    (source / "sub/ü").write_text("text\n")
    (source / "link").symlink_to("sub/ü")
    for place in ("/data", "/tmp"):
        node1.docker(f"cp {source} box:{place}")
    node1.docker(f"cp {source} box:/frozen", fails="Read-only file system")
    node1.docker(f"cp {source}/sub/ü box:/etc/hosts", fails="it is a mount point")
    node1.docker("start box")
    assert node1.exec("box", "cat /data/in/link /tmp/in/link") == "text\ntext"
    for step in ("stop", "start"):
        node1.docker(step, "box")
        node1.docker("cp box:/data/in/.", tmp_path / step)
        run("diff", "-r", "--no-dereference", source, tmp_path / step)
        assert node1.pipeline("docker cp -L box:/tmp/in/link - | tar -xO") == "text"
    node1.docker("cp box:/none", tmp_path, fails="Could not find the file /none in container")


def test_a_hostile_archive_stays_inside_the_container(box):
    tar = image_archives.tar
    node1.docker("start box")
    through_link = tar(("root", image_archives.link("../../../..")), ("root/inside", b"here"))
    assert node1.api.call("PUT", "/containers/box/archive?path=/tmp", through_link)[0] == 200
    for archive, message in (
            (tar(("../up", b"x")), b"leads out"),
            (tar(("hard", {"type": tarfile.LNKTYPE, "linkname": "../../../etc/passwd"})), b"leads out"),
            (tar(("disk", {"type": tarfile.BLKTYPE})), b"device"),
            (b"no archive" * 200, b"bad archive"),
            (tar(("root/inside", b"x" * 5000))[:3000], b"bad archive"),
            (tar(("a/" * 200000, b"x")), b"4095 bytes"),
            (tar(("root/dev/pts/file", b"x")), b"can't be written"),
            *((tar((f"root/{name}", b"x")), b"mount point") for name in ("etc/hosts", "frozen", "sys"))):  # these were unmounted
        status, answer = node1.api.exchange("PUT", "/containers/box/archive?path=/tmp", archive)
        assert status == 400 and message in answer
    assert node1.exec("box", "cat /inside; ls -A / | grep skep-copy || true") == "here"


def test_what_only_runc_or_the_kernel_refuses_is_the_clients_error_too(box):
    node1.docker("start box")
    assert node1.api.call("POST", "/containers/box/update", {"CpusetCpus": "99999"})[0] == 400
    name = node1.docker(f"create --rm --sysctl net.no_such=1 {BUSYBOX} true")
    assert stream("POST", f"{name}/start").status == 400


def test_a_hostile_container_leads_no_copy_to_the_nodes_files(box):
    """CVE-2018-15664: a folder turns into a link to the root and back. Only the node has /etc/os-release."""
    swap = "cd /tmp; mkdir -p d/etc; ln -s / l; while :; do mv d race; mv race d; mv l race; mv race l; done"
    node1.docker("start box")
    node1.docker("exec -d box sh -c", swap)
    for _ in range(30):
        assert stream("GET", "box/archive?path=/tmp/race/etc/os-release").status == 404
    node1.exec("box", "mkdir /special; mkfifo /special/fifo; ln -s /proc/self/root /special/self")
    with tarfile.open(fileobj=stream("GET", "box/archive?path=/special"), mode="r|") as tar:
        assert sorted(entry.name for entry in tar) == ["special", "special/fifo", "special/self"]
    for path in ("/special/self/etc/os-release", "/proc/1/root/etc/passwd", "/proc/kallsyms"):
        assert stream("GET", f"box/archive?path={path}").status in (400, 404), path


def test_a_container_waits_for_a_stalled_reader_who_gets_the_last_bytes_after_its_removal():
    name = node1.docker(f"create --rm --log-driver none {BUSYBOX} head -c 20000000 /dev/zero")
    output = stream("POST", f"{name}/attach?stream=1&stdout=1")
    node1.docker("start", name)
    assert node1.inspect(name)["State"]["Status"] == "running"
    total = 0
    while header := output.read(8):
        total += len(output.read(int.from_bytes(header[4:], "big")))
        if total > 20_000_000 - 100_000:
            eventually(lambda: stream("GET", f"{name}/json").status, 404)
    assert total == 20_000_000


@pytest.mark.endurance
def test_hasty_readers_leave_no_volume_in_use():
    """A copy from a stopped container borrows its volume. Some clients leave just while it is given back."""
    name = node1.docker(f"create -v borrowed:/data {BUSYBOX}")
    for attempt in range(150):
        with stream("GET", f"{name}/archive?path=/data") as answer:
            answer.read(1536)  # all of the archive, but not the end of the response
            leave_at = time.monotonic() + attempt * 20e-6
            while time.monotonic() < leave_at:
                pass
    node1.docker("rm", name)
    eventually(lambda: node1.docker("volume rm borrowed"), within_s=20)  # sooner than the sweep, which would mend a leak


@pytest.mark.aftermath
def test_no_helper_process_outlives_the_containers():
    eventually(lambda: node1.shell("pgrep 'skep-(log|copy|archive)'", status=1), "")


@both_clients
def test_an_exec_ends_with_its_program_however_much_input_is_left(talker, client):
    for command, output, status in (("head -n 1", "y", 0), ("echo unread", "unread", 0), ("sh -c 'exit 7'", "", 7)):
        assert node1.pipeline(f"{client} exec -i {talker} {command} < <(yes | head -c 50000000)", status=status) == output
    node1.pipeline(f"{client} exec -d {talker} /no/such", fails="/no/such")


@both_clients
def test_a_long_log_line_is_not_split(talker, client):
    assert node1.pipeline(f"{client} logs --tail 2 {talker}") == "x" * 40000 + "\nend"
    assert len(re.findall(r"20[\d-]*T[\d:.]*Z ", node1.pipeline(f"{client} logs -t {talker}"))) == 3


@needs("tmux")
@both_clients
def test_a_terminal_passes_on_its_size_signals_and_detach_keys(talker, client, tmp_path, request):
    def tmux(*arguments):
        return run("env", "-u", "TMUX", "tmux", "-S", tmp_path / "tmux", *arguments)

    def press(*keys, shows):
        tmux("send-keys", *keys)
        eventually(lambda: tmux("capture-pane", "-p"), Matching(shows))

    program = SKEP if client == "skep" else DOCKER
    tmux("new-session", "-d", "-x100", "-y30", f"env DOCKER_HOST={node1.host} DOCKER_CONFIG={tmp_path} PS1='here> ' bash --norc")
    request.addfinalizer(lambda: tmux("kill-server"))
    press("", shows="^here>")
    press(f"{program} exec -it {talker} sh; echo left=$?", "Enter", shows="^/ #")
    press("stty size", "Enter", shows="^30 100")
    tmux("resize-window", "-x77", "-y22")
    press('until stty size | grep "22 77"; do :; done', "Enter", shows="^22 77")
    # The process that prints is the one that sleeps, so the signal can't come before it exists.
    press('trap "echo caught" INT; (echo wai""ting; exec sleep 1000)', "Enter", shows="^waiting")
    tmux("send-keys", "C-c")
    press("echo status=$?", "Enter", shows="^status=130")
    press("exit 9", "Enter", shows="^left=9")
    press("clear", "Enter", shows=r"\Ahere>\Z")
    press(f"{program} run -it --name typed {BUSYBOX} sh -c 'stty size; exec sh'; echo detached=$?", "Enter", shows="^22 77")
    press('echo ty""ped', "Enter", shows="^typed$")
    press("C-p", "C-q", shows="detached=0")
    assert node1.skep("kill typed") == "typed"
    node1.skep("rm -f typed")
    # The terminal is restored: echo, line editing and signal keys work.
    press(r'stty -a | tr " " "\n" | grep -cx -e echo -e icanon -e isig', "Enter", shows="^3$")
