"""What a key for some stacks reaches. Beside its stack `shop` runs another, in which every name and byte says "vault".

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import http.client
import json
import os
import re
import shutil
import ssl
import threading
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from subprocess import STDOUT

import pytest

from harness import BIN, BUSYBOX, FROM_OUTSIDE, HTTPD, SKEP, Matching, background, container_id, eventually, node1, node2, node3, run
from traffic import OUTSIDE, inside

pytestmark = pytest.mark.cluster(2)
WORK = node1.folder / "keys"
THREADS = ThreadPoolExecutor(10)

# Every route of the API must be in one of these two lists.
OPEN = """
GET:/volumes GET:/_ping GET:/version GET:/info GET:/nodes GET:/nodes/{id} GET:/services GET:/services/{id} POST:/services/{id}/update
DELETE:/services/{id} GET:/tasks GET:/tasks/{id} GET:/containers/{id}/json GET:/containers/{id}/logs POST:/containers/{id}/wait
GET:/services/{id}/logs GET:/tasks/{id}/logs GET:/containers/{id}/stats GET:/containers/{id}/top GET:/skep/v1/stats
GET:/skep/v1/stats/history GET:/skep/v1/watch GET:/skep/v1/status POST:/containers/{id}/exec POST:/exec/{id}/start
POST:/exec/{id}/resize GET:/exec/{id}/json POST:/containers/{id}/attach POST:/containers/{id}/resize GET:/containers/{id}/archive
PUT:/containers/{id}/archive GET:/distribution/{name...}/json GET:/events GET:/networks GET:/networks/{id} DELETE:/networks/{id}
GET:/configs GET:/configs/{id} DELETE:/configs/{id} GET:/secrets GET:/secrets/{id} DELETE:/secrets/{id} GET:/volumes/{name...}
GET:/skep/v1/images POST:/skep/v1/images/{name...} GET:/skep/v1/blobs POST:/skep/v1/blobs/{digest}
POST:/skep/v1/volumes/{name}/refill POST:/skep/v1/volumes/{name}/conflicts POST:/skep/v1/volume-leases
POST:/skep/v1/volume-leases/{id}/keep GET:/skep/v1/volume-leases/{id} DELETE:/skep/v1/volume-leases/{id} GET:/skep/v1/volume-nodes
POST:/skep/v1/ui/links POST:/skep/v1/ui/connections POST:/skep/v1/ui/logout POST:/skep/v1/ui/tickets
GET:/skep/v1/placement-groups POST:/skep/v1/services/{id}/promote POST:/skep/v1/services/{id}/rebalance
POST:/skep/v1/services/{id}/run POST:/skep/v1/stacks/{name}/deploy POST:/skep/v1/stacks/{name}/rollback
POST:/skep/v1/stacks/{name}/stop POST:/skep/v1/stacks/{name}/start GET:/skep/v1/stacks/{name}/history
DELETE:/skep/v1/stacks/{name}/volumes POST:/skep/v1/compose GET:/skep/v1/volume-records GET:/skep/v1/https
POST:/skep/v1/services/{id}/one-off GET:/skep/v1/standbys GET:/skep/v1/progress POST:/skep/v1/stacks/{name}/backup
GET:/skep/v1/load GET:/skep/v1/task-logs GET:/skep/v1/blobs/{digest}
""".split()
CLOSED = """
GET:/skep/v1/proof POST:/swarm/init POST:/swarm/join POST:/swarm/leave GET:/swarm POST:/swarm/update GET:/swarm/unlockkey
POST:/swarm/unlock POST:/nodes/{id}/update DELETE:/nodes/{id} POST:/services/create GET:/containers/json GET:/skep/v1/logs
GET:/skep/v1/stats/node GET:/skep/v1/stats/history/node GET:/skep/v1/timeline/node
GET:/skep/v1/status/node GET:/images/json POST:/images/create
GET:/images/{name...}/json DELETE:/images/{name...} POST:/auth POST:/networks/create POST:/networks/prune
POST:/networks/{id}/connect POST:/networks/{id}/disconnect POST:/configs/create POST:/configs/{id}/update POST:/secrets/create
POST:/secrets/{id}/update POST:/skep/v1/net/check POST:/skep/v1/net/audit POST:/skep/v1/session/renew POST:/skep/v1/net/trace
PUT:/volumes/{name} POST:/skep/v1/volumes/{name}/release POST:/skep/v1/volumes/{name}/snapshots/{snapshot}
DELETE:/skep/v1/volumes/{name}/snapshots/{snapshot} POST:/volumes/create POST:/volumes/prune DELETE:/volumes/{name...}
POST:/skep/v1/snapshot/save POST:/skep/v1/snapshot/restore GET:/skep/v1/plugins POST:/skep/v1/plugins/reload
GET:/skep/v1/plugins/{name} POST:/skep/v1/plugins/{name}/reload POST:/skep/v1/plugins/{name}/log-level GET:/plugins
GET:/skep/v1/load/node GET:/skep/v1/survival
GET:/skep/v1/drivers GET:/skep/v1/plugins/{name}/logs GET:/skep/v1/installed-plugins/{name} PUT:/skep/v1/installed-plugins/{name}
DELETE:/skep/v1/installed-plugins/{name} POST:/skep/v1/installed-plugins/{name}/resume POST:/skep/v1/installed-plugins/{name}/rollback
GET:/plugins/{name...}/json GET:/skep/v1/users POST:/skep/v1/users/{name} POST:/skep/v1/users/{name}/grant
POST:/skep/v1/users/{name}/revoke DELETE:/skep/v1/users/{name} POST:/containers/create POST:/containers/prune
POST:/containers/{id}/start POST:/containers/{id}/restart POST:/containers/{id}/stop POST:/containers/{id}/kill
POST:/containers/{id}/pause POST:/containers/{id}/unpause POST:/containers/{id}/rename POST:/containers/{id}/update
DELETE:/containers/{id} DELETE:/skep/v1/images/{name...} POST:/images/load GET:/images/get GET:/images/{name...}/get
POST:/images/{name...}/tag POST:/images/{name...}/push GET:/system/df POST:/images/prune POST:/build/prune
POST:/skep/v1/volumes/{name}/backup POST:/skep/v1/volumes/{name}/measure POST:/skep/v1/volumes/{name}/restore
POST:/skep/v1/volumes/{name}/check POST:/skep/v1/volume-orders/{action} POST:/skep/v1/volume-operations
GET:/skep/v1/volume-search GET:/skep/v1/volume-operations GET:/skep/v1/volume-operations/{id} DELETE:/skep/v1/volume-operations/{id}
DELETE:/skep/v1/ui GET:/metrics GET:/metrics/cadvisor DELETE:/skep/v1/volume-records POST:/skep/v1/volume-records POST:/skep/v1/volume-nodes
POST:/skep/v1/https/settings POST:/skep/v1/https/rotate POST:/skep/v1/https/certificates DELETE:/skep/v1/https/certificates/{name}
POST:/skep/v1/https/certificates/{name}/renew GET:/skep/v1/backups DELETE:/skep/v1/backups GET:/skep/v1/backups/volumes
POST:/skep/v1/backups/jobs GET:/skep/v1/backups/plan POST:/skep/v1/backups/merge GET:/skep/v1/backups/restores
POST:/skep/v1/backups/restores POST:/skep/v1/backups/capture GET:/skep/v1/backups/room GET:/skep/v1/notifications PUT:/skep/v1/notifications
POST:/skep/v1/notifications POST:/skep/v1/notifications/{name}/test DELETE:/skep/v1/notifications/{name}
POST:/skep/v1/standbys/{id}/move POST:/skep/v1/standbys/{id}/promote POST:/skep/v1/standby-node/{action}
GET:/skep/v1/addresses POST:/skep/v1/addresses DELETE:/skep/v1/addresses/{name} POST:/skep/v1/addresses/{name}/move
POST:/skep/v1/addresses-spare POST:/skep/v1/address-order POST:/skep/v1/fence-order POST:/skep/v1/fences-lift
GET:/skep/v1/https/traffic POST:/skep/v1/image-check GET:/skep/v1/net/reach DELETE:/skep/v1/standbys/{id}/promotion
GET:/containers/{id}/attach/ws GET:/containers/{id}/changes GET:/containers/{id}/export POST:/containers/{id}/checkpoints
GET:/containers/{id}/checkpoints POST:/build POST:/build/cancel POST:/commit POST:/session POST:/grpc GET:/images/search
GET:/images/{name...}/history GET:/plugins/privileges POST:/plugins/{name...} DELETE:/plugins/{name...}
""".split()


def stack_file(word, **more):
    """A service with an object of each kind. Each object contains `word`."""
    service = {"image": BUSYBOX, "command": ["sh", "-c", f"echo {word} >/data/file; echo {word}; exec sleep 1d"], "stop_signal": "KILL",
               "environment": {"PASSWORD": word}, "secrets": ["key"], "configs": ["text"], "volumes": ["data:/data"],
               "deploy": {"placement": {"constraints": ["node.role==worker"]}, "update_config": {"monitor": "100ms"}}} | more
    return {"services": {"app": service}, "volumes": {"data": None}, "secrets": {"key": {"environment": "WORD"}},
            "configs": {"text": {"content": word}}}


def ci(command, *arguments, user="ci", **options):
    return run(*FROM_OUTSIDE, "env", f"HOME={WORK}", "WORD=shop", SKEP, "--context", user, *command.split(), *arguments, cwd=WORK,
               **{"stderr": STDOUT} | options)


def deploy(file, stack="shop", flags="", **options):
    return ci(f"stack deploy {flags} -c - {stack}", input=json.dumps(file), **options)


def deploy_as_admin(stack, file, flags="", **options):
    return node1.pipeline(f"cd {WORK}; WORD={stack} skep stack deploy {flags} -c - {stack}", input=json.dumps(file), **options)


def add_user(name, options):
    node1.skep(f"user add {name} {options} -o {WORK}/{name}.tar")
    run("env", f"HOME={WORK}", SKEP, "context", "import", name, WORK / f"{name}.tar")
    (WORK / name).mkdir()
    run("tar", "-C", WORK / name, "--strip-components", 2, "-xf", WORK / f"{name}.tar", "tls/docker")


def references(stack):
    """The names and ids of the stack's objects, for each kind of route."""
    service, (task,) = node1.get(f"/services/{stack}_app"), node1.running(f"{stack}_app")
    files = {kind: next(one for one in node1.get(f"/{kind}") if one["Spec"]["Name"].startswith(stack)) for kind in ("secrets", "configs")}
    container = container_id(task["ID"])
    return {kind: [one["ID"], one["Spec"]["Name"]] for kind, one in files.items()} | {
        "services": [service["ID"], f"{stack}_app"], "tasks": [task["ID"]], "stacks": [stack], "volumes": [f"{stack}_data"],
        "containers": [container, task["ID"], f"{stack}_app.1", f"{stack}_app"],
        "networks": [node1.get(f"/networks/{stack}_default")["Id"], f"{stack}_default"],
        "exec": [node1.post(f"/containers/{container}/exec", {"Cmd": ["echo", stack], "AttachStdout": True})["Id"]]}


@pytest.fixture(scope="module")
def vault():
    """Deploys both stacks, and returns the references of the other one."""
    WORK.mkdir()
    node1.skep("https setup --private-domain test")
    node1.pipeline(f"skep pull {BUSYBOX}; docker tag {BUSYBOX} vault-image; skep image push --from manager vault-image")
    file = stack_file("vault", image="vault-image", ports=["8080:80"], labels={"skep.group": "vault_group"})
    file["services"]["site"] = {"image": HTTPD, "stop_signal": "KILL", "labels": {"skep.https": "vault.test:80", "skep.group": "vault_group"}}
    deploy_as_admin("vault", file)
    node1.skep(f"service create -d --name vault_crash --constraint node.labels.no==such {BUSYBOX} vault")
    standalone = node1.docker(f"run -d --name vault-alone --stop-signal KILL {BUSYBOX} sleep 1d").split()[-1]
    add_user("ci", "--role deploy --stack shop --stack 'shop-pr-*' --https '*.test'")
    deploy(stack_file("shop"))
    found = references("vault")
    found["containers"] += [standalone, "vault-alone"]
    return found | {"images": ["vault-image"], "distribution": ["vault-image"]}


class Key(threading.local):
    """Sends requests with a user's key, on one connection for each thread. Of a stream, it returns what comes at once."""

    def __init__(self, user):
        tls = ssl.create_default_context(cafile=WORK / user / "ca.pem")
        tls.load_cert_chain(WORK / user / "cert.pem", WORK / user / "key.pem")
        self.link = http.client.HTTPSConnection(node1.address, 2376, context=tls)

    def ask(self, method, path, body=b"{}"):
        with inside(OUTSIDE):
            self.link.request(method, path, None if method == "GET" else body, {"Content-Type": "application/json"})
        socket = self.link.sock
        socket.settimeout(1 if "/wait" in path else 30)
        status, text = 200, b""
        with contextlib.suppress(TimeoutError):
            answer = self.link.getresponse()
            status = answer.status
            if answer.length is not None:
                return status, answer.read().decode(errors="replace")
            socket.settimeout(0.5)
            while piece := answer.read1():
                text += piece
        self.link.close()
        return status, text.decode(errors="replace")

    def ask_all(self, method, paths):
        """Asks side by side, because each stream is waited for."""
        return list(THREADS.map(lambda path: self.ask(method, path), paths))


def fill(pattern, found):
    """The paths of a route for the references of its kind, also by the start of an id and on a named node."""
    if "{" not in pattern:
        return [(pattern, "")]
    kind = pattern.removeprefix("/skep/v1").split("/")[1]
    names = found.get(kind, ["no-such-thing"])
    return [(prefix + re.sub(r"{.*?}", name, pattern), name) for name in names + [one[:10] for one in names if len(one) > 24]
            for prefix in ["", *[f"/skep/v1/nodes/{node2}/engine"] * (kind in ("containers", "exec", "volumes"))]]


def test_no_route_tells_anything_of_another_stack(vault):
    assert sorted(run(BIN / "list_routes").split()) == sorted(OPEN + CLOSED), "list each new route, and check what it shows"
    key, own = Key("ci"), references("shop")
    hidden = re.compile("|".join(["vault", "dmF1bHQ", *(name[:10] for names in vault.values() for name in names)]))  # also in base64
    before = node1.get("/services/vault_app")["Version"], node1.running("vault_app")[0]["ID"]
    filters = urllib.parse.quote(json.dumps({"label": ["com.docker.stack.namespace=vault"]}))
    query = f"?stdout=1&stderr=1&logs=1&stream=0&since=1&all=1&status=1&verbose=1&path=/data/file&version={before[0]['Index']}"
    selectors = "", f"&filters={filters}", "&stack=vault", "&service=vault_app", "&volume=vault_data", f"&node={node2}"
    for route in CLOSED:
        method, pattern = route.split(":")
        for path, _ in fill(pattern, own) + fill(f"/skep/v1/nodes/{node2}/engine{pattern}", {}):
            assert key.ask(method, path)[0] == 403, route

    # A request for a hidden object gets the same answer as one for an object that doesn't exist.
    for route in OPEN:
        method, pattern = route.split(":")
        for path, name in fill(pattern, vault) if "{" in pattern else []:
            decoy = name.replace("vault", "fault") if "vault" in name else name[:6] + "0000" + name[10:]
            status, text = key.ask(method, path + query)
            assert (status, text.replace(name, decoy)) == key.ask(method, path.replace(name, decoy) + query), route
            assert not hidden.search(text.replace(name, "")), route
        for more, (_, text) in zip(selectors, key.ask_all(method, [pattern + query + one for one in selectors if "{" not in pattern])):
            assert not hidden.search(text.replace(more.partition("=")[2] or "\0", "") if '"message"' in text else text), route + more

    # These two take their object from the query.
    assert [key.ask("GET", f"/skep/v1/task-logs?stdout=1&origin=names&of={name}_app")[0] for name in ("shop", "vault")] == [200, 404]
    image = next(one for one in node1.get("/skep/v1/images") if "vault-image" in one["Name"])
    document = f"/skep/v1/blobs/{image['Manifests'][0]}?image={image['Digest']}&stack="
    assert "layers" in node1.get(document)
    assert [key.ask("GET", document + stack)[0] for stack in ("shop", "vault")] == [404, 403]

    # What it may see works, and has nothing of the other stack either. Routes that remove come last.
    for route in sorted(OPEN, key=lambda one: (not one.startswith("GET"), one.startswith("DELETE") or "stop" in one)):
        method, pattern = route.split(":")
        answers = key.ask_all(method, [path + query for path, _ in fill(pattern, own | {"nodes": [node2.name]})])
        assert not hidden.search(str(answers)), route
        if method == "GET" and not re.search("distribution|leases|folder|history$|blobs/|task-logs", route):
            assert answers[0][0] == 200 or answers[1][0] == 200, (route, answers)
    assert (node1.get("/services/vault_app")["Version"], node1.running("vault_app")[0]["ID"]) == before
    assert node1.exec("vault_app.1", "cat /data/file") == "vault"
    ci("stack rm shop")
    deploy(stack_file("shop"))


def test_no_stream_tells_anything_of_another_stack(vault):
    streams = {"events": "/events?since=1", "watch": "/skep/v1/watch", "logs": "/services/shop_app/logs?follow=1&stdout=1"}
    with contextlib.ExitStack() as stack:
        for name, path in streams.items():
            stack.enter_context(background(*FROM_OUTSIDE, "curl", "-sNk", "--noproxy", "*", "--cert", WORK / "ci/cert.pem", "--key", WORK / "ci/key.pem",
                                           f"https://{node1.address}:2376{path}", output=WORK / name))
            eventually(lambda: b"shop" in (WORK / name).read_bytes())
        deploy_as_admin("vault-two", stack_file("vault"))
        node1.exec("vault_app.1", "echo vault >/proc/1/fd/1")
        node1.skep("stack rm --volumes vault-two")
        deploy(stack_file("the-end"), "shop-pr-1")
        ci("exec shop_app sh -c", "echo shop-pr-1 >/proc/1/fd/1")
        for name in streams:
            eventually(lambda: b"shop-pr-1" in (WORK / name).read_bytes())
            assert b"vault" not in (WORK / name).read_bytes(), name
    ci("stack rm --volumes shop-pr-1")


def with_external(kind, name, **service):
    file = stack_file("shop", **service)
    file.setdefault(kind, {})["other"] = {"external": True, "name": name}
    return file


def with_decoy(name):
    """The name of the login service would lead outside the stack once the decoy is removed."""
    file = stack_file("shop", labels={"skep.https": "shop.test:80", "skep.https.forward-auth": f"{name}:80"})
    file["services"][name] = {"image": HTTPD}
    return file


def test_a_spec_that_names_anothers_object_is_refused_as_if_that_did_not_exist(vault):
    cases = [lambda name: with_external("secrets", name(vault["secrets"][1]), secrets=["other"]),
             lambda name: with_external("configs", name(vault["configs"][1]), configs=["other"]),
             lambda name: with_external("volumes", name("vault_data"), volumes=["other:/other"]),
             lambda name: stack_file("shop") | {"volumes": {"data": {"name": name("vault_data")}}},
             lambda name: stack_file("shop") | {"volumes": {"data": {"name": name('{{"vault"}}_data')}}},
             lambda name: stack_file("shop", image=name("vault-image")),
             lambda name: stack_file("shop", labels={"skep.group": name("vault_group")}),
             lambda name: stack_file("shop", labels={"skep.depends-on": name("vault_app")}),
             lambda name: stack_file("shop", labels={"skep.https": "shop.test:80", "skep.https.forward-auth": name("vault_site:80")}),
             lambda name: stack_file("shop", labels={"skep.attended": name("vault_app")}),
             lambda name: with_decoy(name("vault_site"))]
    network = vault["networks"][0]
    cases += [lambda name, one=one: with_external("networks", name(one), networks=["other"]) for one in ("vault_default", network, network[:10])]
    for case in cases:
        def missing(text):
            return text.replace("vault", "fault").replace(network[:10], "0" * 10)

        assert missing(deploy(case(str), fails=".")) == deploy(case(missing), fails="."), case(str)


def test_what_is_outside_needs_a_grant_and_the_refusal_prints_it(vault):
    for more, grant in (({"ports": ["8081:80"]}, "port:8081"), ({"labels": {"skep.https": "shop.example.com:80"}}, "https:shop.example.com"),
                        ({"labels": {"traefik.enable": "true"}}, "label:traefik"), ({"volumes": ["/etc:/host:ro"]}, "host")):
        deploy(stack_file("shop", **more), fails=f"`skep user grant ci {grant}`, which lets that user")
    deploy(stack_file("shop", volumes=["/etc/localtime:/etc/localtime:ro"]))
    node1.skep("user grant ci port:8080-8081 network:vault_default")
    for more in {"ports": ["8080:80"]}, {"labels": {"skep.https": "vault.test:80"}}:
        assert not re.search("vault[^.]", deploy(stack_file("shop", **more), fails="is taken"))
    deploy(with_external("networks", "vault_default", networks=["other"], ports=["8081:80"], command="httpd -f"))
    ci("network rm vault_default", fails="isn't one of your stacks' own")
    node1.skep("user revoke ci port:8080-8081 network:vault_default")
    rolls_back = stack_file("shop")
    rolls_back["services"]["app"]["deploy"]["update_config"]["failure_action"] = "rollback"
    deploy(rolls_back, fails="a rollback would need a grant")
    deploy(stack_file("shop"))
    ci("stack rollback shop", fails="needs a grant")
    ci("service rollback shop_app", fails="needs a grant")


@pytest.mark.endurance
def test_the_last_copy_of_a_removed_volume_keeps_its_name_taken(vault):
    node1.skep("--node node2 volume create shop_e_data")
    node1.skep("volume move shop_e_data node1")
    node1.skep("volume rm shop_e_data")
    deploy(with_volume("e_data"), fails="the volume shop_e_data is taken")
    node1.skep("--node node2 volume rm shop_e_data")


@pytest.mark.endurance
def test_no_name_or_label_makes_an_object_the_stacks_own(vault):
    """The volume b_data of the stack shop is the volume data of the stack shop_b."""
    deploy_as_admin("shop_b", stack_file("vault"))
    stolen = stack_file("shop", volumes=["b_data:/data"]) | {"volumes": {"b_data": None}}
    deploy(stolen, fails="the volume shop_b_data is taken")
    node1.skep("stack rm shop_b")
    deploy(stolen, fails="the volume shop_b_data is taken")
    node2.skep("volume create shop_by_hand")
    deploy(stack_file("shop", volumes=["by_hand:/data"]) | {"volumes": {"by_hand": None}}, fails="shop_by_hand")
    node1.skep(f"service create -d --name shop_posing --label com.docker.stack.namespace=shop {BUSYBOX} sleep 1d")
    assert "shop_posing" not in ci("service ls")
    node1.skep("service rm shop_posing")
    node1.skep("secret create --label com.docker.stack.namespace=shop labelled -", input="vault")
    node1.skep("user grant ci secret:labelled")
    deploy(with_external("secrets", "labelled", secrets=["other"]))
    node1.skep("user revoke ci secret:labelled")
    assert "labelled" not in ci("secret ls")

    # The request's body can't name another stack than its path.
    spec = {"Name": "vault_more", "Labels": {"com.docker.stack.namespace": "vault"}, "TaskTemplate": {"ContainerSpec": {"Image": BUSYBOX}}}
    assert Key("ci").ask("POST", "/skep/v1/stacks/shop/deploy", json.dumps({"Services": [spec]}))[0] in (400, 403)

    deploy(stack_file("shop", volumes=["data:/data", "/anonymous"]))
    ci("exec shop_app sh -c", "echo 1 >/anonymous/file")
    eventually(lambda: sorted(ci("volume ls -q --all-nodes").split())[1:], ["shop_data"])
    assert ci("stack rm --volumes shop").count("remove volume") == 2
    assert sorted(node2.skep("volume ls -q").split()) == ["shop_b_data", "shop_by_hand", "vault_data"]
    deploy(stack_file("shop"))


def with_volume(name, word="shop", replicas=1):
    """Each has its own path, because a new volume in the place of another is refused."""
    file = stack_file(word, volumes=[f"{name}:/{name}"], command="sleep 1d") | {"volumes": {name: None}}
    file["services"]["app"]["deploy"]["replicas"] = replicas
    return file


@pytest.mark.endurance
def test_two_stacks_never_share_a_volume_whichever_starts_first(vault):
    def is_refused(service):
        """The second task has the claim that the first has left."""
        eventually(lambda: node1.skep("service ps --no-trunc", service).count("is taken") >= 2)

    deploy(with_volume("c_data", replicas=0))
    deploy_as_admin("shop_c", with_volume("data", "vault"))
    node1.skep("stack rm shop_c")
    node1.skep("service scale -d shop_app=1")
    is_refused("shop_app")

    node1.skep("user grant ci volume:shop_c_data")
    deploy(with_volume("c_data"))
    node1.skep("user revoke ci volume:shop_c_data")
    deploy(with_volume("c_data", "changed"), fails="the volume shop_c_data is taken")

    ci("stack rm shop")
    node2.skep("volume create shop_unknown")
    deploy(with_volume("unknown"), flags="-d")
    is_refused("shop_app")

    deploy_as_admin("shop_d", with_volume("data", "vault", replicas=0))
    deploy(with_volume("d_data"))
    node1.skep("service scale -d shop_d_app=1")
    is_refused("shop_d_app")
    node1.skep("stack rm shop_d")

    deploy(with_volume("e_app.1.anon-data-e2d9239e"), fails="needs a grant")
    file = stack_file("shop", volumes=["/data"], labels={"skep.volumes": "move"})
    deploy(file | {"services": {"e_app": file["services"]["app"]}})
    ci("stack rm shop")
    deploy_as_admin("shop_e", stack_file("vault", volumes=["/data"]), fails="leftover volume shop_e_app.1.anon")
    deploy(stack_file("shop"))


@pytest.mark.endurance
def test_an_administrator_hands_a_filled_volume_to_the_stack(vault):
    (WORK / "large").mkdir()
    (WORK / "large/given").write_text("handed over")
    node1.skep(f"--node {node2.name} volume create --label com.docker.stack.namespace=shop shop_large")
    node1.pipeline(f"tar --zstd -C {WORK}/large -c . | skep volume restore shop_large -")
    deploy(with_volume("large"))
    assert ci("exec shop_app cat /large/given") == "handed over"
    deploy(stack_file("shop"))


@pytest.mark.endurance
def test_a_refused_task_does_not_make_a_restored_volume_the_stacks_own(vault):
    deploy(with_volume("pre_data", replicas=0))
    (WORK / "pre").mkdir()
    (WORK / "pre/file").write_text("vault")
    node1.pipeline(f"tar --zstd -C {WORK}/pre -c . | skep volume restore --node {node2.name} shop_pre_data -")
    node1.skep("service scale -d shop_app=1")
    eventually(lambda: "is taken" in node1.skep("service ps --no-trunc shop_app"))
    assert [one["Stack"] for one in node1.get("/skep/v1/volume-records?name=shop_pre_data")] == [""]
    deploy(stack_file("shop"))


@pytest.mark.endurance
def test_a_key_keeps_the_folder_that_an_administrator_has_uploaded(vault):
    """The key's checkout has the same files with other times, and then lacks them."""
    file = stack_file("shop", volumes=["./seed:/seed"])
    (WORK / "seed").mkdir()
    (WORK / "seed/rows").write_text("uploaded")
    deploy_as_admin("shop", file)
    task = node1.running("shop_app")[0]["ID"]
    os.utime(WORK / "seed/rows", (1, 1))
    deploy(file)
    shutil.rmtree(WORK / "seed")
    deploy(file)
    assert node1.running("shop_app")[0]["ID"] == task
    deploy(stack_file("shop"))


@pytest.mark.endurance
def test_a_stack_of_dockers_becomes_the_keys_with_its_volumes(vault):
    file = json.dumps({"version": "3.8", "volumes": {"data": None}, "services": {
        "app": {"image": HTTPD, "stop_signal": "KILL", "volumes": ["data:/data"]}}})
    node1.docker("stack deploy -c - shop-pr-7", input=file)
    eventually(lambda: node1.running("shop-pr-7_app"))
    ci("stack deploy -c - shop-pr-7", input=file, fails="an administrator must first deploy it")
    node1.skep("stack deploy -c - shop-pr-7", input=file)
    assert "remove volume shop-pr-7_data" in ci("stack rm --volumes shop-pr-7")


@pytest.mark.endurance
def test_a_stack_takes_along_only_the_volumes_that_were_made_for_it(vault):
    node2.skep("volume create older")
    file = stack_file("try", volumes=["data:/data", "older:/older", "kept:/kept"])
    file["volumes"] |= {"older": {"name": "older"}, "kept": None}
    deploy_as_admin("try", file)
    file["volumes"]["kept"] = {"external": True, "name": "try_kept"}
    deploy_as_admin("try", file)
    node1.skep("stack rm --volumes try", fails="volume older on .* stays: it wasn't made for this stack")
    assert {"older", "try_kept", "try_data"} & set(node2.skep("volume ls -q").split()) == {"older", "try_kept"}


@pytest.mark.endurance
def test_a_large_folder_and_an_upload_serve_only_their_stack(vault):
    (WORK / "many").mkdir()
    for number in range(150):
        (WORK / "many" / str(number)).write_text("shop")
    add_user("all", "--role deploy")
    for user, stack in ("ci", "shop-pr-2"), ("all", "other"):
        deploy(stack_file("shop", volumes=["./many:/many:ro"]), stack, user=user)
        assert ci(f"exec {stack}_app cat /many/149", user=user) == "shop"
    (WORK / "own").mkdir()
    (WORK / "own/file").write_text("first")
    deploy(stack_file("shop", volumes=["./own:/own"]))
    ci("exec shop_app sh -c", "echo written >/own/file")
    (WORK / "own/file").write_text("second")
    deploy(stack_file("shop", volumes=["./own:/own"]), flags="--refill ./own")
    assert ci("exec shop_app cat /own/file") == "second"
    images = {one["Stack"]: one for one in node1.get("/skep/v1/images")}
    assert set(images) == {"", "shop", "shop-pr-2", "other"}
    node1.skep("pull", images["shop-pr-2"]["Name"], fails="the registry skep.invalid does not answer")
    for image in images["other"]["Name"], f"{BUSYBOX}@{images['other']['Digest']}":
        deploy(stack_file("shop", image=image), fails="no registry has confirmed|could not be looked up")
        deploy(stack_file("shop", image=image), flags="--resolve-image never", fails="no registry has confirmed")
    image = f"{images['shop-pr-2']['Name']}@{images['shop-pr-2']['Digest']}"
    ci("service update -d --replicas 0 --image", image, "shop-pr-2_app")
    node1.skep("service update -d --mount-add type=bind,src=/etc,dst=/host shop-pr-2_app", fails="uploaded without the role admin")
    ci("image push --from manager", BUSYBOX, user="all", fails="needs the role admin")


@pytest.mark.endurance
def test_a_reader_of_some_stacks_changes_nothing(vault):
    add_user("ann", "--role read --stack shop")
    assert ci("stack ls --format {{.Name}}", user="ann") == "shop"
    assert "shop" in ci("service logs shop_app", user="ann") and ci("status", user="ann") == Matching("^OK")
    ci("exec shop_app true", user="ann", fails="needs the role deploy")
    node1.skep("user revoke ann --stack shop", fails="last stack|at least one")


@pytest.mark.endurance
def test_a_key_gets_no_false_warning_from_three_managers(new_cluster):
    new_cluster(3)[1].promote(node2, node3)
    WORK.mkdir()
    add_user("ci", "--role deploy --stack shop")
    assert ci("stack ls --format {{.Name}}") == ""
