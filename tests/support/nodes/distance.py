"""A user's computer that is far from node 1, and reaches it with a key, over TLS.

A relay delays each piece in both directions, and counts the round trips and the bytes that are sent. It limits no rate.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import queue
import socket
import subprocess
import threading
import time

import traffic
from harness import eventually, node1, run

PORT = 2376


class Distance:
    """Within `with`: the address of node 1 leads to the relay, in the network namespace of isolated.sh."""

    def __init__(self, round_trip_s):
        self.round_trip_s = round_trip_s
        self.trips = self.sent_bytes = 0
        keys = node1.folder / "far"
        if not keys.exists():
            keys.mkdir()
            node1.configure("api", f'listen = "0.0.0.0:{PORT}"')
            node1.restart()
            eventually(lambda: node1.skep("user add far --role admin -o", keys / "key.tar"))
            run("tar", "-xf", keys / "key.tar", "-C", keys, "--strip-components", 2, "tls/docker")
        self.keys = keys
        self.flags = ("-H", f"tcp://{node1.address}:{PORT}", "--tlsverify", "--tlscacert", keys / "ca.pem",
                      "--tlscert", keys / "cert.pem", "--tlskey", keys / "key.pem")

    def __enter__(self):
        run("ip", "address", "add", node1.address, "dev", "lo")
        self.listener = socket.create_server((node1.address, PORT), backlog=128)
        threading.Thread(target=self.accept, daemon=True).start()
        eventually(lambda: self.connect().close() is None)
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        run("ip", "address", "del", f"{node1.address}/32", "dev", "lo")

    def counted(self, program, *arguments, **options):
        """Runs a client, and returns its output, its round trips and the bytes that it has sent."""
        self.trips = self.sent_bytes = 0
        output = run(program, *self.flags, *arguments, **{"stderr": subprocess.STDOUT, **options})
        return output, self.trips, self.sent_bytes

    @staticmethod
    def connect():
        made = traffic.socket_in(traffic.OUTSIDE)
        assert made.connect_ex((node1.address, PORT)) == 0
        made.settimeout(None)
        return made

    def accept(self):
        with contextlib.suppress(OSError):  # the listener is closed
            while True:
                threading.Thread(target=self.relay, args=[self.listener.accept()[0]], daemon=True).start()

    def relay(self, client):
        """A trip begins whenever the client sends after it was answered. TCP's handshake is one too."""
        answered = threading.Event()
        answered.set()
        self.trips += 1
        time.sleep(self.round_trip_s)

        def count(piece):
            self.sent_bytes += len(piece)
            self.trips += answered.is_set()
            answered.clear()

        with client, self.connect() as daemon:
            back = threading.Thread(target=self.pass_on, args=[daemon, client, None, answered.set])
            back.start()
            self.pass_on(client, daemon, count, None)
            back.join()

    def pass_on(self, source, target, on_read, on_write):
        under_way = queue.Queue(maxsize=256)
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def deliver():
            for due, piece in iter(under_way.get, None):
                time.sleep(max(0, due - time.monotonic()))
                if on_write:
                    on_write()
                with contextlib.suppress(OSError):  # the other side has left
                    target.sendall(piece)
            with contextlib.suppress(OSError):
                target.shutdown(socket.SHUT_WR)

        writer = threading.Thread(target=deliver)
        writer.start()
        with contextlib.suppress(OSError):
            while piece := source.recv(1 << 20):
                if on_read:
                    on_read(piece)
                under_way.put((time.monotonic() + self.round_trip_s / 2, piece))
        under_way.put(None)
        writer.join()
