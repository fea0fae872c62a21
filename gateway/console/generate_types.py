#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Writes a TypeScript interface for each schema of the gateway's OpenAPI document."""
import argparse
import json
import pathlib
import subprocess
from typing import Any

Json = dict[str, Any]

BANNER = "// SPDX-License-Identifier: MIT\n// Generated from the OpenAPI document; do not edit.\n"
SCALARS = {"string": "string", "integer": "number", "number": "number", "boolean": "boolean", "null": "null"}


def members_of(schema: Json, indent: str) -> str:
    lines = [f"{indent}  {json.dumps(name)}{'' if name in schema['required'] else '?'}: "
             f"{type_of(member, indent + '  ')};\n" for name, member in schema["properties"].items()]
    return "{\n" + "".join(lines) + indent + "}"


def type_of(schema: Json, indent: str) -> str:
    if "$ref" in schema:
        return str(schema["$ref"].rpartition("/")[2])
    if "enum" in schema:
        return " | ".join(json.dumps(choice) for choice in schema["enum"])
    types = []
    for kind in schema["type"] if isinstance(schema["type"], list) else [schema["type"]]:
        if kind == "array":
            types.append(f"Array<{type_of(schema['items'], indent)}>")
        elif kind != "object":
            types.append(SCALARS[kind])
        elif "properties" in schema:
            types.append(members_of(schema, indent))
        else:
            values = schema.get("additionalProperties")
            types.append(f"Record<string, {type_of(values, indent) if isinstance(values, dict) else 'unknown'}>")
    return " | ".join(types)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gateway", help="the program ashlar-gateway")
    parser.add_argument("output", type=pathlib.Path)
    options = parser.parse_args()
    document = json.loads(subprocess.run([options.gateway, "--openapi"], stdout=subprocess.PIPE, check=True).stdout)
    options.output.write_text(BANNER + "".join(f"\nexport interface {name} {members_of(schema, '')}\n"
                                               for name, schema in document["components"]["schemas"].items()))


if __name__ == "__main__":
    main()
