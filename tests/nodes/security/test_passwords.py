"""A password of the environment spreads through a stack, and is searched for in every output that must hide it.

The commands come from `skep --help` and the routes from the API's table, so a new one is searched too.

SPDX-License-Identifier: Apache-2.0
"""
import json
import re
import secrets
import sys
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from subprocess import STDOUT

import pytest

from harness import BIN, BUSYBOX, DOCKER, SKEP, TREE, Matching, eventually, node1, node2, run
from receivers import Webhooks

sys.path.append(str(TREE / "packaging"))
from manual import Help, Programs  # noqa: E402

pytestmark = pytest.mark.cluster(2)
MARKER = secrets.token_hex(5)  # both halves of each password have it
OLD, NEW, FORMER = (f"{word}{MARKER}@{MARKER}{word}" for word in ("old", "new", "former"))
HARMLESS = "postgres true 1"
SERVICES = ["leak_well", "leak_sick", "leak_typo", "leak_lent_well", "leak_lent_sick", "leak_lent_typo", "solo"]
# These work on this computer or through other programs, or print only a container's exit code.
NOT_RUN = r"playground|context|import|machine|ui|plugin (new|run|test)|image push|(container )?wait"
SOME = ["service ps", "service inspect", "stack ps", "ps", "inspect", "status"]  # for the first tier
WIDENING = {"--no-trunc", "--no-stream", "--all", "--details"}
ENDLESS = {"--follow", "--watch"}


def services(password):
    """Those that are `lent` have the password only in their commands, as Redis has."""
    def one(node, test, **keys):
        url = f"db://app:{urllib.parse.quote(password)}@db"
        rules = {"placement": {"constraints": [f"node.hostname=={node.name}"]}, "update_config": {"monitor": "100ms"},
                 "restart_policy": {"delay": "1h"}, "labels": {"dump": f"dump -p{password}"}}
        return {"image": BUSYBOX, "stop_signal": "KILL", "command": ["sh", "-c", f"sleep 1d; : {HARMLESS} {password} {url}"],
                "healthcheck": {"test": f"echo {HARMLESS} {password}; {test}", "interval": "500ms", "retries": 1},
                "deploy": rules} | keys

    own = {"environment": {"DB_PASSWORD": password, "DB_USER": "postgres", "EMPTY_PASSWORD": "true", "WORKERS": "1"},
           "labels": {"note": password, "skep.startup": "swarm"}, "logging": {"options": {"tag": password}}}
    made = {}
    for prefix, node, keys in ("", node1, own), ("lent_", node2, {"labels": {"skep.startup": "swarm"}}):
        made |= {f"{prefix}well": one(node, "true", **keys), f"{prefix}sick": one(node, "false", **keys),
                 f"{prefix}typo": one(node, "true", command=[f"serve --password {password}"], **keys)}
    return made


def deploy(file, flags="", stack="leak", **options):
    return node1.skep(f"stack deploy {flags} -c -", stack, input=json.dumps({"services": file}), stderr=STDOUT, **options)


def assert_hidden(shown):
    """`shown` has a text for each command or route. A failure quotes the first place in each."""
    places = {where: re.search(f".{{0,60}}{MARKER}", text) for where, text in shown.items()}
    leaks = "\n".join(f"{where}: {place[0]}" for where, place in places.items() if place)
    assert not leaks, leaks


@pytest.fixture(scope="module")
def planted():
    """Returns the objects of each kind, and what was printed and sent on the way."""
    with Webhooks() as hooks:
        node1.skep("notify delay 1s")
        node1.skep(f"notify add {hooks.url}/json")
        shown = {"deploy": deploy(services(OLD), "--no-rollback --timeout 3s", fails="")}
        # Only its previous spec shows that its command has a password.
        node1.skep(f"service create -d --replicas 0 --name solo -e PW={FORMER} {BUSYBOX} serve {FORMER}")
        shown["service update"] = node1.skep(f"service update -d --env-add PW={NEW} solo", stderr=STDOUT)
        alone = node2.docker(f"run -d --stop-signal KILL -e PW={OLD} -l note={OLD} --health-interval 500ms --health-cmd 'echo {OLD}' "
                             f"{BUSYBOX} sh -c 'sleep 1d; : {OLD}'").split()[-1]
        eventually(lambda: json.dumps(hooks.messages()), Matching("".join(f"(?=.*{name})" for name in SERVICES if name.endswith(("sick", "typo")))))
        shown["notifications"] = json.dumps(hooks.messages())
        node1.skep("notify rm json")
    well = [eventually(lambda name=name: node1.running(name))[0] for name in ("leak_well", "leak_lent_well")]
    containers = [task["Status"]["ContainerStatus"]["ContainerID"] for task in well]
    node1.exec(containers[0], f": {OLD}")
    for name in "leak_sick", "leak_lent_sick":
        node1.wait_for_task(name, "unhealthy container")
    failed = [eventually(lambda name=name: [one["ID"] for one in node1.tasks(name) if "serve" in one["Status"].get("Err", "")])[0]
              for name in ("leak_typo", "leak_lent_typo")]
    tasks = [task["ID"] for task in well] + failed
    return {"containers": [*containers, alone, tasks[1]], "services": SERVICES, "tasks": tasks, "stacks": ["leak"],
            "nodes": [node1.name, node2.name], "networks": ["leak_default"], "images": [BUSYBOX]}, shown


def read_socket():
    return f"/proc/{node1.pid()}/root{node1.folder}/run/api/read.sock"


def every_route(objects, *curl, base="http://skep"):
    """{path: answer} of each GET, for each object of its kind. `curl` is the command that asks."""
    paths = []
    for route in re.findall(r"^GET:(.*)", run(TREE / "out/bin/list_routes"), re.M):
        names = objects.get(route.removeprefix("/skep/v1").split("/")[1], ["none"]) if "{" in route else [""]
        paths += [re.sub(r"{.*?}", name, route) for name in names]

    def ask(path):
        return run(*curl, "-s", "--noproxy", "*", "--max-time", 2 if path.endswith("/watch") else 60,
                   f"{base}{path}?all=1&since=1&until={time.time():.9f}&stdout=1&details=1&stream=0&one-shot=1", check=False, errors="replace")

    with ThreadPoolExecutor(8) as threads:
        return dict(zip(paths, threads.map(ask, paths)))


def every_command(objects, chosen, folder):
    """{line: output} of the commands below those `chosen`, for the role `read`.

    One that this role may run is repeated with each object, with each switch, and on the worker.
    """
    host, shown = f"unix://{read_socket()}", {}
    names = {"CONTAINER": objects["containers"], "SERVICE": SERVICES, "STACK": ["leak"], "NODE": objects["nodes"], "self": objects["nodes"],
             "NETWORK": objects["networks"], "IMAGE": objects["images"], "NAME|ID": objects["containers"] + objects["tasks"] + SERVICES,
             "SERVICE=REPLICAS": ["solo=0"], "DURATION": ["1s"], "URL": [f"http://{node1.address}:1"], "HOST:PORT": [f"{node1.address}:2377"],
             "HOST[:PORT]": ["well:80"], "(worker": ["worker"], "SOURCE": ["leak_well:/etc/hosts"], "LEVEL": ["info"]}

    def as_reader(*words):
        line = " ".join(words)
        if line not in shown:
            shown[line] = run(SKEP, "-H", host, *words, check=False, stderr=STDOUT, input="", errors="replace", cwd=folder,
                              env={"HOME": str(folder)}, start_new_session=True)
        return shown[line]

    for command in (one for top in chosen for one in Help(Programs(BIN), "skep", *top.split()).walk()):
        name = " ".join(command.words[1:])
        if command.children or re.match(rf"({NOT_RUN})\b", name):
            continue
        operands = command.usage.removeprefix(f"skep {name}").replace("[OPTIONS]", "").replace("[STACK", "STACK [").split()
        wanted = [names.get(word) or names.get(word.split("|")[0], ["none"]) for word in operands if not word.startswith("[")]
        lists = [[one, *(other[0] for other in wanted[1:])] for one in wanted[0]] if wanted else [[]]
        switches = {option.split()[-1] for option, _ in command.options if option.split()[-1].startswith("--")} - ENDLESS - {"--help"}
        start = [*name.split(), *sorted(switches & WIDENING), *(["--since=1h", "--until=0s"] if name == "events" else [])]
        first = as_reader(*start, *lists[0])
        assert "Usage:" not in first, f"teach this test the arguments of {name}"
        if "needs the role" in first:
            continue
        if len(wanted) == 1 and "...]" in command.usage:
            lists = wanted
        for arguments in lists:
            as_reader(*start, *arguments)
            as_reader("--node", node2.name, *start, *arguments)
        for switch in switches - WIDENING:
            as_reader(*start, switch, *lists[0])
    return shown


def test_no_route_gives_it_to_a_reader(planted):
    objects, _ = planted
    here = every_route(objects, "curl", "--unix-socket", read_socket())
    there = every_route({"containers": objects["containers"][1:3]}, "curl", "--unix-socket", read_socket(),
                        base=f"http://skep/skep/v1/nodes/{node2.name}/engine")
    assert_hidden(here | {f"{path} on the worker": text for path, text in there.items()})
    for answers, containers in (here, objects["containers"][:2]), (there, objects["containers"][1:3]):
        for path in "/containers/json", "/events", *(f"/containers/{one}/{view}" for one in containers for view in ("json", "top")):
            assert "***" in answers[path], path
    for path in "/services", "/tasks", "/containers/json", "/skep/v1/status":
        assert f"{HARMLESS} ***" in here[path], path


@pytest.mark.endurance
def test_no_route_gives_it_to_a_reader_of_the_page(planted):
    page, code = node1.post("/skep/v1/ui/links?role=read")["Link"].split("/#code=")
    curl = "nsenter", f"--net={node1.namespace}", "curl"
    token = json.loads(run(*curl, "-s", "--noproxy", "*", "-d", json.dumps({"Code": code}), f"{page}/skep/v1/ui/login"))["Token"]
    shown = every_route(planted[0], *curl, "--oauth2-bearer", token, base=page)
    assert_hidden(shown)
    assert "***" in shown["/skep/v1/watch"] and "skep_service_tasks_running" in shown["/metrics"]


@pytest.mark.parametrize("chosen", [pytest.param(SOME, id="some"), pytest.param([""], id="all", marks=pytest.mark.endurance)])
def test_no_command_gives_it_to_a_reader(planted, chosen, tmp_path):
    shown = every_command(planted[0], chosen, tmp_path)
    assert_hidden(shown)
    assert "serve --password ***" in shown["stack ps --no-trunc leak"]


def test_dockers_client_does_not_give_it_to_a_reader(planted):
    objects, host = planted[0], f"unix://{read_socket()}"
    commands = [["ps", "-a", "--no-trunc"], ["stack", "ps", "--no-trunc", "leak"], ["service", "inspect", "--pretty", *SERVICES],
                ["top", objects["containers"][1]], ["inspect", *objects["containers"][:2], *objects["tasks"], *SERVICES]]
    shown = {" ".join(words): run(DOCKER, "-H", host, *words) for words in commands}
    assert_hidden(shown)
    assert all("***" in text for text in shown.values())


def test_an_administrator_reads_it_back_whole(planted):
    assert "***" not in node1.skep("service inspect", *SERVICES) + node2.docker("inspect -f '{{json .Config}}'", *planted[0]["containers"][1:3])
    exported = node1.skep("stack export leak")
    assert OLD in exported and "***" not in exported
    assert "update service" not in deploy(services(OLD), "--dry-run")


def test_a_failed_deploy_does_not_quote_a_secret_that_the_program_has_printed():
    node1.skep("secret create told -", input=f"key{MARKER}\n")
    loud = {"image": BUSYBOX, "command": ["sh", "-c", "echo bad key $$(cat /run/secrets/told); exit 1"], "secrets": ["told"]}
    file = json.dumps({"services": {"loud": loud}, "secrets": {"told": {"external": True}}})
    shown = {"deploy": node1.skep("stack deploy --no-rollback -c - told", input=file, stderr=STDOUT, fails="")}
    shown["ps"] = node1.skep("service ps told_loud", stderr=STDOUT)
    assert MARKER in node1.skep("service logs told_loud")
    node1.skep("stack rm told")
    assert_hidden(shown)
    assert all("  bad key ***" in text for text in shown.values())


def test_no_deploy_prints_it_and_no_log_or_notification_has_it(planted):
    """What an administrator's changes print ends up in the log of a CI job."""
    shown = dict(planted[1])
    shown["dry run"] = deploy(services(NEW), "--dry-run")
    shown["failed deploy"] = deploy(services(NEW), "--timeout 3s", fails="")
    for command in ("stack history leak", "stack ps --no-trunc leak", "status --all", f"stack run leak well true {NEW} {OLD}",
                    f"stack run leak lent_well 'serve {OLD}'", "stack rollback -d leak", "service rollback -d solo",
                    "events --since 1h --until 0s", "events --since 1h --until 0s --filter type=audit", "stack rm -d leak"):
        shown[command] = node1.skep(command, check=False, stderr=STDOUT)
    mistyped = services(NEW)["well"] | {"labels": {"skep.backup": f"dump -p{NEW}"}}
    shown["refusal"] = deploy({"well": mistyped}, stack="odd", fails="skep.backup")
    for password in OLD, NEW:
        redis = {"image": BUSYBOX, "command": f"redis-server --requirepass {password}", "deploy": {"replicas": 0}}
        shown["only in a command"] = deploy({"redis": redis}, "--dry-run" if password == NEW else "-d", stack="cache")
    # A program prints it as it fails, and the deploy quotes that.
    stack = services(NEW)
    loud = {"well": stack["well"], "loud": stack["lent_well"] | {"command": ["sh", "-c", f"echo bad option {NEW}; exit 1"], "restart": "no"}}
    loud["loud"]["deploy"]["restart_policy"] = {"condition": "none"}
    shown["crash"] = deploy(loud, stack="loud", fails="")
    shown |= {f"the log of {node}": node.log.read_text(errors="replace") for node in (node1, node2)}
    assert_hidden(shown)
    assert "Env: + DB_PASSWORD=*** (new)" in shown["dry run"]
    assert "  bad option ***" in shown["crash"]
    assert shown[f"the log of {node1}"] == Matching(r"\[audit\].*\*\*\*")
