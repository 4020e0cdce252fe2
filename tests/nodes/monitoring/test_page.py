"""What a user does with the web page, and what a hostile page or a hostile container tries.

Each test starts in a new login as admin, beside the service `web`, and fails if the page throws. The last one leaves the
cluster without a leader. tests/nodes/access/test_logins.py has the server's side of logins.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import http.server
import pathlib
import re
import tempfile
import threading
import urllib.parse

import pytest

from backups import share
from drivers import disk
from harness import Matching, containing, eventually, needs, node1, node2, node3
from standbys import needs_btrfs, places, serve

Keys = pytest.importorskip("selenium.webdriver", reason="Debian's python3-selenium is not installed").Keys
from browser import Browser, link, soon

pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("chromedriver")]
HTML = "<img/src=x/onerror=alert(1)>"


@pytest.fixture(scope="module")
def chromium():
    with Browser("--host-resolver-rules=MAP rebound.test 127.0.0.1") as page:
        page.log_in(link())
        page.sees("There are no services yet")
        node1.skep("service create -q --name web --replicas 3 -e A=b --update-delay 1h --update-monitor 1s "
                   "--rollback-monitor 1s httpd:2.4.34")
        yield page


def create(name, options, script):
    node1.skep(f"service create -d --init --name {name} {options} busybox:1.28.3 sh -c", script)


def spec(name="web"):
    return node1.get(f"/services/{name}")["Spec"]


def confirm(page, verb):
    page.click(verb, "dialog button")
    page.counts(0, "dialog")


def open_shell(page):
    page.click("Open a shell")
    page.sees("#", ".xterm-rows")


def test_a_link_logs_in_once_and_the_first_load_is_small(page):
    address = link()
    page.execute_cdp_cmd("Network.clearBrowserCache", {})
    page.log_in(address)
    assert "code" not in page.current_url and not page.get_cookies()
    loaded = page.execute_script("return performance.getEntries().reduce((sum, one) => sum + (one.transferSize ?? 0), 0)")
    assert 10_000 < loaded <= 150_000, loaded
    page.click("web")
    page.refresh()
    page.sees("web.3")
    first, view = page.current_window_handle, page.current_url
    page.switch_to.new_window()
    page.get(view)
    page.sees("web.3")
    page.click("Log out", "button")
    page.sees("You have logged out")
    page.close()
    page.switch_to.window(first)
    page.sees("Your login has ended")
    page.get(address)
    page.sees("link", ".login .notice")


def test_the_overview_says_why_each_of_six_services_does_not_run(page):
    create("crashes", "", "echo DATABASE_URL is not set >&2; exit 3")
    create("picky", "--constraint node.labels.gpu==yes", "sleep 999")
    create("greedy", "--reserve-cpu 0.5 --reserve-memory 9000G", "sleep 999")
    create("sick", "--health-cmd 'echo no answer on $((5431 + 1)); false' --health-interval 1s --health-retries 1", "sleep 999")
    create("hungry", "--limit-memory 16M --restart-delay 1h", "dd if=/dev/zero of=/dev/null bs=200M count=1")
    node1.skep("service create -d --name typo httpd:9.9")
    for reason in ("DATABASE_URL is not set", "node.labels.gpu==yes", "reserves 0.5 CPUs, 9000 GiB", "httpd:9.9",
                   "no answer on 5432", "the check is: echo no answer", "lack of memory; the limit is 16 MiB"):
        page.sees(reason, ".problems")
    node1.skep("service rm crashes picky greedy sick hungry typo")
    page.counts(0, ".problems a[href*=services]")


def test_the_logs_of_all_replicas_are_followed_and_searched(page):
    for name, options in (("framed", ""), ("raw", "--tty")):
        create(name, f"--replicas 2 {options}", "echo hello >/said; exec tail -f /said")
        page.go(f"services/{name}/logs")
        page.counts(2, ".line")
        page.sees("2 of 2")
        node1.skep(f"exec {name}.2 sh -c", "echo a Needle ü >>/said")
        page.sees(f"{name}.2\na Needle ü", ".line")
        page.type("/needle")
        page.counts(1, ".line")
        page.sees("Needle", "mark")
        node1.skep(f"service rm {name}")
        page.sees(f"There is no service {name}")


def test_a_flood_of_lines_is_bounded_and_scrolling_up_pauses_it(page):
    create("flood", "", "echo ready >/said; exec tail -f /said")
    page.go("services/flood/logs")
    page.sees("ready", ".line")
    page.sees("1 of 1")
    node1.skep("exec flood.1 sh -c", "seq 30000 >>/said")
    page.sees("30000", ".line:last-child")
    page.sees("the last 5000 lines; 500 are shown")
    page.execute_script("document.querySelector('.log').scrollTop = 0")
    page.sees("Follow again")
    node1.skep("exec flood.1 sh -c", "echo later >>/said")
    page.sees("New lines have come")
    assert "later" not in page.text(".log")
    page.click("Follow again")
    page.sees("later", ".line:last-child")
    assert "Follow again" not in page.text(".toolbar")
    node1.skep("service scale flood=0")
    eventually(lambda: node1.tasks("flood"), [])
    eventually(lambda: node1.skep("service logs --raw --grep ready flood"), "ready")
    page.refresh()
    page.sees("Search the last week")
    page.type("/ready")
    page.click("Search the last week")
    page.sees("ready", ".line")
    node1.skep("service rm flood")


def test_html_and_escape_codes_are_shown_as_text(page):
    create("hostile", f"--label 'com.docker.stack.namespace={HTML}'",
           rf"printf '{HTML} \033[31mred\033[0m \033]0;title\007 \342\200\256end\n'; sleep 999")
    for view in ("stacks", "stacks/" + urllib.parse.quote(HTML, safe=""), "services/hostile/settings",
                 "services/hostile/logs"):
        page.go(view)
        page.sees(HTML, "td, h1, dd, .line")
        page.counts(0, "main img")
    page.sees(f"{HTML} red ␛]0;title␇ \ufffdend", ".line")
    for view in ("services/%E0%", "constructor", "services/web/constructor", "tasks/x"):
        page.go(view)
        page.sees("There is no")
    node1.skep("service rm hostile")


def test_a_terminal_on_another_node_takes_keys_and_follows_the_window(page):
    create("far", "--constraint node.hostname==node3", "sleep 999")
    page.go("services/far/terminal")
    open_shell(page)
    page.type("echo $((6 * 7))nd; s=$(stty size); echo ${s:+known}.; ",
              'while [ "$(stty size)" = "$s" ]; do sleep 1; done; echo re""sized\n')
    page.sees("42nd", ".xterm-rows")
    page.sees("known.", ".xterm-rows")
    page.emulate(900, 700)
    page.sees("resized", ".xterm-rows")
    page.click("Logs")
    page.sees("Nothing was written")
    assert "42nd" not in page.text()
    page.click("Terminal")
    page.sees("42nd")
    page.execute_script("document.querySelector('.xterm textarea').focus()")
    page.type("echo ${s:+kept}.; exit\n")
    page.sees("kept.", ".xterm-rows")
    page.sees("The shell has ended")
    page.go("services")
    page.go("services/far/terminal")
    open_shell(page)
    page.type("exec cat -v\n")
    soon(lambda: node1.skep("exec far.1 ps"), containing("cat -v"))
    page.go("services")
    soon(lambda: "cat -v" not in node1.skep("exec far.1 ps"))
    node1.skep("service rm far")


@pytest.mark.daily
def test_an_image_is_changed_and_rolled_back(page):
    before = spec()
    page.go("services/web")
    for attempt in ("cancelled", "corrected"):  # the first warning must not count for the second dialog
        page.click("Change image")
        page.type("httpd:2.4.3")
        page.sees("--image httpd:2.4.3 web", "dialog")
        page.type(Keys.ENTER)
        page.sees("can't be looked up", "dialog")
        if attempt == "cancelled":
            confirm(page, "Cancel")
    page.type("5")
    page.sees("skep service update --image httpd:2.4.35 web", "dialog")
    assert spec() == before
    confirm(page, "Change image")
    page.sees("1 new\n0 starting\n2 old", ".rollout")  # it stays there, for the update's delay
    after = spec()
    container = after["TaskTemplate"]["ContainerSpec"]
    assert container["Image"].startswith("httpd:2.4.35@sha256:"), container
    container["Image"] = before["TaskTemplate"]["ContainerSpec"]["Image"]
    assert after == before, after
    page.click("Roll back")
    page.sees("httpd:2.4.35", "del")
    page.sees("httpd:2.4.34", "ins")
    confirm(page, "Roll back")
    page.sees("was rolled back to httpd:2.4.34")
    assert spec() == before
    page.click("Settings")
    page.sees("Environment\nA", ".facts")
    assert "A=b" not in page.text(".facts")
    page.go("events")
    page.sees("rolled back service web")


def test_a_scheduled_job_shows_its_runs_and_runs_now(page):
    create("yearly", "--mode replicated-job -l 'skep.schedule=7 3 29 2 *'", "false")
    page.go("services/yearly")
    page.sees("never run, next in", ".heading")
    page.click("Run now")
    confirm(page, "Run now")
    page.sees("last run just now (failed)", ".heading")
    node1.skep("service rm yearly")


def test_deploy_scales_restarts_and_removes_but_overwrites_no_other_change(page):
    create("mine", "", "sleep 999")
    page.log_in(link("--role", "deploy"))
    page.go("services/mine/terminal")
    open_shell(page)
    page.click("Summary")
    page.click("Scale")
    page.type("-1")
    page.sees("Enter a whole number")
    page.type(Keys.BACKSPACE * 2, "2")
    page.sees("This starts 1 task")
    node1.skep("service update -d --label-add by=another mine")
    page.type(Keys.ENTER)
    page.sees("Someone has just changed mine")
    confirm(page, "Scale")
    page.sees("2 of 2", ".heading")
    assert spec("mine")["Labels"] == {"by": "another"}
    page.click("Restart")
    confirm(page, "Restart")
    page.sees("shutdown", ".tasks")
    page.click("Remove")
    confirm(page, "Remove")
    assert node1.api.call("GET", "/services/mine")[0] == 404


BLOG = """\
name: blog
services:
  app:
    image: busybox:1.28.3
    command: sleep 999
    init: true
    cpu_shares: 2
    environment: {PASSWORD: "${PASSWORD:?}"}
    deploy: {replicas: 2, update_config: {delay: 1h, monitor: 1s}}
"""
SPARE = "  spare: {image: 'busybox:1.28.3', deploy: {replicas: 0}}\n"


def review(page, text):
    page.paste("#input", text)
    page.click("Show the difference")


def test_a_file_is_deployed_changed_and_rolled_back(page):
    page.log_in(link("--role", "deploy"))
    page.go("stacks")
    page.click("Deploy a file")
    page.paste("#variables", "PASSWORD=hush")
    review(page, BLOG + SPARE)
    page.sees("blog_app service\nwill be created", ".changes")
    page.sees("cpu_shares is ignored", ".notes")
    command = page.text(".command code")
    assert "blog" not in node1.skep("service ls") + node1.skep("network ls")
    confirm(page, "Deploy")
    page.sees("2 of 2 tasks", ".heading")
    first = spec("blog_app")
    assert first["TaskTemplate"]["ContainerSpec"]["Env"] == ["PASSWORD=hush"], first
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        pathlib.Path("compose.yaml").write_text(BLOG + SPARE)
        pathlib.Path(".env").write_text("PASSWORD=hush")
        node1.skep(command.removeprefix("skep "))
    assert len(node1.get("/skep/v1/stacks/blog/history")) == 1, "the command means something else"

    page.click("Deploy a file")
    page.click("Show the difference")  # of the text that is still there
    page.sees("Nothing would change", "dialog")
    page.counts(1, "dialog .primary:disabled")
    confirm(page, "Cancel")
    page.click("Prune: remove its services that the file lacks", "label")
    review(page, BLOG.replace("cpu_shares: 2", f"working_dir: '/{HTML}'"))
    page.sees("blog_spare service\nwill be removed", ".changes")
    assert page.text("del, ins") == f"/{HTML}", page.text("dialog")
    node1.skep("service update -d --label-add by=another blog_app")
    page.click("Deploy", "dialog button")
    page.sees("was changed since", "dialog")
    page.sees("another", "del")
    assert "blog_spare" in node1.skep("service ls")
    confirm(page, "Deploy")
    page.sees("1 new\n0 starting\n1 old", ".rollout")
    assert "blog_spare" not in node1.skep("service ls")

    page.sees("2 changed outside a deploy")
    page.click("Roll back to 1")
    page.sees(HTML, "del")
    assert "blog_spare" in node1.skep(page.text(".command code").removeprefix("skep "), "--dry-run")
    confirm(page, "Roll back to 1")
    page.sees("4 rollback to 1")
    page.sees("superseded")
    assert spec("blog_app") == first and "blog_spare" in node1.skep("service ls")
    page.go("events")
    page.sees("rolled back stack blog")
    assert page.text().count("deployed stack blog") == 3 and "compose" not in page.text(), page.text()

    page.log_in(link("--role", "read"))
    page.go("stacks/blog")
    page.click("Roll back to 1")
    page.sees("needs the role deploy", "dialog")
    confirm(page, "Cancel")
    page.click("Deploy a file")
    page.sees("needs the role deploy", ".empty")
    node1.skep("service rm blog_app blog_spare")


def test_an_error_points_at_its_line_and_the_text_stays_only_in_memory(page):
    page.log_in(link("--role", "deploy"))
    page.go("deploy")
    page.paste("#variables", "A=1\nPASSWORD='hush")
    review(page, BLOG)
    page.sees("2", ".editor:has(#variables) mark")
    page.paste("#variables", "PASSWORD=hush")
    for line, error in (("volumes: ['/etc:/host']", "needs the role admin"),
                        ("ulimits: {core: 9007199254740993}", "would round")):
        review(page, f"{BLOG}    {line}\n")
        page.sees(error, "dialog .notice")
        confirm(page, "Cancel")
    text = "#\n" * 100 + BLOG.replace("command", "comand")
    for encoding, error in (("utf-16-le", "isn't text in UTF-8"), ("utf-8-sig", None)):
        with tempfile.NamedTemporaryFile("w", encoding=encoding, newline="\r\n", buffering=1) as file:
            file.write(text)
            page.pick(file.name)
            page.sees(error or "105", ".editor")
    page.click("Show the difference")
    page.sees("Line 105: ", ".notice")
    page.sees("105", "mark")
    assert page.value("#input", "selectionStart") == text.index("comand") and page.value("#input", "scrollTop") > 0
    page.go("deploy/another")
    assert page.value("#input") == ""
    page.get(link())  # only the fragment differs, so the page isn't loaded again
    page.sees("admin", ".top")
    page.go("deploy")
    assert page.value("#input") == text
    stored = page.execute_script("return JSON.stringify([localStorage, sessionStorage, history.state, location.href])")
    assert "hush" not in stored and "busybox" not in stored, stored
    page.click("Log out", "button")
    page.counts(1, ".login")
    page.get(link())
    page.sees("live", ".top")
    page.go("deploy")
    assert page.value("#input") == page.value("#variables") == ""


def test_the_manager_lends_a_file_neither_its_disk_nor_its_variables():
    def translate(text):
        return node1.api.call("POST", "/skep/v1/compose", {"File": text, "Variables": "PASSWORD=x"})

    keys = ("volumes: ['./missing:/data']", "volumes: ['~/data:/data']", "volumes: ['${PWD}/etc:/data']", "build: .",
            "env_file: /etc/os-release", "env_file: [{path: missing, required: false}]", "label_file: /etc/os-release",
            "extends: {file: other.yaml, service: app}", "secrets: [a]\nsecrets: {a: {file: /etc/passwd}}",
            "\ninclude: [other.yaml]")
    for key in keys:
        status, answer = translate(f"{BLOG}    {key}\n")
        assert status == 400 and re.match("input:1[01]:.*`skep stack deploy`", answer["message"]), (key, answer)
    assert "the variable PATH isn't set, so it is empty" in translate(BLOG + "    user: $PATH\n")[1]["Notes"]
    bomb = "x-0: &0 a\n" + "".join(f"x-{n + 1}: &{n + 1} [*{n}, *{n}, *{n}]\n" for n in range(30))
    assert translate(BLOG + bomb)[0] == 400
    tags = "".join(f"%TAG !{n}! a\n" for n in range(60_000))  # such tags once blocked a thread for more than 10 s
    assert translate(f"{tags}---\n{BLOG}")[0] == 400
    assert translate(BLOG + "#" * 2**20)[0] == 413
    for body in ([], {"File": 1}, {"File": BLOG, "Env": ""}):
        assert "the body must be" in node1.api.call("POST", "/skep/v1/compose", body)[1]["message"], body


def test_a_user_of_one_stack_has_its_views_and_no_other_service(page, tmp_path):
    node1.skep("stack deploy -q -c - mine", input="services: {app: {image: 'httpd:2.4.34', stop_signal: KILL}}")
    node1.skep(f"user add ci --role deploy --stack mine -o {tmp_path}/ci")
    page.log_in(link("--user", "ci"))
    for view, text in (("", "mine"), ("stacks/mine", "app"), ("stacks/mine/history", "deploy"), ("services/mine_app", "mine_app.1"),
                       ("nodes/node1", "leader"), ("events", "mine_app"), ("services", "mine_app")):
        page.go(view)
        page.sees(text, "main")
        assert not re.search(r"\bweb\b|needs the role", page.text()), view
    page.go("services/mine_app/terminal")
    open_shell(page)
    page.log_in(link())
    node1.skep("stack rm mine")
    node1.skep("user rm ci")


def test_a_role_that_may_not_is_told_so(page):
    create("bound", "--replicas 0 --mount type=bind,source=/etc,target=/host", "true")
    page.log_in(link("--role", "deploy"))
    page.go("services/bound")
    page.click("Restart")
    page.click("Restart", "dialog button")
    page.sees("needs the role admin", "dialog")
    node1.skep("service rm bound")
    page.go("nodes/node2")
    page.click("Drain")
    page.sees("needs the role admin", "dialog")
    page.sees("--availability drain", "dialog")
    page.counts(1, "dialog .primary:disabled")
    page.log_in(link("--role", "read"))
    page.go("services/web/terminal")
    page.sees("needs the role deploy")
    # The manager refuses too, whatever the page believes.
    page.execute_script("""sessionStorage.login = sessionStorage.login.replace('"Role":"read"', '"Role":"admin"')""")
    page.refresh()
    page.click("Open a shell")
    page.sees("has the role read")
    page.click("Remove")
    page.click("Remove", "dialog button")
    page.sees("has the role read", "dialog")


def test_read_sees_every_view_and_each_fits_a_phone(page):
    page.log_in(link("--role", "read"))
    page.emulate(360, 740, "dark")
    page.go("secrets")
    page.sees("no secrets yet")
    node1.skep("secret create api_key -", input="hush")
    page.sees("api_key")
    node1.skep("network create -d overlay back")
    create("shop_db", "--label com.docker.stack.namespace=shop --network back --secret api_key -p 5432:5432 -e KEY=hush "
           "--mount source=rows,target=/rows --health-cmd true --health-interval 1s", "sleep 999")
    task = node1.skep("service ps -q --no-trunc shop_db")
    views = {"": ["node3"], f"tasks/{task}": ["sleep 999"], f"tasks/{task}/logs": ["Nothing was written"],
             "services": ["shop_db"], "services/shop_db": ["healthy"], "services/web": ["Memory", "iB"],
             "services/shop_db/settings": ["rows at /rows"], "stacks/shop": ["5432", "back", "rows", "api_key"],
             "nodes": ["leader"], "nodes/node2/settings": ["active"], "volumes": ["rows", "shop_db.1"],
             "backups": ["Backups are off", "skep backup init", "rows"],
             "drivers": ["runtime-containerd"], "events": ["uid:0 created secret api_key"]}
    for view, texts in views.items():
        page.go(view)
        for text in texts:
            page.sees(text, "main")
        page.counts(0, ".notice[role=alert], .loading" if view == "backups" else ".notice, .loading")  # it warns of `rows`
        assert "hush" not in page.page_source, view
        assert page.execute_script("return document.documentElement.scrollWidth <= innerWidth"), view
    node1.skep("service rm shop_db")


def test_an_installed_driver_is_shown_with_its_lines(page):
    node1.skep("plugin install --monitor 0s", disk(), "greeting=<b>hi</b>")
    page.go("drivers")
    page.sees("fake-disk 1.0.0", "table")
    page.click("Show", "tr:last-child button")
    page.sees("stderr: <b>hi</b>", ".console")
    node1.skep("plugin rm fake-disk")


@needs("restic")
def test_read_sees_a_backup_and_the_volume_that_it_leaves_out(page, tmp_path):
    for name, label in (("saved", " --label skep.backup=pause"), ("plain", ""), ("forgotten", f",{share(tmp_path)}")):
        create(name, f"--constraint node.hostname==node2 --mount source={name}_data,target=/data{label}", "sleep 999")
        soon(lambda: len(node1.running(name)), 1)
    uncovered = "section:has(> .notice) tbody"
    page.log_in(link("--role", "read"))
    page.click("no backup covers saved_data")
    page.sees("Backups are off", ".empty")
    page.sees("saved_data\tnode2\tsaved\tTurn backups on", uncovered)

    schedule = "7 3 29 2 *"  # no scheduled run disturbs the test
    node1.skep(f"backup init {tmp_path}/repository --password-file - --schedule '{schedule}'", input="a password\n")
    node1.skep("backup run")
    (run,) = node1.get("/skep/v1/backups")["Runs"]
    page.sees(f"Schedule\n{schedule}\nNext run\nin ", ".facts")
    page.sees(run["Backup"], "td")
    page.sees("complete", "td .badge.ok")
    for row in (r"^saved\t[\d.]+ s$", r"^saved_data\tnode2\tsaved\tpause\t(just now|\d+ min ago), [\d.]+ \w*B$",
                r"^plain_data\tnode2\tplain\tpause, at most 10 s\t(just now|\d+ min ago)",
                r"^forgotten_data\tshared volume\tforgotten\tno label\tno copy$"):
        soon(lambda: page.text("tr"), Matching(row))
    page.sees("forgotten_data\tshared volume\tforgotten\tAdd the label skep.backup=pause", uncovered)
    assert "saved_data" not in page.text(uncovered) and "older than" not in page.text()
    page.emulate(360, 740, "dark")
    assert page.execute_script("return document.documentElement.scrollWidth <= innerWidth")
    node1.skep("backup off")
    node1.skep("service rm saved plain forgotten")


def is_refused_to_read(page, view, verb):
    """Leaves the view open for the role deploy."""
    page.log_in(link("--role", "read"))
    page.go(view)
    page.click(verb)
    page.sees("needs the role deploy", "dialog")
    page.counts(1, "dialog .primary:disabled")
    page.log_in(link("--role", "deploy"))
    page.go(view)


def test_a_canary_is_promoted(page):
    create("bird", "--replicas 2 --update-monitor 1s", "sleep 999")
    node1.skep("service update -q --canary 1 --env-add SONG=new bird")
    is_refused_to_read(page, "services/bird", "Promote")
    page.click("Promote")
    page.sees("SONG=new", "dialog")
    confirm(page, "Promote")
    soon(lambda: [task["Spec"]["ContainerSpec"].get("Env") for task in node1.running("bird")], [["SONG=new"]] * 2)
    assert "Promote" not in page.text(".heading")
    node1.skep("service rm bird")


def test_a_stack_shows_its_groups_and_names_and_is_removed(page):
    node1.skep("https setup --private-domain test")
    node1.skep("stack deploy -d -c - blog", input="""
services:
  app: {image: "httpd:2.4.34", volumes: [posts:/a], configs: [c], labels: {skep.https: "blog.test:80,blog.example.com:80/news",
    skep.https.allow@blog.test/admin: 192.0.2.0/24}}
  cron: {image: "httpd:2.4.34", volumes: [posts:/a]}
volumes: {posts: }
configs: {c: {content: x}}""")
    page.emulate(360, 740)
    for view in ("", "services/blog_app", "stacks/blog"):
        page.go(view)
        for text in ("blog_app, blog_cron", "share the volume blog_posts", "blog.test", "/admin 192.0.2.0/24", "expires in", "pending", "skep https setup"):
            page.sees(text, "table")
        assert page.execute_script("return document.documentElement.scrollWidth <= innerWidth"), view

    is_refused_to_read(page, "stacks/blog", "Remove")
    page.click("Remove")
    page.sees("blog_app, blog_cron", "dialog")
    create("blog_late", "--replicas 0 --label com.docker.stack.namespace=blog", "true")
    create("guest", "--replicas 0 --network blog_default", "true")
    page.click("Remove", "dialog button")
    page.sees("has just added", "dialog")
    assert len(node1.skep("stack services -q blog").split()) == 3
    page.click("Remove", "dialog button")
    page.sees("Not everything was removed", "dialog")
    node1.skep("service rm guest")
    confirm(page, "Remove")
    page.sees("Stacks", "h1")
    assert not [kind for kind in ("service", "config", "network") if "blog" in node1.skep(kind, "ls")]


# The hostile page has a token and a ticket, so only its origin stops the first two attempts. The third would work with a cookie.
ATTACK = """
const [origin, token, ticket, done] = arguments;
const attempt = (path, options) => fetch(origin + path, options).then((answer) => answer.type, () => "refused");
const socket = new WebSocket(`${origin.replace("http", "ws")}/skep/v1/ui/socket?ticket=${ticket}`);
const frame = document.body.appendChild(Object.assign(document.createElement("iframe"), {src: origin}));
Promise.all([
  attempt("/services", {headers: {Authorization: `Bearer ${token}`}}),
  new Promise((resolve) => (socket.onopen = socket.onerror = (event) => resolve(event.type))),
  attempt("/volumes/create", {method: "POST", mode: "no-cors", credentials: "include", body: '{"Name":"forged"}'}),
  new Promise((resolve) => (frame.onload = () => resolve())),
]).then(done);
"""
TICKET = """
const [path, done] = arguments, {Token} = JSON.parse(sessionStorage.login);
const body = JSON.stringify({Method: "POST", Path: path, Body: '{"Tty":true}'});
fetch("/skep/v1/ui/tickets", {method: "POST", headers: {Authorization: `Bearer ${Token}`}, body})
  .then((answer) => answer.json()).then(({Ticket}) => done([origin, Token, Ticket]));
"""


class HostileSite(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<body>hostile</body>")


def test_a_page_on_another_port_or_host_name_gets_nothing(page):
    _, made = node1.api.call("POST", "/containers/web.1/exec", {"Cmd": ["sh"], "Tty": True, "AttachStdin": True})
    origin, token, ticket = page.execute_async_script(TICKET, f"/exec/{made['Id']}/start")
    assert ticket
    site = http.server.ThreadingHTTPServer(("127.0.0.1", 0), HostileSite)
    threading.Thread(target=site.serve_forever, daemon=True).start()
    page.get(f"http://127.0.0.1:{site.server_port}/")
    assert page.execute_async_script(ATTACK, origin, token, ticket)[:2] == ["refused", "error"]
    assert node1.api.call("GET", "/volumes/forged")[0] == 404
    assert not node1.get(f"/exec/{made['Id']}/json")["Running"]
    assert any("frame-ancestors" in error for error in page.errors())
    page.get(link().replace("127.0.0.1", "rebound.test"))
    assert page.execute_script("return performance.getEntriesByType('navigation')[0].responseStatus") == 403
    page.errors()  # not our page's


def test_the_tasks_of_a_killed_node_are_seen_to_move(page):
    node1.skep("service update -d --force --update-delay 0s --update-parallelism 0 web")  # spreads them
    soon(lambda: node1.get("/services/web")["UpdateStatus"]["State"], "completed")
    page.counts(3, ".cell")
    page.counts(1, "[aria-label=node2] .cell.ok")
    page.execute_script("""new MutationObserver(() => (window.moved ||= document.getAnimations().some(({id}) => id === "move")))
        .observe(document.body, {childList: true, subtree: true})""")
    node2.playground("crash")
    page.sees("node2 is down", ".problems")
    page.counts(3, ".hive .ready .cell.ok")
    page.counts(0, "[aria-label=node2] .cell.ok")
    assert page.execute_script("return window.moved")
    node2.playground("start")
    page.sees("ready", "[aria-label=node2]")
    page.counts(3, ".cell")


def test_a_node_is_drained_and_activated(page):
    for name, label in (("db", ""), ("cache", "--label skep.volumes=move"), ("files", "--label skep.volumes=share")):
        create(name, f"--constraint node.hostname==node3 --mount source={name},target=/data {label}", "sleep 999")
        page.go(f"services/{name}")
        page.sees("1 of 1", ".heading")
    page.click("node3")
    page.click("Drain")
    page.sees("skep node update --availability drain node3", "dialog")
    page.sees("web.", "dialog")
    page.sees("db.1 (volume db), files.1 (volume files) will stay down", "dialog")
    page.sees("cache.1 (volume cache) will start elsewhere without", "dialog")
    node1.skep("service rm db cache files")
    confirm(page, "Drain")
    page.sees("No tasks")
    page.click("Activate")
    confirm(page, "Activate")
    page.sees("ready", ".heading")


def test_a_lost_connection_is_shown_and_comes_back(page):
    for fault, repair in (("kill", "start"), ("pause", "resume")):
        node1.playground(fault)
        page.sees("No connection", ".banner")
        page.sees("web", "main.stale")
        node1.playground(repair)
        page.sees("live", ".top")


@needs_btrfs
def test_a_standby_copy_is_promoted_by_a_button(page):
    serve("kept")
    first, second = places("kept")
    page.go("volumes")
    soon(lambda: page.text("tr"), Matching(rf"^kept\.1\tkept_data\t{first}\t{second}, \d+ s behind\tok"))
    first.playground("crash")
    page.click("Promote")
    page.sees(f"before {first} fell silent", "dialog")
    confirm(page, "Promote")
    second.container("kept")
    first.playground("start")
    assert places("kept") == (second, first)
    node1.skep("service rm kept")


def test_a_dead_node_delays_no_list_and_is_removed(page):
    node3.playground("crash")
    page.sees("node3 is down")
    page.go("drivers")
    page.counts(3, "table")
    page.sees("node3", ".notice")
    page.go("nodes/node3")
    page.click("Remove")
    confirm(page, "Remove")
    assert "node3" not in node1.skep("node ls")


def test_a_manager_without_a_leader_says_so_and_shows_what_it_knows(page):
    page.sees("ready", "[aria-label=node2]")
    node1.skep("node promote node2")
    soon(lambda: node1.skep("node ls"), containing("Reachable"))
    node2.playground("crash")
    page.sees("no leader", ".banner")
    page.refresh()
    page.click("web")
    page.sees("web.3")
    page.click("Scale")
    page.sees("leader", "dialog .notice")
