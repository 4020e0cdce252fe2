"""What 1.x promises: the routes of /skep/v1, the data of earlier releases, and peers that know more fields.

Never adapt these tests to a change of skep: they stand for users' scripts and disks. See docs/reference/compatibility.md.
SKEP_EARLIER names the `skep` program of an earlier release, which then writes the data that this build must read. Without it, this
build writes the data itself. No recording is kept in the repository, because a data folder holds private keys.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import json
import os
import pathlib
import shutil
import sys

import pytest

import fake_worker
from acme import self_signed
from harness import BUSYBOX, SKEP, Cluster, eventually, run

STACK = f"""
services:
  db:
    image: {BUSYBOX}
    command: sleep 600
    stop_signal: KILL
    environment: ["VERSION=${{VERSION}}"]
    ports: ["8080:80"]
    volumes: ["data:/data"]
    configs: [motd]
    labels: [skep.drain-time=0s]
  job:
    image: {BUSYBOX}
    command: "false"
    deploy: {{mode: replicated-job, restart_policy: {{condition: none}}, labels: [skep.schedule=@yearly]}}
volumes: {{data: {{}}}}
configs: {{motd: {{content: hello}}}}
"""
# The parts of the API's answers that a recording keeps. A container's Config needs its image, which is in containerd.
RECORDED = {"/swarm": "ID Spec", "/services/app_db": "ID Spec PreviousSpec Endpoint", "/services/app_job": "ID Spec",
            "/networks/app_default": "Id IPAM Labels", "/secrets/word": "ID Spec", "/skep/v1/https": "Settings"}
RECORDED_OF_NODE = {"/containers/alone/json": "Id Created HostConfig", "/networks/own": "Id IPAM", "/volumes/app_data": "Labels"}


def check(found, promised, path=""):
    """`found` must have all that `promised` has, and may have more fields. A type stands for any value of it."""
    if isinstance(promised, dict):
        for key, inner in promised.items():
            assert key in found, f"{path}.{key} is gone"
            check(found[key], inner, f"{path}.{key}")
    elif isinstance(promised, list):
        assert len(found) == len(promised), path
        for one, inner in zip(found, promised):
            check(one, inner, f"{path}[]")
    else:
        assert promised in (found, type(found)), path


def deploy(node, version, query="", **fields):
    translated = node.post("/skep/v1/compose", {"Name": "app", "File": STACK, "Variables": f"VERSION={version}"})
    check(translated, {"Name": "app", "Notes": list, "Deploy": {"Services": list, "Networks": list, "Configs": list}})
    return node.api.call("POST", f"/skep/v1/stacks/app/deploy{query}", translated["Deploy"] | fields)


def test_the_routes_for_stacks_jobs_and_the_status_keep_their_fields(node):
    options = dict(Secrets=[], RegistryAuth={}, ResolveImage="never", Prune=True, Keep=[], SkipJobs=False)
    check(deploy(node, 1, **options), [200, {"Revision": 1, "Before": 0, "Warnings": list}])
    _, plan = deploy(node, 2, "?dry-run=1", **options)
    check([one for one in plan["Changes"] if one["Name"] == "app_db"],
          [{"Kind": "service", "Action": "update", "Restarts": True, "Fields": [{"Path": str, "Before": list, "After": list}]}])
    assert [deploy(node, 2, f"?base={plan['Base']}", **options)[0] for _ in range(2)] == [200, 409]
    for query, status in (("from=1", 409), ("to=9", 404), ("from=2&to=1", 200)):
        assert node.api.call("POST", f"/skep/v1/stacks/app/rollback?{query}")[0] == status
    check(node.get("/skep/v1/stacks/app/history"), 3 * [{"Revision": int, "CreatedAt": str, "User": str, "Reason": str, "Changed": list}])

    node.post("/skep/v1/services/app_job/run")
    node.post("/skep/v1/services/app_job/run?replace=1")
    eventually(lambda: check(node.get("/services/app_job")["JobStatus"], {"NextExecution": str, "Idle": True, "Failure": str}), None)

    status = node.get("/skep/v1/status")
    check(status, {"Level": str, "Self": str, "Leader": str})
    check(status["Checks"][0], {"Name": str, "Level": str, "Summary": str, "Problems": int})
    check([one for one in status["Problems"] if one.get("Name") == "app_job"],
          [dict.fromkeys("Level Check Kind ID What Why Task".split(), str)])
    assert run("curl", "-sf", "--unix-socket", node.socket, f"http://skep/skep/v1/nodes/{node}/engine/_ping") == "OK"


def test_the_routes_for_https_keep_their_fields(node, tmp_path):
    settings = {"Directory": "https://127.0.0.1:1/", "DirectoryCA": "", "Email": "ann@example.com", "SkipCheck": True, "PrivateDomains": ["test"],
                "Image": BUSYBOX, "EntryNodes": ["node.labels.entry==true"], "Trust": ["192.0.2.1"], "ProxyProtocol": True,
                "DNSProvider": "any", "DNSDomains": ["example.com"], "DNSResolvers": ["192.0.2.2"], "DNSImage": "lego@sha256:" + "0" * 64}
    node.post("/skep/v1/https/settings", settings | {"AgreeTOS": True})
    node.skep("network create -d overlay sites")
    node.skep("service create -d --name site --replicas 0 --network sites -l skep.https=a.test:81/shop", BUSYBOX)
    node.post("/skep/v1/https/certificates", b"".join(pathlib.Path(one).read_bytes() for one in self_signed(tmp_path / "a", "DNS:a.test")))
    name = {"Name": "a.test", "Routes": [{"Path": "/shop", "Service": "site", "Port": 81}], "State": str, "Issuer": "imported",
            "ExpiresAt": str, "Problem": str, "Applied": bool, "Access": [{"Path": "/shop", "Allow": [], "Password": False, "Login": ""}]}
    check(node.get("/skep/v1/https"), {"Settings": settings, "Fallback": "", "PrivateCA": str, "Names": [name]})
    node.delete("/skep/v1/https/certificates/a.test")
    eventually(lambda: node.get("/skep/v1/https")["Names"][0]["Issuer"], "private")
    node.post("/skep/v1/https/certificates/a.test/renew")
    node.post("/skep/v1/https/rotate")


@pytest.mark.endurance
def test_a_copied_data_folder_and_a_snapshot_are_read(new_cluster, tmp_path):
    recording = tmp_path / "recording.tar"
    earlier = {"SKEP": os.environ.get("SKEP_EARLIER", SKEP), "PYTHONPATH": os.pathsep.join(sys.path)}
    run(sys.executable, "-B", __file__, recording, env=os.environ | earlier)
    old, new = new_cluster(2, "--no-cluster")
    old.playground("crash")
    shutil.rmtree(old.folder / "data")
    run("tar", "-xf", recording, "-C", old.folder)
    old.playground("start")
    answers = json.loads((old.folder / "answers.json").read_text())
    for path in answers:
        check(eventually(lambda: old.get(path)), answers[path], path)
    eventually(lambda: old.exec("app_db.1", "cat /data/file /motd /run/secrets/word"), "rows\nhellosesame")
    old.playground("crash")

    new.skep(f"snapshot restore --advertise-addr {new.address} --passphrase-file -", old.folder / "snapshot", input="a passphrase")
    for path in RECORDED.keys() & answers.keys():
        check(new.get(path), answers[path], path)


@pytest.mark.endurance
def test_a_manager_serves_a_worker_whose_every_message_has_unknown_fields(new_cluster, monkeypatch):
    manager, worker = new_cluster(2)
    encode = fake_worker.encode
    monkeypatch.setattr(fake_worker, "encode", lambda fields: encode(fields | {1000: 1, 1001: b"new"}))
    with contextlib.closing(fake_worker.FakeWorker(worker, manager)) as newer:
        newer.body = b'{"Name": "newer"}'
        eventually(lambda: manager.skep(f"--node {worker} info -f", "{{.Name}}"), "newer")
        assert manager.state_of(worker) == "ready"


def record(node, target):
    node.skep("swarm init --snapshot-interval 10 --advertise-addr", node.address)
    node.skep("secret create word -", input="sesame")
    node.post("/skep/v1/https/settings", {"PrivateDomains": ["test"]})
    assert deploy(node, 1, ResolveImage="never")[0] == 200
    node.skep("service update --no-resolve-image --secret-add word app_db")
    node.exec("app_db.1", "echo rows > /data/file")
    node.docker("network create own")
    node.docker("run --name alone --network own --restart on-failure:3 -m 32m", BUSYBOX, "true")
    node.skep("snapshot save --passphrase-file -", node.folder / "snapshot", input="a passphrase")
    answers = {path: {key: node.get(path)[key] for key in keys.split()} for path, keys in (RECORDED | RECORDED_OF_NODE).items()}
    (node.folder / "answers.json").write_text(json.dumps(answers, indent=1))
    node.stop_skepd()
    run("tar", "-cSf", target, "-C", node.folder, "--exclude=raft.ballast", "data", "snapshot", "answers.json")


if __name__ == "__main__":
    try:
        record(Cluster(1, "--no-cluster")[1], sys.argv[1])
    finally:
        Cluster.remove()
