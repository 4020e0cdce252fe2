"""A shop on three managers, with HTTPS, PostgreSQL and an address. Its nodes die or are cut off, and nobody acts.

A visitor orders twice a second through the address, and asks for pages. Each node has a visitor of its own too, so a
database that the cluster has given up still gets orders. `--seconds` is the length of the two quiet tests.

SPDX-License-Identifier: Apache-2.0
"""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import random
import ssl
import statistics
import time

import pytest

import images
from failover import push_postgres
from harness import UNDO, Repeated, all_nodes, background, eventually, node1, node2, node3
from standbys import armed, cut_power, needs_btrfs, other_than, standby, volumes_on
from traffic import OUTSIDE, socket_in

pytestmark = [needs_btrfs, pytest.mark.cluster(3)]
IP = "10.77.0.100"
PAGES_BACK_S, ORDERS_BACK_S = 5, 15
ANSWER_S = 1
# /order/KEY answers with the database's start, which tells one writer from another, and the time of the insert.
SHOP = """import contextlib, psycopg2
def application(request, start_response):
    body = "page"
    if request["PATH_INFO"].startswith("/order/"):
        with contextlib.closing(psycopg2.connect(host="db", user="postgres", connect_timeout=2, tcp_user_timeout=2000)) as db:
            with db, db.cursor() as cursor:
                cursor.execute("INSERT INTO ledger VALUES (%s, '') RETURNING extract(epoch FROM pg_postmaster_start_time()), "
                               "extract(epoch FROM clock_timestamp())", (request["PATH_INFO"][7:],))
                body = "%s %s" % cursor.fetchone()
    start_response("200 OK", [("Content-Length", str(len(body)))])
    return [body.encode()]
"""
STACK = {"services": {
    "web": {"image": "shop", "labels": {"skep.https": "shop.test:8000"}, "deploy": {"mode": "global"}},
    "db": {"image": "postgres", "command": "postgres -c hba_file=/etc/hba.conf", "environment": {"POSTGRES_PASSWORD": "unused"},
           "volumes": ["data:/var/lib/postgresql/data"],
           "deploy": {"labels": {"skep.standby": "5s", "skep.standby.promote-after": "10s", "skep.standby.promotions-per-day": "100"}}}},
    "volumes": {"data": None}}
KEYS = "SELECT key FROM ledger"


class Visitor(Repeated):
    """Starts a request at a steady rate, whether or not the last was answered. `seen` has (start, key, answer or None)."""

    numbers = itertools.count()

    def __init__(self, path, pause_s, address=IP, namespace=OUTSIDE, answer_s=ANSWER_S):
        super().__init__(pause_s=pause_s)
        self.path, self.address, self.namespace, self.answer_s, self.seen = path, address, namespace, answer_s, []
        self.tls, self.pool = ssl._create_unverified_context(), concurrent.futures.ThreadPoolExecutor(32)

    def once(self):
        self.pool.submit(self.request, time.time(), str(next(self.numbers)))

    def request(self, began, key):
        answer = None
        with contextlib.suppress(OSError, http.client.HTTPException), socket_in(self.namespace) as plain:
            plain.settimeout(self.answer_s)
            plain.connect((self.address, 443))
            with self.tls.wrap_socket(plain, server_hostname="shop.test") as secure:
                secure.sendall(f"GET {self.path}{key} HTTP/1.1\r\nHost: shop.test\r\n\r\n".encode())
                with http.client.HTTPResponse(secure) as response:
                    response.begin()
                    answer = response.read().decode() if response.status == 200 else None
        self.seen.append((began, key, answer))

    def failures(self, since):
        return [began - since for began, _, answer in list(self.seen) if began >= since and not answer]

    def await_calm(self, seconds=3):
        def is_calm():
            since = time.time() - ANSWER_S - seconds
            return self.seen and not self.failures(since) and max(self.seen)[0] > since + seconds
        eventually(is_calm, within_s=120)


@pytest.fixture(scope="module", autouse=True)
def shop(marked_cluster):
    node1.promote(node2, node3)
    push_postgres()
    images.push("notes", "shop", files={"/app/shop.py": SHOP}, config={
        "Healthcheck": None, "Volumes": None, "Cmd": ["gunicorn", "--bind=0.0.0.0:8000", "--threads=32", "shop:application"]})
    node1.skep("https setup --private-domain test")
    node1.skep("stack deploy -c - shop", input=json.dumps(STACK), timeout_s=600)
    node1.skep(f"address add shop --ip {IP} --lan")
    armed("shop_db", within_s=300)
    eventually(lambda: node1.skep("status", check=False).endswith("any one node may die"))


def keys_in_spares(node):
    """Starts a database on each spare volume, and then removes that."""
    found = set()
    for spare in volumes_on(node, "shop_data.spare-"):
        script = f"rm -f $PGDATA/postmaster.pid; pg_ctl -w -s -l /tmp/log start; psql -Atc '{KEYS}'"
        found |= set(node.skep(f"run --rm -u postgres -v {spare}:/var/lib/postgresql/data --entrypoint sh postgres -ec", script).split())
        eventually(lambda spare=spare: node.skep("volume rm", spare))
    return found


def test_nobody_wakes_up(option, seed):
    chance, in_spares = random.Random(seed), set()
    outages = {"pages": [], "orders": [], "orders, when the database's node is lost": []}
    pages, orders = Visitor("/page/", 0.2), Visitor("/order/", 0.5)
    local = [Visitor("/order/", 1, node.address, node.namespace) for node in all_nodes()]
    with contextlib.ExitStack() as stack:
        for visitor in pages, orders, *local:
            stack.enter_context(visitor)
        for _ in range(option.rounds or 20):
            home, _ = armed("shop_db", within_s=300)
            orders.await_calm()
            time.sleep(chance.uniform(0, 5))
            victim, fault = chance.choice([home, *all_nodes()]), chance.choice(["crash", "cut"])
            other, roles = other_than(victim), [standby("shop_db")["Hostname"], node1.leader().name, node1.get("/skep/v1/addresses")[0]["Nodes"]]
            began = time.time()
            cut_power(victim) if fault == "crash" else victim.playground(fault)
            eventually(lambda: other.state_of(victim) == "down" and standby("shop_db", other)["Hostname"] != victim.name, within_s=120)  # noqa: B023
            orders.await_calm()
            back = [max(visitor.failures(began), default=0) for visitor in (pages, orders)]
            for name, seconds in zip(outages, back + back[1:] * (victim == home), strict=False):
                outages[name].append(seconds)
            had = [role for role, name in zip(("database", "leader", "address"), roles, strict=True) if name == victim.name]
            print(f"{fault} of {victim} {had}: pages back after {back[0]:.1f} s, orders after {back[1]:.1f} s", flush=True)
            victim.playground(UNDO[fault])
            node1.wait_for_managers(3)
            armed("shop_db", within_s=300)
            in_spares |= keys_in_spares(victim)

    acknowledged = {key: tuple(map(float, answer.split())) for one in (orders, *local) for _, key, answer in one.seen if answer}
    writers = [writer for writer, _ in sorted(acknowledged.values(), key=lambda one: one[1])]
    assert writers == sorted(writers), "an older database has acknowledged an order after a newer one"
    stored = set(node1.skep("exec shop_db.1 psql -U postgres -Atc", KEYS).split())
    print(f"{len(acknowledged)} orders acknowledged by {len(set(writers))} databases; {len(acknowledged.keys() - stored)} only in a spare")
    assert not acknowledged.keys() - stored - in_spares
    for name, seconds in outages.items():
        print(f"{name}: back after {statistics.median(seconds):.1f} s (median), at worst {max(seconds):.1f} s, n={len(seconds)}")
    assert statistics.median(outages["pages"]) <= PAGES_BACK_S
    assert all(statistics.median(seconds) <= ORDERS_BACK_S for seconds in outages.values())


def test_no_request_fails_while_every_skepd_is_stopped(option):
    home, _ = armed("shop_db")
    with Visitor("/order/", 0.5, answer_s=5) as orders:
        orders.await_calm()
        began = time.time()
        for node in all_nodes():
            node.stop_skepd()
        time.sleep(option.seconds or 600)
        for node in all_nodes():
            node.playground("start")
        assert eventually(lambda: armed("shop_db", within_s=300))[0] == home
    print(f"{len(orders.seen)} orders without skepd")
    assert orders.failures(began) == []


def test_busy_processors_cause_no_promotion(option):
    node1.skep("service update -d --label-add skep.standby.promote-after=1m shop_db")
    home, _ = armed("shop_db")
    container = home.container("shop_db")
    with contextlib.ExitStack() as stack:
        for _ in range(2 * os.cpu_count()):
            stack.enter_context(background("sh", "-c", "while :; do :; done"))
        orders = stack.enter_context(Visitor("/order/", 0.5))
        time.sleep(option.seconds or 3600)
    print(f"{len(orders.failures(0))} of {len(orders.seen)} orders took over {ANSWER_S} s or failed")
    assert (armed("shop_db")[0], home.container("shop_db")) == (home, container)
