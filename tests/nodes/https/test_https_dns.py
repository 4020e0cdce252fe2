"""Certificates by DNS-01, with Debian's lego, Knot and pebble. The CA needs an external account binding, and can reach no node.

SPDX-License-Identifier: Apache-2.0
"""
import os
import pathlib
import shutil
import subprocess

import pytest

import images
import pages
from acme import OUTSIDE, Pebble, create_site, listed, served
from harness import BIN, FROM_OUTSIDE, Matching, after, all_nodes, background, eventually, needs, node1, node2, node3, run
from knot import KNOT, TSIG_KEY

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("pebble", "lego", "knotd")]
VARIABLES = (f"RFC2136_NAMESERVER={OUTSIDE}\nRFC2136_TSIG_KEY=lego\nRFC2136_TSIG_ALGORITHM=hmac-sha256.\nRFC2136_TSIG_SECRET='{TSIG_KEY}'\n"
             "# a comment\nRFC2136_POLLING_INTERVAL=5\n")


@pytest.fixture(scope="module")
def ca(marked_cluster, tmp_path_factory):
    folder = tmp_path_factory.mktemp("ca")
    (folder / "knot.conf").write_text(KNOT.format(address=OUTSIDE, folder=folder, key=TSIG_KEY))
    (folder / "zone").write_text(f"@ 1 SOA ns admin 1 1 1 1 1\n@ 1 NS ns\nns 1 A {OUTSIDE}\n")
    for node in all_nodes():
        (node.folder / "resolv.conf").write_text(f"nameserver {OUTSIDE}\n")
    images.push("nginx", "goacme/lego:v4.35.2", {"Entrypoint": ["/lego"], "Cmd": None}, {"/lego": pathlib.Path(shutil.which("lego")).read_bytes()})
    run(*FROM_OUTSIDE, "nft", "add table ip closed; add chain ip closed out { type filter hook output priority 0; }; "
        "add rule ip closed out tcp dport 80 drop")
    node1.promote(node2, node3)
    node1.skep("network create -d overlay sites")
    with background(*FROM_OUTSIDE, "knotd", "-c", folder / "knot.conf"), Pebble(folder, dns_server=f"{OUTSIDE}:53", binds_accounts=True) as pebble:
        yield pebble


def jobs():
    return [one["Spec"] for one in node1.get("/services") if "-dns-" in one["Spec"]["Name"]]


def test_the_guide_is_followed(ca, tmp_path):
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node3.host, "HOME": tmp_path}
    with pages.Shell(*FROM_OUTSIDE, cwd=tmp_path, env=environment) as shell:
        ours = {"--agree-tos": f"--agree-tos {ca.flags}", "--dns cloudflare": "--dns rfc2136", "1.1.1.1": OUTSIDE,
                "CF_DNS_API_TOKEN=your-token": VARIABLES.replace("'", '"')}
        shell.follow(pages.read("guides/home-network.md", "Set it up"), ours)
        shell.follow(pages.read("guides/home-network.md", "Serve a name"))
    first = served("photos.home.example.com", ca.root)
    create_site(node1, "any", "*.home.example.com")
    assert served("other.home.example.com", ca.root) == first and ca.orders() == 1
    assert node1.get("/skep/v1/https")["Settings"]["DNSImage"] == Matching("^goacme/lego:v4.35.2@sha256:")
    assert jobs() == [] and "-dns-" not in node1.skep("secret ls")
    assert TSIG_KEY not in "".join(node1.api.text(path) for path in ("/skep/v1/https", "/swarm", "/info", "/configs"))


@after(test_the_guide_is_followed)
def test_a_renewal_outlasts_an_election_and_the_job_has_no_sites_key(ca):
    old, leader = served("photos.home.example.com", ca.root), node1.leader()
    node1.skep("https renew photos.home.example.com")
    [job] = eventually(jobs, every_s=0.05)
    leader.playground("kill")
    assert sorted(one["File"]["Name"] for one in job["TaskTemplate"]["ContainerSpec"]["Secrets"]) == ["account.key", "request.pem", "roots.pem", "variables"]
    other = next(node for node in all_nodes() if node != leader)
    eventually(lambda: other.leader() != leader)
    leader.playground("start")
    served("photos.home.example.com", ca.root, other_than=old, within_s=120)
    assert ca.orders() == 2


@after(test_the_guide_is_followed)
def test_a_key_that_the_provider_refuses_is_one_sentence_and_a_new_one_is_tried_at_once(ca, tmp_path):
    (tmp_path / "keys").write_text(VARIABLES.replace(TSIG_KEY, "d3Jvbmc="))
    node1.skep("https setup --dns-domain '*.home.example.com' --dns-domain example.com --dns-keys", tmp_path / "keys")
    create_site(node1, "intranet", "intranet.example.com")
    said = eventually(lambda: listed(node1, "intranet.example.com")["Problem"], Matching("refuses its keys; see why with `skep .*`"))
    assert "rfc2136" in node1.skep(said.split("`")[1].removeprefix("skep "), stderr=subprocess.STDOUT)
    served("photos.home.example.com", ca.root)
    (tmp_path / "keys").write_text(VARIABLES)
    node1.skep("https setup --dns-keys", tmp_path / "keys")
    served("intranet.example.com", ca.root, within_s=50)
    assert jobs() == []


@after(test_the_guide_is_followed)
def test_lego_5_is_refused_with_the_way_back(ca):
    images.push("nginx", "goacme/lego:v5", {"Entrypoint": ["/lego"], "Cmd": None},
                {"/lego": '#!/bin/sh\n[ "$1" = --help ] && echo "COMMANDS: run"\n'})
    node1.skep("https setup --dns-domain '*.home.example.com' --dns-domain example.com --dns-image goacme/lego:v5")
    create_site(node1, "five", "five.example.com")
    said = eventually(lambda: listed(node1, "five.example.com")["Problem"], Matching("needs lego 4; run `skep .*`"))
    node1.skep(said.split("`")[1].removeprefix("skep "))
    served("five.example.com", ca.root, within_s=50)


@after(test_the_guide_is_followed)
def test_bad_settings_are_refused(ca, tmp_path):
    (tmp_path / "keys").write_text("a token\n")
    assert "token" not in node1.skep("https setup --dns-keys", tmp_path / "keys", fails="keys:1: expected NAME=VALUE")
    node1.skep("https setup --dns-image nowhere/lego", fails="can't find the digest of nowhere/lego")
    node1.skep("https setup --dns ''", fails="clear both")
    node1.skep("https setup --dns 'a; id' --dns-keys ''", fails="isn't the name of a provider")
    node1.skep("https setup --dns ovh", fails="those of rfc2136; add --dns-keys")
    node1.skep("https setup --eab-id ''", fails="needs --eab-id")
    node1.skep("https setup --trust 0.0.0.0/0", fails="would let anybody forge")
