"""The web page tells how a deploy went, shows what runs, and offers the cure of a problem.

SPDX-License-Identifier: Apache-2.0
"""
import json
import re

import pytest

from harness import Matching, needs, node1

pytest.importorskip("selenium.webdriver", reason="Debian's python3-selenium is not installed")
from browser import link, soon

pytestmark = [pytest.mark.cluster(1), pytest.mark.endurance, needs("chromedriver")]
OLD, NEW = "httpd:2.4.34", "httpd:2.4.35"
QUICK = {"update_config": {"order": "start-first", "monitor": "1s"}, "rollback_config": {"monitor": "1s"}}
GOOD = {"image": OLD, "stop_signal": "KILL", "deploy": QUICK}
CRASHING = GOOD | {"image": NEW, "command": ["sh", "-c", "echo no such table >&2; exit 3"],
                   "healthcheck": {"test": "false", "interval": "1s"}}


def deploy(stack, flags="", fails=None, **services):
    node1.skep(f"stack deploy -q {flags} -c - {stack}", input=json.dumps({"services": services}), fails=fails)


def review(page, text):
    page.paste("#input", text)
    page.click("Show the difference")


def confirm(page, verb):
    page.click(verb, "dialog button")
    page.counts(0, "dialog")


def cure(page, button, verb=None):
    page.click(button, ".problems button")
    confirm(page, verb or button)


def asks_before_a_reload(page):
    return page.execute_script("return !dispatchEvent(new Event('beforeunload', {cancelable: true}))")


def test_a_used_link_ends_no_login(page):
    address = link("--role", "deploy")
    page.log_in(address)
    first = page.current_window_handle
    for prepare in (lambda: None, lambda: page.get("about:blank"), page.switch_to.new_window):
        prepare()
        page.get(address)
        page.sees("still logged in", ".banner")
        page.sees("deploy", ".top")
        page.go("stacks")
        page.sees("Stacks", "h1")
        assert "still logged in" not in page.text()
    page.close()
    page.switch_to.window(first)


WRONG = """\
name: wrong
services:
  api:
    image: httpd:2.4.34
    ports: ["8090:80"]
  web:
    image: httpd:${TAG}
    ports:
      - 8093:80
      - PORT:81
      - 8091:82
    labels:
      team: a
      LABEL
      zone: b
    deploy:
      placement:
        constraints:
          - node.role==manager
          - CONSTRAINT
          - node.labels.a!=b
"""


@pytest.mark.parametrize("variables, change, line, words", [
    ("", {}, 7, "the variable TAG isn't set; image: 'httpd:'"),
    ("TAG=2.4.34", {"CONSTRAINT": "node.rol==worker"}, 20, "node.rol"),
    ("TAG=2.4.34", {"LABEL": "skep.drain-tme: 2s"}, 14, "did you mean skep.drain-time"),
    ("TAG=2.4.34", {"LABEL": "skep.drain-time: soon", "CONSTRAINT": "nonsense"}, 14, "expected a duration"),
    ("TAG=2.4.34", {"PORT": "8093"}, 10, "published twice"),
    ("TAG=2.4.34", {"PORT": "8090"}, 10, "wrong_api has it too"),
    ("TAG=2.4.34", {"PORT": "2377"}, 10, "the cluster uses it"),
], ids=["variable", "constraint", "label", "two-faults", "port", "port-of-two", "port-in-use"])
def test_a_value_that_the_deploy_refuses_has_its_line_marked(page, variables, change, line, words):
    text = WRONG
    for name, value in ({"PORT": "8092", "LABEL": "tier: c", "CONSTRAINT": "node.labels.c!=d"} | change).items():
        text = text.replace(name, value)
    page.go("deploy")
    page.paste("#variables", variables or "A=1")
    review(page, text)
    page.counts(1, "form .notice")
    assert page.text(".editor mark").strip() == str(line)
    notice = page.text(".editor .notice")
    assert notice.startswith(f"Line {line}: ") and words in notice and not re.search("TaskTemplate|EndpointSpec", notice), notice


def test_secrets_and_configs_are_shown_in_words_and_the_button_stays_in_sight(page):
    deploy("files", web=GOOD | {"deploy": {"replicas": 0}})
    names = [f"c{number}" for number in range(12)]
    web = GOOD | {"deploy": {"replicas": 0}, "configs": names, "secrets": [{"source": "key", "uid": "33", "mode": 0o400}]}
    page.emulate(390, 700)
    page.go("deploy/files")
    page.paste("#variables", "KEY=hush")
    review(page, json.dumps({"services": {"web": web}, "configs": dict.fromkeys(names, {"content": "x"}),
                             "secrets": {"key": {"environment": "KEY"}}}))
    page.sees("will be updated", "dialog")
    assert page.execute_script("""const button = document.querySelector("dialog .primary"), box = button.getBoundingClientRect();
        return document.elementFromPoint(box.x + 5, box.bottom - 5) === button""")
    shown = page.text(".changes")
    assert "{" not in shown and "files_c3-v1 as c3" in shown and "files_key-v1 as key, owner 33:0, mode 0400" in shown, shown
    node1.skep("stack rm files")


def test_notes_and_errors_name_what_the_page_has_and_no_flags(page):
    idle = GOOD | {"deploy": {"replicas": 0}}
    deploy("notes", old=idle)
    page.go("deploy/notes")
    review(page, json.dumps({"services": {"web": idle | {"pull_policy": "daily"}, "tool": idle | {"profiles": ["tools"]}}}))
    page.sees("notes_old isn't in the file", ".notes")
    notes = page.text(".notes")
    assert "--" not in notes and "“Prune” removes it" in notes and "without the variable COMPOSE_PROFILES" in notes, notes
    confirm(page, "Cancel")
    review(page, json.dumps({"services": {"tool": idle | {"profiles": ["tools"]}}}))
    page.sees("choose one with the variable COMPOSE_PROFILES", ".notice")
    node1.skep("stack rm notes")


def test_a_reload_asks_while_the_file_is_not_deployed(page):
    page.go("deploy/draft")
    page.counts(1, "#input")
    assert not asks_before_a_reload(page)
    review(page, json.dumps({"services": {"web": GOOD}}))
    assert asks_before_a_reload(page)
    confirm(page, "Deploy")
    page.sees("Revision 1 has succeeded", ".outcome")
    assert not asks_before_a_reload(page)
    node1.skep("stack rm draft")


@pytest.fixture(scope="module")
def failed():
    """Revision 2 of `shop` has failed and stays, while the task of revision 1 still runs."""
    deploy("shop", "-m 'first <b>release</b>'", web=GOOD)
    deploy("shop", "--no-rollback -m 'new tables'", fails="has failed", web=CRASHING)
    yield
    node1.skep("stack rm shop")


def test_a_failed_deploy_shows_the_image_that_runs(page, failed):
    for view, part in (("stacks/shop", "tr"), ("services", "tr"), ("", "tr"), ("services/shop_web", ".heading")):
        page.go(view)
        page.sees("1 of 1", part)
        text = page.text(part)
        assert "1 of 1, 1 old" in text and re.search(rf"{OLD}\s+\({NEW} doesn't run", text), (view, text)
    page.go("stacks")
    soon(lambda: page.text("tr"), Matching(r"^shop\t1 of 1 task, 1 old\tfailed"))


def test_the_history_marks_its_revisions_and_offers_no_broken_one(page, failed):
    page.go("stacks/shop")
    page.sees("Roll back to 1", "td")
    assert page.text("td button") == "Roll back to 1"
    assert re.search(r"2 deploy current\s+new tables.*failed.*1 deploy\s+first <b>release</b>.*good", page.text(".revisions"), re.S)
    for view in ("stacks/shop", "deploy/shop"):
        page.go(view)
        page.sees("Revision 2 has failed, and wasn't rolled back", ".outcome")
        page.sees("no such table")


def test_the_card_of_a_failed_deploy_rolls_it_back(page, failed):
    page.sees("shop_web", ".problems")
    assert "Roll back to 1" in page.text(".problems button")
    cure(page, "Roll back to 1")
    page.go("stacks/shop")
    page.sees("Revision 3 (rollback to 1) has succeeded", ".outcome")
    page.counts(0, ".problems")
    assert NEW not in page.text("tr")


def test_a_deploy_from_the_page_is_seen_to_fail_and_go_back(page):
    deploy("blog", web=GOOD)
    page.go("deploy/blog")
    review(page, json.dumps({"services": {"web": CRASHING}}))
    confirm(page, "Deploy")
    page.sees("Revision 2 has failed, so the stack went back to revision 1")
    page.sees("no such table")
    page.sees("failed, rolled back", ".revisions")
    assert asks_before_a_reload(page)
    page.go("")
    page.click("revision 2 of stack blog failed, and was rolled back")
    page.sees("blog", "h1")
    node1.skep("stack rm blog")


def test_a_stopped_stack_says_so_and_is_started(page):
    deploy("paused", web=GOOD)
    node1.skep("stack stop paused")
    for view in ("stacks", "services", "stacks/paused"):
        page.go(view)
        page.sees("paused", "main")
        assert "0 of 0" not in page.text() and "stopped" in page.text(".badge"), view
    page.click("Start")
    confirm(page, "Start")
    page.sees("1 of 1 task", ".heading")
    page.click("Stop")
    confirm(page, "Stop")
    page.sees("stopped", ".heading")
    node1.skep("stack rm paused")


def test_removing_a_stack_names_the_volumes_that_go(page):
    idle = GOOD | {"deploy": {"replicas": 0}, "volumes": ["/data"]}
    deploy("gone", db=idle, cache=idle | {"labels": {"skep.anonymous-volumes": "remove"}})
    page.go("stacks/gone")
    page.click("Remove")
    page.sees("gone_cache, gone_db", "dialog")
    assert "Volumes stay" not in page.text("dialog") and "All anonymous volumes of gone_cache go" in page.text("dialog")
    confirm(page, "Remove")


def test_cards_roll_a_service_back_promote_a_canary_run_a_job_and_activate_a_node(page):
    create = "service create -q --stop-signal KILL --update-monitor 1s --name"
    node1.skep(f"{create} lone --replicas 2 --mount src=lone,dst=/data -l skep.volumes=share {OLD}")
    node1.skep("service update -d --update-failure-action pause --args false lone")
    page.sees("the update of lone is paused", ".problems")
    assert "Roll back" in page.text(".problems button")
    cure(page, "Roll back")
    soon(lambda: [task["Spec"]["ContainerSpec"].get("Args") for task in node1.running("lone")], [None] * 2)

    node1.skep(f"node update --availability drain {node1.name}")
    cure(page, f"Activate {node1.name}", "Activate")
    soon(lambda: len(node1.running("lone")), 2)
    node1.skep("service rm lone")

    node1.skep(f"{create} bird --replicas 2 {OLD}")
    node1.skep("service update -q --canary 1 --env-add SONG=new bird")
    cure(page, "Promote")
    soon(lambda: [task["Spec"]["ContainerSpec"].get("Env") for task in node1.running("bird")], [["SONG=new"]] * 2)
    node1.skep("service rm bird")

    node1.skep(f"service create -d --name yearly --mode replicated-job -l 'skep.schedule=7 3 29 2 *' {OLD} false")
    node1.api.call("POST", "/skep/v1/services/yearly/run")
    cure(page, "Run now")
    soon(lambda: len(node1.skep("service ps -q yearly").split()), 2)
    node1.skep("service rm yearly")


@needs("restic")
def test_the_card_of_a_failed_backup_backs_up_now(page, tmp_path):
    repository = tmp_path / "repository"
    node1.skep(f"backup init {repository} --password-file - --schedule '7 3 29 2 *'", input="a password\n")
    repository.rename(tmp_path / "away")
    node1.skep("backup run", fails="repository")
    page.sees("the last backup failed", ".problems")
    assert "Back up now" in page.text(".problems button")
    page.click("Back up now")
    page.click("Back up now", "dialog button")
    page.sees("repository", "dialog .notice")
    (tmp_path / "away").rename(repository)
    confirm(page, "Back up now")
    soon(lambda: node1.get("/skep/v1/backups")["Failure"], "")
    node1.skep("backup off")
