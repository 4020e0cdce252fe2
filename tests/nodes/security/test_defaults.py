"""Ordinary files and default settings lose no data, and open no door.

SPDX-License-Identifier: Apache-2.0
"""
import json
import shlex
from subprocess import STDOUT

import pytest

from backups import Repository, back_up
from encrypted import IN_KERNEL, WIREGUARD, offer_wireguard
from harness import BUSYBOX, DOCKER, FROM_OUTSIDE, HTTPD, SKEP, Matching, eventually, needs, node1, node2, run
from sites import PROXY, Sites
from traffic import OUTSIDE, converged, get, socket_in, virtual_ip

pytestmark = pytest.mark.cluster(2)
IDLE = "service create -d --no-resolve-image --replicas 0"
BOTH_CLIENTS = pytest.mark.parametrize("client", ["skep", pytest.param("docker", marks=pytest.mark.endurance)])


def service(on=node2, **keys):
    rules = {"placement": {"constraints": [f"node.hostname=={on.name}"]}, "update_config": {"monitor": "100ms"}}
    return {"image": BUSYBOX, "command": "sleep 1d", "stop_signal": "KILL", "deploy": rules} | keys


def deploy(stack, services, volumes=None, flags="", client="skep", **options):
    file = json.dumps({"version": "3.8", "services": services, "volumes": volumes or {}})
    return getattr(node1, client)(f"stack deploy {flags} -c -", stack, input=file, stderr=STDOUT, **options)


def in_task(name, script):
    """Waits for the service's only task, and runs the script in it."""
    [task] = eventually(lambda: node1.running(name))
    return node1.exec(task["Status"]["ContainerStatus"]["ContainerID"], script)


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


@pytest.mark.endurance
@BOTH_CLIENTS
def test_a_second_service_sees_the_files_of_the_first(client):
    create = f"service create -d --no-resolve-image --stop-signal KILL --mount src=both_{client},dst=/v --name"
    getattr(node1, client)(f"{create} first_{client} {BUSYBOX} sleep 1d")
    in_task(f"first_{client}", "touch /v/rows")
    # Spreading alone would send one of these to the other node.
    for name in f"second_{client}", f"third_{client}", f"fourth_{client}":
        getattr(node1, client)(f"{create} {name} {BUSYBOX} sleep 1d")
        assert in_task(name, "ls /v") == "rows"


@pytest.mark.endurance
@BOTH_CLIENTS
def test_no_prune_takes_the_data_of_a_stopped_stack(client):
    stack = f"paused{client}"
    deploy(stack, {"db": service(volumes=["data:/v"])}, {"data": None}, client=client)
    in_task(f"{stack}_db", "touch /v/rows")
    node1.skep("stack stop", stack)
    eventually(lambda: node2.docker(f"ps -aq -f name={stack}_db"), "")
    getattr(node2, client)("volume prune -af")
    node1.skep("stack start", stack)
    assert in_task(f"{stack}_db", "ls /v") == "rows"


def test_an_external_volume_must_exist():
    node2.docker("volume create by_hand")
    services = {"db": service(volumes=["data:/v"])}
    for flags, client in ("--dry-run", "skep"), ("", "skep"), ("-d", "docker"):
        deploy("typo", services, {"data": {"external": True, "name": "by_hnad"}}, flags, client, fails="by_hnad is external, but no node")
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
    deploy("disk", services, on("new"), client="docker", fails=refusal)
    node1.docker("service update -d --mount-add src=disk_data,dst=/v,volume-opt=device=/new disk_db", fails=refusal)
    deploy("disk", services, on("old"))
    node1.skep("stack rm disk")
    deploy("disk", services, on("new"), fails=refusal)
    eventually(lambda: node1.skep(f"--node {node2.name} volume rm disk_data"))
    deploy("disk", services, on("new"))
    node1.exec("disk_db.1", "touch /v/rows")
    assert node2.run(f"ls {node2.folder}/new") == "rows"


@BOTH_CLIENTS
def test_only_its_own_exit_ends_a_service_without_restarts(client):
    # The program's exit may kill one probe.
    check, name = {"test": "test ! -e /sick", "interval": "200ms", "retries": 3}, f"once{client}_app"
    app = service(restart="no", healthcheck=check, command="sh -c 'until test -e /end; do sleep 0.1; done'")
    if client == "docker":  # which ignores `restart`
        app["deploy"]["restart_policy"] = {"condition": "none"}
    deploy(f"once{client}", {"app": app}, client=client)

    def successor(task):
        return eventually(lambda: [one for one in node1.running(name) if one["ID"] != task["ID"]])[0]

    [first] = eventually(lambda: node1.running(name))
    node1.exec(f"{name}.1", "touch /sick", check=False)
    second = successor(first)
    node1.docker("node update --availability drain", node2.name)
    eventually(lambda: node1.running(name), [])
    node1.docker("node update --availability active", node2.name)
    third = successor(second)
    node1.exec(f"{name}.1", "touch /end", check=False)
    eventually(lambda: node1.get(f"/tasks/{third['ID']}")["DesiredState"], "shutdown")
    assert {task["DesiredState"] for task in node1.tasks(name)} <= {"shutdown"}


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
    node1.skep("secret create users -", input="ann:$2y$05$" + "a" * 53)
    guarded = f"{IDLE} --network old --name old -l skep.https=old.test -l traefik.http.middlewares.auth.basicauth.users=ann"
    for client in node1.skep, node1.docker:
        client(f"{guarded} {BUSYBOX}", fails="Traefik's password .* doesn't protect the names of old")
        client(f"{IDLE} --network old --name new -l skep.https=new.test:80 --secret users -l skep.https.users=users -p 8104:80 {BUSYBOX}", fails=refusal)
    node1.docker(f"{guarded} -l skep.https.users=none {BUSYBOX}")


def test_the_role_deploy_gets_no_path_of_a_site_that_it_may_not_change(tmp_path):
    def as_bob(command, client=SKEP, **options):
        return run(*FROM_OUTSIDE, "env", f"HOME={tmp_path}", client, *shlex.split(command), **options)

    node1.skep("https setup --private-domain test")
    node1.skep(f"user add bob --role deploy -o {tmp_path}/bob.tar")
    as_bob(f"context import bob {tmp_path}/bob.tar")
    eventually(lambda: as_bob("--context bob node ls"))
    node1.docker("network create -d overlay bank")
    in_bank = f"{IDLE} --network bank -l com.docker.stack.namespace=bank"
    node1.skep(f"{in_bank} --name bank_web -l skep.https=bank.test --mount type=bind,src=/etc,dst=/host {BUSYBOX}")
    refusal = "bank.test/login is a part of the site of bank_web: .*needs the role admin"
    for client in SKEP, DOCKER:
        as_bob(f"--context bob {in_bank} --name fake -l skep.https=bank.test/login {BUSYBOX}", client, fails=refusal)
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
    # The proxy passes a request on only when it has the whole head and any small body, so this one waits for the end of a large one.
    server.shell("mkdir /cgi-bin; printf '#!/bin/sh\\ntouch /asked; read x; echo; echo served\\n' >/cgi-bin/slow; chmod +x /cgi-bin/slow")
    visitor = sites.connect("goes.test").sock
    visitor.sendall(b"POST /cgi-bin/slow HTTP/1.1\r\nHost: goes.test\r\nConnection: close\r\nContent-Length: 20002\r\n\r\n" + b"x" * 20000)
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


@pytest.mark.endurance
@needs("restic")
def test_a_backup_saves_a_database_without_a_label(tmp_path):
    node1.docker("service rm", *node1.docker("service ls -q").split(), check=False)
    repository = Repository(tmp_path / "repository").init()
    for client in "skep", "docker":
        deploy(f"saved{client}", {"db": service(volumes=["data:/v"])}, {"data": None}, client=client)
        in_task(f"saved{client}_db", "echo rows >/v/file")
    back_up()
    assert repository.texts("savedskep_data") == repository.texts("saveddocker_data") == ["rows"]
    node1.skep("backup off")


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
