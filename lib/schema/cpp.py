"""Writes the contract's documents as C++: a struct for each, and the code that reads and writes its JSON.

Drivers and the daemon get the same structs and the same method signatures. A request with a name is passed as its
struct, and one without as a parameter for each field. A reply without a name is returned as its only field.

SPDX-License-Identifier: Apache-2.0
"""
import textwrap

NOTICE = "// Generated from the comments of the C headers in skep/, which specify every operation. Do not edit.\n"
CLASS_NAMES = {"runtime": "Runtime", "network": "Network", "lb": "Balancer", "volume": "Volume"}
# These names are macros of <stdio.h>.
RENAMED_FIELDS = {"stdin": "stdin_fifo", "stdout": "stdout_fifo", "stderr": "stderr_fifo"}


def comment(text, indent=""):
    return "".join(f"{indent}// {line}\n" for line in textwrap.wrap(text, 96))


def name_of(field):
    return RENAMED_FIELDS.get(field.name, field.name)


def is_std_optional(field):
    """Whether no value of the field's type can stand for its absence."""
    return field.default == "null" or (field.optional and not field.default and field.type.kind in ("int", "struct"))


def default_of(field):
    """The field's default as a C++ expression, or "" if it is the empty value of its type."""
    if field.default in ("", "null"):
        return ""
    forms = {"text": '"%s"', "list": 'std::vector<std::string>{"%s"}'}
    return forms.get(field.type.kind, "%s") % field.default


def structs_in(interfaces, *parts):
    """The named structs that these parts of the operations use, by name. Capabilities count as a reply."""
    used = [one.capabilities for one in interfaces if one.capabilities and "reply" in parts]
    used += [operation.parts[part] for one in interfaces for operation in one.operations
             for part in parts if part in operation.parts]
    return {struct.name: struct for document in used for struct in document.structs()}


class Side:
    """One side of a call. Its subclasses say how they hold any JSON, and which values they check."""

    TYPES = {"bool": "bool", "int": "int64_t", "text": "std::string", "map": "std::map<std::string, std::string>"}
    READERS = {"bool": "boolean", "int": "integer", "text": "text", "map": "text_map", "secrets": "secrets"}

    def type(self, of):
        return f"std::vector<{self.type(of.entry)}>" if of.entry else self.TYPES.get(of.kind, of.name)

    def field_type(self, field):
        return f"std::optional<{self.type(field.type)}>" if is_std_optional(field) else self.type(field.type)

    def initial(self, field):
        return default_of(field) or "{}"

    def declaration(self, field):
        return f"{self.field_type(field)} {name_of(field)} = {self.initial(field)};"

    def struct(self, struct):
        text = f"{comment(struct.meaning)}struct {struct.name} {{\n"
        text += "".join(f"{comment(field.meaning, '  ')}  {self.declaration(field)}\n" for field in struct.fields)
        if all(field.type.kind != "secrets" for field in struct.fields):
            text += f"  bool operator==(const {struct.name}&) const = default;\n"
        return text + "};\n\n"

    def parameters(self, operation):
        """[(type, name)..]"""
        request = operation.parts["request"]
        if request.name:
            return [(request.name, "request")]
        return [(self.field_type(field), name_of(field)) for field in request.fields]

    def result(self, operation):
        reply = operation.parts["reply"]
        if reply.name:
            return self.type(reply)
        return self.field_type(reply.fields[0]) if reply.fields else "void"

    # ---- reading: `in` is an sdk::Fields, and `value` an sdk::Value (skep/cpp/fields.hpp)

    def bounds(self, _):
        """The arguments with which a reader checks a type's range."""
        return []

    def read(self, of, value):
        if of.kind == "struct":
            return f"read_{of.name}(sdk::Fields({value}))"
        if of.kind == "list":
            each = f"[](const sdk::Value& entry) {{ return {self.read(of.entry, 'entry')}; }}"
            return f"{value}.list({', '.join([each, *self.bounds(of)])})"
        if of.kind == "object":
            return f"sdk::Fields({value}).document()"
        return value if of.kind == "json" else f"{value}.{self.READERS[of.kind]}({', '.join(self.bounds(of))})"

    def read_field(self, field, owner):
        # Null is a valid value of any JSON, so such a field is never missing.
        value = f'in.{"any" if field.type.kind == "json" else "at"}("{field.name}")'
        condition = f'if (in.has("{field.name}")) ' if field.optional else ""
        return f"{condition}{owner}{name_of(field)} = {self.read(field.type, value)};\n"

    def read_variables(self, fields):
        return "".join(f"    {self.declaration(field)}\n    {self.read_field(field, '')}" for field in fields)

    def reader(self, struct):
        body = "".join("  " + self.read_field(field, "out.") for field in struct.fields)
        return (f"static {struct.name} read_{struct.name}(const sdk::Fields& in) {{\n"
                f"  {struct.name} out;\n{body}  return out;\n}}\n\n")

    # ---- writing: `out` is a JSON object

    def write(self, of, value):
        if of.kind == "struct":
            return f"write_{of.name}({value})"
        if of.entry and of.entry.kind == "struct":
            return f"sdk::detail::write_list({value}, write_{of.entry.name})"
        return value

    def is_sent(self, field, value):
        """The condition under which an optional field is written; "" for always."""
        if default_of(field):
            return f"{value} != {default_of(field)}"
        return value if is_std_optional(field) or field.type.kind == "bool" else f"!{value}.empty()"

    def write_fields(self, fields, owner, indent):
        text = f"{indent}json out = json::object();\n"
        for field in fields:
            value = owner + name_of(field)
            condition = field.optional and self.is_sent(field, value)
            written = self.write(field.type, "*" + value if is_std_optional(field) else value)
            text += indent + (f"if ({condition}) " if condition else "") + f'out["{field.name}"] = {written};\n'
        return text

    def writer(self, struct):
        return (f"static json write_{struct.name}(const {struct.name}& in) {{\n"
                f"{self.write_fields(struct.fields, 'in.', '  ')}  return out;\n}}\n\n")
