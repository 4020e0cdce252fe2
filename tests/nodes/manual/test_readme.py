"""The README's Compose file and its three commands, with a small image, a test CA, and a folder in place of the bucket.

SPDX-License-Identifier: Apache-2.0
"""
import re

import pytest

from acme import Pebble, point, served
from backups import PASSWORD, Repository, back_up
from harness import HTTPD, TREE, needs, node1

pytestmark = [pytest.mark.cluster(1), pytest.mark.endurance]


@needs("pebble", "uacme", "restic")
def test_three_commands_make_a_site_with_backups(tmp_path):
    readme = (TREE / "README.md").read_text()
    file, commands = (re.search(rf"```{language}\n(.*?)```", readme, re.S)[1] for language in ("yaml", "sh"))
    (tmp_path / "compose.yaml").write_text(re.sub("image: .*", f"image: {HTTPD}", file).replace(":3000", ":80"))
    (tmp_path / "password.txt").write_text(PASSWORD)
    (tmp_path / "s3.env").write_text("AWS_ACCESS_KEY_ID=unused\n")
    repository = Repository(tmp_path / "repository")
    point("git.example.com", node1.address)
    with Pebble(tmp_path, entry=node1) as ca:
        commands = re.sub(r"s3:\S+", str(repository.path), commands).replace("--agree-tos", f"--agree-tos {ca.flags}")
        for command in commands.splitlines():
            node1.skep(command.removeprefix("skep "), cwd=tmp_path)
        served("git.example.com", ca.root)
    back_up()
    assert list(repository.saved()) == ["code_data"]
