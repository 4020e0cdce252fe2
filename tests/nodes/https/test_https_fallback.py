"""Traefik behind the proxy, with a certificate that it orders itself.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os

import pytest

import pages
from acme import DIRECTORY, Pebble, point, served
from harness import BIN, FROM_OUTSIDE, HTTPD, TREE, curl, eventually, needs, node1, node2
from sites import push_site
from traffic import OUTSIDE_ADDRESS

TRAEFIK = TREE / "out/traefik/bin/traefik"
pytestmark = [pytest.mark.endurance, pytest.mark.cluster(2), needs("pebble", "uacme", TRAEFIK)]


def start_traefik(ca):
    routers = {name: {"rule": f"Host(`{name}.example.com`)", "service": name, "entryPoints": ["websecure"], "tls": {"certResolver": "ca"}}
               for name in ("shop", "blog")}
    services = {name: {"loadBalancer": {"servers": [{"url": f"http://{name}:{port}"}]}} for name, port in (("shop", 80), ("blog", 8000))}
    node1.skep("config create routes -", input=json.dumps({"http": {"routers": routers, "services": services}}))
    node1.skep("config create root", ca.tls[0])
    flags = ["--providers.file.filename=/routes.yml", "--entryPoints.web.address=:80", "--entryPoints.websecure.address=:443"]
    flags += [f"--certificatesResolvers.ca.acme.{one}" for one in (f"caServer={DIRECTORY}", "storage=/tmp/acme.json", "tlsChallenge=true")]
    flags += [line.split()[1] for line in (pages.DOCS / "guides/from-traefik.md").read_text().splitlines() if "- --entryPoints" in line]
    node1.skep("service create -q --name traefik --network sites -p 80:80 -p 443:443 -u root --config src=routes,target=/routes.yml",
               "-e", "LEGO_CA_CERTIFICATES=/root.pem", "--config", "src=root,target=/root.pem",
               "--mount", f"type=bind,src={TRAEFIK},dst=/traefik,ro", "site", "/traefik", *flags)


def test_the_guide_is_followed_and_traefik_orders_through_the_proxy(tmp_path):
    def fetch(name, path, *options):
        return curl("--cacert", tmp_path / "root.pem", "--connect-to", f"::{node2.address}:", *options, f"https://{name}.example.com{path}")

    push_site()
    node1.skep("network create -d overlay sites")
    node1.skep("service create -q --name shop --network sites", HTTPD)
    node1.skep("service create -q --name blog --network sites -e NAME=blog site")
    point("shop.example.com", node2.address)
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node1.host, "HOME": tmp_path}
    with Pebble(tmp_path, node2) as ca, pages.Shell(*FROM_OUTSIDE, cwd=tmp_path, env=environment) as shell:
        (tmp_path / "root.pem").write_text(ca.root)
        start_traefik(ca)
        shell.follow(pages.read("guides/from-traefik.md", "Put Traefik behind the proxy"))
        eventually(lambda: curl("-w", "%{http_code}", "-o/dev/null", node2.address), "404")  # Traefik's own
        issued = ca.issued()
        node1.skep("service update -q --force traefik")  # it loses its certificates, and orders again
        theirs = eventually(lambda: (serial := served("shop.example.com", ca.root)) not in issued and serial)
        seen = dict(json.loads(eventually(lambda: fetch("blog", "/request")))["headers"])
        assert seen["X-Forwarded-For"] == OUTSIDE_ADDRESS and "X-Forwarded-Server" in seen

        node1.skep(f"https setup --agree-tos {ca.flags}")
        shell.follow(pages.read("guides/from-traefik.md", "Move a site"))
        served("shop.example.com", ca.root, other_than=theirs)
        assert fetch("blog", "/") == "blog /"
        assert fetch("shop", "/", "-HHost: blog.example.com", "-o/dev/null", "-w%{http_code}") == "421"
        node1.skep("service update -q --label-add skep.https.fallback=443 shop", fails="traefik is the fallback already")
        node1.skep("service update -q --label-rm skep.https shop")
        eventually(lambda: served("shop.example.com", ca.root), theirs)
        node1.skep("service rm traefik")
        assert "skep-system" not in node1.skep("service ls")
