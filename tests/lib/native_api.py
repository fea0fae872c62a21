# SPDX-License-Identifier: MIT
"""A client of the native API for tests. It checks every reply against the OpenAPI document."""
import functools
import re

import jsonschema
import requests

from lib.wait import wait_until

PREFIX = "/ashlar/v1"


class Problem(Exception):
    def __init__(self, body):
        super().__init__(body)
        self.status, self.code, self.detail = body["status"], body["code"], body["detail"]
        self.field = body.get("field")


def closed(schema):
    """Responses may gain members in later releases, but this release's must all be described."""
    if isinstance(schema, list):
        return [closed(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    copy = {key: closed(value) for key, value in schema.items()}
    return {"additionalProperties": False} | copy if copy.get("type") in ("object", ["object", "null"]) else copy


def inlined(value, document):
    """With every reference replaced by its target."""
    if isinstance(value, list):
        return [inlined(item, document) for item in value]
    if not isinstance(value, dict):
        return value
    if "$ref" in value:
        return inlined(functools.reduce(dict.get, value["$ref"].split("/")[1:], document), document)
    return {key: inlined(item, document) for key, item in value.items()}


class Native:
    def __init__(self, cluster, url=None, login=None, token=None):
        env = cluster.env
        self.url = url or env["ASHLAR_GATEWAY"]
        self.session = requests.Session()
        self.session.trust_env = False
        self.session.verify = env.get("ASHLAR_GATEWAY_CA", True)
        login = login or (env["ASHLAR_GATEWAY_USER"], env["ASHLAR_GATEWAY_PASSWORD"])
        self.token = token or self.session.get(f"{self.url}/api/login", auth=login, timeout=60).json()
        self.document = self.session.get(f"{self.url}{PREFIX}/openapi.json", timeout=60).json()
        self.validators = {}
        self.called = set()

    def operation_of(self, method, path):
        """A literal path wins over a template."""
        alike = (template for template in self.document["paths"] if (PREFIX + path).startswith(template.split("{")[0]))
        for template in sorted(alike, key=lambda template: "{id}" in template):
            if re.fullmatch(re.escape(template).replace(r"\{id\}", "[^/]+"), PREFIX + path):
                return self.document["paths"][template].get(method.lower())
        return None

    def check(self, method, path, response):
        operation = self.operation_of(method, path)
        if response.ok:
            described = operation["responses"][str(response.status_code)]
            self.called.add(operation["operationId"])
        else:
            described = self.document["components"]["responses"]["Problem"]
            assert response.json()["status"] == response.status_code
        schema = described["content"][response.headers["Content-Type"]]["schema"]
        if (key := str(schema)) not in self.validators:
            self.validators[key] = jsonschema.Draft202012Validator(closed(inlined(schema, self.document)))
        self.validators[key].validate(response.json())
        assert {name for name in ("ETag", "Location") if name in response.headers} == set(described.get("headers", ()))
        assert response.headers.get("ETag") == response.json().get("etag")

    def raw(self, method, path, headers=None, **options):
        headers = {"Authorization": f"Bearer {self.token}"} | (headers or {})
        response = self.session.request(method, self.url + PREFIX + path, headers=headers, timeout=60, **options)
        self.check(method, path, response)
        return response

    def call(self, method, path, **options):
        response = self.raw(method, path, **options)
        if not response.ok:
            raise Problem(response.json())
        return response.json()

    def query(self, method, path, query):
        words = {name: str(value).lower() if isinstance(value, bool) else value for name, value in query.items()}
        return self.call(method, path, params=words)

    def get(self, path, /, **query):
        return self.query("GET", path, query)

    def delete(self, path, /, **query):
        return self.query("DELETE", path, query)

    def post(self, path, /, **body):
        return self.call("POST", path, json=body)

    def patch(self, path, /, **body):
        return self.call("PATCH", path, json=body)

    def all(self, path, /, **query):
        page = self.get(path, **query)
        return page["items"] + (self.all(path, **query | {"after": page["next"]}) if page["next"] else [])

    def named(self, path, name):
        item, = self.all(path, name=name)
        return item

    def wait(self, outcome, seconds=120):
        """Returns the operation that a change started, once it has ended."""
        def ended():
            operation = self.get(f"/operations/{outcome['operation_id']}")
            return operation["state"] in ("succeeded", "failed") and operation
        return wait_until(outcome["operation_id"], seconds, ended)

    def why_not_added(self, collection, **body):
        """A disk that is refused at once fails the request, and one that is refused later its operation."""
        try:
            operation = self.wait(self.post(collection, **body))
        except Problem as error:
            assert (error.code, error.field) == ("invalid", "path"), error
            return error.detail
        assert operation["state"] == "failed"
        return operation["detail"]


def problem(function, *args, **options):
    """(code, field) of a call that must fail."""
    try:
        result = function(*args, **options)
    except Problem as error:
        return error.code, error.field
    raise AssertionError(f"the call succeeded: {result}")
