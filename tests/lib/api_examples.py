# SPDX-License-Identifier: MIT
"""The operations of the OpenAPI document, with valid input for each and objects that a test can spare.

Generated text is neither an address nor a path, so it sends no daemon to a host or a file that is not the test's.
"""
import dataclasses
import itertools
import uuid

from lib.native_api import PREFIX, Problem, inlined

MISSING = "999999999"
TEXT = "just some text"
# Each use gets its own, because most changes are possible only once for a volume or a client.
CONSUMED = ("volume", "sdc")


@dataclasses.dataclass
class Operation:
    """`schema` describes the input, which is the body or else the query."""
    name: str
    collection: str
    method: str
    path: str
    schema: dict
    in_body: bool
    headers: dict
    public: bool
    roles: set

    @property
    def changes(self):
        return self.method != "GET"

    def send(self, api, subject, values, **options):
        if not self.in_body:
            values = {name: str(value).lower() if isinstance(value, bool) else value for name, value in values.items()}
        return api.raw(self.method, self.path.replace("{id}", subject),
                       **{"json" if self.in_body else "params": values} | options)


def operations(document):
    result = []
    for path, item in inlined(document["paths"], document).items():
        for method, described in item.items():
            query = [each for each in described["parameters"] if each["in"] == "query"]
            schema = {"type": "object", "properties": {each["name"]: each["schema"] for each in query},
                      "required": [each["name"] for each in query if each["required"]], "additionalProperties": False}
            if "requestBody" in described:
                schema = described["requestBody"]["content"]["application/json"]["schema"]
            headers = {each["name"]: each["schema"] for each in described["parameters"] if each["in"] == "header"}
            result.append(Operation(described["operationId"], described["tags"][0], method.upper(),
                                    path.removeprefix(PREFIX), schema, method in ("post", "patch"), headers,
                                    described.get("security") == [], set(described.get("x-roles", ()))))
    return result


class Examples:
    """`inputs` has functions that give members of an operation's input, and `makers` ones that give the id of
    its subject, or of a new object of a collection.

    Without a maker, an object is created from the example input. If that fails, the newest existing one is used.
    """

    def __init__(self, api, inputs, makers):
        self.api, self.inputs, self.makers = api, inputs, makers
        self.operations = {operation.name: operation for operation in operations(api.document)}
        self.subjects, self.made, self.numbers = {}, set(), itertools.count()

    def name(self):
        return f"example{next(self.numbers)}"

    def reference(self, noun):
        getter = self.operations.get(f"get{noun.title().replace('-', '')}")
        if not getter:
            return MISSING
        return self.make(getter.collection) if noun in CONSUMED else self.subject(getter.collection)

    def value(self, schema):
        kind = schema["type"][0] if isinstance(schema["type"], list) else schema["type"]
        if "enum" in schema:
            return schema["enum"][0]
        if kind == "object":
            return {name: self.value(schema["properties"][name]) for name in schema.get("required", ())}
        if kind == "array":
            return [self.value(schema["items"])]
        if kind != "string":
            return False if kind == "boolean" else schema.get("x-default", schema.get("minimum", 0))
        if "x-refers-to" in schema:
            return self.reference(schema["x-refers-to"])
        if schema.get("format") == "uuid":
            return str(uuid.uuid4())
        if "pattern" in schema:
            return self.name() if "maxLength" in schema else MISSING
        return TEXT.ljust(schema.get("minLength", 0), "!")[:schema.get("maxLength")]

    def input(self, operation, subject=None):
        """A patch sets its first attribute to the present value."""
        members = operation.schema["properties"]
        values = self.inputs.get(operation.name, dict)()
        if operation.method == "PATCH" and not values:
            name = next(iter(members))
            values[name] = self.current(operation, subject, name)
        if "dry_run" in members:
            values["dry_run"] = True
        return {name: self.value(members[name]) for name in operation.schema["required"] if name not in values} | values

    def current(self, patch, subject, name):
        value = self.api.raw("GET", patch.path.replace("{id}", subject)).json().get(name)
        schema = patch.schema["properties"][name]
        return self.value(schema) if value is None or isinstance(value, (dict, list)) else value

    def create(self, name, **values):
        operation = self.operations[name]
        return self.api.call("POST", operation.path, json=self.input(operation) | values)["id"]

    def make(self, collection):
        creation = next((each for each in self.operations.values()
                         if (each.method, each.path) == ("POST", f"/{collection}")), None)
        try:
            ident = self.makers[collection]() if collection in self.makers else creation and self.create(creation.name)
        except Problem:
            ident = None
        if ident:
            self.made.add((collection, ident))
            return ident
        listed = self.api.get(f"/{collection}")["items"]
        return listed[-1]["id"] if listed else MISSING

    def subject(self, collection):
        """The same object as long as it exists; MISSING if there is none."""
        ident = self.subjects.get(collection)
        if not ident or not self.api.raw("GET", f"/{collection}/{ident}").ok:
            ident = self.subjects[collection] = self.make(collection)
        return ident

    def subject_of(self, operation):
        if operation.name in self.makers:
            return self.makers[operation.name]()
        return self.subject(operation.collection) if "{id}" in operation.path else ""
