#!/usr/bin/env python3
"""Generates the SDK's files from the contract in the C headers: generate.py INCLUDE OUTPUT.

  OUTPUT/schema/NAME.json                      the JSON Schema of each interface
  OUTPUT/include/skep/cpp/KIND_operations.hpp  a kind's structs, and the base class of its drivers
  OUTPUT/include/skep/catalog.inc              the hosts' list of operations, for lib/host/catalog.cpp
  OUTPUT/include/skep/schemas.inc              the schemas' texts, for schemas.cpp

The build runs it. The installed SDK has the results, so the author of a driver needs no generator.

SPDX-License-Identifier: Apache-2.0
"""
import json
import pathlib
import sys
import textwrap

import cpp
from contract import Contract, write_if_changed

PARTS = ("request", "reply", "item", "detail")

# ---- JSON Schema -----------------------------------------------------------------------------------------

JSON_TYPES = {"bool": "boolean", "int": "integer", "text": "string", "list": "array", "json": None}
BOUNDS = {"int": ("minimum", "maximum"), "text": ("minLength", "maxLength"), "list": ("minItems", "maxItems")}


def field_schema(field):
    schema = schema_of(field.type)
    if field.meaning:
        schema["description"] = field.meaning
    if field.optional and field.default and not field.default_is_unset():
        as_text = {"text": field.default, "list": [field.default]}
        schema["default"] = as_text.get(field.type.kind) or json.loads(field.default)
    return schema


def definition_of(of):
    schema = {"description": of.meaning,
              "type": JSON_TYPES.get(of.kind, "object"),
              "enum": of.choices,
              "pattern": of.pattern,
              "items": of.entry and schema_of(of.entry),
              "required": [field.name for field in of.fields if not field.optional],
              "properties": {field.name: field_schema(field) for field in of.fields},
              "additionalProperties": of.kind in ("map", "secrets") and {"type": "string"},
              "writeOnly": of.kind == "secrets" or of.name == "RegistryAuth"}
    bounds = zip(BOUNDS.get(of.kind, ()), (of.lowest, of.highest))
    return ({word: value for word, value in schema.items() if value} |
            {word: value for word, value in bounds if value is not None})


def schema_of(of):
    return {"$ref": f"#/definitions/{of.name}"} if of.kind == "struct" and of.name else definition_of(of)


def schema_file(interface):
    definitions = {"capabilities" if struct is interface.capabilities else name: definition_of(struct)
                   for name, struct in cpp.structs_in([interface], *PARTS).items()}
    operations = {operation.name: {"summary": operation.summary, "errors": operation.errors,
                                   **{part: schema_of(struct) for part, struct in operation.parts.items()}}
                  for operation in interface.operations}
    return json.dumps({"$schema": "http://json-schema.org/draft-07/schema#",
                       "$id": "urn:skep:schema:" + interface.id.replace("/", ":"),
                       "description": f"The documents of {interface.table}. Both sides must ignore unknown fields.",
                       "interface": interface.id,
                       "definitions": definitions,
                       "operations": operations}, indent=2) + "\n"


# ---- the catalog -----------------------------------------------------------------------------------------

def catalog(interfaces):
    text, rows = cpp.NOTICE, ""
    for one in interfaces:
        text += f"constexpr std::array {one.table}_operations{{\n"
        for call in one.operations:
            text += (f'    Operation{{"{one.id}", "{call.name}", offsetof({one.table}, {call.name}), "{call.key}", '
                     f"Effect::{call.effect}, {json.dumps(not call.optional)}, {call.deadline_ms}}},\n")
        text += f"}};\nstatic_assert(complete<{one.table}>({one.table}_operations));\n"
        rows += f'    Interface{{"{one.id}", "{one.kind}", {json.dumps(not one.extension)}, {one.table}_operations}},\n'
    return f"{text}constexpr std::array kAllInterfaces{{\n{rows}}};\n"


# ---- the base classes of drivers -------------------------------------------------------------------------

# For these operations, skep/cpp/KIND.hpp offers authors a method with another signature.
HANDWRITTEN = {"volume.list", "lb.stats"}
# The named types for which sdk::Value has a reader of the same name.
CHECKED_TYPES = {"id", "path", "ip", "ipv4", "cidr", "ifname"}

OPERATIONS_HEADER = """#pragma once

#include "skep/cpp/base.hpp"
#include "skep/cpp/numbered.hpp"
#include "skep/{kind}.h"
{includes}
namespace skep::sdk {{

{structs}// The operations of {id}. Drivers derive from {name}Driver, which adds defaults and checks.
// A driver has an optional operation only if it overrides the method.
class {name}Operations : public BaseDriver {{
 public:
  static constexpr const char* plugin_interfaces = SKEP_BASE_1 " {id}";

  virtual {name}Capabilities capabilities() = 0;
{methods}
  template <class D>
  static const void* table_of(std::string_view id) {{
    using Me = {name}Operations;
    static const {table} table = {{
        .struct_size = sizeof table,
        .reserved = 0,
{slots}    }};
    if (id == SKEP_BASE_1) return base_table<D>();
    return id == "{id}" ? &table : nullptr;
  }}

 protected:
  // Each serve_NAME() gets a parsed request and calls NAME(). {name}Driver overrides some.
{hooks}
{codecs}
 private:
  json capabilities_document() final {{ return write_{name}Capabilities(capabilities()); }}
{wrappers}}};

}}  // namespace skep::sdk
"""
HANDLE_CHECK = "  virtual void check_handle(const std::string& volume, const json& handle) const = 0;\n"


def has_volume_handle(operation) -> bool:
    return {"volume", "handle"} <= {field.name for field in operation.parts["request"].fields}


class DriverSide(cpp.Side):
    """A driver checks every value of a request, and spells out the defaults in its replies."""

    TYPES = cpp.Side.TYPES | {"json": "json", "object": "json", "secrets": "Secrets"}

    def initial(self, field):
        # A null handle would mean that the reply was lost.
        is_object = field.type.kind == "object" or (field.type.kind == "json" and not field.optional)
        return "json::object()" if is_object else super().initial(field)

    def bounds(self, of):
        return [str(bound) for bound in (of.lowest, of.highest) if bound is not None]

    def read(self, of, value):
        if of.choices:
            return f"{value}.one_of({{{', '.join(map(json.dumps, of.choices))}}})"
        return f"{value}.{of.name}()" if of.name in CHECKED_TYPES else super().read(of, value)

    def is_sent(self, field, value):
        if field.type.kind == "bool" or (field.default and not field.default_is_unset()):
            return ""
        return f"!{value}.is_null()" if field.type.kind == "json" else super().is_sent(field, value)

    def parameters(self, operation):
        return [(f"Apply<{operation.entry.name}>", "change")] if operation.entry else super().parameters(operation)

    def signature(self, operation, prefix="", attribute=""):
        listed = ", ".join(attribute + (f"{of} {name}" if of in ("bool", "int64_t") else f"const {of}& {name}")
                           for of, name in self.parameters(operation))
        return f"  virtual {self.result(operation)} {prefix}{operation.name}({listed})"

    def call(self, operation):
        return f"{operation.name}({', '.join(name for _, name in self.parameters(operation))})"

    def method(self, operation):
        text = cpp.comment(operation.summary + " SKEP_E_NOTFOUND counts as success." * operation.removes, "  ")
        if operation.optional:
            return text + self.signature(operation, attribute="[[maybe_unused]] ") + " { unimplemented(); }\n"
        return text + self.signature(operation) + " = 0;\n"

    def hook(self, operation, handwritten):
        call = self.call(operation)
        if operation.removes:
            call = f"ignore_not_found([&] {{ {call}; }})"
        text = self.signature(operation, "serve_") + (" = 0;\n" if handwritten else f" {{ return {call}; }}\n")
        if operation.entry:
            text += f"  detail::Pages<{operation.entry.name}> {operation.name}_pages_;\n"
        return text

    def wrapper_body(self, operation):
        request, reply, call = operation.parts["request"], operation.parts["reply"], "serve_" + self.call(operation)
        if operation.entry:
            scope = f'in.id("{operation.key}")' if operation.key else f'"{operation.name.removesuffix("_apply")}"'
            return (f"    return {operation.name}_pages_.take({scope}, in, read_{operation.entry.name},\n"
                    f"        [this](const auto& change) {{ return {call}; }});\n")
        text = (f"    const {request.name} request = read_{request.name}(in);\n" if request.name
                else self.read_variables(request.fields))
        if reply.name:
            return f"{text}    return write_{reply.name}({call});\n"
        result = f"const auto reply_{reply.fields[0].name} = " if reply.fields else ""
        return f"{text}    {result}{call};\n{self.write_fields(reply.fields, 'reply_', '    ')}    return out;\n"

    def wrapper(self, operation):
        check = '    if (in.has("handle")) check_handle(in.id("volume"), in.any("handle"));\n' * has_volume_handle(operation)
        return (f"  json call_{operation.name}(const json& document) {{\n    require_configured();\n"
                f"    const Fields in(document);\n{check}{self.wrapper_body(operation)}  }}\n")

    def slot(self, operation):
        form = "if_overridden<&D::{0}, &Me::{0}, &Me::call_{0}>()" if operation.optional else "op<&Me::call_{0}>"
        return f"        .{operation.name} = {form.format(operation.name)},\n"

    def header(self, interface, owners):
        """`owners` has the kind whose header declares each struct. This kind's new structs are added to it."""
        kind, operations, structs = interface.kind, interface.operations, cpp.structs_in([interface], *PARTS)
        others = {owners.setdefault(name, kind) for name in structs} - {kind}
        handwritten = [one for one in operations if f"{kind}.{one.name}" in HANDWRITTEN]
        codecs = [*map(self.reader, cpp.structs_in([interface], "request").values()),
                  *map(self.writer, cpp.structs_in([interface], "reply").values())]
        return cpp.NOTICE + OPERATIONS_HEADER.format(
            kind=kind, id=interface.id, table=interface.table, name=cpp.CLASS_NAMES[kind],
            includes="".join(f'#include "skep/cpp/{other}_operations.hpp"\n' for other in sorted(others)),
            structs="".join(self.struct(struct) for name, struct in structs.items() if owners[name] == kind),
            methods="".join(self.method(one) for one in operations if one not in handwritten),
            slots="".join(map(self.slot, operations)),
            hooks="".join(self.hook(one, one in handwritten) for one in operations),
            codecs=textwrap.indent("".join(codecs), "  "),
            wrappers=HANDLE_CHECK * any(map(has_volume_handle, operations)) + "".join(map(self.wrapper, operations)))


def operations_headers(interfaces):
    """Yields the name and the text of each generated C++ header."""
    owners = {}
    for interface in interfaces:
        # A runtime replies later and has streams, so it uses the low-level API of skep/cpp/driver.hpp.
        if interface.kind not in ("base", "runtime"):
            yield f"cpp/{interface.kind}_operations.hpp", DriverSide().header(interface, owners)


def generate(include, output):
    interfaces, headers, embedded = Contract(include).interfaces, output / "include/skep", cpp.NOTICE
    for interface in interfaces:
        name, schema = "-".join(filter(None, [interface.kind, interface.extension])), schema_file(interface)
        write_if_changed(output / f"schema/{name}.json", schema)
        embedded += f'{{"{interface.id}", R"schema({schema})schema"}},\n'
    for name, text in operations_headers(interfaces):
        write_if_changed(headers / name, text)
    write_if_changed(headers / "schemas.inc", embedded)
    write_if_changed(headers / "catalog.inc", catalog(interfaces))


if __name__ == "__main__":
    generate(*map(pathlib.Path, sys.argv[1:]))
