"""What `skep machine` refuses without a login, and the check of a system. guests_machine_faults.py has the rest.

SPDX-License-Identifier: Apache-2.0
"""
import json
import os
import subprocess

import pytest

from harness import SKEP, TREE, background, eventually, run


def test_a_node_keeps_its_ssh_target_when_docker_updates_it(node):
    node.skep("machine reboot", fails="it has no ssh target: record one")
    node.skep("node update --ssh-target me@host:2222", node.name)
    node.docker("node update --label-add disk=ssd", node.name)
    assert node.skep("node inspect -f {{.Spec.SSHTarget}} self") == "me@host:2222"
    with pytest.raises(AssertionError, match="SSHTarget"), node.editing(f"/nodes/{node.name}") as spec:
        spec["SSHTarget"] = "-oProxyCommand=id"


def test_a_context_leads_to_no_other_cluster_and_removes_no_container_elsewhere(node, tmp_path):
    skep = ("env", "-i", f"DOCKER_CONFIG={tmp_path}", SKEP)
    run(*skep, "context", "create", "both", f"unix://{tmp_path}/down", f"unix://{node.socket}")
    run(*skep, "-c", "both", "rm", "db", fails="no other manager was tried")
    (file,) = tmp_path.glob("contexts/meta/*/meta.json")
    meta = json.loads(file.read_text())
    for cluster, refusal in (node.get("/swarm")["ID"], None), ("other", "it now manages another cluster"):
        meta["Metadata"]["skep.cluster"] = cluster
        file.write_text(json.dumps(meta))
        run(*skep, "-c", "both", "node", "ls", fails=refusal)


def test_a_bad_archive_is_refused(node, tmp_path):
    file = tmp_path / "skep.tar.gz"
    file.write_text("no tar")
    node.skep("machine upgrade --archive", file, fails="sha256.*copy it along")
    (tmp_path / "skep.tar.gz.sha256").write_text(run("sha256sum", file))
    node.skep("machine upgrade --archive", file, fails="is not an archive of skep")
    file.write_text("no")
    node.skep("machine upgrade --archive", file, fails="doesn't match its checksum")
    run("sh", "-ec", """mkdir skep; printf 'version=0.9\nlevel=9\nbuild=1' >skep/release
        tar -czf skep.tar.gz skep/release; sha256sum skep.tar.gz >skep.tar.gz.sha256""", cwd=tmp_path)
    node.skep("machine upgrade --archive", file, fails="0.9 can't read this cluster's state")


@pytest.mark.parametrize("change, refusal", [
    ("true", None),
    ("echo 5.15.0-91-generic >./-r", "Linux 5.15.0-91-generic is too old"),
    ("echo 32 >LONG_BIT", "needs a 64-bit system"),
    ("echo glibc 2.35 >GNU_LIBC_VERSION", "has glibc 2.35"),
    ("rm GNU_LIBC_VERSION", "has another C library"),
    ("rm -r run", "needs systemd"),
    ("echo cpu >sys/fs/cgroup/cgroup.controllers", "append cgroup_enable=memory"),
])
def test_the_check_names_what_a_raspberry_pi_lacks(tmp_path, change, refusal):
    # These stand-ins for uname and getconf print the file that their argument names.
    run("sh", "-ec", f"""echo 'cat ./$1' | tee uname >getconf; chmod +x uname getconf
        mkdir -p run/systemd/system sys/fs/cgroup boot/firmware; touch boot/firmware/cmdline.txt
        echo cpu memory >sys/fs/cgroup/cgroup.controllers
        echo 6.12.25+rpt-rpi-v8 >./-r; echo aarch64 >./-m; echo 64 >LONG_BIT; echo glibc 2.36 >GNU_LIBC_VERSION; {change}""", cwd=tmp_path)
    printed = run(TREE / "packaging/check", tmp_path, cwd=tmp_path, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, fails=refusal)
    assert len(printed.splitlines()) == bool(refusal)


@pytest.mark.endurance
def test_one_command_runs_at_a_time_and_an_interrupted_one_is_not_in_the_way(new_cluster):
    (node,) = new_cluster(1)
    node.skep("swarm update --autolock")  # so the first command waits for the key, while it has the lock
    with background(SKEP, "-H", f"unix://{node.socket}", "machine", "reboot", stdin=subprocess.PIPE) as first:
        eventually(lambda: node.get("/swarm")["Spec"]["Labels"])
        node.skep("machine rm --force", node.name, fails=f"machine reboot.*process {first.pid} .* is working on this cluster")
    node.skep("machine rm --force", node.name, fails="(?s)Waiting up to 30 s.*it has no ssh target")
    assert not node.get("/swarm")["Spec"]["Labels"]
