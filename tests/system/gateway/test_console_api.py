# SPDX-License-Identifier: MIT
"""The console's sources against the native API. The browser tests check the requests themselves."""
import json
import pathlib
import re
import subprocess
from typing import Any

from lib.env import BIN, ROOT

SOURCES = pathlib.Path(ROOT, "gateway/console/src")
SCALARS = {"integer": "number"}


def test_one_function_makes_all_requests() -> None:
    found = [(path.name, match) for path in SOURCES.rglob("*.ts*") for match in re.findall(
        r"\bfetch\(\w*|XMLHttpRequest|WebSocket|EventSource|sendBeacon|[\"`]/(?:ashlar|api|rest)\b[\w/]*",
        path.read_text())]
    assert found == [("api.ts", '"/ashlar/v1/'), ("api.ts", "fetch(urlOf")]


def test_the_declared_types_match_the_document() -> None:
    """The document may have more members, but those that are declared have its types, choices and nulls."""
    document = subprocess.run([f"{BIN}/ashlar-gateway", "--openapi"], capture_output=True, check=True).stdout
    schemas = json.loads(document)["components"]["schemas"]
    source = "".join(path.read_text() for path in sorted(SOURCES.glob("v1*.ts")))
    declarations = re.findall(r"(?:/\*\* (\w+) \*/\n)?export interface (\w+) \{(.*?)\}", source, re.S)
    interfaces = {name: dict(re.findall(r"(\w+):([^;]*);", body)) for _, name, body in declarations}
    checked: set[str] = set()

    def check_interface(name: str, schema: dict[str, Any]) -> None:
        checked.add(name)
        for member, declared in interfaces[name].items():
            assert member in schema["properties"], f"{name}.{member}"
            check_type({part.strip() for part in declared.split("|")} - {""}, schema["properties"][member],
                       f"{name}.{member}")

    def check_type(parts: set[str], schema: dict[str, Any], where: str) -> None:
        schema = schemas[schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema
        kind, *null = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        assert ("null" in parts) == bool(null), where
        parts = parts - {"null"}
        if "enum" in schema:
            assert parts == {json.dumps(choice) for choice in schema["enum"] if choice}, where
        elif kind == "array":
            assert all(part.endswith("[]") for part in parts), where
            check_type({part.removesuffix("[]") for part in parts}, schema["items"], where)
        elif "properties" in schema:
            interface, = parts
            check_interface(interface, schema)
        else:
            assert parts == {"Record<string, string>" if kind == "object" else SCALARS.get(kind, kind)}, where

    members = set(re.findall(r"\w+", " ".join(kind for each in interfaces.values() for kind in each.values())))
    for schema_name, name, _ in declarations:
        if name not in members:
            check_interface(name, schemas[schema_name or name])
    assert checked == interfaces.keys()
