"""The guides to secrets in git, to an upgrade of PostgreSQL and to a change of its password, with the real programs.

The commands are the pages' own. The tests do what a page leaves to its reader, such as editing a file, and check its claims.
`postgres:17` is Debian's version, whichever that is, and `postgres:18` is conda-forge's.

SPDX-License-Identifier: Apache-2.0
"""
import gzip
import os
import pathlib
import re
import socket

import pytest
import yaml

import images
import pages
from base_layer import digest_of, output_of
from harness import BIN, TREE, curl, needs, node1, node2, run
from traffic import OUTSIDE, Load

pytestmark = pytest.mark.endurance

SOPS, AGE, POSTGRES_18 = (TREE / "out" / name for name in ("sops/bin", "age/bin", "postgresql"))
SECRETS, UPGRADE, ROTATE = "guides/secrets-in-git.md", "guides/upgrade-postgres.md", "guides/rotate-a-password.md"
# The official images store passwords for SCRAM. Version 18 warns about each one for MD5.
ENTRYPOINT = {"/usr/local/bin/docker-entrypoint.sh": images.source("postgres.sh").replace("md5", "scram-sha-256")}
SHOP = """
CREATE ROLE shop LOGIN PASSWORD 'first';
CREATE DATABASE shop OWNER shop;
\\connect shop shop
CREATE TABLE orders (id serial PRIMARY KEY, note text);
INSERT INTO orders (note) SELECT E'Käse\\t' || n FROM generate_series(1, 10000) AS n;
"""


class Reader(pages.Shell):
    """Somebody who follows a page in `folder`, on a new cluster of two nodes."""

    def __init__(self, home):
        self.folder = home / "shop"
        self.folder.mkdir()
        super().__init__(cwd=self.folder, env={"PATH": f"{BIN}:{SOPS}:{AGE}:{os.environ['PATH']}", "HOME": home, "LC_ALL": "C.UTF-8",
                                               "DOCKER_HOST": node1.host})

    def follows(self, page, heading, replace=None):
        self.follow(pages.read(page, heading), replace)

    def does(self, command, fails=None):
        """Returns the output. With `fails`, the command must fail and print that."""
        status, lines = self.run(command)
        printed = "\n".join(lines)
        assert (status != 0 and fails in printed) if fails else status == 0, f"`{command}` ended with {status}: {printed}"
        return printed


@pytest.fixture
def reader(new_cluster, tmp_path):
    new_cluster(2)
    with Reader(tmp_path) as shell:
        yield shell


def block(page, language):
    """The page's first block in that language."""
    return next(part["body"] for part in pages.PARTS.finditer((pages.DOCS / page).read_text("utf-8")) if part["language"] == language)


def sql(query, database="shop"):
    return node1.skep("exec -i shop_db psql -U postgres -qAt -v ON_ERROR_STOP=1", database, input=query)


def tasks(service):
    return node1.skep("service ps -q -f desired-state=running", service)


def push_the_shop():
    images.push("postgres", "postgres:17", {"Healthcheck": None},
                ENTRYPOINT | {"/docker-entrypoint-initdb.d/shop.sql": SHOP})
    images.push("notes", "shop", {"Volumes": None}, {"/app/notes.py": images.source("shop.py")})


def push_postgres_18():
    """Its data lies where the official image of that version has it."""
    repository = images.Repository(images.REGISTRY, "postgres")
    # The programs look for their files where they were first installed.
    prefix = pathlib.Path(re.search("'--prefix=(.*?)'", run(POSTGRES_18 / "bin/pg_config", "--configure"))[1])
    archive = output_of("tar", "-cC", POSTGRES_18, "--owner=0", "--group=0", "--mode=a+rX",
                        f"--transform=s|^|{prefix.relative_to('/')}/|S", "bin", "lib", "share")
    programs = repository.blob("layer.v1.tar+gzip", gzip.compress(archive, 1)), digest_of(archive)
    files = ENTRYPOINT | {"/var/lib/postgresql": images.Folder("postgres", 0o1777)}
    files |= {str(folder): images.Folder("root") for folder in prefix.parents[:-1]}  # /root is closed otherwise
    config = images.APPS["postgres"].config | {
        "Env": [images.PATH.replace("=", f"={prefix}/bin:"), "PGDATA=/var/lib/postgresql/18/docker"],
        "Volumes": {"/var/lib/postgresql": {}}, "Healthcheck": None}
    image = repository.image("linux", images.ARCHITECTURE, config, [repository.base(), programs, repository.layer(files)])
    repository.manifest("index.v1+json", {"manifests": [image]}, "18")


def before_the_upgrade():
    """The Compose file of the guide to upgrades, without its marked changes."""
    return re.sub(r"\S+ +# was ", "", block(UPGRADE, "yaml"))


@needs(SOPS / "sops", AGE / "age-keygen", "git")
def test_secrets_are_deployed_from_git_changed_and_shared(reader, tmp_path):
    values, keys = block(SECRETS, "ini"), reader.folder / ".sops.yaml"
    token = re.search("API_TOKEN=(.*)", values)[1]
    (tmp_path / "typed").write_text(values)
    reader.does("git init -q && git config user.name Ann && git config user.email ann@example.com && export EDITOR=\"cp $HOME/typed\"")
    reader.follows(SECRETS, "Make a key")
    reader.follows(SECRETS, "Write the values")
    reader.does("skep stack deploy", fails="VERSION")
    reader.follows(SECRETS, "Commit and deploy")
    history = reader.does("git log -p")
    assert "API_TOKEN=ENC[" in history and token not in history and "AGE-SECRET-KEY" not in history
    assert reader.does("git status --porcelain") == ""
    assert token not in node1.skep("service inspect shop_web")

    deploy, first = "sops exec-env secrets.env 'skep stack deploy'", tasks("shop_web")
    mine, theirs = keys.read_text(), tmp_path / "ci.txt"
    run(AGE / "age-keygen", "-o", theirs)
    as_ci = f'env -u SOPS_AGE_KEY_FILE SOPS_AGE_KEY="$(cat {theirs})"'
    reader.does(f"{as_ci} {deploy}", fails="Failed to get the data key")
    keys.write_text(f"{mine}      - {run(AGE / 'age-keygen', '-y', theirs)}\n")
    reader.follows(SECRETS, "Let somebody else deploy")
    reader.does(f"git commit -am 'Let CI deploy' && {as_ci} {deploy}")
    assert tasks("shop_web") == first

    keys.write_text(mine)
    reader.follows(SECRETS, "Take access away")
    reader.does(f"{as_ci} {deploy}", fails="Failed to get the data key")
    assert token in reader.does(f"git show HEAD:secrets.env >~/old.env && {as_ci} sops decrypt ~/old.env")
    (tmp_path / "typed").write_text(values.replace(token, "another"))
    reader.does(f"sops edit secrets.env && {deploy}")
    assert node1.skep("exec shop_web cat /run/secrets/api_token") == "another"


@needs(POSTGRES_18 / "bin/postgres")
def test_postgres_is_upgraded_taken_back_and_upgraded_again(reader):
    def major():
        return int(sql("SHOW server_version_num")) // 10000

    def rows():
        return sql("SELECT count(*), md5(string_agg(orders::text, ',' ORDER BY id)) FROM orders")

    def order():
        assert curl(f"http://{node2.address}:8080/order") == "ok"

    def upgrade():
        dumped = rows()
        reader.follows(UPGRADE, "Stop the application and dump")
        reader.follows(UPGRADE, "Start the new version", {"node2": home})
        assert (major(), rows(), tasks("shop_web")) == (18, dumped, "")
        reader.does("sed -i 's/replicas: 0/replicas: 2/' compose.yaml")
        reader.follows(UPGRADE, "Start the application")
        order()  # its key is unique only if the sequence has arrived too
        assert node1.skep("stack run -e PGPASSWORD=first shop db psql -h db -U shop -Atc 'SELECT count(*) FROM orders'") == "10002"

    push_the_shop()
    push_postgres_18()
    node1.skep("secret create db_password -", input="secret")
    (reader.folder / "compose.yaml").write_text(before_the_upgrade())
    reader.does("skep stack deploy")
    order()
    old, home = (major(), rows()), node1.skep("volume ls --all-nodes --format {{.Node}}")
    assert old[0] < 18 and old[1].startswith("10001|")

    upgrade()
    reader.follows(UPGRADE, "Go back")
    assert (major(), rows()) == old
    assert curl(f"http://{node2.address}:8080/") == "ok"

    reader.follows(UPGRADE, "Clean up", {"node2": home, "shop_data": "shop_data18"})
    upgrade()
    reader.follows(UPGRADE, "Clean up", {"node2": home})
    assert node1.skep("volume ls --all-nodes --format {{.Name}}") == "shop_data18"
    order()


@needs("openssl")
def test_a_password_is_changed_three_times_while_no_request_fails(reader):
    def login(role, password, **options):
        return node1.skep(f"stack run -e PGPASSWORD={password} shop db psql -h db -U {role} shop -Atc 'SELECT current_user'", **options)

    push_the_shop()
    node1.skep("secret create root_password -", input="secret")
    database = yaml.safe_load(before_the_upgrade().replace("db_password", "root_password"))
    del database["services"]["web"]
    (reader.folder / "compose.override.yaml").write_text(yaml.safe_dump(database))
    (reader.folder / "compose.yaml").write_text(block(ROTATE, "yaml"))
    password = reader.folder / "password.txt"
    password.write_text("first")
    reader.does("skep stack deploy")
    server = tasks("shop_db")

    with Load(OUTSIDE, socket.SOCK_STREAM, [(node1.address, 8080), (node2.address, 8080)], b"GET /order HTTP/1.0\r\n\r\n",
              lambda reply: reply.endswith(b"\r\n\r\nok"), rate=10) as client:
        reader.follows(ROTATE, "Prepare once")
        for old, new in ("shop", "shop_a"), ("shop_a", "shop_b"), ("shop_b", "shop_a"):
            old_password = password.read_text()
            reader.follows(ROTATE, "Give the unused role a password", {"OLD=shop NEW=shop_a": f"OLD={old} NEW={new}"})
            if old == "shop":
                # The new password with the old name.
                reader.does("skep stack deploy --timeout 15s", fails="rolled back")
            reader.follows(ROTATE, "Switch the application")
            reader.follows(ROTATE, "Lock the old role")
            login(old, old_password, fails="password authentication failed")
            assert login(new, password.read_text()) == "shop"
            client.wait_for(20)
    client.expect_no_failure("three changes of the password")
    assert int(sql("SELECT count(*) FROM orders")) == 10000 + client.finished
    assert tasks("shop_db") == server
