"""names.py [--add]: fails if a name of names.txt is gone, because users' scripts and files may have it.

New names pass. Run it with --add for each release, which adds them to the list and removes nothing.
What users type is read from the generated pages of the manual, which the test `reference` compares with the programs.
See docs/reference/compatibility.md.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import json
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
LOCK = pathlib.Path(__file__).with_suffix(".txt")


def read(*patterns):
    return "".join(path.read_text() for pattern in patterns for path in sorted(ROOT.glob(pattern)))


def sections(pages):
    """Lists the (heading, text) of these pages of the reference."""
    text = re.sub(r"```.*?```", "", read(f"docs/reference/{pages}"), flags=re.S)
    return re.findall(r"^#+ (.*)\n((?:(?!#).*\n)*)", text, re.M)


# Each of the following generators yields pairs of a subject and a list of words, such as a command and its flags.

def commands():
    for command, text in sections("commands/*.md"):
        if command.startswith("skep") and not command.startswith("skep playground"):
            flags = " ".join(re.findall(r"^\| `(-.*?)`", text, re.M))
            yield f"command {command}", re.findall(r"(?<!\S)-[\w-]+", flags)
            for alias in re.findall(r"`(.*?)`", "".join(re.findall(r"^Aliases: .*", text, re.M))):
                yield f"command {alias}", []


def settings():
    for heading, _ in sections("labels.md"):
        if heading.startswith("skep."):
            yield f"label {heading}", []
    for heading, text in sections("configuration.md"):
        if (kind := re.findall(r"^Type: (\w+)", text, re.M)) or heading.startswith("["):
            yield f"setting {heading}", kind
    for driver in ROOT.glob("plugins/*/"):
        for schema in re.findall(r'kConfigSchema = R"\((.*?)\)";', read(f"plugins/{driver.name}/*.cpp"), re.S):
            for key, rule in json.loads(schema)["properties"].items():
                yield f"setting {driver.name}.{key}", rule.get("enum") or [rule["type"]]


def compose_keys():
    for heading, text in sections("compose-keys.md"):
        if not heading.startswith(("Ignored", "Refused")):
            for key, inner in re.findall(r"^\| `(.*?)` \| (.*?) \|", text, re.M):
                yield f"compose {key}", re.findall(r"`(.*?)`", inner)


def metrics():
    for name, rest in re.findall(r"^\| `(\w+)` .* ((?:Gauge|Counter|Histogram).*)", read("docs/reference/metrics.md"), re.M):
        yield f"metric {name}", re.findall(r"^\w+|\w+(?=`)", rest)


def collect(*sources):
    words = collections.defaultdict(list)
    for source in sources:
        for subject, found in source:
            words[subject] += [word for word in found if word not in words[subject]]
    return words


def main():
    locked = [(subject, words.split()) for subject, words in re.findall(r"(.*?):(.*)", LOCK.read_text())]
    present = collect(commands(), settings(), compose_keys(), metrics())
    if sys.argv[1:] == ["--add"]:
        both = collect(locked, present.items())
        LOCK.write_text("".join(" ".join([f"{subject}:", *both[subject]]) + "\n" for subject in sorted(both)))
    gone = []
    for subject, words in locked:
        gone += [f"{subject}: {word}" for word in words if word not in present[subject]] if subject in present else [subject]
    return "\n".join(f"{name} is gone; if users gain by that, give CHANGELOG.md the upgrade step, and drop it from {LOCK.name}"
                     for name in gone) or 0


if __name__ == "__main__":
    sys.exit(main())
