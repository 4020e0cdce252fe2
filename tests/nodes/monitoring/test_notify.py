"""`skep notify` with a real mail server and a webhook. tests/script/notify has the rules, with their real delays.

SPDX-License-Identifier: Apache-2.0
"""
import os
import time

import pytest

import pages
from backups import Repository
from harness import BIN, BUSYBOX, HTTPD, Matching, eventually, needs, node1, node2, node3, node4
from receivers import EXIM, MailServer, Webhooks, receivers
from traffic import OUTSIDE_ADDRESS

pytestmark = [pytest.mark.endurance, pytest.mark.cluster(4), needs(EXIM)]
DELAY_S = 8
CREATE = "service create -q --no-resolve-image --stop-signal KILL --update-monitor 100ms"


@pytest.fixture(scope="module")
def mail():
    return MailServer()


@pytest.fixture(scope="module")
def hooks():
    with Webhooks() as server:
        yield server


@pytest.fixture(autouse=True)
def without_receivers():
    yield
    for name in eventually(lambda: [receivers()])[0]:
        node1.skep("notify rm", name)


class Inboxes:
    """Within `with`: the receivers `json` and `mail` exist. Afterwards, both must have got the same messages."""

    def __init__(self, mail, hooks, delay_s=DELAY_S):
        self.mail, self.hooks, self.delay_s = mail, hooks, delay_s
        self.mails_before, self.hooks_before = len(mail.mails()), len(hooks.messages())

    def __enter__(self):
        node1.skep(f"notify delay {self.delay_s}s")
        node1.skep(f"notify add {self.hooks.url}/json")
        node1.skep(f"notify add --to ops@example.com smtp://{OUTSIDE_ADDRESS}")
        return self

    def __exit__(self, failed, *_):
        if not failed:
            eventually(lambda: {one["Subject"] for one in self.mail.mails()[self.mails_before:]},
                       {f"[skep] {one['Title']}" for one in self.messages()})
            node1.skep("notify rm json mail")

    def messages(self):
        return self.hooks.messages()[self.hooks_before:]

    def texts(self):
        return [one["Text"] for one in self.messages()]

    def has_all_clear(self):
        return all({one["Key"]: one["EndedAt"] for message in self.messages() for one in message["Notices"]}.values())

    def get_only(self, *patterns):
        """Waits for exactly these messages so far. Two more delays must then pass without a further one."""
        wanted = list(map(Matching, patterns))
        eventually(self.texts, wanted, within_s=60 + 4 * self.delay_s)
        time.sleep(2 * self.delay_s)
        assert self.texts() == wanted
        assert len(self.mail.mails()) - self.mails_before == len(wanted), (self.mail.folder / "main.log").read_text()


def crash(name):
    node1.skep(f"{CREATE} -d --name {name} --restart-delay 1s -e PASSWORD=hush {BUSYBOX} sh -c", "echo hush; exit 7")


@pytest.mark.daily
def test_a_crashing_service_gives_one_message_and_one_all_clear(mail, hooks):
    with Inboxes(mail, hooks, delay_s=3) as inboxes:
        crash("web")
        what = "web (runs 0 of 1 task|keeps failing)"  # the latter if the leader looks while a task is running
        alarm = rf"^CRITICAL: {what}, since .* UTC\. Run `skep service logs web`"
        inboxes.get_only(alarm)
        node1.skep("service rm web")
        inboxes.get_only(alarm, f"^RESOLVED: {what}")
    assert "hush" not in str(inboxes.messages()) and receivers() == {}
    assert mail.mails()[-1].get_content().replace("\r", "").strip() == inboxes.texts()[-1].strip()


def test_the_guide_is_followed(mail, hooks, tmp_path):
    """Its mail goes to a server that wants TLS and a password."""
    node1.skep("notify delay 1m")
    login = f"smtp://ann:sesame@{OUTSIDE_ADDRESS}:587"
    node1.skep("notify add --to ops@example.com --name unknown", login)
    assert "sesame" not in node1.skep("notify test unknown", fails="certificate")
    node1.skep("notify add --to ops@example.com --name plain", f"smtp://ann:sesame@{OUTSIDE_ADDRESS}")
    node1.skep("notify test plain", fails="offers no TLS")
    assert "don't reach plain" in node1.skep("status", status=1)
    node1.skep("notify rm unknown plain")
    node1.skep("notify add --to ops@example.com", login.replace("sesame", "ses#ame"), fails="write / as %2F, # as %23")
    node1.run("mount --bind", mail.certificate, "/etc/ssl/certs/ca-certificates.crt")
    replace = {"https://ntfy.sh": hooks.url, "ntfy.sh": hooks.url.removeprefix("http://"), "https://hooks.slack.com": hooks.url,
               "https://hc-ping.com": hooks.url, "smtp://ann:PASSWORD@mail.example.com:587": login}
    with pages.Shell(cwd=tmp_path, env={"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node1.host}) as shell:
        shell.follow(pages.read("guides/notifications.md", "Make your phone ring"), replace)
        shell.follow(pages.read("guides/notifications.md", "Send mail, or write to a chat"), replace)
        shell.follow(pages.read("guides/notifications.md", "Hear when the whole cluster is gone"), replace)
    headers, body = hooks.got("/a-long-secret-topic")[0]
    assert headers["Title"] == "A test of skep's notifications" and body.startswith("This is a test.")
    assert list(hooks.messages("/services/T0/B0/SECRET")[0]) == ["text"]
    eventually(lambda: mail.mails()[-1]["Subject"], "[skep] A test of skep's notifications")
    eventually(lambda: hooks.got("/your-check"))
    shown = node1.skep("notify ls") + node1.skep("events --since 1h --until 0s") + node1.log.read_text()
    assert not [secret for secret in ("sesame", "secret-topic", "SECRET", "your-check") if secret in shown]


def test_a_dead_node_with_twenty_services_gives_one_message_and_one_all_clear(mail, hooks):
    for number in range(20):
        node1.skep(f"{CREATE} --name s{number} --constraint node.hostname=={node4} {BUSYBOX} sleep 1d")
    with Inboxes(mail, hooks, delay_s=15) as inboxes:
        node4.playground("crash")
        alarm = rf"\ACRITICAL: {node4} is down, which affects s0 and 19 more services, .*\nSent by"
        inboxes.get_only(alarm)
        node4.playground("start")
        inboxes.get_only(alarm, rf"\ARESOLVED: {node4} is down.*\nSent by")
    node1.skep("service rm", *(f"s{number}" for number in range(20)))


@needs("restic")
def test_a_failed_backup_gives_one_message_and_one_all_clear(mail, hooks, tmp_path):
    repository = Repository(tmp_path / "repository").init()
    with Inboxes(mail, hooks) as inboxes:
        repository.path.rename(tmp_path / "away")
        node1.skep("backup run", fails="repository")
        inboxes.get_only("^WARNING: .*backup")
        (tmp_path / "away").rename(repository.path)
        node1.skep("backup run")
        inboxes.get_only("^WARNING: .*backup", "^RESOLVED: .*backup")
    node1.skep("backup off")


def test_a_bad_receiver_delays_nobody_and_is_a_problem(mail, hooks):
    for name in "hangs", "redirects", "endless":
        node1.skep(f"notify add --name {name} {hooks.url}/{name}")
    with Inboxes(mail, hooks, delay_s=2) as inboxes:
        crash("web")
        eventually(lambda: hooks.got("/hangs") and inboxes.texts() and receivers()["endless"]["Waiting"] == 0)
        assert not receivers()["hangs"]["Failure"], "the others have waited for it"
        eventually(lambda: node1.skep("status", check=False), Matching("don't reach hangs: it doesn't answer"))
        assert "it redirects" in receivers()["redirects"]["Failure"] and not hooks.got("/followed")
        node1.skep("notify rm hangs redirects endless")
        node1.skep("service rm web")
        eventually(inboxes.has_all_clear)


def test_a_refusal_has_the_receivers_own_words_and_none_of_the_url(mail, hooks):
    node1.skep(f"notify add --format ping {hooks.url}/mistyped")
    node1.skep("notify test ping", fails=r"status 200: OK \(not found\)")
    node1.skep(f"notify add --name gone {hooks.url}/gone/sesame")
    node1.skep("notify test gone", fails=r"status 404: no hook at /\*\*\*/\*\*\*$")
    node1.skep(f"notify add --to ann@example.com --from stranger@example.com smtp://{OUTSIDE_ADDRESS}")
    node1.skep("notify test mail", fails="check --from and --to: 550 not your address")


def test_a_thousand_problems_are_a_few_short_messages(mail, hooks):
    with Inboxes(mail, hooks, delay_s=20) as inboxes:
        for number in range(1000):
            node1.post("/services/create", {"Name": f"m{number}", "TaskTemplate": {
                "ContainerSpec": {"Image": f"a@sha256:{'0' * 64}"}, "Placement": {"Constraints": ["node.labels.no==such"]}}})
        eventually(lambda: "more problems" in str(inboxes.messages()), within_s=120)
        assert len(inboxes.texts()) <= 3 and max(map(len, inboxes.texts())) < 2000
    for number in range(1000):
        node1.delete(f"/services/m{number}")


def test_updates_and_a_planned_reboot_give_no_message(mail, hooks, option):
    """`--seconds 600` makes it ten minutes, with the usual delay."""
    node1.skep(f"{CREATE} --name single --constraint node.hostname=={node4} --mount src=data,dst=/data {HTTPD}")
    node1.skep(f"{CREATE} --name many --replicas 4 {HTTPD}")
    with Inboxes(mail, hooks, delay_s=60 if option.seconds else DELAY_S) as inboxes:
        until = time.monotonic() + (option.seconds or 40)
        while time.monotonic() < until:
            for service in "single", "many":
                node1.skep("service update -q --force --update-monitor 2s", service)
        node4.playground("shutdown")
        time.sleep(2 * inboxes.delay_s)
        node4.playground("start")
        eventually(lambda: node1.running("single"))
        inboxes.get_only()
    node1.skep("service rm single many")


def test_a_killed_leader_loses_no_message(mail, hooks):
    node1.promote(node2, node3)
    node1.wait_for_managers(3)
    with Inboxes(mail, hooks) as inboxes:
        def told(word):
            return sum(f"{word}: web " in text for text in inboxes.texts())

        crash("web")
        for word in "CRITICAL", "RESOLVED":
            leader = node1.leader()
            time.sleep(DELAY_S)  # about when the message is due
            leader.playground("kill")
            eventually(lambda: told(word))
            leader.playground("start")
            node1.wait_for_managers(3)
            node1.skep("service rm web", check=False)
        eventually(inboxes.has_all_clear)
        assert told("CRITICAL") <= 2 and told("RESOLVED") <= 2
