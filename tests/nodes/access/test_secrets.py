"""Secrets and configs on two nodes, with the stock docker client: what a container sees, and where the data is not.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import os
import re
import time

import pytest

from harness import BUSYBOX, Cluster, Matching, eventually, node1, node2, run
from traffic import converged

PASSWORD = os.urandom(16).hex()


def in_app(script, **options):
    return node2.exec(node2.container("app"), script, **options)


def tmpfs_count(node):
    return len(re.findall("/run/secrets/[0-9a-f]+ tmpfs", node.shell("cat /proc/self/mounts")))


@pytest.fixture(scope="module", autouse=True)
def app(shared):
    umask = os.umask(0o077)  # skepd inherits it, and Docker once cut the files' modes with its own (moby 36042)
    Cluster(2)
    os.umask(umask)
    node1.docker("secret create password -", input=PASSWORD)
    node1.skep("config create --template-driver golang app.conf -", input='{{.Service.Name}} {{env "ROLE"}} {{secret "db"}}')
    node1.docker("config create large -", input="\0" * 1_000_000)
    node1.docker("service create -d --name app --update-monitor 100ms --constraint node.role==worker --read-only -e ROLE=reader "
                 "--mount type=tmpfs,target=/run --health-cmd 'cat /run/secrets/db' --health-interval 300ms --stop-signal KILL "
                 "--secret source=password,target=db,uid=70,gid=71,mode=0460 "
                 f"--config source=app.conf,target=/etc/app/app.conf --config large {BUSYBOX} sleep 600")
    converged("app")


def test_a_container_sees_its_files_with_their_owners_and_modes():
    assert in_app("cat /run/secrets/db") == PASSWORD
    assert in_app("stat -c '%u:%g %a' /run/secrets/db") == "70:71 460"
    assert in_app("cat /etc/app/app.conf") == f"app reader {PASSWORD}"
    assert in_app("stat -c '%a %s' /large") == "444 1000000"
    in_app("echo x >/large", fails="Read-only")
    assert (tmpfs_count(node1), tmpfs_count(node2)) == (0, 1)


def test_a_secret_is_in_no_answer_no_event_and_no_file_and_outlasts_skepd():
    answers = node2.docker("inspect", node2.container("app")) + "".join(map(node1.docker, (
        "secret inspect password", "config inspect --pretty app.conf", "service inspect app",
        f"events --since 10m --until {time.time():.9f}")))
    assert '"Output": "***"' in answers and answers == Matching("secret create .*name=password")
    assert PASSWORD not in answers and base64.b64encode(PASSWORD.encode()).decode() not in answers
    search = ("grep", "-rlF", "-Dskip", "--exclude-dir=containerd", node1.folder, node2.folder, "-e")
    # grep's status says nothing here, because a temporary file may vanish while it searches.
    assert "agent.db" in run(*search, "ROLE=reader", check=False)  # the search does see what a node stores
    assert run(*search, PASSWORD, check=False) == ""
    node2.restart()
    eventually(lambda: in_app("cat /run/secrets/db"), PASSWORD)


def test_mistakes_with_secrets_and_configs_are_named():
    node1.docker("secret rm password", fails="secret 'password' is in use by the following service: app")
    node1.docker("service update -d --mount-add type=bind,src=/run,dst=/etc,bind-propagation=rshared app",
                 fails="below a bind with shared propagation")
    node1.docker("service update -d --secret-add nothing app", fails="secret not found: nothing")
    node1.skep("secret create huge -", input="\0" * 600_000, fails="Data: must be 1 to 512000 bytes")
    node1.docker("config create --template-driver golang wrong -", input="{{.Task.Colour}}")
    node1.docker(f"service create -d --name wrong --restart-condition none --config wrong {BUSYBOX} true")
    node1.wait_for_task("wrong", "config wrong: template")
    node1.docker("service rm wrong")
    node1.docker("config rm wrong")


def test_a_secret_is_replaced_and_leaves_with_its_task():
    node1.skep("secret create password2 -", input="new")
    node1.skep("service update -q --secret-rm password --secret-add source=password2,target=db app")
    assert in_app("cat /etc/app/app.conf") == "app reader new"
    eventually(lambda: tmpfs_count(node2), 1)
    assert node1.skep("secret rm password") == "password"
    node1.docker("service rollback -d app", fails="secret not found: password")
    assert node1.skep("secret ls --format {{.Name}}") == "password2"
    node1.docker("service rm app")
    node1.docker("config rm app.conf large")
    eventually(lambda: tmpfs_count(node2), 0)
