"""Hostile archives, a hostile container and a stalled reader, against the running container `box`.

SPDX-License-Identifier: Apache-2.0
"""
import http.client
import io
import socket
import subprocess
import sys
import tarfile
import time


def docker(*words):
    return subprocess.run(["docker", *words], check=True, capture_output=True, text=True).stdout.strip()


def send(method, path, body=None):
    connection = http.client.HTTPConnection("skep")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.settimeout(20)
    connection.sock.connect(sys.argv[1])
    connection.request(method, path if path.startswith("/") else "/containers/" + path, body)
    return connection.getresponse()


def archive(*entries):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, kind, text in entries:
            entry = tarfile.TarInfo(name)
            entry.type = kind
            entry.size, entry.linkname = (len(text), "") if kind == tarfile.REGTYPE else (0, text)
            tar.addfile(entry, io.BytesIO(text.encode()))
    return packed.getvalue()


def put(status, saying, body):
    answer = send("PUT", "box/archive?path=/tmp", body)
    text = answer.read().decode()
    assert answer.status == status and saying in text, (answer.status, text)


def hostile_archives():
    put(400, "leads out", archive(("../up", tarfile.REGTYPE, "x")))
    put(400, "leads out", archive(("hard", tarfile.LNKTYPE, "../../../etc/passwd")))
    put(400, "device", archive(("disk", tarfile.BLKTYPE, "")))
    put(400, "bad archive", b"no archive" * 200)
    put(200, "", archive(("door", tarfile.SYMTYPE, "../../../.."), ("door/inside", tarfile.REGTYPE, "here")))
    put(400, "bad archive", archive(("door/inside", tarfile.REGTYPE, "x" * 5000))[:3000])
    put(400, "4095 bytes", archive(("a/" * 200000, tarfile.REGTYPE, "x")))
    put(400, "can't be written", archive(("door/dev/pts/file", tarfile.REGTYPE, "x")))
    for name in ("etc/hosts", "frozen", "sys"):  # these were unmounted
        put(400, "mount point", archive(("door/" + name, tarfile.REGTYPE, "x")))
    assert docker("exec", "box", "sh", "-c", "cat /inside; ls -A / | grep skep-copy || true") == "here"


def refused_settings():
    """What only runc or the kernel refuses is the client's error too."""
    assert send("POST", "box/update", '{"CpusetCpus": "99999"}').status == 400
    name = docker("create", "--rm", "--sysctl", "net.no_such=1", sys.argv[2], "true")
    assert send("POST", name + "/start").status == 400


def hostile_container():
    """CVE-2018-15664: a folder turns into a link to the root and back. Only the node has /etc/os-release."""
    swap = "cd /tmp; mkdir -p d/etc; ln -s / l; while :; do mv d race; mv race d; mv l race; mv race l; done"
    docker("exec", "-d", "box", "sh", "-c", swap)
    for _ in range(30):
        assert send("GET", "box/archive?path=/tmp/race/etc/os-release").status == 404
    docker("exec", "box", "sh", "-c", "mkdir /special; mkfifo /special/fifo; ln -s /proc/self/root /special/self")
    with tarfile.open(fileobj=send("GET", "box/archive?path=/special"), mode="r|") as tar:
        assert sorted(entry.name for entry in tar) == ["special", "special/fifo", "special/self"]
    for path in ("/special/self/etc/os-release", "/proc/1/root/etc/passwd", "/proc/kallsyms"):
        assert send("GET", "box/archive?path=" + path).status in (400, 404), path


def stalled_reader():
    """The container waits for it. It gets the last bytes even after the container is removed."""
    name = docker("create", "--rm", "--log-driver", "none", sys.argv[2], "sh", "-c", "head -c 20000000 /dev/zero")
    stream = send("POST", name + "/attach?stream=1&stdout=1")
    docker("start", name)
    assert docker("inspect", "-f", "{{.State.Status}}", name) == "running"
    total = 0
    while header := stream.read(8):
        total += len(stream.read(int.from_bytes(header[4:], "big")))
        deadline = time.monotonic() + 20
        while total > 20000000 - 100000 and send("GET", name + "/json").status != 404:
            assert time.monotonic() < deadline, "the container is still there"
            time.sleep(0.05)
    assert total == 20000000, total


def hasty_readers():
    """A copy from a stopped container borrows its volume. Some clients leave just while it is given back."""
    name = docker("create", "-v", "borrowed:/data", sys.argv[2])
    for turn in range(150):
        with send("GET", name + "/archive?path=/data") as answer:
            answer.read(1536)  # all of the archive, but not the end of the response
            leave_at = time.monotonic() + turn * 20e-6
            while time.monotonic() < leave_at:
                pass
    docker("rm", name)
    deadline = time.monotonic() + 20  # less than the period of the sweep, which would mend a leak
    while send("DELETE", "/volumes/borrowed").status != 204:
        assert time.monotonic() < deadline, "the volume is still in use"
        time.sleep(0.05)


hasty_readers()
hostile_archives()
refused_settings()
stalled_reader()
hostile_container()
