"""Speaks to the page's port as a browser would, and as none would. Runs on two managers.

All requests go through the playground's relay, on another port than skepd's, as they do through `ssh -L`.

SPDX-License-Identifier: Apache-2.0
"""
import http.client
import json
import re
import select
import socket
import ssl
import time
import urllib.parse
from pathlib import Path
from subprocess import STDOUT

import pytest

from harness import SKEP, TREE, Engine, after, containing, eventually, node1, node2, playground, run

pytestmark = pytest.mark.cluster(2)
ROLES = ("read", "deploy", "admin")
UI = "/skep/v1/ui"
AUDITS = "/events?filters=" + urllib.parse.quote('{"type":["audit"]}')
TEXT, BINARY, CLOSE, PING, PONG = 1, 2, 8, 9, 10


def listens(node):
    return ":7537 " in node.shell("ss -ltn")


def relay_to(node_port):
    return int(re.search(r":(\d+)", playground("forward", node_port, 0))[1])


def ask(method, path, token=None, body=None, over=None, **fields):
    """The response, with its body as `data`."""
    connection = over or http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    if token:
        fields["Authorization"] = "Bearer " + token
    connection.request(method, path, body and json.dumps(body), fields)
    response = connection.getresponse()
    response.data = response.read()
    if response.headers["Content-Type"] == "application/json":
        response.data = json.loads(response.data)
    return response


def use(link, over=None):
    assert "#code=" in link, link
    return ask("POST", UI + "/login", body={"Code": re.search(r"#code=(\w+)", link)[1]}, over=over)


def log_in(options=""):
    return use(node1.skep("ui " + options)).data["Token"]


def ask_ticket(token, path, method="GET", body="", over=None):
    return ask("POST", UI + "/tickets", token, {"Method": method, "Path": path, "Body": body}, over)


def ticket(*request):
    return ask_ticket(*request).data["Ticket"]


class Socket:
    """A WebSocket. `status` is that of the handshake, and `head` is the first message."""

    def __init__(self, secret, origin="http://{}", over=None):
        over = over or http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        fields = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
                  "Sec-WebSocket-Key": "A" * 22 + "=="}
        if origin:
            fields["Origin"] = origin.format(f"{over.host}:{over.port}")
        over.request("GET", f"{UI}/socket?ticket={secret}", headers=fields)
        self.socket, self.file = over.sock, over.sock.makefile("rb")
        self.status = int(self.file.readline().split()[1])
        http.client.parse_headers(self.file)
        if self.status == 101:
            kind, text = self.receive()
            assert kind == TEXT
            self.head = json.loads(text)

    def send(self, data, kind=BINARY):
        size = bytes([128 | len(data)]) if len(data) < 126 else b"\xfe" + len(data).to_bytes(2, "big")
        self.socket.sendall(bytes([128 | kind]) + size + bytes(4) + data)

    def receive(self):
        """(kind, data), or (None, None) if the connection was cut."""
        if not (start := self.file.read(2)):
            return None, None
        size = start[1] if start[1] < 126 else int.from_bytes(self.file.read(2 if start[1] == 126 else 8), "big")
        return start[0] & 15, self.file.read(size)

    def rest(self):
        """(the body, whether it is complete)"""
        body = b""
        while (message := self.receive())[0] == BINARY:
            body += message[1]
        return body, message == (CLOSE, (1000).to_bytes(2, "big"))

    def expect_cut(self):
        assert (self.head["Status"], self.rest()[1]) == (200, False)


@pytest.fixture(scope="module", autouse=True)
def page():
    """Opens the page's port, which is closed until an administrator asks. `port` is the relay's."""
    global port
    node1.promote(node2)
    for options, message in (("--role root", "role"), ("--user nobody", "nobody"), ("--valid-for 0s", "valid"),
                             ("--valid-for 721h", "valid"), ("--off --role read", "--off")):
        assert "#code" not in node1.skep("ui " + options, fails=message)
    assert not listens(node1)
    with socket.create_server(("127.0.0.1", 7537)):
        port = int(re.search(r":(\d+)/#", playground("ui"))[1])


def test_the_port_is_closed_until_an_administrator_asks():
    assert listens(node1) and not listens(node2)
    of_tasks = Engine(f"/proc/{node1.pid()}/root{node1.folder}/run/api/read.sock")
    assert of_tasks.call("POST", UI + "/links")[0] == 403


def test_a_code_works_once_and_a_login_survives_a_restart():
    link = node1.skep("ui --role deploy")
    assert ask("GET", "/info", link.split("#code=")[1].strip()).status == 401
    login = use(link).data
    assert (login["User"], login["Role"], use(link).status) == ("uid:0", "deploy", 401)
    node1.configure("api", 'listen = "0.0.0.0:2376"')
    node1.restart()
    assert (ask("GET", "/_ping", login["Token"]).status, use(link).status) == (200, 401)
    for name in ("data/page-logins.json", "skepd.log"):
        assert login["Token"] not in Path(node1.folder, name).read_text()


def test_every_route_refuses_strangers_and_lower_roles():
    """Asking for a ticket checks the role without running the request. The unit tests pin each route's role."""
    sources = "".join(path.read_text() for path in (TREE / "daemon/api").rglob("*.cpp"))
    routes = re.findall(r'\{"([A-Z]+)",\s+"(/\S*)",\s+&\S+\s+(?:Role::|kStack)(\w[a-z]+)', sources.replace('" noun "', "secret"))
    routes = [(method, path, role.lower()) for method, path, role in routes if path not in ("/", "/ui/{name}", UI + "/login")]
    assert len(routes) > 120, len(routes)
    tokens = [log_in("--role " + role) for role in ROLES]
    shared = http.client.HTTPConnection("127.0.0.1", port, timeout=30)  # as by the tabs of a browser
    for method, pattern, needs in routes:
        path = re.sub(r"\{.*?\}", "x", pattern)
        for rank, token in enumerate(tokens):
            refused = rank < ROLES.index(needs)
            assert (ask_ticket(token, path, method, over=shared).status == 403) == refused, (method, path, rank)
            if refused:
                assert ask(method, path, token, over=shared).status == 403, (method, path, rank)
        for token in (None, "0" * 32):
            assert ask(method, path, token, over=shared).status == 401, (method, path)
    assert ask("GET", f"/skep/v1/nodes/{node2.name}/engine/").status == 401


def test_other_sites_are_refused_even_with_a_token():
    token = log_in()
    assert ask("GET", "/_ping", token, Host="localhost:1", Origin="http://localhost:1").status == 200
    for host in ("evil.example", f"localhost.evil.example:{port}", ""):
        assert [ask("GET", path, token, Host=host).status for path in ("/", "/_ping")] == [403, 403], host
    for origin in ("http://127.0.0.1:8080", f"https://127.0.0.1:{port}", "null"):
        assert ask("GET", "/_ping", token, Origin=origin).status == 403, origin
        assert Socket(ticket(token, "/_ping"), origin).status == 403, origin
    assert Socket(ticket(token, "/_ping"), origin=None).status == 403
    for response in (ask("GET", "/"), ask("OPTIONS", "/info", Origin="http://127.0.0.1:8080")):
        assert re.search("script-src 'self';.*frame-ancestors 'none'", response.headers["Content-Security-Policy"])
        assert not re.search("access-control|cookie", str(response.headers), re.I)


def test_a_ticket_runs_one_request_once():
    token = log_in()
    secret = ticket(token, "/_ping")
    assert (ask("GET", "/_ping", secret).status, Socket(token).status) == (401, 401)
    assert Socket(secret).rest() == (b"OK", True)
    assert Socket(secret).status == 401
    failed = Socket(ticket(token, "/events?since=never"))
    assert failed.head["Status"] == 400 and b"since" in failed.rest()[0]
    assert ask_ticket(token, "/info?a HTTP/1.1\r\nX: y").status == 400
    assert ask_ticket(token, "/images/load", "POST").status == 400
    quiet = Socket(ticket(token, AUDITS))
    for kind, answer in ((PING, PONG), (CLOSE, CLOSE)):
        quiet.send(b"", kind)
        assert quiet.receive()[0] == answer


def test_expiry_and_logout_end_codes_tickets_and_streams():
    unused, token = node1.skep("ui --valid-for 1s"), log_in("--valid-for 2s")
    Socket(ticket(token, "/events")).expect_cut()
    assert (use(unused).status, ask("GET", "/_ping", token).status) == (401, 401)
    token, other = log_in(), log_in()
    stream, spare = Socket(ticket(token, "/events")), ticket(token, "/events")
    assert ask("POST", UI + "/logout", token).status == 204
    stream.expect_cut()
    assert [Socket(spare).status] + [ask("GET", "/_ping", one).status for one in (token, other)] == [401, 401, 200]


def test_a_socket_carries_an_exec_on_another_node():
    eventually(lambda: "Leader" in node1.skep("node ls"))
    node2.skep(f"service create -d --name far --constraint node.hostname=={node2.name} httpd")
    eventually(lambda: node1.skep("exec far.1 true"), "")
    token = log_in("--role deploy")

    def start(script, tty):
        wish = {"Cmd": ["sh", "-c", script], "Tty": tty, "AttachStdin": True, "AttachStdout": True}
        made = ask("POST", "/containers/far.1/exec", token, wish).data["Id"]
        return Socket(ticket(token, f"/exec/{made}/start", "POST", '{"Tty":true}'))

    terminal = start("read n; echo $((n * 7))", tty=True)
    terminal.send(b"6\r")
    assert terminal.rest() == (b"6\r\n42\r\n", True)
    pipe = start("head -c 600000 | wc -c; head -c 2000000 /dev/zero", tty=False)
    for _ in range(10):
        pipe.send(bytes(60000))
    assert pipe.rest() == (b"600000\n" + bytes(2000000), True)
    shell = start("cat", tty=True)
    ask("POST", UI + "/logout", token)
    shell.expect_cut()


@after(test_a_socket_carries_an_exec_on_another_node)
def test_audit_events_come_from_all_managers_and_only_on_request():
    token = log_in("--role read")
    past = f"&since=1&until={time.time()}"
    events = [json.loads(line) for line in Socket(ticket(token, AUDITS + past)).rest()[0].splitlines()]
    assert [one["Actor"]["Attributes"]["service"] for one in events if one["Action"] == "POST /services/create"] == ["far"]
    assert len({one["Action"] for one in events if one["Action"].endswith("/exec")}) == 1, "forwarded requests count once"
    assert '"audit"' not in node1.api.text("/events?" + past)
    live = Socket(ticket(token, AUDITS))
    node2.skep("service rm missing far", fails="missing not found")
    assert json.loads(live.receive()[1])["Actor"] == {"ID": "far", "Attributes": {"status": "200", "user": "uid:0"}}


def add_user(name, role):
    """Returns the user's connection to the API's TLS listener."""
    made = node1.api.call("POST", f"/skep/v1/users/{name}?role={role}")[1]
    file = Path(node1.folder, name + ".pem")
    file.write_text(made["Certificate"] + made["Key"])
    context = ssl.create_default_context(cadata=made["CA"])
    context.load_cert_chain(file)
    return http.client.HTTPSConnection("127.0.0.1", relay_to(2376), context=context, timeout=30)


@after(test_a_code_works_once_and_a_login_survives_a_restart)
def test_a_link_has_no_more_rights_than_its_maker_and_ends_with_them():
    eventually(node1.managers)
    ann, bob = add_user("ann", "admin"), add_user("bob", "deploy")
    for maker, query in ((bob, "role=admin"), (bob, "user=ann"), (ann, "user=bob&role=admin")):
        assert ask("POST", f"{UI}/links?{query}", over=maker).status == 403, query
    for prefix in ("", f"/skep/v1/nodes/{node1.name}/engine", f"/skep/v1/nodes/{node2.name}/engine"):
        eventually(lambda: ask("GET", f"{prefix}/info", log_in()).status, 200)  # the node has reconnected since the restart
        assert ask("POST", f"{prefix}{UI}/links", log_in()).status == 403, prefix
    for name, maker, query in (("ann", ann, "user=bob"), ("bob", bob, "")):
        link, unused = (ask("POST", f"{UI}/links?{query}", over=maker).data["Link"] for _ in range(2))
        login = use(link).data
        assert (login["User"], login["Role"]) == ("user:bob", "deploy")
        stream = Socket(ticket(login["Token"], "/events"))
        node2.skep("user rm " + name)
        stream.expect_cut()
        add_user(name, "admin")
        assert (ask("GET", "/_ping", login["Token"]).status, use(unused).status) == (401, 401)


def test_strangers_get_few_connections_and_displace_no_login():
    assert ask("POST", UI + "/login", body={"Code": "x" * 9000}).status == 413
    assert ask("POST", UI + "/login", body={"Code": 5}).status == 400
    stream = Socket(ticket(log_in(), AUDITS))
    idle = [socket.create_connection(("127.0.0.1", port)) for _ in range(80)]
    eventually(lambda: len(select.select(idle, [], [], 0)[0]) >= 16, within_s=10)
    node1.skep("ui")
    assert json.loads(stream.receive()[1])["Action"] == f"POST {UI}/links"


def test_readers_leave_room_for_an_administrators_watch():
    reader = log_in("--role read")
    held = [Socket(ticket(reader, "/skep/v1/watch")) for _ in range(64)]
    assert [one.head["Status"] for one in (held[0], held[-1], Socket(ticket(log_in(), "/skep/v1/watch")))] == [200, 503, 200]


@pytest.mark.endurance
def test_another_address_needs_tls():
    place = node2.folder
    node2.playground("kill")
    node2.configure("ui", 'listen = "0.0.0.0:8443"')
    node2.shell(f"{SKEP}d --config {node2.config}", fails="needs TLS")
    node2.configure("ui", f'certificate = "{place}/c"\nkey = "{place}/k"\nnames = ["localhost"]')
    node2.playground("start")
    eventually(lambda: node2.skep("ui", fails=f"{place}/c"))
    relay = relay_to(8443)
    for _ in ("the first certificate", "its renewal"):
        run(*f"openssl req -x509 -newkey ed25519 -nodes -subj /CN=page -addext subjectAltName=DNS:localhost "
             f"-out {place}/c -keyout {place}/k".split())
        link = node2.skep("ui")
        assert "https://localhost:8443/#code=" in link, link
        tls = http.client.HTTPSConnection("localhost", relay, context=ssl.create_default_context(cafile=place / "c"))
        wish = {"Method": "GET", "Path": "/_ping"}
        secret = ask("POST", UI + "/tickets", use(link, tls).data["Token"], wish, tls).data["Ticket"]
        assert Socket(secret, "https://{}", tls).rest() == (b"OK", True)


@pytest.mark.endurance
@after(test_a_link_has_no_more_rights_than_its_maker_and_ends_with_them)
def test_without_a_leader_only_links_of_the_socket_work():
    eventually(lambda: "#code" in node1.skep("ui --user bob"))
    of_user = log_in("--user bob")
    node2.playground("kill")
    node1.restart()
    eventually(lambda: node1.skep("ui"), containing("#code"))
    assert [ask("GET", "/_ping", token).status for token in (log_in(), of_user)] == [200, 503]


def test_turning_the_page_off_ends_all_logins_for_good():
    token, unused = log_in(), node1.skep("ui")
    stream = Socket(ticket(token, "/events"))
    assert node1.skep("ui --off", stderr=STDOUT) == ""
    stream.expect_cut()
    assert not listens(node1) and not Path(node1.folder, "data/page-logins.json").exists()
    assert [ask("GET", "/_ping", one).status for one in (log_in(), token)] + [use(unused).status] == [200, 401, 401]


def test_a_login_does_not_reach_the_next_cluster():
    token = log_in()
    node1.skep("swarm leave --force")
    assert ask("GET", "/containers/json", token).status == 503
    node1.skep("swarm init --advertise-addr 10.77.0.11")
    assert [ask("GET", "/swarm", one).status for one in (token, log_in())] == [401, 200]
