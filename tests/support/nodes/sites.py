"""Clients for the sites behind the HTTPS proxy. They come from another machine, and verify each certificate.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import collections
import http.client
import json
import socket
import ssl
import subprocess
import sys

from harness import TREE, Lost, Repeated, eventually, node1
from traffic import OUTSIDE, inside

sys.path.append(str(TREE / "tests/support/apps"))  # only pytest has it already
import images

PROXY = "skep-system-https"


def push_site():
    """Pushes the image `site`, which runs echo_site.py."""
    images.push("notes", "site", {"Cmd": ["python3", "/app/main.py"], "Healthcheck": None, "Volumes": None},
                {"/app/main.py": images.source("echo_site.py")})


def site(name, label, order="start-first", rules=None, **keys):
    """A service of a Compose file. The keys of `rules` lack their "skep.https."."""
    labels = {"skep.https": label} | {f"skep.https.{key}": value for key, value in (rules or {}).items()}
    return {"image": "site", "init": True, "environment": {"NAME": name}, "labels": labels,
            "deploy": {"placement": {"constraints": ["node.role==worker"]}, "update_config": {"order": order, "monitor": "1s"}},
            **keys}


def deploy(stack, network=None, secrets=None, flags="", fails=None, **services):
    """`secrets` has the path of each secret's file."""
    project = {"services": services, "networks": {"default": network or {}},
               "secrets": {name: {"file": str(path)} for name, path in (secrets or {}).items()}}
    return node1.skep(f"stack deploy {flags} -c -", stack, input=json.dumps(project), timeout_s=300, fails=fails,
                      stderr=subprocess.STDOUT)


class Sites:
    """A client that trusts only `root`, in PEM. Without one, it sets up the private CA for the domain `test`."""

    def __init__(self, root=None):
        if root is None:
            node1.skep("https setup --private-domain test")
        self.root = root or node1.skep("https ca")
        self.tls = ssl.create_default_context(cadata=self.root)

    def connect(self, host, node=node1):
        """An open HTTPConnection. Raises `Lost` if the connection or the handshake fails."""
        web = http.client.HTTPConnection(host)
        web.auto_open = False
        try:
            with inside(OUTSIDE):
                web.sock = self.tls.wrap_socket(socket.create_connection((node.address, 443), 30), server_hostname=host)
        except OSError as error:
            raise Lost(f"{host}: {error}") from error
        return web

    def get(self, host, path="/", node=node1, status=200, headers=None):
        """The text of an answer, which must have this status."""
        web = self.connect(host, node)
        web.request("GET", path, headers=headers or {})
        answer = web.getresponse()
        assert answer.status == status, f"status {answer.status}"
        return answer.read().decode()

    def wait_for(self, host, path="/", node=node1):
        return eventually(lambda: self.get(host, path, node))

    def serial(self, host, node=node1):
        """The serial number of the certificate that a new connection gets."""
        return self.connect(host, node).sock.getpeercert()["serialNumber"]

    def websocket(self, host, node=node1):
        """An upgraded connection, for echoes()."""
        link = self.connect(host, node).sock
        link.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                     f"Sec-WebSocket-Key: {base64.b64encode(bytes(16)).decode()}\r\n\r\n".encode())
        assert b" 101 " in link.recv(999)
        return link


def echoes(link):
    try:
        link.sendall(b"ping")
        return link.recv(9) == b"ping"
    except OSError:
        return False


class Visitor(Repeated):
    """Within `with`: sends requests and never retries one. `answers` counts the texts, and `failures` lists the rest.

    With a `body` the requests are POSTs. A `lasting` connection is used until the proxy announces its end.
    """

    def __init__(self, sites, host, path="/", node=node1, body=None, lasting=True):
        super().__init__(pause_s=0.02)
        self.connect, self.request = lambda: sites.connect(host, node), ("POST" if body else "GET", path, body)
        self.lasting, self.web, self.answers, self.failures = lasting, None, collections.Counter(), []

    def once(self):
        try:
            if not (self.lasting and self.web and self.web.sock):
                self.web = self.connect()
            self.web.request(*self.request)
            answer = self.web.getresponse()
            if answer.status != 200:
                raise Lost(f"status {answer.status}")
            self.answers[answer.read().decode()] += 1
        except (OSError, http.client.HTTPException, Lost) as error:
            self.failures.append(repr(error))
            self.web = None
