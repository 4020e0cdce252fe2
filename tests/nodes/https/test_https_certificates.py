"""Certificates for the label skep.https: from pebble, from the private CA, and imported. tests/script/https has the rules.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import http.server
import os
import pathlib
import shutil
import ssl
import tempfile
import threading

import pytest

import pages
from acme import DIRECTORY, OUTSIDE, Pebble, create_site, listed, point, self_signed, served
from harness import BIN, FROM_OUTSIDE, Matching, after, background, curl, eventually, needs, node1, node2, node3, run
from traffic import inside

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("pebble", "uacme")]


@pytest.fixture(scope="module")
def ca(marked_cluster, tmp_path_factory):
    node1.promote(node2, node3)
    node1.skep("network create -d overlay sites")
    with Pebble(tmp_path_factory.mktemp("ca"), node2, binds_accounts=True) as pebble:
        yield pebble


def wait_for_problem(name, pattern):
    eventually(lambda: listed(node1, name)["Problem"], Matching(pattern), within_s=90)


@contextlib.contextmanager
def before_uacme(script):
    """The leader runs `script` before each uacme. Yields a folder, which is $folder there and has the real program."""
    leader, uacme = node1.leader(), shutil.which("uacme")
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        pathlib.Path(folder, "script").write_text(f'#!/bin/sh\nfolder={folder}\n{script}\nexec {shutil.copy(uacme, folder)} "$@"\n')
        leader.shell(f"chmod 1777 {folder} && chmod 755 {folder}/script && mount --bind {folder}/script {uacme}")
        try:
            yield pathlib.Path(folder)
        finally:
            leader.run("umount -l", uacme)


def test_the_guide_is_followed(ca, tmp_path):
    for name in "shop.example.com", "example.com":
        point(name, node2.address)
    (tmp_path / "root.pem").write_text(ca.root)
    self_signed(tmp_path / "wildcard", "DNS:*.example.com")
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node3.host, "HOME": tmp_path,
                   "SKEP_PLAYGROUND_DIR": node3.folder.parent}
    with pages.Shell(*FROM_OUTSIDE, cwd=tmp_path, env=environment) as shell:
        def follow(*headings):
            for heading in headings:
                shell.follow(pages.read("guides/https.md", heading), {"--agree-tos": f"--agree-tos {ca.flags}"})
        follow("Serve a private name")
        (tmp_path / ".curlrc").write_text(f'connect-to "::{node3.address}:"\ncacert root.pem\n')
        follow("Serve a public name", "Add names and paths", "Find out why a name doesn't work", "Use your own certificate")
    assert ca.orders() == len(ca.issued()) == 2
    node1.skep("stack rm shop")


@after(test_the_guide_is_followed)
def test_a_site_that_comes_back_has_its_old_certificate(ca):
    before = ca.orders()
    create_site(node1, "shop", "shop.example.com")
    assert served("shop.example.com", ca.root) == ca.issued()[0] and ca.orders() == before
    assert node1.skep("status", check=False) == Matching(r"^https +ok +shop.example.com until 2")
    assert node1.leader().api.text("/metrics") == Matching(r'expiry_timestamp_seconds\{name="shop.example.com"\} [1-9]')
    assert "PRIVATE KEY" not in node1.api.text("/skep/v1/https") + node1.api.text("/swarm")


@after(test_the_guide_is_followed)
def test_a_name_that_points_elsewhere_is_ordered_once_it_is_corrected(ca, tmp_path):
    before = ca.orders()
    point("moved.test", OUTSIDE)
    with background(*FROM_OUTSIDE, "busybox", "httpd", "-f", "-h", tmp_path):
        eventually(lambda: curl(OUTSIDE))
        create_site(node1, "moved", "moved.test")
        wait_for_problem("moved.test", f"points to {OUTSIDE}, where another server answers")
        assert node1.skep("status", check=False) == Matching("^https +warning +moved.test has no certificate: the name points")
        assert ca.orders() == before
        point("moved.test", node3.address)
    served("moved.test", ca.root)


@after(test_the_guide_is_followed)
def test_new_settings_end_the_pause_after_failed_tries(ca, tmp_path):
    point("paused.test", OUTSIDE)
    with background(*FROM_OUTSIDE, "busybox", "httpd", "-fv", "-h", tmp_path, errors=tmp_path / "log"):
        create_site(node1, "paused", "paused.test")
        eventually(lambda: (tmp_path / "log").read_text().count("response:404") >= 6, within_s=120)  # now it pauses for 32 s
        before = ca.orders()
        node1.skep("https setup --skip-check")
        eventually(ca.orders, before + 1, within_s=20)
    served("paused.test", ca.root)
    node1.skep("https setup --skip-check=false")


@after(test_the_guide_is_followed)
def test_a_name_that_only_the_ca_can_reach_gets_its_certificate(ca):
    point("nat.test", "192.0.2.1")
    create_site(node1, "nat", "nat.test")
    served("nat.test", ca.root)


@after(test_the_guide_is_followed)
def test_a_ca_with_an_unknown_root_is_reported_with_the_flag_that_helps(ca, tmp_path):
    node1.skep("https setup --directory-ca", self_signed(tmp_path / "other", f"IP:{OUTSIDE}")[0])
    point("trust.test", node2.address)
    create_site(node1, "trust", "trust.test")
    wait_for_problem("trust.test", "can't verify the CA's TLS certificate.*--directory-ca")
    node1.skep("https setup --directory-ca", ca.tls[0])
    served("trust.test", ca.root)


@after(test_the_guide_is_followed)
def test_an_order_that_the_ca_refuses_waits_with_the_reason(ca):
    before = ca.orders()
    point("closed.test", node2.address)
    curl("127.0.0.1:8055/add-a", "-d", f'{{"host": "closed.test", "addresses": ["{OUTSIDE}"]}}')  # only for the CA
    create_site(node1, "closed", "closed.test")
    wait_for_problem("closed.test", "^the CA says: .*connection refused; the next order is in 1 min")
    assert ca.orders() == before + 1 and "the order for closed.test failed" in node1.leader().log.read_text()
    node1.skep("service rm closed")


@after(test_a_site_that_comes_back_has_its_old_certificate)
def test_a_ca_that_is_down_or_limits_us_is_reported_and_sites_go_on(ca, tmp_path):
    old = served("shop.example.com", ca.root)
    node1.skep("https setup --agree-tos", *ca.flags.replace("14000", "14001").split())
    wait_for_problem("shop.example.com", "^the leader can't reach the CA: Could")
    (tmp_path / "dir").write_text("HTTP/1.0 429 Limit\r\nContent-Type: application/problem+json\r\nContent-Length: 70\r\n\r\n" +
                                  '{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many"}'.ljust(70))
    with background(*FROM_OUTSIDE, *"openssl s_server -HTTP -port 14001 -cert".split(), ca.tls[0], "-key", ca.tls[1], cwd=tmp_path):
        wait_for_problem("shop.example.com", "^the CA says: too many")
    node1.skep(f"https setup --agree-tos {ca.flags}")
    assert listed(node1, "shop.example.com")["Problem"] == "" and served("shop.example.com", ca.root) == old


@after(test_the_guide_is_followed)
def test_bad_input_is_refused(ca, tmp_path):
    good, weak = self_signed(tmp_path / "good", "DNS:own.test"), self_signed(tmp_path / "weak", "DNS:own.test", "rsa:1024")
    node2.skep("https import", good[0], fails="needs a certificate and its key")
    node2.skep("https import", good[0], weak[1], fails="doesn't belong")
    node2.skep("https import", *weak, fails="too weak")
    node2.skep("https import", *ca.tls, fails="has no host")
    node2.skep(f"https setup --directory {DIRECTORY}2", fails="needs --agree-tos")
    node2.skep("https setup --email '--hook=x@y'", fails="isn't an email address")
    node2.skep("https setup --entry-nodes edge", fails="edge")
    node2.skep("https setup --directory-ca", good[1], fails="can't read the certificates")
    for body in b"[", b"[]", b"null", {"Email": 1}, {"Mail": "a@b"}:
        assert node2.api.call("POST", "/skep/v1/https/settings", body)[0] == 400
    create_site(node2, "bad", "a.test\n  server x 10.0.0.1:22", fails="doesn't begin with a host name")
    node2.skep("https import", *good)
    create_site(node2, "own", "own.test")
    served("own.test", pathlib.Path(good[0]).read_text())
    run("grep", "-rqF", pathlib.Path(good[1]).read_text().splitlines()[2], node2.folder / "data", status=1)


@after(test_a_site_that_comes_back_has_its_old_certificate)
def test_a_leader_that_is_killed_in_an_order_costs_no_second_certificate(ca):
    old, orders, issued = served("shop.example.com", ca.root), ca.orders(), ca.issued()
    with ca.killing_in_next_order(node1.leader()):
        node1.skep("https renew shop.example.com")
    assert ca.orders() == orders + 1
    new = served("shop.example.com", ca.root, other_than=old, within_s=120)
    assert ca.issued() == [*issued, new] and ca.orders() == orders + 2


@after(test_a_site_that_comes_back_has_its_old_certificate)
def test_after_a_break_in_one_command_replaces_every_key(ca):
    def state():
        return node1.skep("https ca"), curl(f"{node2.address}/.well-known/acme-challenge/a")

    create_site(node1, "private", "private.home.arpa")
    before, old = state(), served("shop.example.com", ca.root)
    served("private.home.arpa", before[0])
    # The thief's turn comes right after each deactivation.
    thief = 'case $* in *deactivate) $folder/uacme "$@"; ended=$?; all=$*; $folder/uacme ${all% *} issue shop.example.com >>$folder/thief 2>&1; exit $ended; esac'
    with before_uacme(thief) as folder:
        node2.skep("https rotate")
        served("shop.example.com", ca.root, other_than=old, within_s=120)
        eventually(lambda: "former ACME account" not in node1.skep("status", check=False))
        assert "deactivated" in (folder / "thief").read_text()
    assert not set(before) & set(state())
    served("private.home.arpa", state()[0])


def test_an_order_goes_on_if_uacme_stops_at_a_challenge_without_a_token(ca):
    """Debian's pebble offers no such challenge, so a script fails once as uacme does."""
    node1.skep(f"https setup --agree-tos {ca.flags}")
    point("shuffled.test", node2.address)
    with before_uacme("case $* in *shuffled.test) mkdir $folder/failed && echo uacme: failed to parse challenge && exit 2; esac") as folder:
        create_site(node1, "shuffled", "shuffled.test")
        eventually((folder / "failed").exists, within_s=60)
        served("shuffled.test", ca.root, within_s=45)  # a second order would begin after 60 s


def test_a_busy_answer_of_the_ca_is_repeated_at_once(ca):
    """A script prints what uacme does when Let's Encrypt sheds load, once for the account and once for the order."""
    busy = '{\n "type": "urn:ietf:params:acme:error:rateLimited",\n "detail": "Service busy; retry later."\n}'
    point("busy.test", node2.address)
    with before_uacme(f"case $* in *busy.test) step=order;; *) step=account;; esac; mkdir $folder/$step && echo '{busy}' && exit 2") as folder:
        node1.skep(f"https setup --agree-tos --email busy@example.com {ca.flags}")
        create_site(node1, "busy", "busy.test")
        served("busy.test", ca.root, within_s=45)
        assert (folder / "account").exists() and (folder / "order").exists()


def test_a_forgotten_aaaa_record_is_named(ca):
    failed = '{\n "type": "urn:ietf:params:acme:error:unauthorized",\n "detail": "2001:db8::1: Invalid response from http://six.test/: 404"\n}'
    point("six.test", node2.address)
    with before_uacme(f"case $* in *six.test) echo '{failed}'; exit 2;; esac"):
        create_site(node1, "six", "six.test")
        wait_for_problem("six.test", "remove the name's AAAA record; the CA says: 2001:db8::1: Invalid response")


class RedirectingCdn(http.server.BaseHTTPRequestHandler):
    """Like Cloudflare with "Always Use HTTPS" and its integrity check."""

    def do_GET(self):
        is_secure = isinstance(self.connection, ssl.SSLSocket)
        self.send_response(403 if "User-Agent" not in self.headers else 200 if is_secure else 301)
        self.send_header("Location", f"https://{self.headers['Host']}{self.path}")
        self.end_headers()
        if is_secure and "User-Agent" in self.headers:
            self.wfile.write(curl(node2.address + self.path).encode())


def test_a_name_behind_a_cdn_that_redirects_to_https_is_ordered(ca, tmp_path):
    node1.skep(f"https setup --agree-tos {ca.flags}")
    with inside("/run/netns/skep-net"):
        servers = [http.server.HTTPServer((OUTSIDE, port), RedirectingCdn) for port in (80, 443)]
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*self_signed(tmp_path / "edge", "DNS:cdn.test"))
    servers[1].socket = tls.wrap_socket(servers[1].socket, server_side=True)
    with contextlib.ExitStack() as stack:
        for server in servers:
            threading.Thread(target=stack.enter_context(server).serve_forever, daemon=True).start()
            stack.callback(server.shutdown)
        point("cdn.test", OUTSIDE)
        before = ca.orders()
        create_site(node1, "cdn", "cdn.test")
        eventually(lambda: listed(node1, "cdn.test")["Problem"] + str(ca.orders()), str(before + 1))
        served("cdn.test", ca.root)
