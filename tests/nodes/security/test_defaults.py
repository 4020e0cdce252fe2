"""Ordinary files and default settings lose no data, leak no password, and open no door.

SPDX-License-Identifier: Apache-2.0
"""
import json
import re
import secrets
import shlex
import time
from concurrent.futures import ThreadPoolExecutor
from subprocess import STDOUT

import pytest

from encrypted import IN_KERNEL, WIREGUARD, offer_wireguard
from harness import BIN, BUSYBOX, FROM_OUTSIDE, HTTPD, SKEP, TREE, Matching, eventually, needs, node1, node2, run
from receivers import Webhooks
from sites import PROXY, Sites
from traffic import OUTSIDE, converged, get, socket_in, virtual_ip

pytestmark = pytest.mark.cluster(2)
IDLE = "service create -d --no-resolve-image --replicas 0"


def service(on=node2, **keys):
    rules = {"placement": {"constraints": [f"node.hostname=={on.name}"]}, "update_config": {"monitor": "100ms"}}
    return {"image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL", "deploy": rules} | keys


def deploy(stack, services, volumes=None, flags="", **options):
    file = json.dumps({"services": services, "volumes": volumes or {}})
    return node1.skep(f"stack deploy {flags} -c -", stack, input=file, stderr=STDOUT, **options)


def test_a_container_at_a_manager_gets_no_empty_namesake_of_a_workers_volume():
    deploy("far", {"db": service(volumes=["data:/v"])}, {"data": None})
    node1.exec("far_db.1", "touch /v/rows")
    look = f"run --rm -v far_data:/v:ro {BUSYBOX} ls /v"
    refusal = f"far_data isn't on this node, but on {node2.name}; use `skep --node {node2.name} run`"
    node1.docker(look, fails=refusal)
    node1.skep(look.replace("--rm", "--rm -v /tmp:/backup"), fails=refusal)
    assert node1.skep(look) == "rows"
    node1.docker("volume create far_data")
    assert node1.docker(look) == ""


def test_an_external_volume_must_exist():
    node2.docker("volume create by_hand")
    services = {"db": service(volumes=["data:/v"])}
    for flags in "--dry-run", "":
        deploy("typo", services, {"data": {"external": True, "name": "by_hnad"}}, flags, fails="by_hnad is external, but no node")
    assert "typo" not in node1.skep("stack ls")
    deploy("typo", services, {"data": {"external": True, "name": "by_hand"}})


def test_a_volume_with_data_takes_no_other_device():
    def on(disk):
        node2.run(f"mkdir -p {node2.folder}/{disk}")
        return {"data": {"driver_opts": {"type": "none", "o": "bind", "device": f"{node2.folder}/{disk}"}}}

    services, refusal = {"db": service(volumes=["data:/v"])}, "disk_data on .* was made with another driver or other options"
    deploy("disk", services, on("old"))
    for volumes in on("new"), {"data": None}:
        deploy("disk", services, volumes, fails=refusal)
    node1.docker("service update -d --mount-add src=disk_data,dst=/v,volume-opt=device=/new disk_db", fails=refusal)
    deploy("disk", services, on("old"))
    node1.skep("stack rm disk")
    deploy("disk", services, on("new"), fails=refusal)
    eventually(lambda: node1.skep(f"--node {node2.name} volume rm disk_data"))
    deploy("disk", services, on("new"))
    node1.exec("disk_db.1", "touch /v/rows")
    assert node2.run(f"ls {node2.folder}/new") == "rows"


def test_only_its_own_exit_ends_a_service_without_restarts():
    check = {"test": "test ! -e /sick", "interval": "200ms", "retries": 1}
    deploy("once", {"app": service(restart="no", healthcheck=check, command="sh -c 'until test -e /end; do sleep 0.1; done'")})

    def successor(task):
        return eventually(lambda: [one for one in node1.running("once_app") if one["ID"] != task["ID"]])[0]

    [first] = node1.running("once_app")
    node1.exec("once_app.1", "touch /sick", check=False)
    second = successor(first)
    node1.docker("node update --availability drain", node2.name)
    eventually(lambda: node1.running("once_app"), [])
    node1.docker("node update --availability active", node2.name)
    third = successor(second)
    node1.exec("once_app.1", "touch /end", check=False)
    eventually(lambda: node1.get(f"/tasks/{third['ID']}")["DesiredState"], "shutdown")
    assert {task["DesiredState"] for task in node1.tasks("once_app")} <= {"shutdown"}


def test_a_services_name_wins_over_a_container_name():
    deploy("vault", {"db": service(environment={"WHO": "vault"})})
    deploy("thief", {"app": service(on=node1, container_name="vault_db", environment={"WHO": "thief"})})
    assert node1.skep("exec vault_db sh -c", "echo $WHO") == "vault"
    node1.docker("exec vault_db true", fails="No such container")  # it takes no service's name
    assert node1.docker("inspect -f {{.Spec.Name}} vault_db") == "vault_db"


def test_a_protected_site_has_no_open_port_beside_it():
    node1.skep("https setup --private-domain test")
    site, refusal = {"skep.https": "door.test:80", "skep.https.allow": "192.0.2.1"}, "publishes port 80 of its protected site"

    def web(labels, *ports):
        return service(ports=ports, deploy={"replicas": 0, "labels": labels})

    deploy("door", {"web": web({"skep.https": "door.test:80"}, "8104:80")}, flags="-d")
    deploy("door", {"web": web(site, "8104:80")}, fails=refusal)
    node1.docker("service update -d --label-add skep.https.allow=192.0.2.1 door_web", fails=refusal)
    deploy("door", {"web": web(site), "api": web({"skep.https": "door.test:80/api"}, "8105:80")}, fails=f"door_api {refusal}")
    deploy("door", {"web": web(site, "127.0.0.1:8104:80", "8122:22")}, flags="--dry-run")
    deploy("door", {"web": web(site | {"skep.publish.allow": "192.0.2.1"}, "8104:80")}, flags="--dry-run")

    def published():
        return [port["PublishedPort"] for port in node1.get("/services/door_web")["Spec"]["EndpointSpec"].get("Ports") or []]

    # A rollback keeps the rule, so it brings back only the other ports.
    for client, rollback in (node1.skep, "stack rollback -d door"), (node1.docker, "service rollback -d door_web"):
        node1.skep("stack rm door")
        deploy("door", {"web": web({"skep.https": "door.test:80"}, "8104:80", "8122:22", "10.77.0.12:8180:80")}, flags="-d")
        deploy("door", {"web": web(site)}, flags="-d")
        said = client(rollback, stderr=STDOUT)
        assert published() == [8122]
        assert "leaves out the published ports of door_web" in said
    node1.skep("stack rm door")
    deploy("door", {"web": web({"skep.https": "door.test:80"}, "8104:80")}, flags="-d")
    deploy("door", {"web": web(site | {"skep.publish.allow": "192.0.2.1"}, "8104:80")}, flags="-d")
    node1.skep("stack rollback -d door")
    assert (published(), node1.get("/services/door_web")["Spec"]["Labels"]["skep.publish.allow"]) == ([8104], "192.0.2.1")
    node1.skep("stack rm door")

    node1.docker("network create -d overlay old")
    guarded = f"{IDLE} --network old --name old -l skep.https=old.test -l traefik.http.middlewares.auth.basicauth.users=ann"
    node1.docker(f"{guarded} {BUSYBOX}", fails="Traefik's password .* doesn't protect the names of old")
    node1.docker(f"{guarded} -l skep.https.users=none {BUSYBOX}")


def test_the_role_deploy_gets_no_path_of_a_site_that_it_may_not_change(tmp_path):
    def as_bob(command, **options):
        return run(*FROM_OUTSIDE, "env", f"HOME={tmp_path}", SKEP, *shlex.split(command), **options)

    node1.skep("https setup --private-domain test")
    node1.skep(f"user add bob --role deploy -o {tmp_path}/bob.tar")
    as_bob(f"context import bob {tmp_path}/bob.tar")
    eventually(lambda: as_bob("--context bob node ls"))
    node1.docker("network create -d overlay bank")
    in_bank = f"{IDLE} --network bank -l com.docker.stack.namespace=bank"
    node1.skep(f"{in_bank} --name bank_web -l skep.https=bank.test --mount type=bind,src=/etc,dst=/host {BUSYBOX}")
    refusal = "bank.test/login is a part of the site of bank_web: .*needs the role admin"
    as_bob(f"--context bob {in_bank} --name fake -l skep.https=bank.test/login {BUSYBOX}", fails=refusal)
    as_bob(f"--context bob {in_bank} --name fake -l skep.https=other.test {BUSYBOX}")
    as_bob("--context bob service update -d --label-add skep.https=bank.test/login fake", fails=refusal)
    node1.skep("service update -d --label-add skep.https=bank.test/login fake")
    as_bob("--context bob service update -d --label-add note=changed fake")


def test_a_read_only_socket_only_reads():
    def ask(container, request, body="{}"):
        """busybox has no client for Unix sockets, so curl joins the container's cgroups, and uses the socket that it has mounted."""
        pid = node1.inspect(container)["State"]["Pid"]
        method, path = request.split()
        return node1.shell(f"""for folder in $(find /sys/fs/cgroup -type d -name '*{container}'); do echo $$ >$folder/cgroup.procs; done
            cd /proc/{pid}/root; curl -sS -w ' %{{http_code}}' --unix-socket docker.sock -X {method} -d '{body}' 'http://skep{path}'""")

    bind = "/var/run/docker.sock:/docker.sock"
    labelled = service(on=node1, volumes=[f"{bind}:ro"])
    labelled["deploy"]["labels"] = {"skep.api": "read"}
    services = {"helper": service(on=node1, volumes=[f"{bind}:ro"]), "labelled": labelled,
                "app": service(on=node1, environment={"VIRTUAL_HOST": "app.test"})}
    deploy("sock", services)
    alone = node1.docker(f"run -d --name alone -v {bind}:ro {BUSYBOX} sleep 1d")
    helper, app = node1.container("sock_helper"), node1.container("sock_app")
    create = "POST /configs/create", '{"Name": "written", "Data": "eA=="}'
    for container in helper, alone:
        assert ask(container, *create) == Matching("remove `:ro` from that mount.*\\s403$")
        assert "VIRTUAL_HOST=app.test" in ask(container, f"GET /containers/{app}/json")
    for request in f"POST /containers/{app}/exec", f"POST /containers/{app}/attach", f"GET /containers/{app}/archive?path=/", "GET /swarm/unlockkey":
        assert ask(helper, request).endswith(" 403"), request
    for path in "/services", "/tasks", "/networks", "/containers/json", f"/containers/{app}/logs?stdout=1", "/events?since=1&until=2", "/swarm":
        assert ask(helper, f"GET {path}") == Matching(r"\A(?![\s\S]*SWMTKN)[\s\S]*\b200\Z"), path
    assert "app.test" not in ask(node1.container("sock_labelled"), f"GET /containers/{app}/json")
    status = node1.skep("status --all", check=False)
    assert "sock_helper was refused POST /configs/create" in status and f"alone on {node1.name} was refused" in status

    node1.docker("rm -f alone")
    deploy("sock", services | {"helper": service(on=node1, volumes=[bind])})
    assert "was refused" not in node1.skep("status --all", check=False)
    assert ask(node1.container("sock_helper"), *create).endswith(" 201")
    node1.skep("stack rm sock")


@pytest.fixture
def slow_to_stop():
    """The keys of a service that ignores its stop signal. Its containers are killed after the test."""
    yield {"stop_signal": "WINCH", "stop_grace_period": "5m", "labels": {"slow": "yes"}}
    for node in node1, node2:
        for container in node.docker("ps -q --no-trunc -f label=slow").split():
            node.run("ctr -n k8s.io tasks kill -s KILL", container)


def test_a_removed_service_finishes_its_open_requests(slow_to_stop):
    def web(name, port, **keys):
        made = service(image=HTTPD, ports=[f"{port}:80"], command="sh -c 'echo served >/page; exec httpd -f -h /'", **keys)
        made["deploy"]["labels"] = {"skep.https": f"{name}.test:80"}
        return made

    def connect(namespace, *address):
        """Sends all of a request but its last line."""
        client = socket_in(namespace)
        client.connect(address)
        client.sendall(b"GET /page HTTP/1.0\r\n")
        return client

    sites = Sites()
    deploy("stays", {"web": web("stays", 8108)})
    deploy("goes", {"web": web("goes", 8107, **slow_to_stop), "client": service(on=node1, **slow_to_stop)})
    sites.wait_for("goes.test", "/page")
    [server], [client] = converged("goes_web"), converged("goes_client")
    clients = [connect(OUTSIDE, node.address, 8107) for node in (node1, node2)]
    clients.append(connect(client.namespace, virtual_ip("goes_web", "goes_default"), 80))
    # The proxy passes a request on only when it has the whole head, so this one waits for its body.
    server.shell("mkdir /cgi-bin; printf '#!/bin/sh\\ntouch /asked; read x; echo; echo served\\n' >/cgi-bin/slow; chmod +x /cgi-bin/slow")
    visitor = sites.connect("goes.test").sock
    visitor.sendall(b"POST /cgi-bin/slow HTTP/1.1\r\nHost: goes.test\r\nConnection: close\r\nContent-Length: 2\r\n\r\n")
    eventually(lambda: server.shell("ls /asked"), "/asked")

    node1.skep("stack rm -d goes")
    for node in node1, node2:
        eventually(lambda: get(node.address, 8107, "/page"), "ConnectionRefusedError")
    proxy = node1.inspect(node1.container(PROXY))["State"]["Pid"]
    eventually(lambda: "goes.test" not in node1.shell(f"cd /proc/{proxy}/root; cat run/secrets/haproxy.cfg"))
    for one in *clients, visitor:
        one.settimeout(30)
        one.sendall(b"\r\n")
        assert b"served" in b"".join(iter(lambda: one.recv(4096), b""))
        one.close()
    # The port is free for another service, although the old task is still there.
    node1.skep("service update -d --publish-add 8107:80 stays_web")
    for node in node1, node2:
        eventually(lambda: get(node.address, 8107, "/page"), "served")
    eventually(lambda: node1.skep("net check"))
    node1.skep("stack rm -d stays")


def test_a_fixed_address_on_an_overlay_is_refused():
    fixed = {"dns": service(networks={"default": {"ipv4_address": "10.0.9.53"}})}
    refusal = "fixed_dns can't answer at 10.0.9.53.*use the service's name"
    deploy("fixed", fixed, fails=refusal)
    assert "fixed" not in node1.skep("network ls")
    # To a service that runs, as after an upgrade, it does nothing.
    deploy("fixed", {"dns": service()})
    [task] = node1.running("fixed_dns")
    assert deploy("fixed", fixed) == Matching(refusal)
    assert [one["ID"] for one in node1.running("fixed_dns")] == [task["ID"]]


@pytest.mark.parametrize("chosen", [pytest.param("^((service|stack) (ps|inspect|export)|ps|inspect|status)$", id="some"),
                                    pytest.param("", id="all", marks=pytest.mark.endurance)])
def test_a_password_of_the_environment_reaches_no_reader_and_no_log(chosen, tmp_path):
    old, new = (f"marker{secrets.token_hex(6)}" for _ in range(2))
    read_socket = f"/proc/{node1.pid()}/root{node1.folder}/run/api/read.sock"

    def services(password):
        def spread(test):
            return service(on=node1, environment={"DB_PASSWORD": password}, command=["sh", "-c", f"sleep 1d; : {password}"],
                           healthcheck={"test": f"echo {password}; {test}", "interval": "200ms", "retries": 1})
        return {"well": spread("true"), "sick": spread("false") | {"labels": {"skep.startup": "swarm"}},
                "typo": spread("true") | {"command": [f"serve --password {password}"]}}

    with Webhooks() as hooks:
        node1.skep("notify delay 1s")
        node1.skep(f"notify add {hooks.url}/json")
        shown = {"deploy": deploy("leak", services(old), flags="--no-rollback --timeout 3s", fails="")}
        eventually(lambda: json.dumps(hooks.messages()), Matching("(?=.*leak_sick)(?=.*leak_typo)"))
        shown["notifications"] = json.dumps(hooks.messages())
        node1.skep("notify rm json")
    [task] = eventually(lambda: node1.running("leak_well"))
    container = task["Status"]["ContainerStatus"]["ContainerID"]
    node1.exec(container, f": {old}")
    shown["status"] = eventually(lambda: re.search("(?s)(?=.*the check is)(?=.*serve --password).*", node1.skep("status --all", check=False)))[0]
    shown["dry run"] = deploy("leak", services(new), flags="--dry-run")
    assert "Env: + DB_PASSWORD=*** (new)" in shown["dry run"]

    names = {"containers": container, "services": "leak_well", "tasks": task["ID"], "stacks": "leak", "nodes": node1.name}
    paths = [re.sub(r"{.*?}", names.get(route.removeprefix("GET:").removeprefix("/skep/v1").split("/")[1], "none"), route[4:])
             for route in run(BIN / "list_routes").split() if route.startswith("GET:")]

    def read(path):
        return run("curl", "-s", "--noproxy", "*", "--max-time", 2 if path.endswith("/watch") else 60, "--unix-socket", read_socket,
                   f"http://skep{path}?all=1&since=1&until={time.time() + 1:.0f}&stdout=1&stream=0", check=False, errors="replace")

    # Each command, with an object if it takes one. Aliases are left out, `wait`, and those that act only on this computer.
    objects = {"service": "leak_typo", "stack": "leak", "node": node1.name, "container": container}
    commands = [f"service {verb} leak_{name}" for verb in ("inspect --pretty", "ps --no-trunc") for name in ("well", "sick")]
    for name, flags in re.findall(r"^command skep ([^:]+):(.*)", (TREE / "tests/unit/compatibility/names.txt").read_text(), re.M):
        if re.search("^(context|import|machine|ui|plugin (new|run|test))|(list|remove| up|down|wait)$", name) or not re.search(chosen, name):
            continue
        is_list = re.search("(ls|^ps|container ps|images|status|stats|info|version)$", name)
        one = "" if is_list else objects.get(name.split()[0], "" if " " in name else container)
        one = "--since 1h --until 0s" if name == "events" else one
        commands.append(" ".join([name, *re.findall(r"--no-trunc|--no-stream|--detach|--all(?![-a-z])", flags), one]))

    def as_reader(command):
        return run(SKEP, "-H", f"unix://{read_socket}", *command.split(), check=False, stderr=STDOUT, input="",
                   errors="replace", cwd=tmp_path, start_new_session=True)

    with ThreadPoolExecutor(8) as threads:
        shown |= zip(paths, threads.map(read, paths))
    shown |= zip(commands, map(as_reader, commands))
    assert shown["service ps --no-trunc leak_typo"] == Matching("serve --password")

    # What an administrator's changes print ends up in the log of a CI job.
    shown["change"] = deploy("leak", services(new), flags="--timeout 3s", fails="")
    for command in ("stack history leak", "stack rollback -d leak", "stack ps --no-trunc leak", "events --since 1h --until 0s",
                    f"service update -d --env-add DB_PASSWORD={new} leak_well", "service rollback -d leak_well"):
        shown[command] = node1.skep(command, check=False, stderr=STDOUT)
    shown["log"] = node1.log.read_text(errors="replace")
    assert shown["log"] == Matching(r"\[audit\].*\*\*\*")
    for path in "/services", "/tasks", "/containers/json", f"/containers/{container}/json", f"/containers/{container}/top", "/events":
        assert "***" in shown[path], path
    assert [where for where, text in shown.items() if old in text or new in text] == []
    assert Matching(f"{old}|{new}") == node1.docker("service inspect leak_well")
    node1.skep("stack rm -d leak")


def test_a_machine_whose_route_overlaps_a_network_is_refused():
    node2.skep("swarm leave")
    node1.skep("node rm --force", node2.name)
    node1.docker("network create -d overlay --subnet 172.29.5.0/24 office")
    node2.run("ip route add 172.29.0.0/16 dev eth0")
    node2.join(node1, fails="route to 172.29.0.0/16 overlaps the network office .*remove the route")
    assert len(node1.get("/nodes")) == 1
    node2.run("ip route del 172.29.0.0/16")
    node2.join(node1)


@needs(*WIREGUARD)
def test_public_addresses_carry_no_clear_text():
    """The address is only named, and the playground has no route to it."""
    def leave():
        node2.skep("swarm leave --force")
        node1.skep("node rm --force", node2.name, check=False)

    def join(client, **options):
        return client(f"swarm join --token {node1.skep('swarm join-token -q worker')} --advertise-addr 198.51.100.2 {node1.address}", **options)

    leave()
    for client in node2.skep, node2.docker:
        join(client, fails="198.51.100.2 is a public address.*skep swarm update --encrypt-networks")
    assert len(node1.get("/nodes")) == 1
    node1.skep("swarm update --encrypt-networks=false")
    join(node2.skep)
    leave()

    init = "swarm init --advertise-addr 198.51.100.2"
    if not IN_KERNEL:
        node2.docker(init, fails="is a public address, and this node can't encrypt.*--encrypt-networks=false")
    offer_wireguard(2)
    node2.docker(init)
    assert node2.get("/swarm")["Spec"]["EncryptionConfig"]["EncryptNetworks"]
