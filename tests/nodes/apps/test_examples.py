"""The stacks `site` and `migration` of examples/ do what their comments say.

The others run where their surroundings are: `traefik` in test_apps.py, `postgres` in test_cluster_volumes.py,
`monitoring` in test_monitoring.py, and `lan` in test_macvlan.py.

SPDX-License-Identifier: Apache-2.0
"""
import shutil

import pytest

import images
from harness import curl, node1, node2, run
from recipes import EXAMPLES, deploy_example, push_postgres

pytestmark = [pytest.mark.cluster(2), pytest.mark.endurance]


def test_the_site_keeps_its_rows_and_uploads_when_it_is_removed_and_deployed_again():
    push_postgres()
    images.push("redmine", "redmine:6")
    deploy_example(EXAMPLES / "site")
    assert node1.skep("stack ps --format {{.Error}} site") == "", "no task has started too early"
    assert [curl(f"{node.address}:8080/add") for node in (node1, node2)] == ["1,1", "2,2"]
    node1.skep("stack rm site")
    node1.skep("stack deploy", cwd=EXAMPLES / "site", timeout_s=300)
    assert curl(f"{node1.address}:8080") == "2,2"
    node1.skep("stack rm site")


def test_the_application_is_updated_only_after_its_migration_has_succeeded(tmp_path):
    def release(migration, **outcome):
        (folder / "migrations/002-price.sql").write_text(migration)
        node1.skep("stack deploy", cwd=folder, timeout_s=300, **outcome)

    def columns():
        return node1.exec("shop_db.1", "psql -U postgres --csv -c 'TABLE products'")

    push_postgres()
    folder = shutil.copytree(EXAMPLES / "migration", tmp_path / "migration")
    run("sed", "-i", "s/httpd:2.4 /httpd:2.4.34 /", folder / "compose.yaml")
    deploy_example(folder)
    old_tasks = node1.skep("service ps -q shop_app")
    run("sed", "-i", "s/httpd:2.4.34/httpd:2.4.35/", folder / "compose.yaml")
    release("ALTER TABLE products ADD price int; DROP TABLE nothing;", fails='table "nothing" does not exist')
    assert (columns(), node1.skep("service ps -q shop_app")) == ("id,name", old_tasks)
    release("ALTER TABLE products ADD price int;")
    assert columns() == "id,name,price"
    assert "2.4.35" in curl(f"{node2.address}:8081/who")
