"""The labels skep.https.*, and what stands in front of the proxy, with real clients. tests/script/https has the refusals.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import re
import socket
import ssl
import subprocess
import time

import pytest

import pages
from acme import self_signed
from harness import BIN, FROM_OUTSIDE, TREE, Matching, curl, eventually, needs, node1, node2, run, run_in
from sites import PROXY, Sites, Visitor, deploy, echoes, push_site, site
from traffic import OUTSIDE, OUTSIDE_ADDRESS, inside

pytestmark = [pytest.mark.endurance, pytest.mark.cluster(2), needs("htpasswd")]
OAUTH2_PROXY = TREE / "out/oauth2-proxy/bin/oauth2-proxy"
OTHER_CLIENT = "10.77.0.2"


def login(password="secret", user="ann"):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


@pytest.fixture(scope="module")
def sites():
    push_site()
    client = Sites()
    run_in(OUTSIDE, f"ip address add {OTHER_CLIENT}/24 dev skep-br0 && ip address add fd77::1/64 dev skep-br0 nodad")
    node2.run("ip address add fd77::12/64 dev eth0 nodad")
    deploy("other", web=site("other", "other.test:8000"))
    client.wait_for("other.test")
    return client


@pytest.fixture
def users(sites, tmp_path):
    """The argument `secrets` of deploy(), for the stack `shop`, which is removed afterwards."""
    run("htpasswd", "-cBb", tmp_path / "users", "ann", "secret")
    yield {"users": tmp_path / "users"}
    node1.skep("stack rm shop", check=False)


def ask(path, *options, host="shop.test", address=node2.address, check=True):
    """Returns the status and the text of curl's request."""
    text, _, status = curl("-k", "--connect-to", f"::{address}:", "-w", "\n%{http_code}", *options, f"https://{host}{path}",
                           check=check).rpartition("\n")
    return int(status), text


def headers_at_site(*options, path="/request", **where):
    status, text = ask(path, *options, **where)
    assert status == 200
    return {name.lower(): value for name, value in json.loads(text)["headers"]}


def send(sites, target, headers=""):
    """Returns the status of a request that no client library would send."""
    link = sites.connect("shop.test").sock
    link.sendall(f"GET {target} HTTP/1.1\r\n{headers or 'Host: shop.test'}\r\n\r\n".encode())
    return int(link.recv(99).split()[1])


def proxy_log():
    return node1.skep("service logs --raw", PROXY)


def problem(name="shop.test"):
    return next(one["Problem"] for one in node1.get("/skep/v1/https")["Names"] if one["Name"] == name)


@contextlib.contextmanager
def reader(folder):
    """The shell of somebody who follows a guide. For its curl, every name leads to a node."""
    (folder / "root.pem").write_text(node1.skep("https ca"))
    (folder / ".curlrc").write_text(f'connect-to "::{node2.address}:"\ncacert root.pem\n')
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node1.host, "HOME": folder}
    with pages.Shell(*FROM_OUTSIDE, cwd=folder, env=environment) as shell:
        yield shell


@pytest.mark.daily
def test_the_guide_to_a_password_is_followed_and_the_rule_can_be_removed(sites, tmp_path):
    node1.skep("https setup --private-domain test --private-domain home.arpa")
    with reader(tmp_path) as shell:
        shell.follow(pages.read("guides/protect-a-page.md", "Ask for a password"))
        shell.follow(pages.read("guides/protect-a-page.md", "Protect only a part"))
    node1.skep("service update -d --label-rm skep.https.users wiki_web")
    eventually(lambda: ask("/who/", host="wiki.home.arpa")[0] != 401 and ask("/", host="wiki.home.arpa")[0] != 401)
    node1.skep("stack rm wiki")


# --- faults

@needs("chromedriver")
def test_a_post_that_crashes_its_worker_is_carried_out_once(sites, users):
    from browser import Browser

    def times():
        return node1.skep("service logs --raw shop_web").count("carried out")

    deploy("shop", web=site("web", "shop.test:8000"))
    sites.wait_for("shop.test")
    with Visitor(sites, "shop.test"), Visitor(sites, "shop.test"):  # so that there are connections to reuse
        with inside(OUTSIDE), Browser("--ignore-certificate-errors", f"--host-resolver-rules=MAP shop.test {node2.address}") as browser:
            browser.get("https://shop.test/form")
            assert browser.execute_script("return performance.getEntries()[0].nextHopProtocol") == "h2"
            for _ in range(5):
                status = browser.execute_async_script("""const done = arguments[0];
                    fetch("/").then(() => fetch("/crash", {method: "POST", body: "a"})).then((one) => done(one.status), (why) => done(`${why}`))""")
                assert (status, times()) == (502, _ + 1)
        for version in "1.1", "2":
            assert ask("/crash?token=hush", f"--http{version}", "-d", "a")[0] == 502
    assert times() == 7
    assert proxy_log().count('"POST /crash HTTP/') == 7


def test_posts_share_connections_and_no_size_or_pace_makes_one_run_twice(sites, users):
    def post(connection, path, body, pause_s=0):
        connection.putrequest("POST", path)
        connection.putheader("Content-Length", len(body))
        connection.endheaders()
        time.sleep(pause_s)
        connection.send(body)
        answer = connection.getresponse()
        return answer.status, answer.read()

    deploy("shop", web=site("web", "shop.test:8000"))
    sites.wait_for("shop.test")
    with contextlib.closing(sites.connect("shop.test")) as connection:
        assert len({post(connection, "/port", b"a") for _ in range(40)}) < 20
    cases = [(size, pause_s) for size in (0, 1, 16384, 16385, 200_000) for pause_s in (0, 0.1)]
    for size, pause_s in cases:
        with contextlib.closing(sites.connect("shop.test")) as connection:
            post(connection, "/port", b"a")
            assert post(connection, "/crash", bytes(size), pause_s)[0] == 502
    eventually(lambda: node1.skep("service logs --raw shop_web").count("carried out"), len(cases))


def test_the_log_has_no_query_and_has_every_request_only_if_asked(sites, users):
    deploy("shop", web=site("web", "shop.test:8000/a,shop.test:8000/b"))
    sites.wait_for("shop.test", "/a")
    ask("/nowhere?token=hush")
    assert "hush" not in eventually(proxy_log, Matching("/nowhere"))
    deploy("shop", web=site("web", "shop.test:8000/a,shop.test:8000/b", rules={"log@/b": "true"}))
    ask("/a/quiet"), ask("/b/loud?token=hush")
    eventually(proxy_log, Matching(f'^{OUTSIDE_ADDRESS} .* shop.test "GET /b/loud HTTP/2.0" 200 '))
    assert "hush" not in proxy_log() and "quiet" not in proxy_log()


def test_a_host_that_is_more_than_a_name_and_a_port_is_refused(sites, users):
    deploy("shop", web=site("web", "shop.test:8000"))
    sites.wait_for("shop.test")
    for host in "shop.test:1@evil.example", "shop.test:evil", "shop.test:1:2", "shop.test:443/", "shop.test:443, evil.example":
        assert send(sites, "/", f"Host: {host}") == 400, host
    assert send(sites, "/", "Host: shop.test:443") == 200


def test_a_limit_on_a_services_ports_holds_for_its_site(sites, users):
    web = site("web", "shop.test:8000", ports=["8000:8000"])
    web["labels"]["skep.publish.allow"] = OTHER_CLIENT
    deploy("shop", web=web)
    eventually(lambda: ask("/", "--interface", OTHER_CLIENT), (200, "web /"))
    assert ask("/")[0] == 403
    deploy("shop", api=web | {"labels": web["labels"] | {"skep.https": "shop.test:8000/api"}, "ports": ["8001:8000"]},
           web=site("web", "shop.test:8000", rules={"allow": OUTSIDE_ADDRESS}))
    assert [ask(path, "--interface", client)[0] for path in ("/", "/api") for client in (OUTSIDE_ADDRESS, OTHER_CLIENT)] == [200, 403, 403, 403]


def test_old_processes_are_bounded_and_one_with_an_open_post_goes_last(sites, users):
    def reload(number):
        with node1.editing("/services/shop_web") as spec:
            spec["Labels"]["skep.https"] = f"shop.test:8000,new.test:8000/{number}"
        sites.wait_for("new.test", f"/{number}")

    def begin_upload():
        link = sites.connect("shop.test").sock
        link.sendall(b"PUT / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 99999\r\n\r\n")  # the proxy waits for a small body
        assert b" 200 " in link.recv(999)
        return link

    deploy("shop", web=site("web", "shop.test,new.test:8000/first"))
    sites.wait_for("shop.test"), sites.wait_for("new.test", "/first")
    links, uploads = [], [begin_upload()]
    for number in range(20):
        links.append(sites.websocket("shop.test"))
        reload(number)
    eventually(lambda: not any(map(echoes, links[1:4])))
    assert all(map(echoes, [links[0], *links[-12:]]))
    for number in range(20, 64):
        uploads.append(begin_upload())
        reload(number)
    eventually(lambda: len(node1.pids("process:haproxy")) <= 42 and not echoes(links[0]))
    assert node1.get(f"/services/{PROXY}")["Spec"]["TaskTemplate"]["Resources"]["Limits"]["MemoryBytes"] == 1 << 30


def test_a_site_that_speaks_tls_is_a_problem_until_it_says_so(sites, users, tmp_path):
    (tmp_path / "tls").write_text("".join(pathlib.Path(one).read_text() for one in self_signed(tmp_path / "own", "DNS:own")))
    web = site("web", "shop.test:8000", secrets=["tls"])
    deploy("shop", secrets={"tls": tmp_path / "tls"}, web=web)
    eventually(lambda: (ask("/")[0], problem()), (502, Matching("requests to shop_web have all failed.* skep.https.scheme")))
    assert node1.skep("status", check=False) == Matching("^https +warning +shop.test")
    node1.skep("service update -q --label-add skep.https.scheme=https shop_web")
    sites.wait_for("shop.test")
    assert echoes(sites.websocket("shop.test"))
    eventually(problem, "")


GRPC_SERVER = """import grpc, concurrent.futures as f
server = grpc.server(f.ThreadPoolExecutor())
server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("Echo", {
    "Talk": grpc.stream_stream_rpc_method_handler(lambda words, call: (word.upper() for word in words)),
    "Fail": grpc.unary_unary_rpc_method_handler(lambda word, call: call.abort(grpc.StatusCode.NOT_FOUND, "no"))})])
server.add_insecure_port("0.0.0.0:8000"), server.start(), server.wait_for_termination()"""
GRPC_CLIENT = """import grpc, queue, sys
channel = grpc.secure_channel(sys.argv[1], grpc.ssl_channel_credentials(sys.argv[2].encode()),
                              [("grpc.ssl_target_name_override", "shop.test"), ("grpc.enable_http_proxy", 0)])
words = queue.Queue()
answers = channel.stream_stream("/Echo/Talk")(iter(words.get, None), timeout=20)
for word in b"a", b"b", None:
    words.put(word), print(next(answers, answers).decode() if word else answers.code().name)
print(channel.unary_unary("/Echo/Fail").future(b"").code().name)"""


def test_grpc_streams_in_both_directions_and_keeps_its_status(sites, users):
    deploy("shop", web=site("web", "shop.test:8000", rules={"scheme": "h2c"}, volumes=["/usr:/usr:ro"], init=False, stop_signal="KILL",
                             command=["python3", "-c", GRPC_SERVER]))
    said = eventually(lambda: run(*FROM_OUTSIDE, "/usr/bin/python3", "-c", GRPC_CLIENT, f"{node2.address}:443", sites.root))
    assert said.split() == ["A", "B", "OK", "NOT_FOUND"]


# --- rules

def test_headers_redirects_a_prefix_and_a_wildcard(sites, users):
    policy = """default-src 'self' "a" %[src] $HOME \\ # b"""
    rules = {"hsts": "true", "header.Content-Security-Policy": policy.replace("$", "$$"), "request-header.X-Team": "blue",
             "request-header.User-Agent": "", "redirect@www.shop.test": "https://shop.test/", "redirect@shop.test": "/start",
             "redirect@shop.test/old": "https://other.test/new", "redirect@shop.test/irc": "/irc/"}
    deploy("shop", web=site("web", "shop.test,www.shop.test,*.shop.test:8000", rules=rules),
           api=site("api", "shop.test:8000/api", rules={"strip-prefix": "true"}))
    assert sites.wait_for("any.shop.test") == "web /"
    head = ask("/page", "-i")[1]
    assert f"content-security-policy: {policy}\n" in head and "strict-transport-security: max-age=31536000\n" in head
    assert headers_at_site()["x-team"] == "blue" and "user-agent" not in headers_at_site()
    for host, path, status, to in (("www.shop.test", "/a?b", 308, "https://shop.test/a?b"), ("shop.test", "/", 302, "/start"),
                                   ("shop.test", "/old/a?b", 308, "https://other.test/new/a?b"), ("shop.test", "/irc", 302, "/irc/")):
        assert ask(path, "-I", host=host) == (status, Matching(f"^location: {re.escape(to)}$"))
    assert sites.get("shop.test", "/irc/") == "web /irc/"
    for path, stripped in ("/api", "/"), ("/api/a?b", "/a?b"), ("/api?b", "/?b"), ("/api//a", "/a"):
        assert sites.get("shop.test", path) == f"api {stripped}"
    assert [send(sites, path) for path in ("/api/\\host/a", "/api/%2fhost/a", "/api/A%2fb")] == [400, 400, 200]
    assert headers_at_site(path="/api/request")["x-forwarded-prefix"] == "/api"
    assert "strict-transport" in ask("/api", "-i")[1] and "content-security" not in ask("/api", "-i")[1]


@pytest.mark.parametrize("version", ["1.1", "2"])
def test_headers_of_64_kib_pass(sites, version):
    cookies = [f"-HX-Large-{number}: {'a' * 7900}" for number in range(8)]
    assert len("".join(headers_at_site(f"--http{version}", *cookies, host="other.test").values())) > 63_000


def test_a_sticky_visitor_stays_with_a_task_as_long_as_that_runs(sites, users, tmp_path):
    def tasks(*options):
        return {json.loads(ask("/request", *options)[1])["task"] for _ in range(20)}

    web = site("web", "shop.test:8000", rules={"sticky": "true"})
    web["deploy"]["replicas"] = 2
    deploy("shop", web=web)
    eventually(lambda: len(tasks()), 2)
    jar = "-b", tmp_path / "jar", "-c", tmp_path / "jar"
    [first] = tasks(*jar)
    node1.skep("service scale shop_web=3")
    assert tasks(*jar) == {first}
    with Visitor(sites, "shop.test", body="x") as posts:
        node1.skep("service update -q --force shop_web")
    assert posts.failures == []
    [second] = tasks(*jar)
    assert second != first


SPELLINGS = """/admin /admin/ /admin?a /admin/a /ADMIN /Admin/a //admin ///admin /./admin /.//admin /a/../admin /open/../admin
/open/%2e%2e/admin /open/%2E./admin /open/..%2fadmin /open%2f..%2fadmin /open/..;/admin /open/..%3b/admin /open/%252e%252e/admin
/open/%25%32%65%25%32%65/admin /open\\..\\admin /open/..%5cadmin /open/.%20./admin /open/..%20/admin /open/.%09./admin /%61dmin /%41dmin
/%2561dmin /%252561dmin /%25252561dmin /admin%2f /admin%2Fa /%2fadmin /%5cadmin /\\admin /admin\\a /admin;a /admin;a/b /;a/admin /admin%3ba
/admin%3f /admin%23 /admin#a /admin%00 /admin%00.png /admin%20 /%20admin /admin%09 /ad%0amin /admin. /admin../a /admin::$DATA /%2e/admin
/ad%FCmin /%FF/admin /open/.%FC./admin /%e0%80%ae/admin /%FCadm%c4%b1n /adm%25c4%b1n
/%c0%ae/admin /%u0061dmin /adm%c4%b1n /adm%c4%b0n /%ef%bd%81dmin /open/%e2%80%a5/admin /open/%ef%bc%8e%ef%bc%8e/admin //shop.test/admin
https://shop.test/admin https://shop.test//admin http://shop.test/open/../admin http:/admin http:admin admin ./admin ?/../admin""".split()


def test_no_spelling_of_a_path_and_no_header_gets_past_a_password(sites, users):
    deploy("shop", secrets=users, web=site("web", "shop.test:8000", rules={"users@/admin": "users"}, secrets=["users"]),
           api=site("api", "shop.test:8000/admin/api,hook.test:8000/hook"))
    sites.wait_for("shop.test")
    assert len(SPELLINGS) > 50
    assert {one: status for one in [*SPELLINGS, "/admin/api"] if (status := send(sites, one)) not in (400, 401)} == {}
    assert [one for one in SPELLINGS if one[0] == "/" and ask("", "--request-target", one, "-o/dev/null", check=False)[0] == 200] == []
    eventually(lambda: [ask(path, "--path-as-is", host="hook.test")[0] for path in ("/hook/A", "/hook/../a", "/hook/%2e%2e/a")], [200, 400, 400])
    for path in "/administrator", "/a%2Fb", "/A//b;c", "/caf%C3%A9", "/dav/gr%FCn.txt", "/%E4%F6", "/100%25", "/a..b", "/.well-known/x":
        assert sites.get("shop.test", path) == f"web {path}"
    forged = [f"-H{name}: /admin" for name in ("X-Original-URL", "X-Rewrite-URL", "X-Forwarded-User", "X_Forwarded_User", "Remote-User",
                                                "Remote_User", "X-Auth-Request-Email", "X-authentik-uid", "CF-Connecting-IP", "True-Client-IP")]
    assert "/admin" not in headers_at_site(*forged).values()
    seen = headers_at_site(*forged, "-u", "ann:secret", path="/admin/request")
    assert seen["x-forwarded-user"] == "ann" and "authorization" not in seen
    assert send(sites, "/admin", f"Host: shop.test\r\nAuthorization: {login('x', 'bob')['Authorization']}\r\n"
                                 f"Authorization: {login()['Authorization']}") == 400


def test_who_guesses_passwords_must_wait_and_others_need_not(sites, users):
    deploy("shop", secrets=users, web=site("web", "shop.test:8000", rules={"users": "users"}, secrets=["users"]))
    eventually(lambda: sites.get("shop.test", headers=login()))
    node1.skep("service update -q --label-add skep.https.hsts=true shop_web")  # a reload forgets nobody
    eventually(lambda: "strict-transport" in ask("/", "-i")[1])
    assert [ask("/", "-u", f"ann:{number}")[0] for number in (0, *range(11))] == [401] * 11 + [429]  # a repeated one counts once
    assert sites.get("shop.test", headers=login()) == "web /"
    assert ask("/", "-u", "ann:secret", "--interface", OTHER_CLIENT)[0] == 200


@pytest.mark.parametrize("rules", [{"users": "users"}, {}], ids=["for a password", "for a slow site"])
def test_a_flood_of_waiting_requests_stops_no_other_site(sites, users, rules):
    def frame(kind, stream, data):
        return len(data).to_bytes(3, "big") + bytes([kind, 5 if stream else 0]) + stream.to_bytes(4, "big") + data

    deploy("shop", secrets=users, web=site("web", "shop.test:8000", rules=rules, secrets=["users"]))
    node1.skep("service scale shop_web=0")
    if rules:
        eventually(lambda: ask("/", "-u", f"ann:{os.urandom(4).hex()}")[0], 429)
    # In HPACK: GET / with a password, and 16 times a header of 3900 bytes, which is sent only once.
    start, large = b"\x82\x87\x84\x01\x09shop.test\x0f\x08\x0eBasic YW5uOng=", b"\x40\x01x\x7f\xbd\x1d" + b"a" * 3900
    requests = b"".join(frame(1, stream, start + (large if stream == 1 else b"\xbe") + b"\xbe" * 15) for stream in range(1, 200, 2))
    tls, link = ssl.create_default_context(cadata=sites.root), sites.websocket("other.test")
    tls.set_alpn_protocols(["h2"])
    with contextlib.ExitStack() as stack, inside(OUTSIDE):
        floods = [stack.enter_context(tls.wrap_socket(socket.create_connection((node1.address, 443), 9), server_hostname="shop.test")) for _ in range(220)]
        for one in floods:
            one.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, b"") + requests)
        assert ask("/", "-m20", "--interface", OTHER_CLIENT, host="other.test") == (200, "other /")
        for one in floods:  # each is answered or closed
            with contextlib.suppress(OSError):
                one.recv(99)
        assert echoes(link)


def test_a_rollback_that_removes_a_service_keeps_the_password_that_it_gave_another(sites, users):
    api = site("api", "shop.test:8000/api")
    deploy("shop", api=api)
    deploy("shop", secrets=users, api=api, web=site("web", "shop.test:8000", rules={"users": "users"}, secrets=["users"]))
    with Visitor(sites, "shop.test", "/api", lasting=False) as stranger:
        assert "what protects shop_api (skep.https.users@shop.test/api)" in node1.skep("stack rollback shop", stderr=subprocess.STDOUT)
        eventually(lambda: sites.get("shop.test", status=404))
        assert sites.get("shop.test", "/api", headers=login()) == "api /api"
    assert not stranger.answers
    assert "loses its rule skep.https.users@" in deploy("shop", api=api)


def test_removing_the_service_whose_password_protects_another_gets_a_warning(sites, users):
    api, web = site("api", "shop.test:8000/api"), site("web", "shop.test:8000", rules={"users": "users"}, secrets=["users"])
    deploy("shop", secrets=users, api=api, web=web)
    assert "shop_api is no longer protected by the rules of shop_web" in node1.skep("service rm shop_web", stderr=subprocess.STDOUT)
    deploy("shop", secrets=users, api=api, web=web)
    assert "shop_api is no longer protected" in deploy("shop", flags="--prune", api=api)


def test_a_protected_site_is_never_served_without_its_password(sites, users):
    def visit_for_ever():
        return Visitor(sites, "shop.test", lasting=False)

    protected = site("web", "shop.test:8000", rules={"users": "users"}, secrets=["users"])
    with visit_for_ever() as first:
        assert deploy("shop", secrets=users, web=protected).endswith("Access: password.")
    assert not first.answers

    deploy("shop", web=site("web", "shop.test:8000"))
    idle = sites.connect("shop.test")  # it stays with the old process
    idle.request("GET", "/")
    assert idle.getresponse().read() == b"web /"
    deploy("shop", secrets=users, web=protected | {"command": "false"}, fails="was rolled back")
    with visit_for_ever() as later:
        idle.request("GET", "/")
        assert idle.getresponse().status == 307
        eventually(lambda: sites.get("shop.test", headers=login()), "web /")
        node1.skep("stack rollback shop")
        node1.skep("service rollback -q shop_web", check=False)
        users["users"].write_text("ann:$apr1$x$y\n")
        deploy("shop", secrets=users, web=protected, fails="secret shop_users.*line 1 isn't a user with a bcrypt hash")
    assert not later.answers and "status 401" in "".join(later.failures)


def test_a_proxy_that_rejects_a_new_password_closes_that_site_only(sites, users):
    deploy("shop", web=site("web", "shop.test:8000", secrets=["users"]), secrets=users)
    sites.wait_for("shop.test")
    pid = node1.running(PROXY)[0]["Status"]["ContainerStatus"]["PID"]
    node1.run("mount -N", pid, "-t", "tmpfs", "empty", "/usr/sbin")  # the master can't start itself again
    try:
        deploy("shop", secrets=users, web=site("web", "shop.test:8000", rules={"users": "users"}, secrets=["users"]),
               fails="not every proxy has the rules of shop.test")
        sites.get("shop.test", status=503)
        assert sites.get("other.test") == "other /"
    finally:
        node1.run("umount -N", pid, "/usr/sbin")
    eventually(lambda: sites.get("shop.test", status=401))


@needs(OAUTH2_PROXY)
def test_a_login_service_decides_and_fails_closed(sites, users, tmp_path):
    flags = ("--http-address=:4180 --provider=github --client-id=a --client-secret=b --email-domain=* --reverse-proxy --upstream=static://202 "
             f"--cookie-secret={'c' * 32} --htpasswd-file=/run/secrets/users --set-xauthrequest")
    auth = site("", "shop.test:4180/oauth2", secrets=["users"], volumes=[f"{OAUTH2_PROXY}:/oauth2-proxy:ro"], command=f"/oauth2-proxy {flags}")
    said = deploy("shop", secrets=users, auth=auth, web=site("web", "shop.test:8000", rules={"forward-auth": "auth:4180/"}))
    assert "Access: login at shop_auth; /oauth2: everybody." in said
    eventually(lambda: ask("/request", "-HX-Auth-Request-User: ann"), (403, Matching("Sign In")))
    jar = "-b", tmp_path / "jar", "-c", tmp_path / "jar"
    assert ask("/oauth2/sign_in", *jar, "-d", "username=ann&password=secret")[0] == 302
    assert headers_at_site(*jar, "-HX-Auth-Request-User: bob")["x-auth-request-user"] == "ann"
    assert ask("/", *jar, "-d", "a" * 100_000) == (200, "web")
    link = sites.websocket("other.test")
    assert {send(sites, "/", "Host: shop.test" + "\r\nA: b" * count) for count in range(195, 260)} <= {400, 403, 431, 500} and echoes(link)
    node1.skep("service scale shop_auth=0")
    eventually(lambda: (ask("/", *jar, "-m20")[0], problem()), (503, Matching("the login service shop_auth")))
    node1.skep("service rm shop_auth")
    eventually(problem, Matching("503, because the login service auth doesn't exist"))
    assert ask("/", *jar, "-m20")[0] == 503 and sites.get("other.test") == "other /"
    assert "HTTPCLIENT" not in proxy_log()


# --- addresses

def test_an_ipv6_client_has_its_own_address_and_nobody_can_forge_one(sites, users):
    deploy("shop", web=site("web", "shop.test:8000", rules={"allow@/lan": "10.0.0.0/8,172.16.0.0/12,127.0.0.0/8", "allow@/six": "fd77::/64", "allow@/any": "::/0"}))
    assert eventually(lambda: headers_at_site(address="[fd77::12]"))["x-forwarded-for"] == "fd77::1"
    assert [ask(path, address="[fd77::12]")[0] for path in ("/lan", "/six")] == [403, 200]
    assert [ask(path)[0] for path in ("/lan", "/six", "/any")] == [200, 403, 403]
    run_in(OUTSIDE, "ip address add 2002:a00:1::1/128 dev skep-br0 nodad")  # 10.0.0.1 in 6to4
    node2.run("ip route add 2002::/16 via fd77::1")
    assert [ask(path, "--interface", "2002:a00:1::1", address="[fd77::12]")[0] for path in ("/lan", "/any")] == [403, 200]
    assert curl("-H", "Host: shop.test", "-w", "%{http_code}", "http://[fd77::12]/") == "308"
    curl("-k", "--haproxy-protocol", "--connect-to", f"::{node2.address}:32767", "https://shop.test/", fails="curl: ")
    assert curl(f"{node2.address}/.well-known/acme-challenge/a", "-H", "Host: shop.test").startswith("a.")


def test_the_guide_to_a_cdn_is_followed(sites, users, tmp_path):
    def follow(heading):
        with reader(tmp_path) as shell:
            shell.follow(pages.read("guides/behind-cloudflare.md", heading), {"https://www.cloudflare.com": tmp_path.as_uri()})

    cdn = "--interface", OTHER_CLIENT, "-HX-Forwarded-For: 192.0.2.9, 2001:db8::7", "-HX-Forwarded-Proto: https"
    deploy("shop", web=site("web", "shop.test:8000", rules={"allow@/six": "2001:db8::/32", "allow@/four": "192.0.2.9"}))
    (tmp_path / "ips-v4").write_text(f"{OTHER_CLIENT}/32"), (tmp_path / "ips-v6").write_text("2400:cb00::/32")
    follow("Trust the CDN")
    eventually(lambda: headers_at_site(*cdn)["x-forwarded-for"], "2001:db8::7")
    assert [ask(path, *cdn)[0] for path in ("/six", "/four")] == [200, 403]
    for said, visitor in ('", 192.0.2.1', "192.0.2.1"), ("[2001:db8::1]:4711", "2001:db8::1"), ("a,192.0.2.1:4711", "192.0.2.1"):
        assert headers_at_site(*cdn[:2], f"-HX-Forwarded-For: {said}")["x-forwarded-for"] == visitor
    assert ask("/", *cdn[:2], "-HX-Forwarded-For: unknown")[0] == 400
    assert curl(*cdn, "-H", "Host: shop.test", node2.address) == "web /"  # it has ended TLS, and isn't redirected
    assert ask("/six", *cdn[2:])[0] == 403 and headers_at_site(*cdn[2:])["x-forwarded-for"] == OUTSIDE_ADDRESS
    assert curl(*cdn[2:], "-H", "Host: shop.test", "-w", "%{http_code}", node2.address) == "308"

    follow("Keep all others out")
    eventually(lambda: curl("-m1", node2.address, fails="timed out|Timeout"))
    assert ask("/six", *cdn)[0] == 200
    node1.skep("service update -q --label-rm skep.publish.allow", PROXY)

    follow("A load balancer that passes TCP through")

    def through_balancer():
        with inside(OUTSIDE), socket.create_connection((node2.address, 443), 5) as plain, contextlib.suppress(OSError):
            plain.sendall(b"PROXY TCP6 2001:db8::8 2001:db8::1 1 443\r\n")
            web = http.client.HTTPConnection("shop.test")
            web.sock = sites.tls.wrap_socket(plain, server_hostname="shop.test")
            web.request("GET", "/six/request", headers={"X-Forwarded-For": "192.0.2.9"})
            return dict(json.loads(web.getresponse().read())["headers"])["x-forwarded-for"]

    eventually(through_balancer, "2001:db8::8")
    assert ask("/six", *cdn)[0] == 403
    node1.skep("https setup --trust 10.0.0.0/8 --proxy-protocol=false")
    assert "can claim to be any visitor" in node1.skep("status", check=False)
    node1.skep("https setup --trust ''")
    sites.wait_for("other.test")
