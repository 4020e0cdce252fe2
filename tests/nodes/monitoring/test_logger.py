"""Runs skep-log as containerd's shim does, against log servers that are down, slow, or restarted.

Many of these froze a container or its stop in Docker: moby issues 40063, 44511, 21966 and 32567.

SPDX-License-Identifier: Apache-2.0
"""
import gzip
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import tempfile
import time
from pathlib import Path

import pytest

from harness import TREE, eventually

pytestmark = pytest.mark.endurance
ID = "c" * 64
PROGRAM = str(TREE / "out/lib/skep/plugins/skep-log")


@pytest.fixture(autouse=True)
def folder_and_timeout(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    socket.setdefaulttimeout(20)
    yield
    socket.setdefaulttimeout(None)


class Logger:
    def __init__(self, forward=None, folder=None, **arguments):
        self.folder = folder or Path(tempfile.mkdtemp(dir=os.getcwd()), ID)
        self.folder.mkdir(exist_ok=True)
        if forward:
            settings = dict(host="127.0.0.1", tag="tag", container_id=ID, container_name="web.1", retry_ms=20, facility=3)
            (self.folder / "forward").write_text(json.dumps(settings | forward))
            arguments["forwarder"] = PROGRAM + "-forward"
        words = [str(word) for pair in dict(dir=self.folder, **arguments).items() for word in pair]
        self.process = subprocess.Popen(["sh", "-c", 'exec "$@" 3<&0 4</dev/null 5>/dev/null </dev/null', "-", PROGRAM, *words],
                                        stdin=subprocess.PIPE)

    def say(self, text):
        self.process.stdin.write(text.encode())
        self.process.stdin.flush()

    def problem(self):
        try:
            return (self.folder / "problem").read_text()
        except FileNotFoundError:
            return ""

    def end(self):
        self.process.stdin.close()
        assert self.process.wait(10) == 0

    def text(self):
        paths = sorted(self.folder.glob("*-json.log*"), reverse=True)
        return "".join(json.loads(line)["log"] for path in paths
                       for line in (gzip.open if path.suffix == ".gz" else open)(path, "rt"))


def bound(kind=socket.SOCK_STREAM):
    server = socket.socket(socket.AF_INET, kind)
    server.bind(("127.0.0.1", 0))
    return server, server.getsockname()[1]


def numbered(count, width=1):
    return "".join(f"{number:0{width}}\n" for number in range(count))


def syslog_texts(stream, count):
    return "".join(stream.readline().split("]: ", 1)[1] for _ in range(count))


def unpack(stream):
    """Decodes as much of MessagePack as fluentd's messages need."""
    kind = stream.read(1)[0]
    number = lambda size: int.from_bytes(stream.read(size), "big")
    if kind >> 4 == 8:
        return {unpack(stream): unpack(stream) for _ in range(kind & 15)}
    if kind >> 4 == 9:
        return [unpack(stream) for _ in range(kind & 15)]
    if kind == 0xD7:
        assert number(1) == 0
        return number(4) + number(4) / 1e9
    if kind == 0xCE:
        return number(4)
    return stream.read(kind & 31 if kind >> 5 == 5 else number({0xD9: 1, 0xDA: 2}[kind])).decode()


def test_a_server_that_starts_late_or_restarts_gets_every_line_once():
    server, port = bound()
    logger = Logger(dict(protocol="syslog", transport="tcp", port=port), max_bytes=50_000, max_files=100)
    logger.say(numbered(5000))
    eventually(lambda: logger.problem() == f"can't send to syslog at 127.0.0.1:{port}: Connection refused")
    server.listen()
    for _ in range(2):
        with server.accept()[0] as peer, peer.makefile() as stream:
            assert syslog_texts(stream, 5000) == numbered(5000)
            eventually(lambda: not logger.problem())
        logger.say(numbered(5000))
    logger.end()


def test_a_server_that_never_reads_blocks_neither_output_nor_the_end():
    server, port = bound()
    server.listen()
    logger = Logger(dict(protocol="syslog", transport="tcp", port=port))
    logger.say(numbered(20_000, 1000))
    eventually(lambda: logger.problem().endswith("it takes no more"))
    logger.end()
    assert logger.text() == numbered(20_000, 1000)


def test_lines_that_are_rotated_away_are_reported_and_the_newest_arrive():
    server, port = bound()
    logger = Logger(dict(protocol="syslog", transport="tcp", port=port), max_bytes=1000, max_files=2)
    logger.say("first\n")
    eventually(logger.problem)
    logger.say(numbered(1000) + "last\n")
    eventually(lambda: "last" in subprocess.getoutput(f"cat {logger.folder}/*.log"))
    server.listen()
    stream = server.accept()[0].makefile()
    while not stream.readline().endswith(": last\n"):
        pass
    eventually(lambda: logger.problem().startswith("lines may be missing on the log server"))
    logger.end()


def test_syslog_has_three_formats_and_a_closed_udp_port_is_reported():
    for format, start in {"": r"\w+ [ \d]\d [\d:]{8} tag\[\d+\]:", "rfc3164": r"\w+ [ \d]\d [\d:]{8} \S+ tag\[\d+\]:",
                          "rfc5424micro": r"1 [\d-]+T[\d:]+\.\d{6}Z \S+ tag \d+ tag -"}.items():
        server, port = bound(socket.SOCK_DGRAM)
        logger = Logger(dict(protocol="syslog", transport="udp", port=port, format=format))
        logger.say('"\u00e9"\t\n')
        got = server.recv(1000).decode()
        assert re.fullmatch(f'<30>{start} "\u00e9"\t\n', got), got
        server.close()
        eventually(lambda: logger.say("more\n") or logger.problem().endswith("Connection refused"))
        logger.end()


def test_tls_checks_the_servers_certificate():
    pem = os.getcwd() + "/server.pem"
    subprocess.run(f"openssl req -x509 -newkey ed25519 -nodes -subj /CN=logs -addext subjectAltName=DNS:localhost "
                   f"-keyout {pem} -out {pem}".split(), check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    for settings, trusted in ((dict(host="localhost", ca_file=pem), True), (dict(skip_verify=True), True),
                              (dict(host="localhost"), False), (dict(ca_file=pem), False)):
        server, port = bound()
        server.listen()
        logger = Logger(dict(protocol="syslog", transport="tls", port=port, format="rfc5424", **settings))
        logger.say("secret\n")
        try:
            length, message = context.wrap_socket(server.accept()[0], server_side=True).makefile().readline().split(" ", 1)
            assert (trusted, len(message), message[-7:]) == (True, int(length), "secret\n")
        except ssl.SSLError:
            assert not trusted
            eventually(lambda: logger.problem().endswith("TLS: certificate verify failed"))
        server.close()
        logger.end()


def test_fluentd_gets_dockers_fields_and_again_what_it_did_not_confirm():
    server, port = bound()
    server.listen()
    logger = Logger(dict(protocol="fluentd", transport="tcp", port=port, acknowledged=True, sub_second=True, attrs={"a": "b"}))
    logger.say("hello\n" + "x" * 20_000 + "\nunfinished")
    with server.accept()[0] as peer, peer.makefile("rb") as stream:
        tag, moment, record, options = unpack(stream)
    assert (tag, record) == ("tag", dict(container_id=ID, container_name="/web.1", source="stdout", log="hello", a="b"))
    assert isinstance(moment, float) and abs(moment - time.time()) < 60
    peer = server.accept()[0]
    stream, got = peer.makefile("rb"), []
    for _ in range(4):
        *_, record, options = unpack(stream)
        got.append((len(record["log"]), record.get("partial_ordinal"), record.get("partial_last")))
        peer.sendall(b"\x81\xa3ack" + bytes([0xA0 + len(options["chunk"])]) + options["chunk"].encode())
    assert got == [(5, None, None), (16384, "1", "false"), (3616, "2", "true"), (10, "1", "false")]
    logger.end()


def test_a_limit_on_retries_gives_lines_up_and_says_so():
    server, port = bound()
    logger = Logger(dict(protocol="fluentd", transport="tcp", port=port, retries_max=2))
    logger.say("lost\n")
    eventually(lambda: logger.problem().endswith("the retries were used up"))
    logger.end()


def test_the_end_of_the_forwarder_is_reported():
    logger = Logger(dict(protocol="fluentd", transport="tcp", port="damaged"))
    eventually(lambda: logger.say("x\n") or logger.problem() == "skep-log-forward has ended")
    logger.end()


def test_a_killed_forwarder_is_replaced_after_growing_pauses_and_goes_on_where_it_was():
    server, port = bound()
    server.listen()
    logger = Logger(dict(protocol="syslog", transport="tcp", port=port), max_bytes=5000, max_files=100)
    killed_at = time.monotonic()
    for pause in (0, 1, 2):
        logger.say(numbered(200))
        with server.accept()[0] as peer, peer.makefile() as stream:
            assert time.monotonic() - killed_at >= pause
            first = syslog_texts(stream, 1)
            if pause and first == "199\n":  # it was killed between sending a line and noting that
                first = syslog_texts(stream, 1)
            assert first + syslog_texts(stream, 199) == numbered(200)
            assert logger.problem() == ("lines may be missing on the log server: skep-log-forward was restarted" if pause else "")
            child = int(subprocess.check_output(["pgrep", "-P", str(logger.process.pid)]))
            killed_at = time.monotonic()
            os.kill(child, signal.SIGKILL)
            eventually(lambda: not os.path.exists(f"/proc/{child}"))
    logger.end()


def test_a_container_that_runs_again_does_not_send_its_old_lines_again():
    server, port = bound()
    server.listen()
    folder = None
    for text in ("first run\n", "second run\n"):
        logger = Logger(dict(protocol="syslog", transport="tcp", port=port), folder)
        logger.say(text)
        with server.accept()[0] as peer, peer.makefile() as stream:
            assert syslog_texts(stream, 1) == text
            logger.end()
        assert logger.problem() == ""
        folder = logger.folder


def test_rotated_files_are_compressed():
    logger = Logger(max_bytes=10_000, max_files=3, compress=1)
    logger.say(numbered(1000))
    logger.end()
    assert sorted(os.listdir(logger.folder)) == [ID + "-json.log" + ending for ending in ("", ".1.gz", ".2.gz")]
    assert numbered(1000).endswith(logger.text()) and logger.text().count("\n") > 250


def test_a_stalled_writer_does_not_block_in_non_blocking_mode():
    logger = Logger(buffer_bytes=65536)
    eventually(lambda: os.listdir(logger.folder))
    logger.process.send_signal(signal.SIGSTOP)
    logger.say(numbered(1000, 999))
    logger.process.send_signal(signal.SIGCONT)
    logger.end()
    note = r"\nskep: (\d+) bytes of output were dropped.*\n"
    dropped = sum(map(int, re.findall(note, logger.text())))
    assert dropped > 0
    assert dropped + len(re.sub(note, "", logger.text())) == 1_000_000
