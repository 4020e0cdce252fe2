"""Every command of the tutorial and the guides is run by a test. pages.py says how a page is read.

A page runs here, from top to bottom, and starts its own playground. It begins in a folder that has a copy of examples/,
with `skep` and `docker` pointed at node1. $TREE is the repository.

A page that needs more, such as machines that boot, names its test instead: `<!-- followed by tests/FILE -->`.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import shutil

import pytest

import pages
from harness import BIN, CEPH, DIR, DOCKER, TREE, Cluster, needs, node1

TEXTS = {f"{folder}/{path.name}": path.read_text("utf-8")
         for folder in ("tutorial", "guides") for path in sorted((pages.DOCS / folder).glob("*.md"))}
FOLLOWER = re.compile(r"<!-- followed by (\S+) -->")
# What the options of `skep playground up` need, and a command.
NEEDS = {"$ skep standby": ("mkfs.btrfs", "/dev/loop-control"), "--ceph": CEPH, "--shared-volumes": ("rclone", "/dev/fuse")}


@pytest.mark.parametrize("page", TEXTS)
def test_no_command_escapes_the_tests(page):
    text, steps = TEXTS[page], pages.read(page)
    assert not re.search(r"^[ >]+(```|\$ )", text, re.M), "the runner reads no indented block"
    for part in pages.PARTS.finditer(text):
        if part["language"] not in (None, "console") and not part["marks"]:
            assert part["language"] not in ("", "sh", "bash", "shell"), f"use a console block for {part[0]}"
            assert not re.search(r"^(\$|node\d#|skep|docker) ", part["body"], re.M), f"use a console block for {part[0]}"
    if tests := "".join((TREE / file).read_text() for file in FOLLOWER.findall(text)):
        assert page in tests
        for heading in {step.heading for step in steps}:
            assert re.search(f"follow.*['\"]{re.escape(heading)}['\"]", tests), f'no test follows "{heading}"'


@pytest.mark.parametrize("marks, block, passes", [
    ("", "$ echo 'k3j2h4g5f6d7  Running 2 seconds ago'\n0a1b2c3d4e5f Running About a minute ago", True),
    ("", "$ echo web 2/3\nweb 3/3", False),
    ("", "$ seq 3\n1\n...", True),
    ("", "$ seq 3\n1\n2", False),
    ("", "$ false\n$ true", False),
    ("fails", "$ true", False),
    ("unordered", "$ echo a node1; echo b\nb\na node2", True),
    ("unordered", "$ seq 2\n1\n1\n...", False),
    ("eventually", "$ echo $((++tries))\n2", True),
])
def test_the_runner_notices_what_matters(tmp_path, marks, block, passes):
    (tmp_path / "page.md").write_text(f"<!-- test: {marks} -->\n```console\n{block}\n```\n")
    steps = pages.read(tmp_path / "page.md")
    with pages.Shell() as shell:
        if passes:
            shell.follow(steps)
        else:
            pytest.raises(AssertionError, shell.follow, steps)


@pytest.mark.endurance
@pytest.mark.parametrize("page", [pytest.param(page, marks=[needs(*NEEDS[option]) for option in NEEDS if option in text])
                                  for page, text in TEXTS.items() if not FOLLOWER.search(text)])
def test_the_page_is_followed_on_a_playground(page, shared, tmp_path):
    Cluster.remove()
    if "examples/" in TEXTS[page]:
        shutil.copytree(TREE / "examples", tmp_path / "examples")
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}:{os.path.dirname(DOCKER)}", "HOME": tmp_path, "LC_ALL": "C.UTF-8",
                   "TREE": TREE, "SKEP_PLAYGROUND_DIR": DIR, "DOCKER_HOST": node1.host}
    with pages.Shell(cwd=tmp_path, env=environment) as shell:
        shell.follow(pages.read(page), {"/var/lib/skep-playground": DIR})
