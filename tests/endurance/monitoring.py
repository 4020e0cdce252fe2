"""Deploys packaging/monitoring, runs the dashboard's queries, and causes the fault of each alert.

The files are the shipped ones, with every interval and every `for` cut to a few seconds. Debian's Prometheus takes the
place of the official image. Debian has no Grafana, so that service is only created.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import http.client
import io
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tarfile
import time
import urllib.parse

import images
from playground import NODES, PREFIX, engine, folder, pid_of, playground, wait_until
from traffic import converged, create, differs, expect, inside, replicas, skep, wait_for_nodes

PATHS = ("/metrics", "/metrics/cadvisor")
SHIPPED = pathlib.Path(__file__).resolve().parents[2] / "packaging/monitoring"
COPY = pathlib.Path(folder(1)) / "monitoring"
fired = set()


def run(command, text=None):
    subprocess.run(["sh", "-ec", command], input=text, text=True, check=True, cwd=COPY, stdout=subprocess.DEVNULL,
                   env=os.environ | {"DOCKER_HOST": f"unix://{folder(1)}/skep.sock"})


def on(node, script):
    playground("exec", node, "--", "sh", "-ec", f"cd {folder(node)}\n{script}")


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
    name, tag = re.search(r"image: (prom/\w+):(\S+)", (SHIPPED / "stack.yml").read_text()).groups()
    repository = images.Repository(images.REGISTRY, name)
    layer = repository.blob("layer.v1.tar", out.getvalue())
    image = repository.image("linux", images.ARCHITECTURE, {"Entrypoint": ["/bin/prometheus"], "User": "65534:65534"},
                             [(layer, layer["digest"])])
    repository.manifest("index.v1+json", {"manifests": [image]}, tag)


def deploy():
    """Returns the task of Prometheus."""
    shutil.copytree(SHIPPED, COPY)
    run("promtool check config prometheus.yml")
    run(r"sed -Ei 's/(_interval|for): [0-9]+[sm]$/\1: 3s/' prometheus.yml alerts.yml")
    push_prometheus()
    run("docker secret create grafana_password -", "not a password")
    run("docker stack deploy --resolve-image never -c stack.yml monitoring; docker service rm monitoring_grafana")
    wait_until(90, "Prometheus", lambda: not replicas("monitoring_prometheus") and
               skep("service ps --no-trunc monitoring_prometheus"))
    return replicas("monitoring_prometheus")[0]


def ask(path):
    """Returns None while Prometheus starts."""
    connection = http.client.HTTPConnection("127.0.0.1", 9090, timeout=30)
    with inside(prometheus.namespace), contextlib.suppress(ConnectionRefusedError):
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
    expect("alerts before their fault", firing(), {})
    yield
    wait_until(90, "alerts", lambda: subjects.keys() - firing().keys())
    print(*firing().values(), sep="\n")
    fired.update(subjects)


def each_query_of_the_dashboard_returns_data():
    create("web", "--replicas 3 -p 8080:80 --stop-signal KILL")
    converged("web")
    skep("service update -q --force --update-parallelism 0 web")
    for panel in json.loads((SHIPPED / "dashboard.json").read_text())["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"].replace("$__rate_interval", "2m").replace("$service", "web")
            wait_until(30, f"data of {query}", lambda: not numbers(query))
    # These two depend on the machine that runs the test.
    wait_until(30, "no alert", lambda: numbers('ALERTS{alertname!~"SkepEventLoopStalled|SkepDiskNearlyFull"}'))


def services_break():
    with fires(ServiceBelowCount="nowhere", TasksKeepFailing="greedy", OutOfMemory="greedy", UpdatePaused="web"):
        create("nowhere", "--constraint node.labels.no==such")
        skep("service create -d --name greedy --limit-memory 16m --restart-delay 3s busybox:1.28.3 "
             "dd if=/dev/zero of=/dev/null bs=1G")
        skep("service update -d --no-resolve-image --image no-such:1 web")
    for node in NODES:
        for path in PATHS:
            run("promtool check metrics", engine(node).text(path))
    skep("service rm nowhere greedy")


def a_worker_cannot_renew_its_certificate():
    """The shortest life is an hour, so the test brings its own root, and signs an old certificate itself."""
    run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -days 999 "
        "-addext keyUsage=keyCertSign -keyout root.key -out root.crt")
    skep(f"swarm ca --rotate -q --ca-cert {COPY}/root.crt --ca-key {COPY}/root.key")
    (COPY / "ca.cnf").write_text("[own]\ndatabase=index\nserial=serial\npolicy=any\ncopy_extensions=copy\n[any]\n")
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400)) for days in (-89, 1))
    own = f"{folder(3)}/data/pki/node.pem"
    with fires(CertificateExpiring=f"{PREFIX}3", NodeDown=f"{PREFIX}3"):
        playground("kill", 3)
        run(f"""touch index; openssl pkey -in {own} -out node.key
            openssl x509 -x509toreq -in {own} -key node.key -copy_extensions copy \
              -ext subjectAltName,keyUsage,extendedKeyUsage -out node.csr
            openssl ca -batch -config ca.cnf -name own -cert root.crt -keyfile root.key -md sha256 -rand_serial \
              -preserveDN -notext -startdate {start} -enddate {end} -outdir . -in node.csr -out node.crt
            cat node.key node.crt >{own}""")
        on(3, "nft 'table inet cut { chain out { type filter hook output priority 0; tcp dport 2377 drop; }; }'")
        playground("start", 3)
    on(3, "nft delete table inet cut")
    wait_for_nodes()


def a_machine_breaks():
    node, skepd, containerd = f"{PREFIX}2", pid_of(2, "skepd"), pid_of(2, "containerd")
    with fires(DiskNearlyFull=f"data disk of {node}", NetworkDrift=node, DriverDown=f"containerd on {node}"):
        on(2, "fallocate -l $(($(df -m --output=avail data | tail -1) - 5))M data/filler")
        on(2, "ip link del skep0; ip link add skep0 type veth")
        os.kill(containerd, signal.SIGSTOP)
    os.kill(containerd, signal.SIGCONT)
    on(2, "rm data/filler; mount -o remount,size=1g data; ip link del skep0")
    wait_until(90, "the repair", lambda: numbers("skep_network_drift > 0"))
    with fires(EventLoopStalled=node):
        with fires(ScrapeFails=node):
            os.kill(skepd, signal.SIGSTOP)
        os.kill(skepd, signal.SIGCONT)
    wait_for_nodes()


def managers_die():
    for node in (2, 3):
        skep(f"node update --availability pause --role manager {PREFIX}{node}")
    wait_until(90, "three voters", lambda: differs(numbers("skep_raft_voters"), [3] * 3) or
               numbers('ALERTS{alertname=~"SkepManagerUnreachable|SkepNoLeader"}'))
    with fires(ManagerUnreachable=f"{PREFIX}3"):
        playground("crash", 3)
    with fires(NoLeader=f"{PREFIX}1"):
        playground("crash", 2)


playground("kill", 2)
on(2, "mv data old; mkdir data; mount -t tmpfs -o size=100m,mode=711 small data; cp -a old/. data/")
playground("start", 2)
for number in NODES:
    playground("kill", number)
    with open(f"{folder(number)}/skepd.toml", "a") as node_config:
        node_config.write('[metrics]\nlisten = "0.0.0.0:9323"\n')
    playground("start", number)
wait_for_nodes()
prometheus = deploy()
wait_until(60, "both paths of all nodes", lambda: differs(numbers("up"), [1] * 6))
each_query_of_the_dashboard_returns_data()
services_break()
a_worker_cannot_renew_its_certificate()
a_machine_breaks()
managers_die()
expect("the alerts that fired", fired, set(re.findall(r"alert: Skep(\w+)", (SHIPPED / "alerts.yml").read_text())))
