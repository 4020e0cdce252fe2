"""Runs every command that `skep --help` shows, at every level, once alone and once with each option that it shows.

None may answer "not implemented". Most runs fail for another reason, such as a missing object, which is fine: the
daemon looks for unsupported fields first. The node leaves its cluster on the way.

SPDX-License-Identifier: Apache-2.0
"""
import re
from subprocess import STDOUT

import pytest

from harness import SKEP, node1, run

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


def walk(*words):
    """(command, its help) for each command that isn't a group."""
    text = run(SKEP, *words, "--help") + "\n"
    tables = "".join(re.findall(r"^[\w ]*commands:\n((?: .*\n)+)", text, re.M | re.I))
    rows = re.findall(r"^  (\S+) *(.*)", tables, re.M)
    for name, about in rows:
        assert about, f"{' '.join(words)} --help shows the internal command {name}"
        yield from walk(*words, name)
    if not rows:
        yield " ".join(words), text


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


def test_a_command_that_only_docker_has_is_named():
    for typed, named in (("cp -a web:/a b", "cp"), ("context export a", "context export"), ("compose --help", "compose"),
                         ("-H unix:///x container restart web", "container restart"), ("image tag a b", "image tag")):
        assert "\n" not in run(SKEP, *typed.split(), fails=f"`docker {named}`")


@pytest.mark.endurance
def test_the_help_offers_only_what_works(new_cluster):
    new_cluster(1)[1].skep("service create -d --name web --replicas 0 httpd")
    commands = [(command, text) for command, text in walk() if not command.startswith(NOT_RUN)]
    commands.sort(key=lambda row: (row[0] in ("swarm init", "swarm join", "swarm leave"), row[0].startswith("swarm")))
    assert sum(try_options(*row) for row in commands) >= 300
