"""Runs every command that `skep --help` shows, at every level, once alone and once with each option that it shows.

None may answer "not implemented". Most runs fail for another reason, such as a missing object, which is fine: the
daemon looks for unsupported fields first. The node leaves its cluster on the way.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import subprocess
import sys

# They need no daemon, need this machine's Docker, or don't end.
NOT_RUN = ("playground", "import", "plugin new", "plugin run", "plugin test", "events")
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
wrong = []


def skep(*words):
    return subprocess.run([os.environ["SKEP"], *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=60).stdout


def walk(*words):
    """(command, its help) for each command that isn't a group."""
    text = skep(*words, "--help")
    tables = "".join(re.findall(r"^[\w ]*commands:\n((?: .*\n)+)", text, re.M | re.I))
    rows = re.findall(r"^  (\S+) *(.*)", tables, re.M)
    for name, about in rows:
        if not about:
            wrong.append(f"{' '.join(words)} --help shows the internal command {name}")
        else:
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
            skep("swarm", "leave", "--force")
        before = BEFORE_OPTION.get(command, "").split() if "--subnet" not in str(option) else ["-d", "overlay"]
        said = skep(*command.split(), *before, *option, *rest)
        if re.search("not implemented|not built", said):
            wrong.append(f"{command} {' '.join(option)}: {said.strip()}")
    return len(options)


def try_docker_commands():
    for typed, named in (("cp -a web:/a b", "cp"), ("context ls", "context"), ("compose --help", "compose"),
                         ("-H unix:///x container restart web", "container restart"), ("image tag a b", "image tag")):
        said = skep(*typed.split())
        if f"`docker {named}`" not in said or said.count("\n") != 1:
            wrong.append(f"{typed}: {said.strip()}")


def main():
    skep("service", "create", "-d", "--name", "web", "--replicas", "0", "httpd")
    commands = [(command, text) for command, text in walk() if not command.startswith(NOT_RUN)]
    commands.sort(key=lambda row: (row[0] in ("swarm init", "swarm join", "swarm leave"), row[0].startswith("swarm")))
    runs = sum(try_options(*row) for row in commands)
    try_docker_commands()
    if wrong or runs < 300:
        sys.exit("\n".join([f"FAIL: in {runs} runs", *wrong]))
    print(f"help: ok, {runs} runs of {len(commands)} commands")


if __name__ == "__main__":
    main()
