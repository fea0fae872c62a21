#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Assembles the Python client's source tree: these files, and modules generated from the OpenAPI document."""
from __future__ import annotations

import argparse
import json
import keyword
import pathlib
import re
import shutil
import subprocess
from typing import Any, NamedTuple

Json = dict[str, Any]

HERE = pathlib.Path(__file__).resolve().parent
BANNER = "# SPDX-License-Identifier: MIT\n# Generated from the OpenAPI document; do not edit.\n"
SCALARS = {"string": "str", "integer": "int", "number": "float", "boolean": "bool", "null": "None"}
# Names that a method's signature or body uses for something else.
RESERVED = {"self", "timeout", "idempotency_key", "if_match", "segment", "cast"}

MODELS = '''"""The objects of the API, as dictionaries. A later release may add members and choices."""
from __future__ import annotations

from collections.abc import Mapping as _Mapping, Sequence as _Sequence
from typing import Literal, TypedDict, Union

'''
CLIENT = '''"""A method for each operation of the API."""
from __future__ import annotations

from collections.abc import Iterator, Mapping as _Mapping, Sequence as _Sequence
from typing import Literal, Union, cast

from . import models as _m
from .transport import UNSET, Transport, Unset, segment


class Client(Transport):
    """A client of one cluster. Every method takes a `timeout` in seconds, which replaces the client's."""

    def wait(self, started: str | _Mapping[str, object], *, timeout: float = 600) -> _m.Operation | None:
        """Wait until an operation has succeeded.

        started: its id, or the response to a change. The result is None if that change started no operation.
        """
        return cast("_m.Operation | None", self._wait(started, timeout))
'''


class Argument(NamedTuple):
    name: str
    wire: str
    place: str
    type: str
    required: bool
    help: str


def camel(words: str) -> str:
    return "".join(word[:1].upper() + word[1:] for word in re.split(r"[\W_]", words))


def snake(name: str) -> str:
    return re.sub(r"(?=[A-Z])", "_", name).lower()


def is_name(name: str) -> bool:
    return name.isidentifier() and not keyword.iskeyword(name)


def argument_name(wire: str) -> str:
    name = re.sub(r"\W", "_", wire)
    return name if is_name(name) and name not in RESERVED else f"{name}_"


def docstring(lines: list[str], indent: str) -> str:
    text = "\n".join(indent + line if line else "" for line in lines).strip()
    text = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'{indent}"""{text}\n{indent}"""\n' if len(lines) > 1 else f'{indent}"""{text}"""\n'


def help_of(described: Json, schema: Json) -> str:
    notes = [f"{label} {schema[key]!r}" for key, label in (("x-default", "default"), ("x-feature", "needs the feature"))
             if key in schema]
    return " ".join([described.get("description", ""), *(f"({note})" for note in notes)]).strip()


class Generator:
    def __init__(self, document: Json) -> None:
        self.document = document
        self.classes: dict[str, str] = {}

    def resolve(self, value: Json) -> Json:
        if "$ref" not in value:
            return value
        target = self.document
        for key in value["$ref"].split("/")[1:]:
            target = target[key]
        return target

    def define(self, name: str, schema: Json, is_input: bool) -> None:
        """Python 3.9 has no NotRequired, so a class inherits its required and its optional members."""
        members = {member: self.type_of(described, name + camel(member), is_input)
                   for member, described in schema["properties"].items()}
        text, bases = "", []
        for required in (True, False):
            part = [member for member in members if (member in schema.get("required", ())) == required]
            if part or required:
                bases.append(f"_{name}{'Required' if required else 'Optional'}")
                rows = "".join(f"    {member!r}: {members[member]!r},\n" for member in part)
                text += f"{bases[-1]} = TypedDict({bases[-1]!r}, {{\n{rows}}}, total={required})\n"
        lines = [f"{member}: {help_of(described, described)}" for member, described in schema["properties"].items()]
        self.classes[name] = (f"\n{text}\n\nclass {name}({', '.join(bases)}):\n"
                              + docstring([schema.get("description", name) + ".", "", *lines], "    ") + "\n")

    def type_of(self, schema: Json, name: str, is_input: bool, module: str = "") -> str:
        """An object without a name of its own becomes the class `name`."""
        if "$ref" in schema:
            name = schema["$ref"].rsplit("/", 1)[1]
            if name not in self.classes:
                self.define(name, self.resolve(schema), is_input)
            return module + name
        kinds = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        types = []
        for kind in kinds:
            if kind == "array":
                item = self.type_of(schema["items"], f"{name}Item", is_input, module)
                types.append(f"_Sequence[{item}]" if is_input else f"list[{item}]")
            elif kind == "object" and "properties" in schema:
                unique = name
                while unique in self.classes or unique in self.document["components"]["schemas"]:
                    unique += "Value"
                self.define(unique, schema, is_input)
                types.append(module + unique)
            elif kind == "object":
                values = schema.get("additionalProperties")
                value = self.type_of(values, f"{name}Value", is_input, module) if isinstance(values, dict) else "object"
                types.append(f"_Mapping[str, {value}]" if is_input else f"dict[str, {value}]")
            elif kind != "null" and "enum" in schema:
                types.append(f"Literal[{', '.join(repr(choice) for choice in schema['enum'] if choice is not None)}]")
            else:
                types.append(SCALARS[kind])
        return f"Union[{', '.join(types)}]" if len(types) > 1 else types[0]

    def arguments(self, operation: Json, paged: bool) -> list[Argument]:
        result, noun = [], camel(operation["operationId"])
        for parameter in map(self.resolve, operation.get("parameters", ())):
            wire, schema = parameter["name"], parameter["schema"]
            if parameter["in"] != "header":
                result.append(Argument("page_size" if paged and wire == "limit" else argument_name(wire), wire,
                                       parameter["in"], self.type_of(schema, noun + camel(wire), True, "_m."),
                                       parameter.get("required", False), help_of(parameter, schema)))
        if "requestBody" in operation:
            body = self.resolve(operation["requestBody"]["content"]["application/json"]["schema"])
            for wire, schema in body["properties"].items():
                name = argument_name(wire)
                if any(other.name == name for other in result):
                    name += "_"
                result.append(Argument(name, wire, "body", self.type_of(schema, noun + camel(wire), True, "_m."),
                                       wire in body.get("required", ()), help_of(schema, schema)))
        return result

    def method(self, verb: str, path: str, operation: Json) -> str:
        response, = (self.resolve(value) for status, value in operation["responses"].items() if status[0] == "2")
        schema = response["content"]["application/json"]["schema"]
        members = self.resolve(schema)["properties"]
        paged = verb == "get" and set(members) == {"items", "next"}
        parameters = {self.resolve(each)["name"] for each in operation.get("parameters", ())}
        keyed, conditional = "Idempotency-Key" in parameters, "If-Match" in parameters
        result = self.type_of(members["items"]["items"] if paged else schema, camel(operation["operationId"]), False,
                              "_m.")
        arguments = self.arguments(operation, paged)

        signature = ["self", *(f"{a.name}: str" for a in arguments if a.place == "path"), "*"]
        signature += [f"{a.name}: {a.type}" + ("" if a.required else " | Unset = UNSET")
                      for a in arguments if a.place != "path"]
        signature += ["if_match: str | None = None"] * conditional
        signature += ["idempotency_key: str | None = None"] * keyed + ["timeout: float | None = None"]
        target = re.sub(r"\{(.*?)\}", lambda match: f"{{segment({argument_name(match[1])})}}", path)
        call = [] if paged else [repr(verb.upper())]
        call.append(("f" if target != path else "") + repr(target))
        for place in ("query", "body"):
            if values := [f"{a.wire!r}: {a.name}" for a in arguments if a.place == place]:
                call.append(f"{place}={{{', '.join(values)}}}")
        call += ["if_match=if_match"] * conditional
        call += ["keyed=True, idempotency_key=idempotency_key"] * keyed + ["timeout=timeout"]
        value = f"self._pages({', '.join(call)})" if paged else f"cast({result}, self._call({', '.join(call)}))"

        lines = [operation["summary"] + "."]
        if arguments:
            lines += ["", *(f"{a.name}: {a.help}" for a in arguments)]
        return (f"\n    def {snake(operation['operationId'])}(\n"
                + "".join(f"        {part},\n" for part in signature)
                + f"    ) -> {f'Iterator[{result}]' if paged else result}:\n" + docstring(lines, " " * 8)
                + f"        return {value}\n")

    def modules(self) -> dict[str, str]:
        """The build takes the last one as the sign that all are complete."""
        client = CLIENT + "".join(self.method(verb, path, operation) for path, item in self.document["paths"].items()
                                  for verb, operation in item.items())
        models = f"{MODELS}VERSION = {self.document['info']['version']!r}\n{''.join(self.classes.values())}"
        problems = '"""An exception for each error code."""\nfrom .errors import ApiError\n'
        for code, error in self.document["components"]["schemas"]["Problem"]["x-codes"].items():
            problems += (f"\n\nclass {camel(code)}Error(ApiError):\n{docstring([error['title'] + '.'], '    ')}"
                         f"\n    code = {code!r}\n")
        return {"client": client, "models": models.rstrip() + "\n", "problems": problems}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gateway", help="the program ashlar-gateway")
    parser.add_argument("tree", type=pathlib.Path, help="gets pyproject.toml and the package ashlar_api")
    options = parser.parse_args()
    modules = Generator(json.loads(subprocess.check_output([options.gateway, "--openapi"]))).modules()
    package = options.tree / "ashlar_api"
    if options.tree.resolve() == HERE:
        parser.error("the tree must not be the source directory")
    shutil.rmtree(package, ignore_errors=True)
    shutil.copytree(HERE / "ashlar_api", package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(HERE / "pyproject.toml", options.tree)
    shutil.copy(HERE.parent.parent / "LICENSE", options.tree)
    for name, text in modules.items():
        (package / f"{name}.py").write_text(BANNER + text, encoding="utf-8")


if __name__ == "__main__":
    main()
