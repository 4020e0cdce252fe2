"""The stable routes of /skep/v1, and peers that know more fields.

These tests stand for users' scripts, so a change of them needs an upgrade step in the changelog. See docs/reference/compatibility.md.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import pathlib

import pytest

import fake_worker
from acme import self_signed
from harness import BUSYBOX, eventually, run
from promises import check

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
def test_a_manager_serves_a_worker_whose_every_message_has_unknown_fields(new_cluster, monkeypatch):
    manager, worker = new_cluster(2)
    encode = fake_worker.encode
    monkeypatch.setattr(fake_worker, "encode", lambda fields: encode(fields | {1000: 1, 1001: b"new"}))
    with contextlib.closing(fake_worker.FakeWorker(worker, manager)) as newer:
        newer.body = b'{"Name": "newer"}'
        eventually(lambda: manager.skep(f"--node {worker} info -f", "{{.Name}}"), "newer")
        assert manager.state_of(worker) == "ready"
