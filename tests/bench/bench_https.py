#!/usr/bin/env python3
"""Requests a second through the proxy of skep.https, and through an HAProxy that is configured by hand.

Both run the same program as a service with a published port, in front of the same two tasks of nginx. The hand-written
configuration names those tasks' addresses, and reuses its connections to them without limit. wrk asks for a 1 KB page
over 64 lasting TLS connections, and the proxies take turns.
Traefik runs in the same way, with the same tasks and certificate. Against it, wrk also sends POSTs of 200 bytes.

It also compares a site that has a password and a list of clients with the plain one, and the plain one during a flood of
wrong passwords from one client with itself. The password's hash has the cost 10. The cost of counting failures is that of
the proxy's rules for it in a second listener by hand.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import base64
import json
import re
import statistics
import sys

from harness import FROM_OUTSIDE, TREE, background, node1, run
from measuring import isolate, machine, start_cluster
from sites import Sites

sys.path.append(str(TREE / "tests/support/apps"))
import images

NGINX = f'server {{ listen 80; access_log off; keepalive_requests 1000000; return 200 "{"x" * 1000}"; }}\n'
BY_HAND = """global
  maxconn 4000
defaults
  mode http
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen site
  bind :8443 ssl crt /run/secrets/pem alpn h2,http/1.1
  option forwardfor
  http-request set-header X-Forwarded-Proto https
  http-reuse always
"""


def start_proxies():
    sites = Sites()
    images.push("nginx", files={"/etc/nginx/conf.d/default.conf": NGINX})
    node1.skep("network create -d overlay site")
    node1.skep("secret create users -", input=run("htpasswd", "-nBbC10", "ann", "secret"))
    node1.skep("service create --name site --replicas 2 --network site --secret users -l skep.https=site.test,locked.test",
               "-lskep.https.users@locked.test=users", "-lskep.https.allow@locked.test=192.0.2.0/24,10.77.0.0/24", "nginx")
    sites.wait_for("site.test")
    addresses = [task["NetworksAttachments"][0]["Addresses"][0].split("/")[0] for task in node1.running("site")]
    plain = BY_HAND + "".join(f"  server {one} {one}:80\n" for one in addresses)
    rules = node1.shell(f"grep -h 'if . status ge 500' {node1.folder}/run/secrets/*/shared/haproxy.cfg")
    counting = plain[plain.index("listen site"):].replace("site", "counting").replace("8443", "8444")
    node1.skep("config create cfg -", input=plain + counting + rules.replace("lua.note_failure", "set-var(txn.a) src") + "\n")
    node1.skep("secret create pem -", input=node1.shell(f"cat {node1.folder}/run/secrets/*/shared/*.pem"))
    node1.docker("tag skep-system/haproxy:shipped by-hand")
    node1.skep("service create --name by-hand --network site -p 8443:8443 -p 8444:8444 --config cfg --secret pem by-hand haproxy -W -db -f /cfg")
    routes = {"tls": {"certificates": [{"certFile": "/run/secrets/pem", "keyFile": "/run/secrets/pem"}]}, "http": {
        "routers": {"site": {"rule": "Host(`site.test`)", "service": "site", "tls": {}}},
        "services": {"site": {"loadBalancer": {"servers": [{"url": f"http://{one}"} for one in addresses]}}}}}
    node1.skep("config create routes -", input=json.dumps(routes))
    node1.skep("service create --name traefik --network site -p 8445:8445 --config src=routes,target=/routes.yml --secret pem "
               f"--mount type=bind,src={TREE}/out/traefik/bin/traefik,dst=/traefik,ro --entrypoint /traefik nginx "
               "--entryPoints.secure.address=:8445 --providers.file.filename=/routes.yml --global.checkNewVersion=false")
    POST.write_text(f'wrk.method = "POST"\nwrk.body = "{"x" * 200}"\n')
    # wrk takes the name for TLS from its URL. The mount is in the namespace of isolate().
    (node1.folder / "hosts").write_text(f"{node1.address} site.test locked.test\n")
    run("mount", "--bind", node1.folder / "hosts", "/etc/hosts")


def wrk(url, seconds, password=None, options=()):
    login = ["-H", "Authorization: Basic " + base64.b64encode(f"ann:{password}".encode()).decode()] if password else []
    return *FROM_OUTSIDE, "wrk", "-t1", "-c64", f"-d{seconds}", "--timeout=10", *login, *options, url


def rate(url, seconds, password=None, options=()):
    report = run(*wrk(url, seconds, password, options))
    assert "Non-2xx" not in report and "Socket errors" not in report, report
    return float(re.search(r"Requests/sec: *(\S+)", report)[1])


def rate_in_flood(url, seconds):
    """The flood lasts no longer than the measurement, so that includes the first hashes, after which a client must wait."""
    with background(*wrk("https://locked.test/", seconds, "wrong"), output="/dev/null"):
        return rate(url, seconds)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--rounds", type=int, default=9)
parser.add_argument("--seconds", type=int, default=5, help="of each measurement")
options = parser.parse_args()
isolate()
start_cluster(1)
POST, TRAEFIK = node1.folder / "post.lua", "https://site.test:8445/"
start_proxies()
PLAIN, seconds = "https://site.test/", options.seconds
rounds = [{"by hand": rate("https://site.test:8443/", seconds), "counting": rate("https://site.test:8444/", seconds),
           "with a password": rate("https://locked.test/", seconds, "secret"),
           "Traefik, POST": rate(TRAEFIK, seconds, options=["-s", POST]), "POST": rate(PLAIN, seconds, options=["-s", POST]),
           "Traefik": rate(TRAEFIK, seconds), "skep.https": rate(PLAIN, seconds),
           "during a flood": rate_in_flood(PLAIN, seconds)} for _ in range(options.rounds)]
print(machine())
for name in rounds[0]:
    rates = [one[name] for one in rounds]
    print(f"{name:18} {statistics.median(rates):8.0f} requests a second ({min(rates):.0f}-{max(rates):.0f})")
for name, base, goal in [("skep.https", "Traefik", 2), ("POST", "Traefik, POST", 1.5), ("skep.https", "by hand", 0.9), ("counting", "by hand", 0.97),
                         ("with a password", "skep.https", 0.9), ("during a flood", "skep.https", 0.9)]:
    print(f"{name} / {base} (goal {goal}): {statistics.median(one[name] / one[base] for one in rounds):.2f}")
