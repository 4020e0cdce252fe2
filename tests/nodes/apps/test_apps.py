"""Real programs on three nodes, deployed and operated with the stock docker client.

The tests share the stack in tests/support/apps/site. Each finds it serving on three ready nodes, and leaves it so.
PostgreSQL is pinned to node 2 and Redis to node 1, so node 3 holds no state.

The Traefik of examples/traefik stands in front of the site.
Traefik sends requests straight to the tasks that it found at its last poll. So a task that leaves must go on serving
until the next one, or requests hang and fail (traefik 7373, 7886, 11252).

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import socket
import time
from subprocess import STDOUT

import pytest

import images
from harness import (PREFIX, TREE, Node, container_id, containing, curl, eventually, needs, node1, node2, node3,
                     node_numbers, stop_registry)
from recipes import EXAMPLES, deploy_example
from traffic import OUTSIDE, Load, address_of, converged, get, replicas, wait_for_nodes

pytestmark = pytest.mark.cluster(3)
PORT = 8080
TRAEFIK = TREE / "out/traefik/bin/traefik"  # `./dev test` fetches it from conda-forge if micromamba is installed
HAS_TRAEFIK = TRAEFIK.exists()
# Where visitors enter during an update: Traefik's host-mode port on the manager, or else nginx's on any node.
ENTRANCE = {"nodes": (1,), "port": 8088} if HAS_TRAEFIK else {"nodes": (1, 2, 3), "port": PORT}
SERVICES = ("site_db", "site_cache", "site_app", "site_proxy")
# The variables of stack.yml, as last deployed.
VARIABLES = {"PROXY_TAG": "1", "APP_TAG": "1", "DB_TAG": "1", "BACKUPS": f"{node2.folder}/backups"}


def exec_in(service, *command):
    replica = replicas(service)[0]
    return Node(replica.node).docker("exec", replica.hostname, *command)


@pytest.fixture(autouse=True)
def state_after_a_failure(request):
    """Prints the tasks, and what node 1's containers wrote to stderr; for Traefik also to stdout."""
    failed_before = request.session.testsfailed
    yield
    if request.session.testsfailed > failed_before:
        print(node1.docker("stack ps --no-trunc site"))
        for name in node1.docker("ps -a --format {{.Names}}").split():
            print(f"== {name}", flush=True)
            output = node1.docker("logs", name, stderr=None)
            print(output if "traefik" in name else "")


def tasks():
    return {service: {one.id for one in replicas(service)} for service in SERVICES}


def deploy(**variables):
    """Deploys the stack with some variables changed."""
    VARIABLES.update(variables)
    more = ["-c", TREE / "tests/support/apps/site/traefik.yml"] if HAS_TRAEFIK else []
    node1.docker("stack deploy -c", TREE / "tests/support/apps/site/stack.yml", *more, "site", env=os.environ | VARIABLES)


def wait_until_serving(nodes=(1, 2, 3)):
    for service in SERVICES:
        converged(service, 120)
    for node in nodes:
        eventually(lambda: get(address_of(node), PORT, "/add").isdigit())


class Visitor(Load):
    """Requests `path` through the nodes. Keeps the builds that answered, and the notes that were acknowledged."""

    def __init__(self, path="/add", rate=5, nodes=(1, 2, 3), port=PORT):
        super().__init__(OUTSIDE, socket.SOCK_STREAM, [(address_of(node), port) for node in nodes],
                         f"GET {path} HTTP/1.0\r\n\r\n".encode(), self.take, rate)
        self.builds, self.notes = [], set()

    def take(self, reply):
        head, _, body = reply.decode().partition("\r\n\r\n")
        if not head.startswith(("HTTP/1.1 200 ", "HTTP/1.0 200 ")) or not body.endswith("\n"):
            return False
        build, _, *note = body.split()
        self.builds.append(build)
        self.notes.update(note)
        return True

    def expect_notes_kept(self):
        assert self.notes, "any acknowledged note"
        in_db = exec_in("site_db", "psql", "-U", "postgres", "-Atc", "SELECT id FROM notes")
        assert self.notes - set(in_db.split()) == set(), "notes that PostgreSQL lost"
        assert self.notes - set(exec_in("site_cache", "redis-cli", "smembers", "notes").split()) == set(), "notes that Redis lost"


def replaced_since(before):
    """The services that have another task now."""
    return {service for service, ids in tasks().items() if ids != before[service]}


def wait_for_update(service, before):
    eventually(lambda: tasks()[service] & before[service], set(), within_s=90)
    converged(service)


@pytest.fixture(scope="module", autouse=True)
def stack():
    for app, name in (("postgres", "postgres:1"), ("redis", "redis"), ("nginx", "nginx:1"), ("notes", "notes:1")):
        images.push(app, name)
    if HAS_TRAEFIK:
        # Of its image, Traefik needs only the dynamic loader.
        images.push("nginx", "traefik:v3.7", config={"Entrypoint": ["/traefik"], "Cmd": None, "StopSignal": None})
        deploy_example(EXAMPLES / "traefik", f"--detach -c compose.yaml -c {TREE}/tests/support/apps/traefik.override.yaml",
                       PROGRAM=str(TRAEFIK), HTTP_PORT=str(ENTRANCE["port"]))
    for node in node_numbers():
        node1.docker(f"node update --label-add rack={node} {PREFIX}{node}")
    os.mkdir(VARIABLES["BACKUPS"])
    deploy()
    wait_until_serving()
    node1.wait_for_task("site_migrate", "^Complete")
    eventually(lambda: get(node1.address, ENTRANCE["port"], "/"), "<h1>Notes</h1>")


def test_the_stack_starts():
    assert get(node1.address, PORT, "/") == "<h1>Notes</h1>", "the page from a bind"
    for node in node_numbers():
        eventually(lambda: get(address_of(node), 80), f"monitor-{PREFIX}{node}")
    assert set(node1.docker("stack ps --format {{.DesiredState}} site").split()) == {"Running", "Complete"}, "desired states"


@needs(TRAEFIK)
def test_traefik_routes_by_labels():
    eventually(lambda: {curl("-H", "Host: www.example.com", f"{node1.address}:{ENTRANCE['port']}/who") for _ in range(4)},
               {f"2.4.35 {one.hostname}" for one in converged("traefik_hello")})
    assert get(node2.address, ENTRANCE["port"]) == "ConnectionRefusedError"


def test_a_second_deploy_restarts_nothing():
    before = set(node1.docker("stack ps -q site").split())
    deploy()
    wait_until_serving()
    assert set(node1.docker("stack ps -q site").split()) == before, "the tasks, with the job's"


def test_images_and_mounts_are_honoured():
    owner_of_first_process = ("stat", "-c", "%U", "/proc/1")
    assert exec_in("site_db", *owner_of_first_process) == "postgres", "the user that the entrypoint chose"
    assert exec_in("site_cache", *owner_of_first_process) == "redis", "the image's user, by name"
    assert exec_in("site_app", *owner_of_first_process) == "notes", "the image's user, by number"
    exec_in("site_db", "pg_dump", "-U", "postgres", "-f", "/backups/notes.sql")
    assert "CREATE TABLE public.notes" in exec_in("site_cache", "cat", "/backups/notes.sql"), "the backup"
    # nginx's workers write through a link to /dev/stdout.
    eventually(lambda: any('"GET /add HTTP/1.0" 200' in Node(one.node).docker("logs", one.hostname)
                           for one in replicas("site_proxy")))


def test_the_database_is_dumped_and_restored_from_another_node():
    def psql(database, *words, stdin=None):
        return node1.docker(f"exec -i site_db.1 psql -U postgres -v ON_ERROR_STOP=1 -At -d {database}", *words, input=stdin)

    psql("postgres", "-c", "CREATE DATABASE original", "-c", "CREATE DATABASE restored")
    psql("original", "-c", "CREATE TABLE lines AS SELECT n, md5(n::text) AS text FROM generate_series(1, 100000) n")
    psql("restored", stdin=node1.docker("exec site_db.1 pg_dump -U postgres original") + "\n")
    digest = ("-c", "SELECT count(*), md5(string_agg(text, '' ORDER BY n)) FROM lines")
    assert psql("restored", *digest) == "100000|" + psql("original", *digest).split("|")[1], "the restored table"
    psql("postgres", "-c", "DROP DATABASE original", "-c", "DROP DATABASE restored")


def test_a_volume_is_backed_up_by_docker_run():
    exec_in("site_db", "sh", "-c", "echo kept >/var/lib/postgresql/data/note")
    mounts = f"-v {VARIABLES['BACKUPS']}/made:/backups --entrypoint sh postgres:1 -c"
    node2.docker(f"run --rm -v site_db:/data:ro {mounts}", "cp -a /data/note /data/PG_VERSION /backups")
    assert node2.docker(f"run --rm -v /restored {mounts}", "cp -a /backups/* /restored; cat /restored/note") == "kept", \
        "the restored file"
    assert node2.docker("ps -aq --filter is-task=false") == "", "what is left"


def test_reports_about_docker_do_not_apply_here():
    """Each check failed once. Numbers name the public reports."""
    share = f"{VARIABLES['BACKUPS']}/share"
    os.mkdir(share)
    script = ("stat -c %a /data; ls /etc/nginx; cd /sys/fs/cgroup; cat memory.swap.max memory/memory.memsw.limit_in_bytes "
              "2>/dev/null; printf 'no newline'")
    node1.docker("service create -d --name once --constraint node.labels.rack==1 --restart-condition none --limit-memory 64M "
                 "--mount type=tmpfs,target=/data,tmpfs-mode=1770 --mount",
                 f'type=volume,target=/etc/nginx,volume-opt=type=none,volume-opt=device={share},"volume-opt=o=bind,ro"',
                 "redis", "sh", "-c", script)
    # A read-only volume can't be filled from the image (moby 31792).
    node1.wait_for_task("once", "^Complete")
    mode, *swap, last = node1.docker("logs --follow", node1.docker("ps -aq --filter name=once")).splitlines()
    assert mode == "1770", "the mode of a tmpfs over a folder of the image (swarmkit 3226)"
    # Version 2 of cgroups counts swap alone, version 1 with memory. Some kernels don't count it.
    assert set(swap) - {str(64 << 20), str(128 << 20)} == set(), "the limit on swap (moby 34654)"
    assert last == "no newline", "the last line of the log (moby 43860)"
    node1.docker("service rm once")


@pytest.mark.endurance
def test_an_update_under_load_loses_no_request():
    images.push("notes", "notes:2", files={"/app/build": "two"})
    images.push("nginx", "nginx:2", config={"Labels": {"build": "two"}})
    before = tasks()
    # Slow requests are always in flight, and nginx finishes them only if it gets the image's stop signal.
    with Visitor(**ENTRANCE) as visitor, Visitor("/slow", rate=2, **ENTRANCE) as patient:
        deploy(APP_TAG="2", PROXY_TAG="2")
        for service in ("site_app", "site_proxy"):
            wait_for_update(service, before)
        old = {container_id(task) for task in before["site_proxy"]}
        eventually(lambda: not old & {one for node in node_numbers() for one in Node(node).docker("ps -q --no-trunc").split()})
        visitor.wait_for(10)
    visitor.expect_no_failure("notes during the update")
    patient.expect_no_failure("slow requests during the update")
    assert (visitor.builds[0], visitor.builds[-1]) == ("one", "two"), "the first and the last build"
    assert replaced_since(before) == {"site_app", "site_proxy"}, "replaced services"
    visitor.expect_notes_kept()


@pytest.mark.endurance
def test_a_failing_update_rolls_back_and_loses_no_request():
    """The new tasks never get healthy, so the old ones must stay (moby 34111)."""
    def wait_for_text(wanted, command):
        eventually(lambda: node1.docker(command), containing(wanted), within_s=120)

    before = tasks()
    with Visitor("/who", rate=20, **ENTRANCE) as visitor:
        node1.docker("service update -d --env-add WARM_UP_S=3600 --health-start-period 1s --health-interval 1s "
                     "--health-retries 4 site_app")
        wait_for_text("rollback_completed", "service inspect -f {{.UpdateStatus.State}} site_app")
        visitor.wait_for(10)
    visitor.expect_no_failure("requests during the update and its rollback")
    assert replaced_since(before) == set(), "replaced services"
    wait_for_text("unhealthy container: the health check exited with 1: wget", "service ps --no-trunc site_app")


@pytest.mark.endurance
def test_a_health_check_that_hangs_is_killed():
    """The check's children are killed too, also across a restart of skepd (moby 41871)."""
    def health(template):
        return node3.docker("inspect -f", f"{{{{with .State.Health}}}}{template}{{{{end}}}}", old.hostname)

    def wait_for_failures(count):
        eventually(lambda: int(health("{{.FailingStreak}}")) >= count)

    node1.docker("service create -d --name hangs --constraint node.labels.rack==3 --restart-delay 100ms --health-interval 200ms "
                 "--label skep.anonymous-volumes=remove --health-timeout 1s --health-retries 6 --health-cmd",
                 "echo looking; ! test -e /tmp/hang || sleep 600; true", "redis")
    old = converged("hangs")[0]
    assert node3.docker("ps -f health=healthy -f name=hangs --format {{.Status}}")[-9:] == "(healthy)", "docker ps"
    node3.docker("exec", old.hostname, "touch", "/tmp/hang")
    wait_for_failures(1)
    node3.restart()
    assert health("{{.Status}} {{ne .FailingStreak 0}}") == "healthy true", "its health after the restart"
    wait_for_failures(3)
    hung = node3.docker("exec", old.hostname, "sh", "-c", "grep -ls ^sleep /proc/[0-9]*/cmdline; true").split()
    assert hung[1:] == [], "hung children beside the present check's"
    eventually(lambda: [one.id == old.id for one in replicas("hangs")], [False])
    assert health("{{.Status}}: {{(index .Log 0).Output}}") == "unhealthy: the health check took longer than 1s: looking", \
        "its last health"
    assert node3.docker("events --since 1h -f event=health_status --format {{.Action}} -f", f"container={old.hostname}",
                        f"--until={time.time():.9f}") == "health_status: unhealthy", "the event"
    node1.docker("service rm hangs")


@pytest.mark.endurance
def test_an_update_of_the_database_keeps_its_data():
    images.push("postgres", "postgres:2", config={"Labels": {"build": "two"}})
    with Visitor() as visitor:
        before, old = tasks(), replicas("site_db")[0]
    deploy(DB_TAG="2")
    wait_for_update("site_db", before)
    wait_until_serving()
    assert Node(old.node).docker("inspect -f {{.State.ExitCode}}", old.hostname) == "0", "the old server's exit code"
    assert replaced_since(before) == {"site_db"}, "replaced services"
    visitor.expect_notes_kept()


@pytest.mark.endurance
def test_a_crashing_database_is_diagnosed_from_a_manager():
    """A mistyped setting. The task fails on a worker, again and again, and the manager's `service logs` says why."""
    reason = rf'^broken\.1\.(\w+)@{node2.name} +\| .*FATAL: +unrecognized configuration parameter "max_conections"$'
    node1.docker("service create -d --name broken --constraint node.labels.rack==2 --restart-delay 100ms --restart-max-attempts 1 "
                 "--no-healthcheck --label skep.anonymous-volumes=remove --env POSTGRES_PASSWORD=x postgres:1 postgres -c max_conections=50")
    # From the first task and from its replacement.
    eventually(lambda: len(set(re.findall(reason, node1.docker("service logs broken", stderr=STDOUT), re.M))), 2, within_s=90)
    node1.docker("service rm broken")


@pytest.mark.endurance
def test_the_stack_survives_the_loss_of_a_node():
    before = tasks()
    lost = {service for service in SERVICES if any(one.node == 3 for one in replicas(service))}
    assert lost == {"site_app", "site_proxy"}, "services on node 3"
    with Visitor(nodes=(1, 2)) as visitor:
        node3.playground("crash")
        # Sooner than the 30 s that a task with data would be given.
        eventually(lambda: replaced_since(before), lost, within_s=25)
        noticed = time.monotonic()
        wait_until_serving(nodes=(1, 2))
        visitor.wait_for(20)
    # Requests that were on the node, or on their way to it, are lost with it.
    visitor.expect_no_failure("notes while a node is lost", excused=lambda failure: failure.begun < noticed)
    assert replaced_since(before) == lost, "replaced services"
    visitor.expect_notes_kept()
    node3.playground("start")
    wait_for_nodes()
    wait_until_serving()


@pytest.mark.endurance
def test_the_database_outlasts_a_short_loss_of_its_link():
    with Visitor() as visitor:
        before = tasks()
    node2.playground("cut")
    eventually(lambda: node1.docker(f"node inspect -f {{{{.Status.State}}}} {node2.name}"), "down")
    node2.playground("heal")
    wait_for_nodes()
    wait_until_serving()
    assert tasks()["site_db"] == before["site_db"], "the database's task"
    visitor.expect_notes_kept()


@pytest.mark.endurance
def test_a_new_build_reaches_all_nodes_without_a_registry():
    """The registry stays stopped, so only the last test may follow."""
    images.push("notes", "notes:local", files={"/app/build": "pushed"})
    node1.docker("pull notes:local")
    archive = f"{node1.folder}/notes.tar"
    node1.docker("save -o", archive, "notes:local")
    stop_registry()
    node1.skep("image push -i", archive, "private/notes")
    node1.docker("service create -d --name pushed --replicas 3 --replicas-max-per-node 1 --no-healthcheck --stop-grace-period 0s "
                 "private/notes sleep 1000")
    builds = {one.node: Node(one.node).docker("exec", one.hostname, "cat", "/app/build") for one in converged("pushed")}
    assert builds == dict.fromkeys(node_numbers(), "pushed"), "the build on each node"
    node1.docker("service rm pushed")


@pytest.mark.aftermath
def test_removal_leaves_only_the_volumes_with_data():
    node1.docker("stack rm site")
    if HAS_TRAEFIK:
        node1.skep("stack rm traefik")
    for node, volumes in zip(node_numbers(), ("site_cache", "site_db", "")):
        eventually(lambda: (Node(node).leftovers(), Node(node).docker("volume ls -q")), ("", volumes))
