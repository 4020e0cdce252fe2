"""Deploys examples/monitoring as its guide says, runs the dashboard's queries, and causes the fault of each alert.

The files are the shipped ones, with every interval and every `for` cut to a few seconds. Debian's Prometheus takes the
place of the official image. Debian has no Grafana, so that service is only created.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import functools
import http.client
import io
import json
import os
import re
import shutil
import signal
import subprocess
import tarfile
import time
import urllib.parse

import pytest

import images
import pages
from backups import share
from harness import BIN, PREFIX, TREE, after, all_nodes, eventually, needs, node1, node2, node3
from recipes import EXAMPLES
from traffic import converged, create, inside, replicas, wait_for_nodes

os.environ["PATH"] += f":{TREE}/out/prometheus/usr/bin:{TREE}/out/promtool/usr/bin"
pytestmark = [pytest.mark.cluster(3), pytest.mark.endurance, needs("prometheus", "promtool")]
PATHS = ("/metrics", "/metrics/cadvisor")
SHIPPED = EXAMPLES / "monitoring"
COPY = node1.folder / "examples/monitoring"
fired = set()


def in_copy(script, text=None):
    node1.pipeline(script, input=text, cwd=COPY)


def follow(heading):
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}", "DOCKER_HOST": node1.host}
    with pages.Shell(cwd=node1.folder, env=environment) as shell:
        # The deploy must not wait for Grafana, which has no image.
        shell.follow(pages.read("guides/monitor.md", heading), {"stack deploy": "stack deploy --detach --resolve-image never"})


def push_prometheus():
    """Like the official image, it runs as nobody, who owns /prometheus."""
    program, out = shutil.which("prometheus"), io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", dereference=True) as archive:
        archive.add(program, "bin/prometheus")
        for library in re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True)):
            archive.add(library)
        data = tarfile.TarInfo("prometheus")
        data.type, data.mode, data.uid = tarfile.DIRTYPE, 0o755, 65534
        archive.addfile(data)
    name, tag = re.search(r"image: (prom/\w+):(\S+)", (SHIPPED / "compose.yaml").read_text()).groups()
    repository = images.Repository(images.REGISTRY, name)
    layer = repository.blob("layer.v1.tar", out.getvalue())
    image = repository.image("linux", images.ARCHITECTURE, {"Entrypoint": ["/bin/prometheus"], "User": "65534:65534"},
                             [(layer, layer["digest"])])
    repository.manifest("index.v1+json", {"manifests": [image]}, tag)


@functools.cache
def prometheus():
    """The task of Prometheus. It is remembered, because the last test leaves no leader to ask."""
    eventually(lambda: replicas("monitoring_prometheus"), within_s=90)
    return replicas("monitoring_prometheus")[0]


@pytest.fixture(scope="module", autouse=True)
def deployed(marked_cluster):
    follow("Check the cluster")
    node2.use_small_disk("100m")
    wait_for_nodes()
    follow("Open the metrics port")
    shutil.copytree(SHIPPED, COPY)
    in_copy("install -D /dev/null /run/secrets/skep-metrics-token; promtool check config prometheus.yml")  # /run is the test's own
    in_copy(r"sed -Ei 's/(_interval|for): [0-9]+[sm]$/\1: 3s/' prometheus.yml alerts.yml")
    push_prometheus()
    follow("Deploy Prometheus and Grafana")
    node1.skep("service rm monitoring_grafana")
    prometheus()
    eventually(lambda: numbers("up"), [1] * 6)  # both paths of all nodes


def ask(path):
    """Returns None while Prometheus starts."""
    connection = http.client.HTTPConnection("127.0.0.1", 9090, timeout=30)
    with inside(prometheus().namespace), contextlib.suppress(ConnectionRefusedError):
        connection.request("GET", "/api/v1/" + path)
        reply = connection.getresponse()
        return None if reply.status == 503 else json.load(reply)["data"]


def numbers(query):
    data = ask("query?query=" + urllib.parse.quote(query))
    return data and [float(one["value"][1]) for one in data["result"] if one["value"][1] != "NaN"]


@contextlib.contextmanager
def fires(**subjects):
    """The body makes each of these alerts fire, with a summary that names its subject."""
    def firing():
        alerts = [one for one in ask("alerts")["alerts"] if one["state"] == "firing"]
        return {name: one["annotations"]["summary"] for one in alerts for name, subject in subjects.items()
                if one["labels"]["alertname"] == "Skep" + name and subject in one["annotations"]["summary"]}
    assert firing() == {}, "alerts before their fault"
    yield
    eventually(lambda: subjects.keys() - firing().keys(), set(), within_s=90)
    print(*firing().values(), sep="\n")
    fired.update(subjects)


def test_each_query_of_the_dashboard_returns_data():
    create("web", "--replicas 3 -p 8080:80 --stop-signal KILL")
    converged("web")
    node1.skep("service update -q --force --update-parallelism 0 web")
    for panel in json.loads((SHIPPED / "dashboard.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"].replace("$__rate_interval", "2m").replace("$service", "web")
            eventually(lambda: numbers(query), within_s=30)
    # The two excluded alerts depend on the machine that runs the test.
    eventually(lambda: numbers('ALERTS{alertname!~"SkepEventLoopStalled|SkepDiskNearlyFull"}'), [], within_s=30)


@after(test_each_query_of_the_dashboard_returns_data)
def test_services_break():
    with fires(ServiceBelowCount="nowhere", TasksKeepFailing="greedy", OutOfMemory="greedy", UpdatePaused="web", JobFailed="nightly"):
        node1.skep("service create --name nightly --mode replicated-job -l skep.schedule=@daily busybox:1.28.3 false")
        node1.skep("service run -d nightly")
        create("nowhere", "--constraint node.labels.no==such")
        node1.skep("service create -d --name greedy --limit-memory 16m --restart-delay 3s busybox:1.28.3 "
                   "dd if=/dev/zero of=/dev/null bs=1G")
        node1.skep("service update -d --update-failure-action pause --no-resolve-image --image no-such:1 web")
    with fires(HttpsProblem="shop.test"):  # no CA is set up
        node1.skep("network create -d overlay sites")
        create("shop", "--network sites --label skep.https=shop.test")
    for node in all_nodes():
        for path in PATHS:
            in_copy("promtool check metrics", node.api.text(path))
    node1.skep("service rm nowhere greedy shop")


def test_a_standby_finds_no_node():
    with fires(StandbyMissing="alone.1"):
        create("alone", "--label skep.standby=1m --constraint node.hostname==node1 --mount source=alone,target=/alone")
    node1.skep("service rm alone")
    eventually(lambda: node1.skep("volume rm alone"))


def test_backups_fail(tmp_path):
    with fires(DataNotBackedUp="of the volumes", BackupMissing="backup"):
        create("keeper", f"--mount source=kept,target=/kept,{share(tmp_path)}")
        node1.skep("backup init --password-file -", node1.folder / "backups", input="secret")
        (node1.folder / "backups/config").unlink()
        node1.skep("backup run", fails="finds no repository")
    node1.skep("backup off")
    node1.skep("service rm keeper")


def test_a_worker_cannot_renew_its_certificate():
    """The shortest life is an hour, so the test brings its own root, and signs an old certificate itself."""
    in_copy("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -days 999 "
        "-addext keyUsage=keyCertSign -keyout root.key -out root.crt")
    node1.skep(f"swarm ca --rotate -q --ca-cert {COPY}/root.crt --ca-key {COPY}/root.key")
    (COPY / "ca.cnf").write_text("[own]\ndatabase=index\nserial=serial\npolicy=any\ncopy_extensions=copy\n[any]\n")
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400)) for days in (-89, 1))
    own = f"{node3.folder}/data/pki/node.pem"
    with fires(CertificateExpiring=node3.name, NodeDown=node3.name):
        node3.playground("kill")
        in_copy(f"""touch index; openssl pkey -in {own} -out node.key
            openssl x509 -x509toreq -in {own} -key node.key -copy_extensions copy \
              -ext subjectAltName,keyUsage,extendedKeyUsage -out node.csr
            openssl ca -batch -config ca.cnf -name own -cert root.crt -keyfile root.key -md sha256 -rand_serial \
              -preserveDN -notext -startdate {start} -enddate {end} -outdir . -in node.csr -out node.crt
            cat node.key node.crt >{own}""")
        node3.shell("nft 'table inet cut { chain out { type filter hook output priority 0; tcp dport 2377 drop; }; }'")
        node3.playground("start")
    node3.shell("nft delete table inet cut")
    wait_for_nodes()


def test_a_machine_breaks():
    node, skepd, containerd = node2.name, node2.pid(), node2.pid("containerd")
    with fires(DiskNearlyFull=f"data disk of {node}", NetworkDrift=node, DriverDown=f"containerd on {node}"):
        node2.run("sh -ec", f"cd {node2.folder}; fallocate -l $(($(df -m --output=avail data | tail -1) - 5))M data/filler")
        node2.run("sh -ec", "ip link del skep0; ip link add skep0 type veth")
        os.kill(containerd, signal.SIGSTOP)
    os.kill(containerd, signal.SIGCONT)
    node2.run("sh -ec", f"cd {node2.folder}; rm data/filler; mount -o remount,size=1g data; ip link del skep0")
    eventually(lambda: numbers("skep_network_drift > 0"), [], within_s=90)
    with fires(EventLoopStalled=node):
        with fires(ScrapeFails=node):
            os.kill(skepd, signal.SIGSTOP)
        os.kill(skepd, signal.SIGCONT)
    wait_for_nodes()


def test_managers_die():
    for node in (2, 3):
        node1.skep(f"node update --availability pause --role manager {PREFIX}{node}")
    eventually(lambda: (numbers("skep_raft_voters"), numbers('ALERTS{alertname=~"SkepManagerUnreachable|SkepNoLeader"}')),
               ([3] * 3, []), within_s=90)
    with fires(ManagerUnreachable=node3.name):
        node3.playground("crash")
    with fires(NoLeader=node1.name):
        node2.playground("crash")


@after(test_services_break, test_a_standby_finds_no_node, test_backups_fail, test_a_worker_cannot_renew_its_certificate, test_a_machine_breaks, test_managers_die)
def test_every_alert_has_fired():
    assert fired == set(re.findall(r"alert: Skep(\w+)", (SHIPPED / "alerts.yml").read_text())), "the alerts that fired"
