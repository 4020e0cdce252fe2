"""The HTTPS proxy on a manager, in front of sites on a worker, with certificates of the private CA.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import http.client
import json
import re
import socket
import time

import pytest

import images
from harness import TREE, Matching, curl, eventually, needs, node1, node2, run_in
from sites import PROXY, Sites, Visitor, deploy, echoes, push_site, site
from traffic import OUTSIDE, OUTSIDE_ADDRESS, inside

pytestmark = [pytest.mark.endurance, pytest.mark.cluster(2)]
NEWER_PROXY = TREE / "out/newer-proxy/image.tar.gz"
TCP_REPAIR = 19  # with this option, a socket closes without telling its peer


def in_proxy(*command, **options):
    """Runs a program of the node in the proxy's network namespace."""
    [task] = node1.running(PROXY)
    return node1.run("nsenter -n -t", task["Status"]["ContainerStatus"]["PID"], *command, **options)


@pytest.fixture(scope="module")
def sites():
    push_site()
    client = Sites()
    deploy("shop", web=site("web", "shop.test,www.shop.test:8000"), api=site("api", "shop.test:8000/api,api.test:8000/v1"))
    for host in "shop.test", "www.shop.test", "api.test":
        client.wait_for(host, "/v1")
    return client


@contextlib.contextmanager
def no_request_lost(sites, host="shop.test"):
    with Visitor(sites, host, body="x") as posts, Visitor(sites, host, node=node2, lasting=False) as gets:
        eventually(lambda: posts.answers and gets.answers)
        yield posts
    assert posts.failures + gets.failures == []


def test_a_request_goes_to_the_longest_prefix_of_its_host(sites):
    for path, service in ("/", "web"), ("/api", "api"), ("/api/a?b", "api"), ("/api?b", "api"), ("/apiary", "web"):
        assert sites.get("shop.test", path) == f"{service} {path}"
    assert sites.get("www.shop.test", "/api", headers={"Host": "WWW.shop.test:443"}) == "web /api"
    sites.get("api.test", "/private", status=404)
    sites.get("api.test", "/private", headers={"Host": "api.test/v1"}, status=400)
    assert curl(f"{node2.address}/.well-known/acme-challenge/a_b") == Matching(r"^a_b\.[-\w]{43}$")


@pytest.mark.parametrize("version", ["1.1", "2"])
def test_a_site_learns_the_clients_address_and_no_forged_one(sites, version):
    forged = [f"-H{name}: forged" for name in ("X-Forwarded-For", "X_Forwarded_For", "X-Forwarded-Ssl", "Forwarded", "X-Real-IP")]
    text, spoken = curl(f"--http{version}", "-k", "--resolve", f"shop.test:443:{node2.address}", *forged,
                        "-w", "\n%{http_version}", "https://shop.test/request").splitlines()
    assert spoken == version and "forged" not in text
    assert dict(json.loads(text)["headers"]).items() >= {"x-forwarded-for": OUTSIDE_ADDRESS, "x-forwarded-proto": "https"}.items()


def test_a_client_in_the_subnet_of_a_site_is_answered(sites):
    deploy("office", {"ipam": {"config": [{"subnet": "192.168.7.0/24"}]}}, web=site("office", "office.test:8000"))
    proxy_address = json.loads(sites.wait_for("office.test", "/request"))["from"][0]
    for address in "192.168.7.99", proxy_address:
        run_in(OUTSIDE, f"ip address add {address}/32 dev lo")
        for node in node1, node2:
            node.run(f"ip route add {address} via {OUTSIDE_ADDRESS}")
            text = curl("--interface", address, "-k", "--resolve", f"shop.test:443:{node.address}", "https://shop.test/request")
            assert dict(json.loads(text)["headers"])["x-forwarded-for"] == address.replace("192", "242", 1)
    node1.skep("stack rm office")


def test_a_connection_to_a_site_is_reused_but_not_for_long(sites):
    with Visitor(sites, "shop.test", "/request") as visitor:  # each answer has the proxy's port
        eventually(lambda: len(visitor.answers) > 4)
    assert visitor.answers.total() > 2 * len(visitor.answers)


def test_uploads_and_answers_are_streamed_and_may_pause(sites):
    link, piece, pieces = sites.connect("shop.test").sock, bytes(50_000), 400
    link.sendall(b"PUT / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: %d\r\n\r\nfirst" % (5 + len(piece) * pieces))
    answer = http.client.HTTPResponse(link)
    answer.begin()
    assert answer.read(5) == b"first"
    time.sleep(32)  # longer than a request's headers may take
    for _ in range(pieces):
        link.sendall(piece)
        assert answer.read(len(piece)) == piece


def test_new_stacks_renewals_and_a_restart_of_skepd_close_no_connection(sites):
    link, idle, interfaces = sites.websocket("shop.test"), sites.connect("shop.test"), in_proxy("ip", "-br", "-4", "address")
    idle.request("GET", "/")
    idle.getresponse().read()
    with no_request_lost(sites):
        deploy("blog", web=site("blog", "blog.test:8000"))
        assert sites.wait_for("blog.test") == "blog /"
        idle.request("GET", "/")
        assert idle.getresponse().status == 200
        deploy("wiki", web=site("wiki", "wiki.test:8000"))
        sites.wait_for("wiki.test")
        later_link = sites.websocket("wiki.test")
        node1.skep("stack rm blog")
        node1.restart()
        serial = sites.serial("shop.test")
        eventually(lambda: node1.skep("https renew shop.test") or True)
        eventually(lambda: sites.serial("shop.test") != serial)
        assert echoes(later_link) and sites.get("wiki.test") == "wiki /"
        node1.skep("stack rm wiki")
        eventually(lambda: in_proxy("ip", "-br", "-4", "address"), interfaces)
    assert echoes(link)
    assert len(node1.shell(f"ls {node1.folder}/run/secrets/*/shared/*.pem").split()) == 3
    eventually(lambda: node1.skep("net check"))


def test_neither_a_vanished_client_nor_a_vanished_task_keeps_an_old_process_alive(sites):
    def workers():
        return set(node1.pids("process:haproxy"))

    deploy("gone", web=site("gone", "gone.test:8000"))
    sites.wait_for("gone.test")
    link, deaf, old = sites.websocket("gone.test"), sites.websocket("shop.test"), workers()
    run_in(OUTSIDE, "nft 'add table deaf; add chain deaf input { type filter hook input priority 0; }; "
                    f"add rule deaf input tcp dport {deaf.getsockname()[1]} drop'")
    deaf.sendall(b"ping")  # its echo is never acknowledged
    with inside(OUTSIDE), socket.create_connection((node1.address, 443)) as silent:
        silent.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    node1.skep("stack rm gone")  # the proxy leaves the network before the task closes its connections
    eventually(lambda: workers() - old)
    assert workers() & old
    eventually(lambda: workers() & old, set(), within_s=180)
    assert not echoes(link)
    run_in(OUTSIDE, "nft delete table deaf")


def test_the_last_of_many_quick_changes_takes_effect(sites):
    for last in range(10, 60, 10):
        for number in range(last - 9, last + 1):
            with node1.editing("/services/shop_api") as spec:
                spec["Labels"]["skep.https"] = f"shop.test:8000/api,api.test:8000/v1,api.test:8000/{number}"
        sites.wait_for("api.test", f"/{last}")


def test_a_rejected_reload_is_reported_and_repeated(sites):
    pid = node1.running(PROXY)[0]["Status"]["ContainerStatus"]["PID"]
    serial = sites.serial("www.shop.test")
    with no_request_lost(sites):
        node1.run("mount -N", pid, "-t", "tmpfs", "empty", "/run/secrets")
        node1.skep("https renew www.shop.test")
        for command in "https ls", "status":
            eventually(lambda: node1.skep(command, check=False), Matching("HAProxy rejects them"))
        node1.run("umount -N", pid, "/run/secrets")
        eventually(lambda: sites.serial("www.shop.test") != serial)
    eventually(lambda: "rejects" not in node1.skep("https ls"))


def test_a_proxy_that_ignores_its_reload_signal_is_replaced(sites):
    [stuck] = node1.running(PROXY)
    serial = sites.serial("www.shop.test")
    node1.run("kill -STOP", stuck["Status"]["ContainerStatus"]["PID"])  # its worker goes on serving
    node1.skep("https renew www.shop.test")
    eventually(lambda: node1.get(f"/tasks/{stuck['ID']}")["Status"].get("Err", ""), Matching("ignores its reload signal"))
    eventually(lambda: [task for task in node1.running(PROXY) if task["ID"] != stuck["ID"]], within_s=180)
    sites.wait_for("www.shop.test")
    assert sites.serial("www.shop.test") != serial


@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_an_update_of_a_site_loses_no_request(sites, order):
    deploy("news", web=site("old", "news.test:8000", order))
    eventually(lambda: sites.get("news.test"), "old /")
    with no_request_lost(sites, "news.test") as posts:
        deploy("news", web=site("new", "news.test:8000", order))
        eventually(lambda: posts.answers["new"] and len(node1.tasks("news_web", "running")) == 1)
    node1.skep("stack rm news")


@pytest.mark.parametrize("order, replicas", [("start-first", 2), ("stop-first", 1)])
def test_an_update_that_changes_the_port_loses_no_request(sites, order, replicas):
    def deploy_on(port):
        web = site(port, f"moved.test:{port}", order)
        web["environment"]["PORT"], web["deploy"]["replicas"] = port, replicas
        deploy("moved", web=web)
        eventually(lambda: len(node1.tasks("moved_web", "running")), replicas)

    deploy_on("8000")
    sites.wait_for("moved.test")
    idle = sites.connect("moved.test")
    idle.request("GET", "/")
    assert idle.getresponse().read() == b"8000 /"
    with no_request_lost(sites, "moved.test"):
        deploy_on("9000")
    idle.request("POST", "/", "x")
    assert idle.getresponse().read() == b"9000"
    node1.skep("service scale moved_web=0")
    sites.get("moved.test", status=503)  # the request isn't passed on for ever
    node1.skep("stack rm moved")


@pytest.mark.parametrize("order, action", [("start-first", "rollback"), ("stop-first", "pause")])
def test_an_update_with_a_wrong_port_fails_and_loses_no_request(sites, order, action):
    def state():
        return node1.get("/services/typo_web")["UpdateStatus"]["State"]

    web = site("old", "typo.test:8000", order)
    web["deploy"]["replicas"] = 2
    deploy("typo", web=web)
    sites.wait_for("typo.test")
    eventually(lambda: len(node1.tasks("typo_web", "running")), 2)
    with no_request_lost(sites, "typo.test"):
        node1.skep("service update -d --health-cmd true --health-interval 1s --label-add skep.https=typo.test:8001",
                   "--label-add", "skep.progress-deadline=15s", "--update-failure-action", action, "typo_web")
        eventually(state, "paused" if action == "pause" else "rollback_completed")
        if action == "pause":
            eventually(lambda: node1.skep("service ps --no-trunc typo_web"), Matching("listens on port 8000, but not on container port 8001"))
            node1.skep("service update -d --label-add skep.https=typo.test:8000 --label-rm skep.progress-deadline typo_web")
            eventually(state, "completed")
    node1.skep("stack rm typo")


def test_a_websocket_lasts_until_the_old_task_stops(sites):
    deploy("chat", web=site("old", "chat.test:8000"))
    sites.wait_for("chat.test")
    link = sites.websocket("chat.test")
    node1.skep("service update -d --label-add skep.drain-time=15s chat_web")
    node1.skep("service update -d --env-add NAME=new chat_web")
    eventually(lambda: sorted(task["DesiredState"] for task in node1.tasks("chat_web", "running")), ["running", "shutdown"])
    eventually(lambda: sites.get("chat.test"), "new /")
    assert echoes(link)
    eventually(lambda: echoes(link), False)
    node1.skep("stack rm chat")


def test_the_proxy_has_no_privilege_and_leads_nowhere_else(sites):
    deploy("closed", {"internal": True}, web=site("closed", "closed.test:8000"))
    proxy_address = json.loads(sites.wait_for("closed.test", "/request"))["from"][0]
    for port in 8080, 8443:
        node1.exec("closed_web.1", f"wget -O- {proxy_address}:{port}", fails="refused")
    assert in_proxy("sysctl", "-n", "net.ipv4.ip_forward") == "0"
    in_proxy("curl", "-sS", "-m2", "--noproxy", "*", images.REGISTRY, fails="Failed to connect|[Tt]ime")
    status = node1.run("cat", f"/proc/{node1.running(PROXY)[0]['Status']['ContainerStatus']['PID']}/status")
    assert re.findall(r"(?:Uid|CapBnd|NoNewPrivs):\t(\w+)", status) == ["99", "0" * 16, "1"]
    node1.skep("stack rm closed")


def test_a_site_on_a_full_network_stops_no_other_not_even_in_a_new_proxy(sites):
    deploy("full", {"ipam": {"config": [{"subnet": "192.168.9.0/29"}]}}, web=site("full", "full.test:8000"))
    sites.wait_for("full.test")
    node1.skep("service scale -d full_web=5")
    link = sites.websocket("shop.test")  # so the old proxy keeps its address for its whole grace period
    with no_request_lost(sites):
        node1.skep("service update -d --force", PROXY)
        eventually(lambda: node1.skep("status", check=False), Matching("can't apply a change: no address left in network full_default"))
        eventually(lambda: echoes(link), False)
    node1.skep("service scale -d full_web=1")
    sites.wait_for("full.test")
    node1.skep("stack rm full")


def test_settings_choose_another_image_and_other_entry_nodes(sites):
    node1.docker("tag skep-system/haproxy:shipped mine:1")
    node1.pipeline("docker save mine:1 | skep image push -i - mine:1")
    with no_request_lost(sites):
        node1.skep("https setup --image mistyped")
        eventually(lambda: node1.skep("status", check=False), Matching("No such image: mistyped"))
        node1.skep("https setup --image mine:1 --entry-nodes node.platform.os==linux")
        eventually(lambda: [task["Spec"]["ContainerSpec"]["Image"][:6] for task in node1.tasks(PROXY, "running")], ["mine:1"] * 2)


def test_the_sites_are_back_after_a_power_cut(sites):
    node1.restart("crash")
    eventually(lambda: node1.docker("ps -q -f", f"name={PROXY}"))
    sites.wait_for("shop.test")


def test_a_program_on_port_80_of_a_node_is_reported(sites):
    node1.skep("stack rm shop")

    def take_port():
        with inside(node2.namespace), contextlib.suppress(OSError):
            return socket.create_server(("", 80))

    with eventually(take_port):
        deploy("shop", web=site("web", "shop.test:8000"))
        sites.wait_for("shop.test")
        eventually(lambda: node1.skep("status", check=False), Matching("node2 doesn't serve port 80/tcp"))


@needs(NEWER_PROXY)
def test_files_that_a_newer_haproxys_worker_rejects_late_dont_count_as_loaded(sites):
    """From 3.1 on, HAProxy starts the worker first, which then reads the files."""
    node1.skep("image push -i", NEWER_PROXY, "haproxy:newer")
    node1.skep("https setup --image haproxy:newer --entry-nodes node.role==manager")
    eventually(lambda: [task["Spec"]["ContainerSpec"]["Image"] for task in node1.running(PROXY)], [Matching("haproxy:newer")])
    pid = node1.running(PROXY)[0]["Status"]["ContainerStatus"]["PID"]
    serial, folder = sites.serial("shop.test"), f"/proc/{pid}/root" + "/run/secrets"
    node1.shell(f"""cp -aL {folder} {node1.folder}/files; mount -N {pid} -t tmpfs copy /run/secrets; cp -a {node1.folder}/files/. {folder}
                    echo 'while os.clock() < 1 do end; error("late")' >{folder}/proxy.lua""")
    node1.skep("https renew shop.test")
    eventually(lambda: node1.skep("https ls", check=False), Matching("HAProxy rejects them"))
    node1.run("umount -N", pid, "/run/secrets")
    eventually(lambda: sites.serial("shop.test") != serial)
    eventually(lambda: "rejects" not in node1.skep("https ls"))
