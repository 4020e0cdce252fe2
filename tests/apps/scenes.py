"""Real programs on three nodes, deployed and operated with the stock docker client.

The scenes share one stack and run in order. Each finds it serving on three ready nodes, and leaves it so. To add one,
write a function with @scene. Arguments choose scenes by a part of their name; the first and the last always run.
PostgreSQL is pinned to node 2 and Redis to node 1, so node 3 holds no state.

Traefik sends requests straight to the tasks that it found at its last poll. So a task that leaves must go on serving
until the next one, or requests hang and fail (traefik 7373, 7886, 11252).

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import subprocess
import sys
import time

from images import push
from playground import NODES, PREFIX, SKEP, Reality, container_id, folder, playground, wait_until
from stack import (ENTRANCE, HAS_TRAEFIK, PORT, SERVICES, VARIABLES, Visitor, deploy, docker, run_in, show_state, tasks,
                   wait_until_serving)
from traffic import address_of, converged, differs, expect, get, replicas, wait_for_nodes

SCENES = []
scene = SCENES.append


def replaced_since(before):
    """The services that have another task now."""
    return {service for service, ids in tasks().items() if ids != before[service]}


def wait_for_update(service, before):
    wait_until(90, f"the update of {service}", lambda: differs(tasks()[service] & before[service], set()))
    converged(service)


@scene
def the_stack_starts():
    for app, name in (("postgres", "postgres:1"), ("redis", "redis"), ("nginx", "nginx:1"), ("notes", "notes:1")):
        push(app, name)
    # Of its image, Traefik needs only the dynamic loader.
    push("nginx", "traefik", config={"Entrypoint": ["/traefik"], "Cmd": None, "StopSignal": None})
    for node in NODES:
        docker(f"node update --label-add rack={node} {PREFIX}{node}")
    os.mkdir(VARIABLES["BACKUPS"])
    deploy()
    wait_until_serving()
    expect("the page from a bind", get(address_of(1), PORT, "/"), "<h1>Notes</h1>")
    for node in NODES:
        wait_until(30, "the monitor", lambda: differs(get(address_of(node), 80), f"monitor-{PREFIX}{node}"))
    wait_until(30, "the job's end", lambda: differs(docker("service ps --format {{.CurrentState}} site_migrate")[:8], "Complete"))
    expect("desired states", set(docker("stack ps --format {{.DesiredState}} site").split()), {"Running", "Complete"})
    if HAS_TRAEFIK:
        port = ENTRANCE["port"]
        wait_until(60, "routes by labels", lambda: differs(get(address_of(1), port, "/"), "<h1>Notes</h1>")
                   or differs(get(address_of(1), port, "/single/who"), converged("site_single")[0].hostname))
        expect("Traefik's port on another node", get(address_of(2), port), "ConnectionRefusedError")


@scene
def a_second_deploy_restarts_nothing():
    before = set(docker("stack ps -q site").split())
    deploy()
    wait_until_serving()
    expect("the tasks, with the job's", set(docker("stack ps -q site").split()), before)


@scene
def images_and_mounts_are_honoured():
    owner_of_first_process = ("stat", "-c", "%U", "/proc/1")
    expect("the user that the entrypoint chose", run_in("site_db", *owner_of_first_process), "postgres")
    expect("the image's user, by name", run_in("site_cache", *owner_of_first_process), "redis")
    expect("the image's user, by number", run_in("site_app", *owner_of_first_process), "notes")
    run_in("site_db", "pg_dump", "-U", "postgres", "-f", "/backups/notes.sql")
    expect("the backup", "CREATE TABLE public.notes" in run_in("site_cache", "cat", "/backups/notes.sql"), True)
    # nginx's workers write through a link to /dev/stdout.
    wait_until(10, "nginx's access log", lambda: differs(True, any(
        '"GET /add HTTP/1.0" 200' in docker("logs", one.hostname, node=one.node) for one in replicas("site_proxy"))))


@scene
def the_database_is_dumped_and_restored_from_another_node():
    def psql(database, *words, stdin=None):
        return docker(f"exec -i site_db.1 psql -U postgres -v ON_ERROR_STOP=1 -At -d {database}", *words, stdin=stdin or "")

    psql("postgres", "-c", "CREATE DATABASE original", "-c", "CREATE DATABASE restored")
    psql("original", "-c", "CREATE TABLE lines AS SELECT n, md5(n::text) AS text FROM generate_series(1, 100000) n")
    psql("restored", stdin=docker("exec site_db.1 pg_dump -U postgres original") + "\n")
    digest = ("-c", "SELECT count(*), md5(string_agg(text, '' ORDER BY n)) FROM lines")
    expect("the restored table", psql("restored", *digest), "100000|" + psql("original", *digest).split("|")[1])
    psql("postgres", "-c", "DROP DATABASE original", "-c", "DROP DATABASE restored")


@scene
def a_volume_is_backed_up_by_docker_run():
    run_in("site_db", "sh", "-c", "echo kept >/var/lib/postgresql/data/note")
    mounts = f"-v {VARIABLES['BACKUPS']}/made:/backups --entrypoint sh postgres:1 -c"
    docker(f"run --rm -v site_db:/data:ro {mounts}", "cp -a /data/note /data/PG_VERSION /backups", node=2)
    expect("the restored file", docker(f"run --rm -v /restored {mounts}", "cp -a /backups/* /restored; cat /restored/note", node=2), "kept")
    expect("what is left", docker("ps -aq --filter is-task=false", node=2), "")


@scene
def reports_about_docker_do_not_hold_here():
    """Each check failed once. Numbers name the public reports."""
    share = f"{VARIABLES['BACKUPS']}/share"
    os.mkdir(share)
    script = ("stat -c %a /data; ls /etc/nginx; cd /sys/fs/cgroup; cat memory.swap.max memory/memory.memsw.limit_in_bytes "
              "2>/dev/null; printf 'no newline'")
    docker(f"service create -d --name once --constraint node.labels.rack==1 --restart-condition none --limit-memory 64M "
           "--mount type=tmpfs,target=/data,tmpfs-mode=1770 --mount type=volume,target=/etc/nginx,volume-opt=type=none,"
           f'volume-opt=device={share},"volume-opt=o=bind,ro" redis sh -c', script)
    # A read-only volume can't be filled from the image (moby 31792).
    wait_until(60, "its end", lambda: not (state := docker("service ps --no-trunc --format {{.CurrentState}}{{.Error}} once")
                                           ).startswith("Complete") and state)
    mode, *swap, last = docker("logs --follow", docker("ps -aq --filter name=once")).splitlines()
    expect("the mode of a tmpfs over a folder of the image (swarmkit 3226)", mode, "1770")
    # Version 2 of cgroups counts swap alone, version 1 with memory. Some kernels don't count it.
    expect("the limit on swap (moby 34654)", set(swap) - {str(64 << 20), str(128 << 20)}, set())
    expect("the last line of the log (moby 43860)", last, "no newline")
    docker("service rm once")


@scene
def an_update_under_load_loses_no_request():
    push("notes", "notes:2", files={"/app/build": "two"})
    push("nginx", "nginx:2", config={"Labels": {"build": "two"}})
    before = tasks()
    # Slow requests are always in flight, and nginx finishes them only if it gets the image's stop signal.
    with Visitor(**ENTRANCE) as visitor, Visitor("/slow", rate=2, **ENTRANCE) as patient:
        deploy(APP_TAG="2", PROXY_TAG="2")
        for service in ("site_app", "site_proxy"):
            wait_for_update(service, before)
        old = {container_id(task) for task in before["site_proxy"]}
        wait_until(30, "the end of the old tasks", lambda: old & {
            one for node in NODES for one in docker("ps -q --no-trunc", node=node).split()})
        visitor.wait_for(10)
    visitor.expect_no_failure("notes during the update")
    patient.expect_no_failure("slow requests during the update")
    expect("the first and the last build", (visitor.builds[0], visitor.builds[-1]), ("one", "two"))
    expect("replaced services", replaced_since(before), {"site_app", "site_proxy"})
    visitor.expect_notes_kept()


@scene
def a_failing_update_rolls_back_and_loses_no_request():
    """The new tasks never get healthy, so the old ones must stay (moby 34111)."""
    def wait_for_text(wanted, command):
        wait_until(120, wanted, lambda: wanted not in (text := docker(command)) and f"got {text!r}")

    before = tasks()
    with Visitor("/who", rate=20, **ENTRANCE) as visitor:
        docker("service update -d --env-add WARM_UP_S=3600 --health-start-period 1s --health-interval 1s "
               "--health-retries 4 site_app")
        wait_for_text("rollback_completed", "service inspect -f {{.UpdateStatus.State}} site_app")
        visitor.wait_for(10)
    visitor.expect_no_failure("requests during the update and its rollback")
    expect("replaced services", replaced_since(before), set())
    wait_for_text("unhealthy container: the health check exited with 1: wget", "service ps --no-trunc site_app")


@scene
def a_health_check_that_hangs_is_killed():
    """With its children, and also across a restart of skepd (moby 41871)."""
    def health(template):
        return docker("inspect -f", f"{{{{with .State.Health}}}}{template}{{{{end}}}}", old.hostname, node=3)

    def wait_for_failures(count):
        wait_until(30, f"{count} failed checks", lambda: int(now := health("{{.FailingStreak}}")) < count and now)

    docker("service create -d --name hangs --constraint node.labels.rack==3 --restart-delay 100ms --health-interval 200ms "
           "--health-timeout 1s --health-retries 6 --health-cmd", "echo looking; ! test -e /tmp/hang || sleep 600; true", "redis")
    old = converged("hangs")[0]
    expect("docker ps", docker("ps -f health=healthy -f name=hangs --format {{.Status}}", node=3)[-9:], "(healthy)")
    docker("exec", old.hostname, "touch", "/tmp/hang", node=3)
    wait_for_failures(1)
    playground("kill", 3)
    playground("start", 3)
    expect("its health after the restart", health("{{.Status}} {{ne .FailingStreak 0}}"), "healthy true")
    wait_for_failures(3)
    hung = docker("exec", old.hostname, "sh", "-c", "grep -ls ^sleep /proc/[0-9]*/cmdline; true", node=3).split()
    expect("hung children beside the present check's", hung[1:], [])
    wait_until(60, "a new task", lambda: differs([one.id == old.id for one in replicas("hangs")], [False]))
    expect("its last health", health("{{.Status}}: {{(index .Log 0).Output}}"),
           "unhealthy: the health check took longer than 1s: looking")
    expect("the event", docker("events --since 1h -f event=health_status --format {{.Action}} -f",
                               f"container={old.hostname}", f"--until={time.time():.9f}", node=3), "health_status: unhealthy")
    docker("service rm hangs")


@scene
def an_update_of_the_database_keeps_its_data():
    push("postgres", "postgres:2", config={"Labels": {"build": "two"}})
    with Visitor() as visitor:
        before, old = tasks(), replicas("site_db")[0]
    deploy(DB_TAG="2")
    wait_for_update("site_db", before)
    wait_until_serving()
    expect("the old server's exit code", docker("inspect -f {{.State.ExitCode}}", old.hostname, node=old.node), "0")
    expect("replaced services", replaced_since(before), {"site_db"})
    visitor.expect_notes_kept()


@scene
def a_crashing_database_is_diagnosed_from_a_manager():
    """A mistyped setting. The task fails on a worker, again and again, and the manager's `service logs` says why."""
    def logs():
        said = subprocess.run(["docker", "-H", f"unix://{folder(1)}/skep.sock", "service", "logs", "broken"], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60).stdout
        reason = rf'^broken\.1\.(\w+)@{PREFIX}2 +\| .*FATAL: +unrecognized configuration parameter "max_conections"$'
        return len(set(re.findall(reason, said, re.M))) < 2 and f"got {said!r}"

    docker("service create -d --name broken --constraint node.labels.rack==2 --restart-delay 100ms --restart-max-attempts 1 "
           "--no-healthcheck --env POSTGRES_PASSWORD=x postgres:1 postgres -c max_conections=50")
    wait_until(90, "the reason, from the first task and from its replacement", logs)
    docker("service rm broken")


@scene
def the_stack_survives_the_loss_of_a_node():
    before = tasks()
    lost = {service for service in SERVICES if any(one.node == 3 for one in replicas(service))}
    expect("services on node 3", lost, {"site_app", "site_proxy"})
    with Visitor(nodes=(1, 2)) as visitor:
        playground("crash", 3)
        # Sooner than the 30 s that a task with data would be given.
        wait_until(25, "new tasks", lambda: differs(replaced_since(before), lost))
        noticed = time.monotonic()
        wait_until_serving(nodes=(1, 2))
        visitor.wait_for(20)
    # Requests that were on the node, or on their way to it, are lost with it.
    visitor.expect_no_failure("notes while a node is lost", excused=lambda failure: failure.begun < noticed)
    expect("replaced services", replaced_since(before), lost)
    visitor.expect_notes_kept()
    playground("start", 3)
    wait_for_nodes()
    wait_until_serving()


@scene
def the_database_outlasts_a_short_loss_of_its_link():
    with Visitor() as visitor:
        before = tasks()
    playground("cut", 2)
    wait_until(30, "node 2 down", lambda: differs(docker(f"node inspect -f {{{{.Status.State}}}} {PREFIX}2"), "down"))
    playground("heal", 2)
    wait_for_nodes()
    wait_until_serving()
    expect("the database's task", tasks()["site_db"], before["site_db"])
    visitor.expect_notes_kept()


@scene
def a_new_build_reaches_all_nodes_without_a_registry():
    """The registry stays stopped, so only the last scene may follow."""
    push("notes", "notes:local", files={"/app/build": "pushed"})
    docker("pull notes:local")
    archive = f"{folder(1)}/notes.tar"
    docker("save -o", archive, "notes:local")
    subprocess.run(["bash", "-c", "stop_registry"], check=True)
    subprocess.run([SKEP, "-H", f"unix://{folder(1)}/skep.sock", "image", "push", "-i", archive, "private/notes"], check=True)
    docker("service create -d --name pushed --replicas 3 --replicas-max-per-node 1 --no-healthcheck --stop-grace-period 0s "
           "private/notes sleep 1000")
    builds = {one.node: docker("exec", one.hostname, "cat", "/app/build", node=one.node) for one in converged("pushed")}
    expect("the build on each node", builds, dict.fromkeys(NODES, "pushed"))
    docker("service rm pushed")


@scene
def removal_leaves_only_the_named_volumes():
    docker("stack rm site")
    for node, volumes in zip(NODES, ("site_cache", "site_db", "")):
        # Sooner than the 20 s for which `single` would drain in an update.
        wait_until(18, f"an empty node {node}", lambda: Reality(node).complaint_if_not_empty()
                   or differs(docker("volume ls -q", node=node), volumes))


for one in SCENES:
    if one in (SCENES[0], SCENES[-1]) or any(word in one.__name__ for word in sys.argv[1:] or [""]):
        begun = time.monotonic()
        try:
            one()
        except (SystemExit, AssertionError):
            show_state()
            raise
        print(f"ok: {one.__name__.replace('_', ' ')} ({time.monotonic() - begun:.0f} s)", flush=True)
