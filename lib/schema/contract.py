"""Parses the driver contract out of the comments of the C headers. skep/abi.h explains their notation.

generate.py and daemon/drivers/generate_clients.py turn the result into code. A mistake in the notation ends the
program with a message, and so fails the build.

SPDX-License-Identifier: Apache-2.0
"""
import dataclasses
import pathlib
import re
import sys

# A header may use the objects of an earlier one.
HEADERS = ["abi", "runtime", "runtime_optional", "network", "lb", "volume"]
DEADLINE_MS_DEFAULT = 30_000
NO_DEADLINE = -1

# The named types: (the plain type, the pattern of its text, its meaning). A pattern has no unbounded repetition,
# which could overflow a validator's stack.
ADDRESS = "[0-9a-fA-F.:]{2,45}"
NAMED_TYPES = {
    "id": ("text 1..128", "", "An object's id or name."),
    "hex64": ("text", "^[0-9a-f]{64}$", "An id that the host chose."),
    "digest": ("text", "^sha256:[0-9a-f]{64}$", "A SHA-256 digest."),
    "path": ("text", "^/", "An absolute path on the node."),
    "time": ("text", r"^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?Z$", "RFC 3339, in UTC."),
    "ip": ("text", f"^{ADDRESS}$", "An IPv4 or IPv6 address."),
    "ipv4": ("text", "^[0-9.]{7,15}$", "An IPv4 address."),
    "cidr": ("text", f"^{ADDRESS}/[0-9]{{1,3}}$", "An address with a prefix length."),
    "mac": ("text", "^([0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2}$", "A hardware address."),
    "ifname": ("text 1..15", "", "A network interface's name."),
    "base64": ("text", "^[0-9a-zA-Z+/=]{1,128}$", "Encoded bytes."),
    "port": ("int 1..65535", "", "A port number."),
    "mtu": ("int 68..65535", "", "The size in bytes of the largest packet."),
    "epoch": (f"int 0..{2**53 - 1}", "", "Grows with every change of a volume's attachments."),
}
PLAIN_TYPES = {"bool": "", "int": "", "text": "", "map": "", "object": "",
               "json": "Any JSON; only the driver reads it.", "secrets": "Never logged, and forgotten after the call."}

# The rows that Apply<ENTRY> stands for.
APPLY_REQUEST = [
    "base_generation  int 0..  The generation that this change builds on; 0: it is the full set.",
    "generation  int 1..  The generation after the change.",
    "more?  bool  Another page of this full set follows.",
    "upsert?  [ENTRY]  New or changed entries, each complete.",
    "remove?  [id]  The keys of entries that are gone; unknown ones are ignored."]
APPLY_REPLY = ["generation  int 0..  The generation now in force; 0 while more pages follow."]


@dataclasses.dataclass
class Type:
    kind: str  # one of PLAIN_TYPES, "list" or "struct"
    meaning: str = ""
    name: str = ""  # of a named type or a struct
    pattern: str = ""
    choices: list = None  # the only texts that are allowed
    lowest: int = None
    highest: int = None
    entry: "Type" = None  # of a list
    fields: list = ()  # of a struct

    def structs(self):
        """Yields the named structs that this type consists of, each after those that it uses."""
        for part in [self.entry] if self.entry else [field.type for field in self.fields]:
            yield from part.structs()
        if self.kind == "struct" and self.name:
            yield self


@dataclasses.dataclass
class Field:
    name: str
    optional: bool
    type: Type
    default: str  # as written after =, or ""
    meaning: str

    def default_is_unset(self):
        """Whether the default stands for "not set", and so is never sent."""
        return self.default == "null" or (self.default == "0" and (self.type.lowest or 0) > 0)


@dataclasses.dataclass
class Operation:
    name: str
    summary: str
    parts: dict  # "request" and "reply", perhaps "item" and "detail": each a struct
    errors: dict  # code: when
    effect: str
    key: str
    deadline_ms: int
    optional: bool
    removes: bool
    entry: Type  # of Apply<ENTRY>, or None


@dataclasses.dataclass
class Interface:
    id: str  # "skep.runtime.exec/1"
    kind: str  # "runtime"
    extension: str  # "exec"; empty for the main interface of its kind
    table: str  # "skep_runtime_exec_1"
    operations: list
    capabilities: Type  # or None


def expect(pattern, text, what):
    return re.fullmatch(pattern, text) or sys.exit(f"the driver contract: {text!r} is not {what}; see skep/abi.h")


def split_comment(comment):
    """Returns the prose, the sections as (word, name, reference, rows), and the line of tags."""
    prose, sections, tags = [], [], ""
    for line in re.split(r"\n *\* ?", comment.strip()):
        if heading := re.fullmatch(r"(Object|Request|Reply|Item|Detail|Errors)\b ?(\w*): ?(\S*)", line):
            sections.append((*heading.groups(), []))
        elif line.startswith("["):
            tags = line
        elif not sections:
            if line.startswith(" "):
                sys.exit(f"the driver contract has a row without a heading: {line!r}; see skep/abi.h")
            prose += line.split()
        elif line.startswith("   "):  # continues the row above
            sections[-1][3][-1] += "  " + line.strip()
        else:
            sections[-1][3].append(expect(r"  (\S.*)", line, "an indented row")[1])
    return " ".join(prose), sections, tags


class Contract:
    """All interfaces of the headers in the folder `include`."""

    def __init__(self, include):
        self.structs = {}
        self.interfaces = []
        for header in HEADERS:
            text = pathlib.Path(include, "skep", header + ".h").read_text("utf-8")
            for found in re.finditer(r'^#define \w+ "(skep\.(\w+)\.?(\w*)/\d+)"$(.*?)^\} (\w+);', text, re.M | re.S):
                if found[2] != "host":  # the host's extensions have no documents
                    self.interfaces.append(self.interface(*found.groups()))

    def interface(self, name, kind, extension, text, table):
        operations, capabilities = [], None
        for comment, slot in re.findall(r"/\*(.*?)\*/\n(?:  skep_call (\w+);)?", text, re.S):
            prose, sections, tags = split_comment(comment)
            if slot:
                operations.append(self.operation(slot, prose, sections, tags))
                continue
            for _, struct_name, _, rows in sections:
                struct = self.struct(struct_name, prose, rows)
                if prose.startswith("The reply of skep.base/1 capabilities"):
                    capabilities = struct
        return Interface(name, kind, extension, table, operations, capabilities)

    def operation(self, name, summary, sections, tags):
        effect, key, seconds, flags = expect(
            r"\[(changes|reads|waits|streams) ?(\w*)\](?: \[(\d+) s\])?((?: \[(?:optional|removes|controller)\])*)",
            tags, f"a line of tags for {name}").groups()
        deadline_ms = int(seconds) * 1000 if seconds else DEADLINE_MS_DEFAULT
        parts, errors, entry = {"request": Type("struct"), "reply": Type("struct")}, {}, None
        for word, struct_name, reference, rows in sections:
            if word == "Errors":
                errors = {code: " ".join(when) for code, *when in map(str.split, rows)}
            elif apply := re.fullmatch(r"Apply<(\w+)>", reference):
                entry = self.type(apply[1])
                rows = ([f"{key}  id"] if key else []) + [row.replace("ENTRY", entry.name) for row in APPLY_REQUEST]
                parts.update(request=self.struct("", "", rows), reply=self.struct("", "", APPLY_REPLY))
            elif reference:
                parts[word.lower()] = self.type(reference)
            else:
                parts[word.lower()] = self.struct(struct_name, f"The {word.lower()} of {name}.", rows)
        if len(parts["reply"].fields) > 1 and not parts["reply"].name:
            sys.exit(f"the driver contract: the reply of {name} has several fields, so it needs a name")
        return Operation(name, summary, parts, errors, effect, key,
                         NO_DEADLINE if effect in ("waits", "streams") else deadline_ms,
                         "optional" in flags, "removes" in flags, entry)

    def struct(self, name, meaning, rows):
        struct = Type("struct", meaning, name, fields=[self.field(row) for row in rows])
        if name and self.structs.setdefault(name, struct) is not struct:
            sys.exit(f"the driver contract: two objects are named {name}")
        return struct

    def field(self, row):
        name, mark, written, default, meaning = expect(
            r"(\w+)(\??)  +(.+?)(?: = (\S+))?(?:  +(.*))?", row, "a field").groups("")
        return Field(name, bool(mark), self.type(written), default, " ".join(meaning.split()))

    def type(self, text):
        if bounded := re.fullmatch(r"(.*) (-?\d+)\.\.(\d*)", text):
            return dataclasses.replace(self.type(bounded[1]), lowest=int(bounded[2]),
                                       highest=int(bounded[3]) if bounded[3] else None)
        if listed := re.fullmatch(r"\[(.*)\]", text):
            return Type("list", entry=self.type(listed[1]))
        if "|" in text:
            return Type("text", choices=text.split("|"))
        if text in NAMED_TYPES:
            plain, pattern, meaning = NAMED_TYPES[text]
            return dataclasses.replace(self.type(plain), name=text, pattern=pattern, meaning=meaning)
        if text in PLAIN_TYPES:
            return Type(text, PLAIN_TYPES[text])
        return self.structs.get(text) or sys.exit(f"the driver contract: there is no type {text!r}; see skep/abi.h")


def write_if_changed(path, text):
    """Leaves an unchanged file alone, so that nothing is rebuilt for it."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text("utf-8") != text:
        path.write_text(text, "utf-8")
