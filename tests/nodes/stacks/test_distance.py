"""A client that is far away: the round trips of a command don't grow with the stack, and an edit sends only its difference.

SPDX-License-Identifier: Apache-2.0
"""
import os

import pytest

from distance import Distance
from harness import SKEP, Matching, eventually, node1
from image_archives import BASE, config_of, text
from projects import Project
from registry import tar

pytestmark = pytest.mark.cluster(1)
CONNECTING = 3  # round trips


@pytest.fixture(scope="module")
def far(marked_cluster):
    with Distance(0.02) as distance:
        yield distance


def test_a_larger_stack_takes_no_more_round_trips(far, tmp_path):
    project = Project(tmp_path)
    for number in range(12):
        project.service(f"s{number}", f"./data{number}:/data", on=None, command=["sh", "-c", f"echo line {number}; exec sleep 600"])
    project.deploy()
    output, trips, _ = far.counted(SKEP, "stack", "deploy", project.name, cwd=tmp_path)
    assert "Nothing to change" in output and trips <= CONNECTING + 15
    output, trips, _ = far.counted(SKEP, "stack", "ps", project.name)
    assert output == Matching(rf"{project.name}_s11\.1 .* {node1} +Running") and trips <= CONNECTING + 6
    output, trips, _ = far.counted(SKEP, "stack", "logs", "--no-task-ids", project.name)
    assert sorted(output.splitlines()) == sorted(f"{project.name}_s{number}.1@{node1}    | line {number}" for number in range(12))
    assert trips <= CONNECTING + 6
    output, trips, _ = far.counted(SKEP, "stack", "rm", "--detach", project.name)
    assert output.count("remove service") == 12 and trips <= CONNECTING + 6
    assert node1.get("/services") == []


def test_an_edit_sends_only_what_has_changed(far, tmp_path):
    project = Project(tmp_path)
    for number in range(1000):
        project.write(f"site/{number}", os.urandom(2000).hex())
    (tmp_path / "site/film").write_bytes(os.urandom(3 << 20))
    project.service("web", "./site:/site:ro", on=None)
    project.deploy()
    project.write("site/500", "edited")
    (tmp_path / "site/700").unlink()
    project.write("site/new", "added")
    _, _, sent = far.counted(SKEP, "stack", "deploy", project.name, cwd=tmp_path)
    assert sent < 1 << 20
    digest = "cd site; ls | sort | xargs cat | md5sum"
    assert project.run("web", digest) == [node1.pipeline(f"export LC_ALL=C; {digest}", cwd=tmp_path)]
    node1.skep("stack rm", project.name)


def test_a_push_sends_only_the_layers_that_the_managers_lack(far, tmp_path):
    def push(word):
        layers = [BASE, large, tar(("word", word))]
        names = [f"{number}/layer.tar" for number in range(3)]
        (tmp_path / "image.tar").write_bytes(tar(*zip(names, layers), ("c.json", config_of(layers)),
                                                 ("manifest.json", text([{"Config": "c.json", "Layers": names}]))))
        output, _, sent = far.counted(SKEP, "image", "push", "-i", tmp_path / "image.tar", "pushed:1")
        return output, sent

    large = tar(("large", os.urandom(2 << 20)))
    (first, whole), (same, nothing), (changed, little) = map(push, (b"one", b"one", b"two"))
    assert first == same != changed and max(nothing, little) < 50_000 < 2 << 20 < whole
    node1.skep("service create -q --name app --stop-signal KILL --update-monitor 100ms pushed:1 sh -c", "busybox cat /word; exec busybox sleep 600")
    eventually(lambda: node1.skep("service logs --raw app"), "two")
    node1.skep("service rm app")
