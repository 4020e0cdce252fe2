"""A worker that has been taken over: it has the node's certificate, and says what the test chooses.

It speaks just enough of daemon/transport/frame.proto and node_rpc.proto to keep a session and to answer requests.

SPDX-License-Identifier: Apache-2.0
"""
import asyncio
import collections
import itertools
import ssl
import threading

from traffic import socket_in

SESSION, HEARTBEAT, STATUS, TUNNEL, TUNNEL_DATA = 10, 11, 13, 18, 19
FIRST_WINDOW_BYTES = 4096
PIECE_BYTES = 65536


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(fields):
    """A protobuf message from {number: an integer, bytes or such a dict}."""
    message = b""
    for number, value in fields.items():
        if isinstance(value, int):
            message += varint(number << 3) + varint(value)
        else:
            value = encode(value) if isinstance(value, dict) else value
            message += varint(number << 3 | 2) + varint(len(value)) + value
    return message


def decode(message):
    """{number: [values]} of a message that has no fields of fixed size."""
    rest, fields = iter(message), collections.defaultdict(list)

    def number():
        byte = next(rest, 0)
        return byte if byte < 128 else byte & 127 | number() << 7

    while tag := number():
        fields[tag >> 3].append(bytes(itertools.islice(rest, number())) if tag & 7 else number())
    return fields


class FakeWorker:
    """Takes the place of the node's skepd. It answers every request with `body`; with None, it stalls after the header."""

    def __init__(self, node, manager):
        self.body = b"{}"
        self.streams = [None]  # the frames that each has received
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()
        self.tasks = []
        link = socket_in(f"/proc/{node.pid()}/ns/net")
        node.stop_skepd()
        link.connect((manager.address, 2377))
        self.run(self.open_session(node, link))

    def close(self):
        async def hang_up():
            for task in self.tasks:
                task.cancel()
            self.writer.close()

        self.run(hang_up())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()

    def refusal(self, method, payload):
        """Makes a call that must fail, and returns the manager's sentence."""
        async def call():
            return await self.request(method, payload).get()

        failure = decode(self.run(call())[3][0])[3][0]
        return decode(failure)[2][0].decode()

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(60)

    def start(self, coroutine):
        self.tasks.append(asyncio.create_task(coroutine))

    def request(self, method, payload):
        frame = encode({1: len(self.streams), 2: {1: method, 3: 1, 6: payload}})
        self.writer.write(len(frame).to_bytes(4, "big") + frame)
        self.streams.append(asyncio.Queue())
        return self.streams[-1]

    async def items(self, method, payload):
        frames = self.request(method, payload)
        while item := (await frames.get())[4]:
            yield decode(decode(item[0])[1][0])

    async def open_session(self, node, link):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        tls.load_cert_chain(node.folder / "data/pki/node.pem")
        reader, self.writer = await asyncio.open_connection(sock=link, ssl=tls, server_hostname="")
        self.start(self.receive(reader))
        items = self.items(SESSION, {1: {1: node.name.encode(), 9: 100}})  # a name and a feature level
        self.session = (await anext(items))[1][0]
        self.start(self.beat())
        self.start(self.take_orders(items))

    async def receive(self, reader):
        while True:
            frame = decode(await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big")))
            self.streams[frame[1][0]].put_nowait(frame)

    async def beat(self):
        while True:
            self.request(HEARTBEAT, {1: self.session})
            await asyncio.sleep(0.5)

    async def take_orders(self, items):
        async for item in items:
            for order in item[12]:
                self.start(self.answer(decode(order)[1][0]))

    async def answer(self, ticket):
        rest = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(self.body or "?"), self.body or b"")
        window = FIRST_WINDOW_BYTES
        async for message in self.items(TUNNEL, {1: ticket}):
            window += sum(message[3])
            while piece := rest[:min(window, PIECE_BYTES)]:
                self.request(TUNNEL_DATA, {1: ticket, 2: piece})
                rest, window = rest[len(piece):], window - len(piece)
