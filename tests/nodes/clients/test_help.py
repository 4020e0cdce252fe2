"""Runs every command that `skep --help` shows, at every level, once alone and once with each option that it shows.

None may answer "not implemented". Most runs fail for another reason, such as a missing object, which is fine: the
daemon looks for unsupported fields first. The node leaves its cluster on the way.

It also checks the examples with which each help ends.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import sys
from subprocess import STDOUT

import pytest

from harness import SKEP, TREE, node1, run

sys.path.append(str(TREE / "packaging"))
from manual import Help, Programs  # noqa: E402

PROGRAMS = Programs(os.path.dirname(SKEP))
# These commands need no daemon, need this machine's Docker, or don't end.
NOT_RUN = ("playground", "context", "import", "plugin new", "plugin run", "plugin test", "events")
# A value that gets as far as the daemon, by the option's name or else its kind.
VALUES = {
    "--mode": "replicated", "--log-driver": "json-file", "--log-opt": "max-file=2",
    "--driver": "overlay", "--scope": "swarm", "--subnet": "10.9.0.0/24",
    "uint": "1", "int": "1", "float": "0.5", "decimal": "1", "duration": "1h", "bytes": "8m", "list": "a=b",
    "map": "a=b", "filter": "name=x",
}
# What a command needs besides. All others get the name of something that doesn't exist.
ARGUMENTS = {
    "service create": "-d --replicas 0 httpd", "service update": "-d web", "service logs": "missing",
    "network create": "x", "swarm join": "127.0.0.1:1", "exec": "x true", "container exec": "x true",
    "snapshot save": "/no/such/file",
}
BEFORE_OPTION = {"network create": "-d overlay --subnet 10.9.0.0/24"}


def printed(*arguments):
    return node1.skep("", *arguments, check=False, stderr=STDOUT, input="")


@pytest.fixture(scope="module")
def helps():
    """The help of skep, and of each of its groups and commands."""
    return list(Help(PROGRAMS, "skep").walk())


def try_options(command, text):
    takes_name = re.search(rf"skep {command}( \[OPTIONS\])? (?!\[OPTIONS)\S", text.split("\n")[0])
    rest = ARGUMENTS.get(command, "x" if takes_name else "").split()
    options = [[]]
    for name, kind in re.findall(r"^  (?:-\w, |    )(--[\w-]+)(?: (\S+))?  ", text, re.M):
        options.append([f"{name}={VALUES.get(name) or VALUES.get(kind, 'x')}" if kind else name])
    for option in options:
        if command in ("swarm init", "swarm join"):
            printed("swarm", "leave", "--force")
        before = BEFORE_OPTION.get(command, "").split() if "--subnet" not in str(option) else ["-d", "overlay"]
        assert not re.search("not implemented|not built", printed(*command.split(), *before, *option, *rest)), (command, option)
    return len(options)


@pytest.mark.endurance
def test_every_command_has_an_example_that_parses(helps, tmp_path):
    """The examples run without a daemon, privileges, network or other programs. Only a usage error refers to --help."""
    def outcome(script):
        wrappers = "".join(f'{name}() {{ PATH=/none {PROGRAMS.folder}/{name} "$@"; }}; ' for name in ("skep", "skepd"))
        environment = {"PATH": os.environ["PATH"], "HOME": tmp_path, "TOKEN": "x", "SKEP_HOST": f"unix://{tmp_path}/none",
                       "SKEP_PLAYGROUND_DIR": tmp_path / "none"}
        return run("unshare", "--user", "--net", "sh", "-c", wrappers + script.replace("sudo ", ""),
                   env=environment, cwd=tmp_path, input="", stderr=STDOUT, check=False)

    for wrong in "skep node ls --wrong", "skep node rm", "skep playground cut", "skepd --wrong":
        assert "--help" in outcome(wrong)
    for command in *helps, Help(PROGRAMS, "skepd"):
        name = " ".join(command.words)
        assert all(about for _, about in command.commands), f"{name} --help shows an internal command"
        assert name in command.examples, f"give {name} an example in cli/commands/examples.cpp"
        assert not re.search("--help|not implemented|Syntax error", outcome(command.examples)), name


def test_a_command_that_only_docker_has_is_named():
    for typed, named in (("top web", "top"), ("context export a", "context export"), ("compose --help", "compose"),
                         ("-H unix:///x container restart web", "container restart"), ("image tag a b", "image tag")):
        assert "\n" not in run(SKEP, *typed.split(), fails=f"`docker {named}`")


@pytest.mark.endurance
def test_the_help_offers_only_what_works(new_cluster, helps):
    new_cluster(1)[1].skep("service create -d --name web --replicas 0 httpd")
    leaves = [(" ".join(one.words[1:]), one.text) for one in helps if not one.children]
    commands = [(command, text) for command, text in leaves if not command.startswith(NOT_RUN)]
    commands.sort(key=lambda row: (row[0] in ("swarm init", "swarm join", "swarm leave"), row[0].startswith("swarm")))
    assert sum(try_options(*row) for row in commands) >= 300
