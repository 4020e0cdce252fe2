#!/usr/bin/env python3
"""Generates the daemon's driver clients from the contract in the C headers: generate_clients.py INCLUDE OUTPUT.

OUTPUT/include/clients/KIND.hpp has a kind's structs, and a class with a method for each operation. The methods of an
optional interface have its name as a prefix: exec_start, image_pull. OUTPUT/include/clients/methods.inc defines them,
for client.cpp. The classes of KIND_driver.hpp derive from these.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib/schema"))
import cpp
from contract import Contract, write_if_changed

# Methods are virtual, so that tests can fake them. These aren't: KIND_driver.hpp hides them behind another signature.
HIDDEN = {"runtime": {"create", "inspect", "list", "update"},
          "network": set(),
          "lb": {"endpoint_attach", "cut", "stats"},
          "volume": {"create", "remove", "unpublish", "usage"}}
# The daemon passes these objects from one driver to another, with any fields that it doesn't know.
OPAQUE = {"IngressTunnel"}

CLIENT_HEADER = """#pragma once

#include "daemon/drivers/client.hpp"

namespace skep::drivers {{

{structs}class {name}Client : public Client {{
 public:
  using Client::Client;

  Reply<{name}Capabilities> capabilities();
{methods}}};

}}  // namespace skep::drivers
"""
CAPABILITIES = """Client::Reply<{name}Capabilities> {name}Client::capabilities() {{
  return ask(plugin(), SKEP_OPERATION(SKEP_BASE_1, skep_base_1, capabilities), json::object(), nullptr,
             read_{name}Capabilities);
}}

"""


def is_opaque(of):
    return of.kind in ("json", "object") or of.name in OPAQUE


def structs_in(interfaces, *parts):
    return [struct for struct in cpp.structs_in(interfaces, *parts).values() if not is_opaque(struct)]


class DaemonSide(cpp.Side):
    """The daemon holds opaque JSON as text, so its headers need no JSON library."""

    TYPES = cpp.Side.TYPES | {"secrets": cpp.Side.TYPES["map"]}

    def type(self, of):
        return "std::string" if is_opaque(of) else super().type(of)

    def read(self, of, value):
        return f"to_text({super().read(of, value)})" if is_opaque(of) else super().read(of, value)

    def write(self, of, value):
        return f"from_text({value})" if is_opaque(of) else super().write(of, value)

    def parameters(self, operation):
        listed = super().parameters(operation)
        if operation.entry:
            return (listed[:1] if operation.key else []) + [(f"NumberedChange<{operation.entry.name}>", "change")]
        if item := operation.parts.get("item"):
            listed.append((f"std::function<void({item.name})>", "on_item"))
        return listed

    def reply_reader(self, reply):
        if is_opaque(reply):
            return "+[](const sdk::Fields& in) { return to_text(in.document()); }"
        if reply.name:
            return f"read_{reply.name}"
        return (f"+[](const sdk::Fields& in) {{\n{self.read_variables(reply.fields)}"
                f"    return {reply.fields[0].name};\n  }}")

    def body(self, interface, operation):
        slot = f'SKEP_OPERATION("{interface.id}", {interface.table}, {operation.name})'
        if operation.entry:
            scope = operation.key or f'"{operation.name.removesuffix("_apply")}"'
            return (f"  return apply_in_pages(plugin(), {slot}, {scope},\n"
                    f"                        as_documents(std::move(change), write_{operation.entry.name}));\n")
        request, reply, item = map(operation.parts.get, ("request", "reply", "item"))
        text = (f"  json out = write_{request.name}(request);\n" if request.name
                else self.write_fields(request.fields, "", "  "))
        arguments = ["plugin()", slot, "std::move(out)",
                     f"items_to(std::move(on_item), plugin(), read_{item.name})" if item else "nullptr"]
        if reply.fields:
            arguments.append(self.reply_reader(reply))
        return f"{text}  return ask({', '.join(arguments)});\n"

    def client(self, kind, interfaces):
        """Returns the header of a kind's client, and the definitions of its methods."""
        name, methods = cpp.CLASS_NAMES[kind], ""
        source = "".join([*map(self.writer, structs_in(interfaces, "request")),
                          *map(self.reader, structs_in(interfaces, "reply", "item")), CAPABILITIES.format(name=name)])
        for interface in interfaces:
            for operation in interface.operations:
                method = "_".join(filter(None, [interface.extension.removesuffix("s"), operation.name]))
                signature = f"{method}({', '.join(map(' '.join, self.parameters(operation)))})"
                result, virtual = f"Reply<{self.result(operation)}>", "" if method in HIDDEN[kind] else "virtual "
                methods += f"{cpp.comment(operation.summary, '  ')}  {virtual}{result} {signature};\n"
                source += f"Client::{result} {name}Client::{signature} {{\n{self.body(interface, operation)}}}\n\n"
        structs = "".join(map(self.struct, structs_in(interfaces, "request", "reply", "item")))
        return CLIENT_HEADER.format(name=name, structs=structs, methods=methods), source


def generate(include, output):
    interfaces, sources = Contract(include).interfaces, ""
    for kind in cpp.CLASS_NAMES:
        header, source = DaemonSide().client(kind, [one for one in interfaces if one.kind == kind])
        write_if_changed(output / f"include/clients/{kind}.hpp", cpp.NOTICE + header)
        sources += source
    write_if_changed(output / "include/clients/methods.inc", cpp.NOTICE + sources)


if __name__ == "__main__":
    generate(*map(pathlib.Path, sys.argv[1:]))
