"""Lists what a driver's author relies on besides the binary layout, as lines of the form "OWNER: FACT".

The lines cover the operations and their JSON documents, the public declarations of the C and C++ helpers, the CMake
functions, the options of the conformance kit, and the code of the examples. check.py compares them with those of each
release. They are chosen so that an addition only adds lines, and any other change removes one. For example:

  skep.volume/1: get reads volume, 30000 ms, required
  Volume: 3 capacity_bytes int 0..

The second line says that the fourth field of a Volume is an optional number. A field's position counts, because C++
initializers depend on it.

SPDX-License-Identifier: Apache-2.0
"""
import hashlib
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "schema"))
import generate
from contract import Contract

LITERAL = r""" "(?:\\.|[^"\\\n])*" | (?<!\w)'(?:\\.|[^'\\])' """
TOKEN = re.compile(LITERAL + r"""| [(){};] | [^(){};"']+ | . """, re.X)
# The members by which the SDK's base classes work together. Drivers don't use them.
INTERNAL = re.compile(r"\b(serve_\w+|(read|write)_[A-Z]\w*|capabilities_document|restore_object)\(|detail::|\bfriend\b")


def is_obligation(line):
    """Whether the line demands something of the other side: a required field or operation, or a pure virtual method."""
    return line.endswith((" required", ") = 0", " const = 0", " noexcept = 0"))


# ---- operations and documents ----------------------------------------------------------------------------

def type_text(of):
    name = f"[{type_text(of.entry)}]" if of.entry else of.name if of.kind == "struct" else of.kind
    bounds = "" if of.lowest is None else f"{of.lowest}..{of.highest or ''}"
    return " ".join(filter(None, [name, bounds, of.pattern, of.choices and "choice"]))


def field_lines(owner, struct):
    for position, field in enumerate(struct.fields):
        default = f" = {field.default}" if field.default else ""
        yield f"{owner}: {position} {field.name} {type_text(field.type)}{default}{'' if field.optional else ', required'}"
        for choice in (field.type.entry or field.type).choices or ():
            yield f"{owner}: {field.name} may be {choice}"


def contract_lines(contract):
    for interface in contract.interfaces:
        for call in interface.operations:
            tags = [f"{call.effect} {call.key}".strip(), f"{call.deadline_ms} ms", "removes" * call.removes,
                    "optional" if call.optional else "required"]
            yield f"{interface.id}: {call.name} {', '.join(filter(None, tags))}"
            owner = f"{interface.id} {call.name}"
            yield f"{owner}: " + ", ".join(f"{part} {struct.name}".strip() for part, struct in call.parts.items())
            yield from (f"{owner}: may fail with {code}" for code in call.errors)
            for part, struct in call.parts.items():
                if not struct.name:
                    yield from field_lines(f"{owner}: {part}", struct)
    for name, struct in contract.structs.items():
        yield from field_lines(name, struct)


# ---- declarations in C and C++ ---------------------------------------------------------------------------

def without_comments(text):
    return re.sub(rf"({LITERAL}) | //[^\n]* | /\*.*?\*/", lambda found: found[1] or "", text, flags=re.X | re.S)


def statements(code):
    """Splits code at its outermost level. Yields each statement's head, and the code in its braces or ""."""
    head, body, depth, in_body = "", "", 0, False
    for token in TOKEN.findall(code):
        depth += (token in "({") - (token in ")}")
        if depth == 0 and (in_body or token == ";"):
            yield " ".join(head.split()).replace("( ", "("), body
            head, body, in_body = "", "", False
        elif in_body:
            body += token
        elif depth == 1 and token == "{" and ("(" in head or "=" not in head):  # not a variable's initial value
            in_body = True
        else:
            head += token


def declaration_lines(owner, code, access="public"):
    position = 0
    for head, body in statements(code):
        if label := re.match(r"(public|protected|private): ", head):
            access, head = label[1], head[label.end():]
        if access == "private" or " " not in head or head == "namespace detail" or INTERNAL.search(head):
            continue
        prefix = f"{owner}: {'protected ' * (access == 'protected')}"
        if head.startswith("namespace "):
            yield from declaration_lines(f"{owner} {head.split()[1]}", body)
        elif head.startswith("enum "):
            yield from (f"{prefix}{head} has {name}" for name in re.findall(r"\w+", body))
        elif found := re.fullmatch(r"(?:template <.*> |typedef )?(struct|class) (\w+)(?: :.*)?", head):
            yield prefix + head
            # A driver inherits from both classes, so a method may move between them.
            name = found[2].replace("Operations", "Driver")
            yield from declaration_lines(f"sdk::{name}", body, "public" if found[1] == "struct" else "private")
        elif re.match(r"[^=]*(\(|\boperator\b|\busing\b|\bconstexpr\b)", head):
            yield prefix + re.sub(r" : .*|\[\[maybe_unused\]\] ", "", head)
        else:
            yield f"{prefix}{position} {head}"
            position += 1


def header_lines(name, text):
    code = without_comments(text).replace("\\\n", "")
    yield from (f"{name}: {macro}" for macro in re.findall(r"^#define \w*[^\W_]\(.*?\)", code, re.M))
    if "/" in name:  # the structs of the ABI itself are in lock_1_M.c
        yield from declaration_lines(name, re.sub(r"^#.*", "", code, flags=re.M))


# ---- all of it -------------------------------------------------------------------------------------------

def lines(sdk):
    """Yields the lines of the SDK whose sources are in the folder `sdk`."""
    contract, headers = Contract(sdk / "include"), sdk / "include/skep"
    yield from contract_lines(contract)
    for path in sorted(headers.rglob("*.h*")):
        yield from header_lines(str(path.relative_to(headers)), path.read_text("utf-8"))
    for name, text in generate.operations_headers(contract.interfaces):
        yield from header_lines(name, text)
    for function in re.findall(r"^function\((.*)\)", (sdk / "cmake/skep_add_plugin.cmake").read_text("utf-8"), re.M):
        yield f"CMake: {function}"
    for option in sorted(set(re.findall(r'"(--[a-z-]+)"', (sdk.parent / "lib/conformance/command_line.cpp").read_text("utf-8")))):
        yield f"skep-plugin-test: {option}"
    # The build compiles the examples. While their code stays as released, that proves that old sources still build.
    for path in sorted(sdk.glob("examples/*/driver.c*")):
        code = "".join(without_comments(path.read_text("utf-8")).split())
        yield f"{path.relative_to(sdk)}: its code has the hash {hashlib.sha256(code.encode()).hexdigest()[:16]}"
