"""reference.py BIN [--check]: generates the manual's lists of commands, settings, labels, Compose keys and metrics.

Commands and settings come from what the programs in the folder BIN print, and the rest from tables in the source code.
The text above a page's MARK is written by hand, and is kept. With --check, nothing is written, and a stale page is an error.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import re
import sys
import tomllib

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "packaging"))
from manual import Help, Programs  # noqa: E402

PAGES = ROOT / "docs/reference"
MARK = "<!-- `./dev docs` generates the rest of this page from "


def source(path):
    """A file's text, with adjacent string literals joined."""
    return re.sub(r'"\n +"', "", (ROOT / path).read_text())


def prose(text):
    """Joins lines, and escapes what Markdown would take for HTML or emphasis. `Code` and an emphasised *word* stay."""
    return re.sub(r"`[^`]*`|(?<!\S)\*[a-z]+\*|[<*]", lambda found: {"<": "&lt;", "*": r"\*"}.get(found[0], found[0]), " ".join(text.split()))


def table(headings, rows):
    lines = [headings, ["---"] * len(headings), *rows]
    return "\n".join("| " + " | ".join(prose(cell).replace("|", r"\|") for cell in line) + " |" for line in lines)


def code(language, text):
    return f"```{language}\n{text.strip()}\n```"


# ---- commands. This and the following generators yield the paragraphs of a page.

def command_link(command):
    page = command.words[1] if command.children or len(command.words) > 2 else "README"
    return f"[`{' '.join(command.words)}`]({page}.md#{'-'.join(command.words)})"


def command_section(command, level="##"):
    yield f"{level} {' '.join(command.words)}"
    yield prose(command.about).removesuffix(".") + "."
    if command.children:
        yield table(["Command", "Description"], [(command_link(child), child.about) for child in command.children])
    else:
        yield f"Usage: `{command.usage}`"
        for names, _ in command.rows("aliases"):
            yield "Aliases: " + ", ".join(f"`{name}`" for name in names.split(", ")[1:])
        assert command.examples, f"give `{command.usage}` an example in cli/commands/examples.cpp, or in its feature"
        yield code("sh", command.examples)
    if options := [(f"`{name}`", about) for name, about in command.options if "--help" not in name]:
        yield table(["Option", "Description"], options)


def command_pages(programs):
    """Each group of commands has a page. The commands that are in no group follow the index."""
    skep = Help(programs, "skep")
    pages = {"README": [*command_section(skep)], "skepd": command_section(Help(programs, "skepd"), "#")}
    for top in skep.children:
        for command in top.walk():
            page = top.words[1] if top.children else "README"
            level = "##" if page in pages else "#"
            pages.setdefault(page, []).extend(command_section(command, level))
    return {f"commands/{name}.md": ("the output of --help", page) for name, page in pages.items()}


# ---- skepd.toml

TOML_TYPES = {str: "string", int: "integer", bool: "boolean", list: "list of strings", dict: "table"}


def configuration(programs):
    text, drivers = programs.output("skepd", "--print-default-config").split("\n\n# The drivers that are loaded by default.")
    for key in re.findall(r'\.(?:texts?|flag|count|size|table)\("(\w+)"', source("daemon/base/config.cpp")):
        assert re.search(rf"Example: {key} =|[\[.]{key}[.\]]", text), f"describe the key {key} in kDefaultConfigText"
    yield "## General"
    section = ""
    for paragraph in text.split("\n\n")[1:]:
        about = prose(" ".join(re.findall(r"^# (?!\[|Example: |Default: )(.*)", paragraph, re.M)))
        example = "".join(re.findall(r"^# Example: (.*)", paragraph, re.M))
        if header := re.match(r"(?:# )?\[(.*)\]", paragraph):
            section = header[1]
            yield from (f"## [{section}]", about)
        else:
            (key, value), = tomllib.loads(example).items()
            default = re.search(rf"^(?:{key} = |# Default: )(.*)", paragraph, re.M)
            yield from ("### " + f"{section}.{key}".lstrip("."), about)
            yield f"Type: {TOML_TYPES[type(value)]}. " + (f"Default: `{default[1]}`. " if default else "") + "Example:"
        if example:
            yield code("toml", f"[{section}]\n{example}" if section else example)
    yield from ("## The drivers that are loaded by default", code("toml", drivers))


# ---- labels

# How the comment of a label's constant begins, with the heading and the command line for such labels.
LABEL_KINDS = {
    "Service label": ("Labels of services", "skep service update --label-add {} SERVICE"),
    "Volume label": ("Labels of volumes", "skep volume create --label {} VOLUME"),
    "Node label": ("Labels of nodes", "skep node update --label-add {} NODE"),
    "Attachment option": ("Options of network attachments", "--network name=NETWORK,driver-opt={}"),
    "Set by skep": ("Labels that skep sets itself", None),
}


def labels():
    texts = (path.read_text() for folder in ("core", "compose", "daemon", "cli", "features") for path in (ROOT / folder).rglob("*.?pp"))
    constants = re.findall(r'^((?:// .*\n)*).* k\w+(?:Label|Option)(?:\[\])? =\s+"(skep\.[\w.-]+)";',
                           "".join(text for text in texts if '"skep.' in text), re.M)
    sections = {kind: [f"## {heading}"] for kind, (heading, _) in LABEL_KINDS.items()}
    for comment, name in sorted(constants, key=lambda constant: constant[1]):
        kind, _, rest = " ".join(comment.replace("// ", "").split()).partition(": ")
        about, _, example = rest.partition(" Example: ")
        assert kind in LABEL_KINDS, f"begin the comment of {name} with one of {list(LABEL_KINDS)}"
        sections[kind] += [f"### {name}", prose(about)]
        if usage := LABEL_KINDS[kind][1]:
            assert example.startswith(f"{name}="), f"end the comment of {name} with 'Example: {name}=VALUE'"
            sections[kind].append(code("sh", usage.format(example)))
    return sum(sections.values(), [])


# ---- Compose keys

EVERY_KEY = "tests/script/compose/every_key.txt"
COMPOSE_TYPES = {"text": "string", "long": "string", "flag": "boolean", "int": "integer", "real": "number", "cpus": "number",
                 "mode": "file mode", "command": "string or list", "test": "string or list", "hosts": "list or map"}


def compose_keys():
    """The schema has the keys and their types. The transcript shows what a deploy really does with each key of a service."""
    schema = {name: dict((field + ":text").split(":")[:2] for field in fields.split())
              for name, fields in re.findall(r'^    \{"(\w+)",\s+"(.*)"\},', source("compose/schema.cpp"), re.M)}
    transcript = (ROOT / EVERY_KEY).read_text()

    def type_name(kind):
        if "|" in kind:
            return " or ".join(f"`{word}`" for word in kind.split("|"))
        return {"*": "list", "%": "map"}.get(kind[0]) or ("map" if kind in schema else COMPOSE_TYPES.get(kind, kind))

    def nested(kind, path):
        for key, inner in schema[kind].items():
            if (name := inner.lstrip("*%")) in schema:
                place = path + key + {"*": "[]", "%": ".NAME"}.get(inner[0], "")
                if name != "service":
                    yield f"`{place}`", ", ".join(f"`{one}` ({type_name(its)})" for one, its in schema[name].items())
                    yield from nested(name, place + ".")

    supported, ignored, refused = [], [], []
    for key, kind in schema["service"].items():
        if found := re.search(rf"^# {key}: (.*)", transcript, re.M):
            supported.append((f"`{key}`", type_name(kind), found[1]))
        elif found := re.search(rf": {key} is ignored(?:: )?(.*)", transcript):
            ignored.append((f"`{key}`", found[1]))
        else:
            found = re.search(rf": {key} doesn't work on a cluster; (.*)", transcript)
            assert found, f"describe the key in {EVERY_KEY}, with a line '# {key}: ...'"
            refused.append((f"`{key}`", found[1]))
    return ["## Supported keys of a service", table(["Key", "Type", "Meaning"], supported),
            "## Ignored keys of a service", table(["Key", "Advice"], [row for row in ignored if row[1]]),
            "These keys are ignored too: " + ", ".join(key for key, advice in ignored if not advice) + ".",
            "## Refused keys of a service", table(["Key", "What to do instead"], refused),
            "## Nested keys of a service", table(["Under", "Accepted keys"], nested("service", "")),
            "## Keys outside the services", table(["Under", "Accepted keys"], nested("project", ""))]


# ---- metrics

# The functions add_NAME_metrics() of families.cpp and of the features, under their headings.
METRIC_SECTIONS = {"Every node": "daemon health driver traffic", "Every manager": "manager",
                   "Only the leader": "member service cluster FEATURES", "Containers": "usage"}


def metric_rows(function):
    names = ""
    pattern = r'// Labels: ([^\n]*)|(histogram\()?\s*"((?:skep|process|container)_\w+)",.*?,\s+"([^"]*\.)"'
    for comment, histogram, name, about in re.findall(pattern, function, re.S):
        if comment:
            names = "" if comment == "none" else re.sub(r"\w+", r"`\g<0>`", comment)
        else:
            kind = "Histogram" if histogram else "Counter" if name.endswith("_total") else "Gauge"
            yield f"`{name}`", f"{about} {kind}" + (f", by {names}." if names else ".")


def metrics():
    def functions_in(*paths):
        return dict(re.findall(r"^void add_(\w+)_metrics(.*?)^\}", "".join(map(source, paths)), re.M | re.S))

    of_features = functions_in(*sorted(ROOT.glob("features/*/daemon/*.cpp")))
    functions = functions_in("daemon/api/metrics/families.cpp") | of_features
    for heading, names in METRIC_SECTIONS.items():
        names = names.replace("FEATURES", " ".join(of_features))
        yield f"## {heading}"
        yield table(["Metric", "Meaning, type and labels"], [row for name in names.split() for row in metric_rows(functions.pop(name))])
    for name, function in functions.items():
        assert not any(metric_rows(function)), f"add {name} to METRIC_SECTIONS"


def main():
    programs, check = Programs(sys.argv[1]), sys.argv[2:] == ["--check"]
    pages = {**command_pages(programs),
             "configuration.md": ("daemon/base/config.cpp", configuration(programs)),
             "labels.md": ("the comments of the labels' constants", labels()),
             "compose-keys.md": (f"compose/schema.cpp and {EVERY_KEY}", compose_keys()),
             "metrics.md": ("daemon/api/metrics/families.cpp", metrics())}
    errors = [f"{path} is about a command that is gone: remove it" for path in PAGES.glob("commands/*.md")
              if f"commands/{path.name}" not in pages]
    for name, (origin, paragraphs) in pages.items():
        path = PAGES / name
        old = path.read_text() if path.exists() else ""
        new = old.partition(MARK)[0] + "\n\n".join([f"{MARK}{origin}. -->", *paragraphs]) + "\n"
        if new != old and check:
            errors.append(f"{path} is stale: run `./dev docs --build`")
        elif new != old:
            path.write_text(new)
    return "\n".join(errors) or 0


if __name__ == "__main__":
    sys.exit(main())
