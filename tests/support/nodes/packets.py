"""Forged IPv4 packets, and ways to send them that bypass the sender's own stack.

SPDX-License-Identifier: Apache-2.0
"""
import errno
import json
import socket
import struct
import time

FIN, SYN, RST, ACK = 1, 2, 4, 16
MORE_FRAGMENTS = 0x2000
REPLY = 0xffffff  # the tunnel id that marks a reply


def checksum(data):
    return struct.pack("!H", -int.from_bytes(data + bytes(len(data) % 2), "big") % 0xffff)


def packet(source, destination, protocol, payload, options=b"", number=0, fragment=0):
    header_size = 20 + len(options)
    start = struct.pack("!2B3H2B", 0x40 + header_size // 4, 0, header_size + len(payload), number, fragment, 64, protocol)
    rest = socket.inet_aton(source) + socket.inet_aton(destination) + options
    return start + checksum(start + rest) + rest + payload


def datagram(source, destination, text):
    """`source` and `destination` are (address, port)."""
    header = struct.pack("!HHHH", source[1], destination[1], 8 + len(text), 0)
    return packet(source[0], destination[0], socket.IPPROTO_UDP, header + text)


def fragments(whole, number):
    """Splits a packet into fragments with 8 bytes of payload."""
    ends, payload = (socket.inet_ntoa(whole[12:16]), socket.inet_ntoa(whole[16:20])), whole[20:]
    return [packet(*ends, whole[9], payload[at:at + 8], b"", number, at // 8 | MORE_FRAGMENTS * (at + 8 < len(payload)))
            for at in range(0, len(payload), 8)]


def segment(source, destination, flags, sequence=1):
    header = struct.pack("!HHIIBBH", source[1], destination[1], sequence, 1 if flags & ACK else 0, 5 << 4, flags, 1000)
    pseudo = socket.inet_aton(source[0]) + socket.inet_aton(destination[0]) + bytes([0, socket.IPPROTO_TCP, 0, 20])
    return packet(source[0], destination[0], socket.IPPROTO_TCP, header + checksum(pseudo + header) + bytes(2))


def mac_of(namespace, device):
    return bytes.fromhex(json.loads(namespace.run(f"ip -j link show {device}"))[0]["address"].replace(":", ""))


def link(namespace, device, to_mac):
    """A function that sends a packet in a frame to that MAC."""
    with namespace.entered():
        raw = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)

    def send(data):
        deadline = time.monotonic() + 10
        while True:
            try:
                return raw.sendto(data, (device, 0x0800, 0, 0, to_mac))
            except OSError as error:  # a flood can outrun the receiver's backlog
                if error.errno != errno.ENOBUFS or time.monotonic() > deadline:
                    raise
                time.sleep(0.01)
    return send


def tunnel(sender, node, tunnel_id, data, backend="0.0.0.0", to_mac=None):
    """Sends as the balancer of the node `sender` would (docs/drivers/tunnel.md)."""
    macs = (to_mac or b"\2\x42" + socket.inet_aton(backend)) + b"\2\x42\0\0\0\1"
    with sender.connect(node.address, 4790, socket.SOCK_DGRAM) as way:
        way.send(struct.pack("!II", 8 << 24, tunnel_id << 8) + macs + b"\x08\0" + data)
