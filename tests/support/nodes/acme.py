"""Debian's pebble as a playground's ACME CA, and clients that verify what the proxies present.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import contextlib
import http.client
import json
import os
import re
import signal
import ssl

from harness import FROM_OUTSIDE, HTTPD, all_nodes, background, curl, eventually, run
from traffic import socket_in

OUTSIDE = "10.77.0.1"
DIRECTORY = f"https://{OUTSIDE}:14000/dir"
EAB_KEY = b"the key of the binding in the tests ???>>>!"  # its base64 has +, / and =
EC_KEY = "ec -pkeyopt ec_paramgen_curve:P-256"


def self_signed(stem, names, key=EC_KEY):
    """Writes STEM.pem and STEM.key, and returns their paths. `names` is as "DNS:a.test,IP:10.0.0.1"."""
    files = f"{stem}.pem", f"{stem}.key"
    run(*f"openssl req -x509 -nodes -days 90 -subj /CN=test -newkey {key} -addext subjectAltName={names}".split(),
        "-out", files[0], "-keyout", files[1])
    return files


def create_site(node, service, label, **options):
    """The service joins the network `sites`."""
    return node.docker(f"service create -d --network sites --stop-signal KILL --name {service} --label",
                       f"skep.https={label}", HTTPD, **options)


def listed(node, name):
    """The name's row of `skep https ls`."""
    rows = {row["Name"]: row for row in node.get("/skep/v1/https")["Names"]}
    assert name in rows
    return rows[name]


def visit(node, name, root):
    """Requests a page through the node, and returns the serial number of the verified certificate. Raises OSError."""
    with socket_in("/run/netns/skep-net") as plain:
        plain.settimeout(5)
        plain.connect((node.address, 443))
        with ssl.create_default_context(cadata=root).wrap_socket(plain, server_hostname=name) as secure:
            secure.sendall(f"GET /who HTTP/1.1\r\nHost: {name}\r\n\r\n".encode())
            with http.client.HTTPResponse(secure) as response:
                response.begin()
                if response.status != 200:
                    raise ConnectionError(f"status {response.status}")
            return int(secure.getpeercert()["serialNumber"], 16)


def served(name, root, other_than=None, within_s=60):
    """Waits until all nodes serve the name with the same certificate, and returns its serial number."""
    def probe():
        try:
            serials = {visit(node, name, root) for node in all_nodes() * 4}
        except OSError as error:
            raise AssertionError(f"{name}: {error}") from error
        return len(serials) == 1 and other_than not in serials and serials.pop()
    return eventually(probe, within_s=within_s)


def point(name, address):
    """Lets the nodes resolve the name, until they boot again."""
    for node in all_nodes():
        hosts = node.folder / "hosts"
        hosts.write_text(re.sub(f".* {name}\n", "", hosts.read_text()) + f"{address} {name}\n")


class Pebble(contextlib.ExitStack):
    """Within `with`: a CA whose certificates last `life_s`. For it, every name leads to the node `entry`.

    Without `entry`, it asks `dns_server`. With `binds_accounts`, it needs an external account binding.
    """

    def __init__(self, folder, entry=None, life_s=90 * 86400, dns_server="127.0.0.1:8053", binds_accounts=False):
        super().__init__()
        self.dns_server = dns_server
        self.log, self.config, self.entry = folder / "pebble.log", folder / "pebble.json", entry
        self.tls = self_signed(folder / "pebble", f"IP:{OUTSIDE}")
        self.flags = f"--directory {DIRECTORY} --directory-ca {self.tls[0]}"
        if binds_accounts:
            (folder / "eab.key").write_bytes(base64.b64encode(EAB_KEY) + b"\r\n")
            self.flags += f" --eab-id one --eab-key-file {folder / 'eab.key'}"
        self.config.write_text(json.dumps({"pebble": {
            "externalAccountBindingRequired": binds_accounts,
            "externalAccountMACKeys": {"one": base64.urlsafe_b64encode(EAB_KEY).decode().rstrip("=")},
            "listenAddress": f"{OUTSIDE}:14000", "managementListenAddress": f"{OUTSIDE}:15000", "httpPort": 80, "tlsPort": 443,
            "certificate": self.tls[0], "privateKey": self.tls[1], "certificateValidityPeriod": life_s}}))

    def __enter__(self):
        self.dns = self.entry and self.enter_context(background(
            *FROM_OUTSIDE, "pebble-challtestsrv", f"-defaultIPv4={self.entry.address}",
            *"-defaultIPv6= -http01= -https01= -tlsalpn01=".split(), output=os.devnull,
            start_new_session=True))  # while it is stopped, the end of our parent would send it SIGHUP
        self.enter_context(background(
            *FROM_OUTSIDE, "pebble", "-config", self.config, "-dnsserver", self.dns_server, output=self.log,
            env={"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_AUTHZREUSE": "0"}))
        self.root = eventually(lambda: curl("--cacert", self.tls[0], f"https://{OUTSIDE}:15000/roots/0"))
        return self

    def orders(self):
        return self.log.read_text().count("Added order")

    def issued(self):
        """The serial numbers, oldest first."""
        return [int(serial, 16) for serial in re.findall(r"Issued certificate serial (\w+)", self.log.read_text())]

    @contextlib.contextmanager
    def killing_in_next_order(self, leader, within_s=60):
        """Kills the leader's skepd while the CA validates the next order, and starts it again."""
        def validations():
            return self.log.read_text().count("Pulled a task from the Tasks queue")

        before, skepd = validations(), leader.pid()
        self.dns.send_signal(signal.SIGSTOP)  # so that the order can't end first
        yield
        eventually(lambda: validations() > before, within_s=within_s, every_s=0.05)
        os.kill(skepd, signal.SIGKILL)
        self.dns.send_signal(signal.SIGCONT)
        other = next(node for node in all_nodes() if node != leader)
        eventually(lambda: other.leader() != leader)
        leader.playground("start")
