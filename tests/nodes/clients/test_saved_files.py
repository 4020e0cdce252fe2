"""Files as Windows, editors and web pages leave them, through the commands that read them.

SPDX-License-Identifier: Apache-2.0
"""
import json
import random
import subprocess
import sys

import pytest

from harness import SKEP, TREE, needs, run

MARK, SPACE = "\ufeff", "\u00a0"
WEB = "services:\n  web:\n    image: a\n"


def save(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text.encode() if isinstance(text, str) else text)


def config(folder, files, **variables):
    """The service `web`, or the error."""
    save(folder, files)
    done = subprocess.run([SKEP, "stack", "config", "--format", "json"], cwd=folder, env=variables, capture_output=True, text=True, check=False)
    return done.stderr if done.returncode else json.loads(done.stdout)["services"]["web"]


@pytest.mark.parametrize("text, key, value", [
    (WEB + r"""    command: sh -c "printf 'a\nb'" 'c\n'""", "command", ["sh", "-c", "printf 'a\nb'", r"c\n"]),
    ("x-a: &app.env {A: '*b.c &d.e'}\n" + WEB + "    environment: *app.env", "environment", {"A": "*b.c &d.e"}),
    (WEB + "    healthcheck: {interval: 1d2h}", "healthcheck", {"interval": "26h0m0s"}),
    ((WEB + "    user: é.").encode("utf-16"), "user", "é."),
    (MARK + WEB.replace("\n", "\r\n") + f"    user: a{SPACE}b\r\n", "user", f"a{SPACE}b"),
])
def test_an_ordinary_compose_file_is_read(tmp_path, text, key, value):
    assert config(tmp_path, {"compose.yaml": text})[key] == value


@pytest.mark.parametrize("files, words", [
    ({"compose.yaml": WEB + "\tuser: a\n"}, "compose.yaml:4:1: YAML is indented with spaces"),
    ({"compose.yaml": WEB + "    ports:\n      - 8080: 80\n"}, 'compose.yaml:5:9: a space after the colon makes this a map; write "8080:80"'),
    ({"compose.yaml": WEB + f"    environment:\n      A: 1\n      {SPACE}B: 2\n"}, "compose.yaml:6:7: this has a no-break space"),
    ({"compose.yaml": WEB + f"    user:{SPACE}a\n"}, "no-break space"),
    ({"compose.yaml": WEB + f"    command: sleep{SPACE}9\n"}, "no-break space"),
    ({"compose.yaml": f"```yaml\n{WEB}```\n"}, "compose.yaml:1:1: this line is Markdown"),
    ({"compose.yaml": WEB + "    user: \u201ca\u201d\n"}, "compose.yaml:4:11: this has curly quotes"),
    ({"compose.yaml": (WEB + "    user: é\n").encode("latin-1")}, "compose.yaml:4:1: this isn't UTF-8"),
    ({"compose.yaml": WEB, ".env": "A=1\r\n".encode("utf-16")}, ".env:1: this isn't UTF-8 text, but UTF-16"),
    ({"compose.yaml": WEB + "    env_file: a.env\n", "a.env": f"A={'Qx' * 32}\nc2Vj/mV0+w==\n"}, "a.env:2: this looks like the rest"),
])
def test_an_ambiguous_file_gets_its_line_and_cause(tmp_path, files, words):
    assert words in config(tmp_path, files)


def test_an_env_file_refers_to_the_services_own_value_before_its_own(tmp_path):
    files = {"compose.yaml": WEB + "    env_file: a.env\n    environment: [PORT=81]\n", "a.env": "PORT=80\nURL=host:${PORT}\n"}
    assert "host:81" in str(config(tmp_path, files))


@pytest.mark.parametrize("variables, user", [
    ({}, "usual"),
    ({"COMPOSE_ENV_FILES": "a.env,prod.env"}, "prod"),
    ({"COMPOSE_DISABLE_ENV_FILE": "1"}, "none"),
    ({"COMPOSE_FILE": "compose.yaml;b:c.yaml", "COMPOSE_PATH_SEPARATOR": ";"}, "second"),
])
def test_the_variables_of_compose_choose_the_files(tmp_path, variables, user):
    files = {"compose.yaml": WEB + "    user: ${A:-none}", ".env": "A=usual", "a.env": "A=a", "prod.env": "A=prod",
             "b:c.yaml": WEB + "    user: second"}
    assert config(tmp_path, files, **variables)["user"] == user


def test_an_included_build_without_a_context_builds_its_own_folder(tmp_path):
    files = {"compose.yaml": "include: [api/compose.yaml]", "api/compose.yaml": "services: {web: {build: {target: a}}}"}
    assert config(tmp_path, files)["build"]["context"] == str(tmp_path / "api")


def test_an_env_file_from_notepad_reaches_the_container(node, tmp_path):
    save(tmp_path, {"a.env": f"{MARK}A=1\r\nexport B='2'\r\n"})
    assert node.skep(f"run --rm --env-file {tmp_path}/a.env busybox sh -c", "echo $A $B") == "1 '2'"


def random_project(chance):
    """Variables, commands, `include` and `extends`, in forms that are valid by construction."""
    def some(pieces, most=4):
        return "".join(chance.choices(pieces, k=chance.randint(0, most)))

    def reference(depth=0):
        name = chance.choice("ABCD")
        inner = reference(depth + 1) if depth < 2 and chance.random() < 0.3 else some("xy/-:")
        return chance.choice([f"${name}/", f"${{{name}}}", f"${{{name}{chance.choice([':-', '-', ':+', '+'])}{inner}}}", "$$"])

    def env_file():
        def value():
            return chance.choice([
                some(["a", "b c", "x#", "=", ":", "\\n", "é", reference()]),
                "'" + some(["a", " ", "#", "$A", '"', "\\n", "\\'", "\\\\", "\n"]) + "'",
                '"' + some(["a", " ", " #", "'", '\\"', "\\n", "\\t", "\\b", "\\\\", "\\$", "\\q", "\\0101", "\n", reference()]) + '"'])
        return "".join(chance.choice(["", " ", "export ", "export\t", SPACE]) + name + chance.choice(["=", " = ", ": "]) + value() +
                       chance.choice(["\n", " \n", " # why\n", "\n\n# A=1\n"]) for name in chance.choices("ABCDE", k=3))

    def command():
        return " ".join(chance.choice(["a" + some(["b", "\\ ", "\\n", "\\\\", "=", "#", "$$"]), "'" + some(["a", " ", '"', "\\n", ";"]) + "'",
                                       '"' + some(["a", " ", "'", '\\"', "\\n", "\\t", "\\q", "|"]) + '"']) for _ in range(chance.randint(1, 4)))

    def service(layer):
        """Compose drops an entry that any earlier layer has, although one in between has replaced it. So no two layers share one."""
        keys = {"command": command(), "entrypoint": command(), "env_file": "more.env", "build": chance.choice([".", "sub", {"target": "a"}]),
                "environment": [name + chance.choice(["" if layer == "last" else f"={layer}", f"={reference()}{reference()}-{layer}"]) for name in chance.sample("ABCDEF", 2)],
                "volumes": [f"./{layer}:/{chance.choice('cd')}"], "ports": [f"808{chance.randint(0, 1)}:80"],
                "labels": [f"{chance.choice('ab')}={reference()}-{layer}"], "stop_grace_period": chance.choice(["1d", "1w1h", "90s"])}
        return {"image": "a", **dict(chance.sample(sorted(keys.items()), 4))}

    files = {f"{folder}{name}": env_file() for folder in ("", "api/", "base/") for name in (".env", "more.env")}
    extends = {"extends": {"file": "../base/compose.yaml", "service": "base"}}
    return files | {name: json.dumps(content) for name, content in {
        "base/compose.yaml": {"services": {"base": service("base")}},
        "api/compose.yaml": {"services": {"api": service("last"), "job": service("last") | extends}},
        "compose.yaml": {"include": ["api/compose.yaml"], "services": {
            "web": service("middle") | {"extends": {"file": "base/compose.yaml", "service": "base"}}, "twin": service("last") | {"extends": "web"}}},
        "compose.override.yaml": {"services": {"web": service("override")}}}.items()}


@needs(TREE / "out/compose/bin/docker-compose")
def test_random_projects_are_read_as_compose_reads_them(tmp_path, option, seed):
    folders = [tmp_path / f"p{number}" for number in range(option.rounds or 30)]
    chance = random.Random(seed)
    for folder in folders:
        save(folder, random_project(chance))
    assert f"'agree': {len(folders)}," in run(sys.executable, "-B", TREE / "tests/support/nodes/compose_files.py", *folders)
