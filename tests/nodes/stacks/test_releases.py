"""The leader sees a deploy through, and a bad one undoes itself. Exit code 0 means that the new version serves.

SPDX-License-Identifier: Apache-2.0
"""
import json
from concurrent.futures import ThreadPoolExecutor
from subprocess import STDOUT

import pytest

from harness import BUSYBOX, HTTPD, SKEP, Matching, background, containing, eventually, node1, node2, node3
from projects import project  # noqa: F401
from traffic import get

QUICK = {"update_config": {"monitor": "500ms"}, "restart_policy": {"delay": "100ms"}}
CRASH = "sh -c 'echo last words; exit 3'"


def serving(word, port=80, pause_s=0):
    """A command that answers /who with `word`."""
    return f"sh -c 'sleep {pause_s}; mkdir -p /www; echo {word} >/www/who; exec httpd -f -h /www -p {port}'"


def outcomes(stack):
    return [one["Outcome"] for one in node1.get(f"/skep/v1/stacks/{stack.name}/history")]


def command_of(stack, service="web"):
    return " ".join(node1.get(f"/services/{stack.name}_{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Args"])


def abandon_deploy(stack, word):
    """Kills the client as soon as the service's command has `word`."""
    stack.write("compose.yaml", json.dumps({"services": stack.services}))
    with background(SKEP, "-H", node1.host, "stack", "deploy", "-c", stack.folder / "compose.yaml", stack.name):
        eventually(lambda: command_of(stack), containing(word), every_s=0.01)


def test_a_bad_deploy_is_rolled_back_without_its_client(project):
    project.service("web", command=serving("one"), ports=["8101:80"], deploy=QUICK)
    project.deploy()
    project.services["web"]["command"] = "sh -c 'sleep 0.3; echo last words; exit 3'"
    abandon_deploy(project, "exit")
    eventually(lambda: command_of(project), containing("one"), within_s=20)
    eventually(lambda: outcomes(project), ["good", "rolled back", "good"])
    assert get(node1.address, 8101) == "one"
    assert node1.skep("stack history", project.name, stderr=STDOUT) == Matching(r"^Revision 2: \w+_web has failed: .*\(3\)")
    assert node1.skep("status", check=False) == Matching(f"revision 2 of stack {project.name} failed, and was rolled back")


@pytest.mark.endurance
def test_a_first_deploy_waits_for_a_program_that_listens_late(project):
    project.service("web", command=serving("late", pause_s=20), ports=["8121:80"], deploy=QUICK)
    project.deploy()
    assert get(node1.address, 8121) == "late"


def test_a_rollback_goes_past_a_deploy_that_never_ended(project):
    project.service("web", command=serving("one"), deploy=QUICK)
    project.deploy()
    project.services["web"] |= {"command": "sleep 999", "healthcheck": {"test": "false", "interval": "1s"}}
    abandon_deploy(project, "999")
    project.service("web", command=CRASH, deploy=QUICK)
    assert project.deploy(fails="rolled back to revision 1") == Matching("^  last words")
    assert "one" in command_of(project)
    assert outcomes(project) == ["good", "superseded", "rolled back", "good"]


def test_a_failed_update_goes_back_through_skep_and_pauses_through_docker(cluster):
    def state():
        return node1.get("/services/single")["UpdateStatus"]["State"]

    node1.skep(f"service create --name single --update-monitor 500ms --rollback-monitor 0s --stop-signal KILL {BUSYBOX} sleep 600")
    for flags in "", "--update-failure-action rollback":
        node1.skep(f"service update {flags} --args false single", fails="rolled back", status=1)
        assert node1.running("single")
        eventually(state, "rollback_completed")
    node1.skep("service update --update-failure-action pause --args false single", fails="paused", status=1)
    node1.skep("service rm single")
    node1.docker(f"service create -d --name single --stop-signal KILL {BUSYBOX} sleep 600")
    eventually(lambda: node1.running("single"))
    node1.docker("service update -d --args false single")
    eventually(lambda: "UpdateStatus" in node1.get("/services/single") and state(), "paused")
    node1.skep("service rm single")


@pytest.mark.parametrize("command, cause", [pytest.param(serving("two", 81), "listens on port 81", marks=pytest.mark.endurance),
                                            ("true", "exit code 0")])
def test_a_port_that_answered_must_answer_again(project, command, cause):
    project.service("web", command=serving("one"), ports=["8102:80"], deploy=QUICK)
    project.deploy()
    project.services["web"]["command"] = command
    project.deploy(fails=f"{cause}.*rolled back to revision 1")
    assert [get(node.address, 8102) for node in (node1, node2, node3)] == ["one"] * 3


@pytest.mark.endurance
def test_a_task_without_a_check_gets_requests_only_once_it_listens(project):
    project.service("api", command=serving("one"), expose=[80], deploy=QUICK | {"replicas": 2})
    project.service("client", command="sh -c 'until [ -e /go ]; do sleep 0.1; done; while sleep 0.1; do wget -qO- api/who || echo lost; done'")
    project.deploy()
    project.run("client", "touch /go")
    project.services["api"]["command"] = serving("two", pause_s=4)
    project.services["api"]["stop_signal"] = "TERM"
    project.deploy()
    answers = eventually(lambda: node1.skep("stack logs --raw", project.name, "client", stderr=STDOUT), Matching("^two$"))
    assert set(answers.split()) == {"one", "two"}


def test_a_rollback_leaves_a_converted_database_and_a_finished_job_alone(project):
    def release(image, web):
        project.service("db", "data:/data", image=image, command="sh -c 'echo >>/data/file; sleep 600'")
        project.service("migrate", command=f"echo {image}", restart="no")
        project.service("web", command=web, deploy=QUICK)

    project.volumes = {"data": {}}
    release(HTTPD, serving("one"))
    project.deploy()
    release("httpd:2.4.35", "sh -c 'sleep 0.4; exit 3'")
    project.services["web"]["depends_on"] = ["db"]
    output = project.deploy(fails="rolled back to revision 1")
    assert "httpd:2.4.35" in node1.running(f"{project.name}_db")[0]["Spec"]["ContainerSpec"]["Image"]
    assert node1.skep("stack logs --raw", project.name, "migrate").split().count(HTTPD) <= 1
    assert f"{project.name}_db stays on its new image" in output


def test_a_deploy_that_times_out_shows_the_check_and_the_programs_lines(project):
    project.service("web", command="sh -c 'echo no database; sleep 600'", healthcheck={"test": "echo not yet; false", "interval": "200ms"})
    output = project.deploy("--timeout 3s", fails="wasn't up in time.*not yet.*the new stack was removed")
    assert output == Matching("^  no database")
    project.service("web")
    project.deploy()


def test_health_is_probed_as_soon_as_the_program_listens(project):
    project.service("web", command=serving("one", pause_s=0.5), healthcheck={"test": "wget -qO- 127.0.0.1/who", "interval": "1h"})
    project.deploy("--timeout 20s")


def test_an_export_has_digests_and_a_preview_turns_schedules_and_standbys_off(project):
    project.volumes = {"data": {}}
    project.service("db", "data:/data", labels={"skep.standby": "off"})
    project.service("nightly", command="true", labels={"skep.schedule": "off"})
    project.deploy()
    assert node1.tasks(f"{project.name}_nightly") == []
    exported = node1.skep("stack export", project.name)
    assert f"{BUSYBOX}@sha256:" in exported
    assert "Nothing to change" in node1.skep("stack deploy -c -", project.name, input=exported)


@pytest.mark.endurance
def test_an_update_counts_the_old_tasks_that_serve_and_shows_in_the_status(project):
    project.service("web", deploy={"replicas": 2, "update_config": {"order": "start-first", "monitor": "100ms"}})
    project.deploy()
    project.services["web"]["healthcheck"] = {"test": "false", "interval": "1s"}
    project.deploy("--timeout 2s", fails="in time: 2/2 serving, 0 new")
    project.deploy("--detach")
    assert node1.skep("status", check=False) == Matching(f"^updates .*deploying {project.name}(;|$)")


@pytest.mark.endurance
def test_a_rollback_warns_of_no_job_that_only_a_schedule_runs(project):
    for command in "true", "echo":
        project.service("nightly", command=command, labels={"skep.schedule": "@yearly"})
        project.deploy()
    assert "run again" not in node1.skep("stack rollback", project.name, stderr=STDOUT)


def test_a_hostname_leads_to_the_service_after_an_update(project):
    project.service("api", command=serving("one"), hostname="backend", expose=[80])
    project.service("proxy")
    project.deploy()
    [address] = project.run("proxy", "nslookup -type=a backend | awk '/^Address/ {last = $2} END {print last}'")
    project.services["api"]["command"] = serving("two")
    project.deploy()
    assert project.run("proxy", f"timeout 5 wget -qO- {address}/who") == ["two"]


def test_a_new_port_answers_on_every_node_when_the_deploy_returns(project):
    for port in range(8110, 8114):
        project.service(f"web{port}", command=serving(port), ports=[f"{port}:80"], deploy={"update_config": {"monitor": "1ns"}})
        project.deploy()
        assert [get(node.address, port) for node in (node1, node2, node3)] == [str(port)] * 3


@pytest.mark.endurance
def test_a_late_crash_loop_names_its_revision_and_goes_back_with_the_label(project):
    late = "sh -c 'sleep 2; exit 3'"
    project.service("plain", deploy=QUICK)
    project.deploy()
    project.services["plain"]["command"] = late
    project.deploy()
    eventually(lambda: node1.skep("status", check=False), containing("since revision 2"))
    project.service("plain", deploy=QUICK, labels={"skep.rollback-within": "10m"})
    project.deploy()
    project.services["plain"]["command"] = late
    project.deploy()
    eventually(lambda: outcomes(project)[2:], ["good", "rolled back", "good"])


@pytest.mark.endurance
def test_a_node_that_is_down_is_no_reason_to_go_back(project):
    project.service("web", command=serving("one"), on=node3)
    project.deploy()
    node3.playground("crash")
    eventually(lambda: node1.state_of(node3), "down")
    project.services["web"]["command"] = serving("two")
    project.deploy("--timeout 5s", fails="^\\w+ isn't up yet.*the deploy goes on")
    node3.playground("start")
    eventually(lambda: "running" not in outcomes(project))
    assert outcomes(project) == ["good", "good"], node1.skep("stack history", project.name, stderr=STDOUT)


@pytest.mark.endurance
@pytest.mark.parametrize("way", ["a second deploy", "a new name"])
def test_no_way_back_gives_converted_data_to_the_old_image(project, way):
    def database(name, image, **keys):
        project.services = {}
        project.service(name, "data:/data", image=image, command=f"sh -c 'echo {image} >>/data/file; sleep 600'", **keys)

    project.volumes = {"data": {}}
    database("db", HTTPD)
    project.deploy()
    if way == "a new name":
        database("pg", "httpd:2.4.35")
        project.service("web", command="sh -c 'sleep 1; exit 3'", depends_on=["pg"], deploy={})
        project.deploy("--prune", fails="pg stays on its new image")
    else:
        database("db", "httpd:2.4.35", healthcheck={"test": "false", "interval": "1s"})
        project.deploy("--timeout 3s", fails="db stays on its new image")
        database("db", "httpd:2.4.99")
        project.deploy("--timeout 3s", fails="No such image")
    name = f"{project.name}_{next(iter(project.services))}.1"
    eventually(lambda: node1.exec(name, "uniq /data/file").split(), [HTTPD, "httpd:2.4.35"])


@pytest.mark.endurance
def test_a_rollback_keeps_a_scale_lets_a_job_finish_and_leaves_finished_work_out(project):
    project.service("web", deploy=QUICK)
    project.service("seed", command="true", restart="no")
    project.service("job", command="true", deploy={"mode": "replicated-job"})
    project.deploy()
    del project.services["seed"]
    project.services["job"]["command"] = "sleep 6"
    project.services["web"] |= {"command": "sh -c 'sleep 2; exit 3'", "deploy": {}}
    with ThreadPoolExecutor() as threads:
        deploy = threads.submit(project.deploy, "--prune", fails="rolled back to revision 1")
        eventually(lambda: command_of(project), containing("exit"))
        eventually(lambda: node1.skep(f"service scale -d {project.name}_web=2"))
        deploy.result()
    assert outcomes(project) == ["good", "rolled back", "good"]
    assert len(node1.running(f"{project.name}_web")) == 2
    assert "seed" not in node1.skep("stack services", project.name)
    eventually(lambda: [one["Spec"]["ContainerSpec"]["Args"] for one in node1.tasks(f"{project.name}_job", "complete")].count(["sleep", "6"]))


@pytest.mark.endurance
@pytest.mark.parametrize("change, cause", [
    ({"deploy": {"mode": "global", "placement": {"constraints": ["node.labels.typo==x"]}}}, "no node meets its constraints"),
    ({"deploy": {"mode": "global", "resources": {"reservations": {"memory": "900G"}}}}, "has failed: no suitable node"),
    ({"deploy": {}, "command": serving("two", 81)}, "the port that it has taken over"),
    ({"command": serving("two", 81), "healthcheck": {"test": "wget -qO- 127.0.0.1/who"}}, "listens on port 81"),
    ({"ports": ["8103:81"]}, "doesn't listen")])
def test_a_deploy_that_leaves_a_port_dead_fails_soon(project, change, cause):
    project.service("web", command=serving("one"), ports=["8103:80"], deploy=QUICK | {"mode": "global"})
    project.service("other")
    project.deploy()
    project.services["web"] |= change
    project.services["other"]["command"] = "sleep 700"
    project.deploy("--timeout 90s", fails=f"{cause}.*rolled back to revision 1")
    assert get(node1.address, 8103) == "one"


@pytest.mark.endurance
@pytest.mark.parametrize("way", ["to another service", "with a host port's service", "after a stop", "with new tasks"])
def test_a_port_that_changes_hands_must_go_on_answering(project, way):
    port = {"published": 8104, "target": 80, "mode": "host" if "host" in way else "ingress"}
    project.service("web", command=serving("one"), ports=[port], deploy=QUICK | {"mode": "global"})
    project.service("other", command=serving("other", 81), expose=[81])
    project.deploy()
    if way == "to another service":
        project.services["other"]["ports"] = project.services["web"].pop("ports")
    elif way == "with a host port's service":
        project.services["app"] = project.services.pop("web") | {"command": serving("two", 81)}
    elif way == "after a stop":
        node1.skep("stack stop", project.name)
        project.services["web"]["command"] = serving("two", 81)
    else:
        project.services["web"] |= {"command": serving("two"), "ports": [port | {"target": 81}]}
    cause = "listens on port 80, but not" if way == "with new tasks" else "the port that it has taken over"
    project.deploy("--prune --timeout 110s", fails=f"has failed: .*{cause}.*rolled back")
    if way == "after a stop":
        node1.skep("stack start", project.name)
    assert get(node1.address, 8104) == "one"


@pytest.mark.endurance
@pytest.mark.parametrize("way", ["after many failures", "after a change of mode"])
def test_a_rollback_remembers_finished_work_that_no_task_of_the_new_version_shows(project, way):
    def migration(version, code=0, **deploy):
        project.service("migrate", "data:/data", command=f"sh -c 'echo {version} >>/data/log; exit {code}'")
        project.services["migrate"]["deploy"] |= {"restart_policy": {"condition": "on-failure", "delay": "100ms"}} | deploy

    project.volumes = {"data": {}}
    project.service("reader", "data:/data")
    migration("v1")
    project.deploy()
    if way == "after many failures":
        migration("v2", 1)
        project.deploy("--no-rollback", fails="has failed")
        eventually(lambda: project.run("reader", "cat /data/log")[0].count("v2") > 7)
        migration("v3", 1)
    else:
        migration("v2", mode="replicated-job")
        project.service("web", command="sh -c 'sleep 2; exit 3'", deploy={})
    project.deploy(fails="rolled back to revision 1")
    assert project.run("reader", "cat /data/log")[0].count("v1") == 1


@pytest.mark.endurance
def test_a_crash_loop_is_no_way_back_even_while_a_task_of_it_runs(project):
    project.service("web", deploy=QUICK)
    project.deploy()
    project.service("web", command="sh -c 'sleep 4; exit 3'", deploy=QUICK | {"update_config": {"monitor": "9s", "failure_action": "continue"}})
    project.deploy(fails="has failed")
    eventually(lambda: node1.running(f"{project.name}_web"))
    project.service("web", command=CRASH, deploy=QUICK)
    project.deploy(fails="rolled back to revision 1")
    assert outcomes(project)[:2] == ["good", "failed"]


@pytest.mark.endurance
def test_a_rollback_keeps_a_scale_and_says_if_it_undoes_only_a_change_by_hand(project):
    for word in "one", "two":
        project.service("web", command=serving(word), deploy=QUICK)
        project.deploy()
    node1.skep(f"service update --env-add A=1 {project.name}_web")
    assert "only what was changed by hand since revision 2" in node1.skep("stack rollback", project.name, stderr=STDOUT)
    node1.skep(f"service scale {project.name}_web=2")
    node1.skep("stack rollback", project.name)
    assert "one" in command_of(project) and len(node1.running(f"{project.name}_web")) == 2


@pytest.mark.endurance
def test_the_label_counts_if_it_is_added_after_the_deploy_and_takes_an_image_off_its_data(project):
    project.volumes = {"data": {}}
    project.service("web", "data:/data", image=HTTPD, command="sh -c 'echo >>/data/file; sleep 600'", deploy=QUICK)
    project.deploy()
    project.services["web"]["command"] = "sh -c 'sleep 3; exit 3'"
    project.deploy()
    node1.skep(f"service update -d --label-add skep.rollback-within=10m {project.name}_web")
    eventually(lambda: outcomes(project), ["good", "rolled back", "good"])
    project.services["web"] |= {"image": "httpd:2.4.35", "command": "sleep 600", "healthcheck": {"test": "false", "interval": "1s"}}
    project.services["web"]["labels"]["skep.rollback-within"] = "10m"
    assert "stays on" not in project.deploy("--timeout 5s", fails="rolled back to revision 3")


@pytest.mark.endurance
@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_a_node_that_crashes_under_a_starting_task_fails_no_deploy(project, order):
    project.service("web", command=serving("one"), expose=[80], on=node3)
    project.services["web"]["deploy"]["update_config"]["order"] = order
    project.deploy()
    project.services["web"]["command"] = serving("two", pause_s=6)
    abandon_deploy(project, "two")
    eventually(lambda: node1.tasks(f"{project.name}_web", "starting"))
    node3.playground("crash")
    eventually(lambda: node1.state_of(node3), "down")
    node3.playground("start")
    eventually(lambda: "running" not in outcomes(project))
    assert outcomes(project) == ["good", "good"], node1.skep("stack history", project.name, stderr=STDOUT)


@pytest.mark.endurance
def test_a_server_that_dies_under_its_script_fails_the_deploy(project):
    project.service("web", command=serving("one"), ports=["8105:80"], deploy={"update_config": {"monitor": "6s"}})
    project.deploy()
    project.services["web"]["command"] = "sh -c 'httpd -f -h /tmp & sleep 2; kill $$!; sleep 600'"
    project.deploy(fails="has failed: .*doesn't listen.*rolled back to revision 1")
    assert get(node1.address, 8105) == "one"


@pytest.mark.endurance
def test_a_rollback_neither_cuts_work_short_nor_repeats_it_with_a_short_history(project):
    def work(name, script, **keys):
        project.service(name, "data:/data", command=f"sh -c '({script}) >>/data/log'", **keys)

    project.volumes = {"data": {}}
    project.service("reader", "data:/data")
    work("quick", "echo quick1", restart="no")
    work("slow", "echo slow1", restart="no")
    node1.skep("swarm update --task-history-limit 1")
    project.deploy()
    work("quick", "echo quick2", restart="no")
    work("slow", "sleep 15; echo slow2", restart="no")
    work("job", "sleep 15; echo job")
    project.services["job"]["deploy"]["mode"] = "replicated-job"
    project.service("web", command="sh -c 'sleep 1; exit 3'", deploy={"restart_policy": {"delay": "100ms"}})
    project.deploy(fails="web has failed.*rolled back to revision 1")
    node1.skep("swarm update --task-history-limit 5")
    eventually(lambda: sorted(project.run("reader", "cat /data/log")[0].split()), ["job", "quick1", "quick2", "slow1", "slow2"])
