# SPDX-License-Identifier: MIT
"""REST client. A login is kept in the user's state directory."""
from __future__ import annotations

import http.client
import http.cookies
import json
import os
import pathlib
import ssl
import tempfile
import urllib.parse
from typing import Any

Object = dict[str, Any]


class Failure(Exception):
    """Bad syntax or no connection."""
    exit_code = 1


class Refusal(Failure):
    exit_code = 7

    def __init__(self, status: str) -> None:
        super().__init__(f"MDM failed command.  Status: {status}")


class Client:
    def __init__(self) -> None:
        self.url = os.environ.get("ASHLAR_GATEWAY") or "http://127.0.0.1:4443"
        state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
        self.session = pathlib.Path(state, "ashlar", "scli-" + urllib.parse.quote(self.url, ""))
        self.cookies: http.cookies.SimpleCookie[str] = http.cookies.SimpleCookie()
        self.lists: dict[str, list[Object]] = {}

    def connect(self) -> http.client.HTTPConnection:
        url = urllib.parse.urlsplit(self.url)
        if url.scheme == "https":
            context = ssl.create_default_context(cafile=os.environ.get("ASHLAR_GATEWAY_CA"))
            return http.client.HTTPSConnection(url.netloc, timeout=90, context=context)
        if url.scheme == "http" and url.hostname in ("127.0.0.1", "::1", "localhost"):
            return http.client.HTTPConnection(url.netloc, timeout=90)
        raise Failure("ASHLAR_GATEWAY must be an https URL, or an http URL on loopback")

    def call(self, path: str, body: Object | None = None) -> Any:
        """POST if there is a body, else GET."""
        headers = {"X-Ashlar-Request": "1", "Content-Type": "application/json"}
        try:
            if self.session.exists():
                headers["Authorization"] = f"Bearer {self.session.read_text()}"
            connection = self.connect()
            if body is None:
                connection.request("GET", path, headers=headers)
            else:
                connection.request("POST", path, json.dumps(body), headers)
            response = connection.getresponse()
            result = json.load(response)
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise Failure(f"Failed to connect to the gateway {self.url}: {error}") from error
        if response.status == 503:
            raise Failure(f"Failed to connect to the MDM: {result['message']}")
        if response.status != 200:
            raise Refusal(result["message"])
        self.cookies.load(response.getheader("Set-Cookie", ""))
        return result

    def start_session(self, path: str, **body: str) -> Object:
        result = self.call(path, body)
        self.session.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.NamedTemporaryFile("w", dir=self.session.parent, delete=False) as file:
            file.write(self.cookies["ashlar_session"].value)
        os.replace(file.name, self.session)
        return dict(result)

    def has_session(self) -> bool:
        """False if it has expired, too."""
        try:
            return self.session.exists() and bool(self.system())
        except Refusal:
            return False

    def logout(self) -> None:
        try:
            self.call("/ashlar/logout", {})
        finally:
            self.session.unlink(missing_ok=True)

    def all(self, kind: str, **fields: object) -> list[Object]:
        if kind not in self.lists:
            self.lists[kind] = self.call(f"/api/types/{kind}/instances")
        return [item for item in self.lists[kind] if all(item[key] == value for key, value in fields.items())]

    def system(self) -> Object:
        return self.all("System")[0]

    def get(self, kind: str, ident: str, suffix: str = "") -> Object:
        return dict(self.call(f"/api/instances/{kind}::{urllib.parse.quote(ident, '')}{suffix}"))

    def statistics(self, kind: str, ident: str) -> Object:
        return self.get(kind, ident, "/relationships/Statistics")

    def change(self, path: str, body: Object) -> Object:
        result = self.call(path, body)
        if "note" in result:
            print(f"Note: {result['note']}")
        return dict(result)

    def create(self, kind: str, **body: object) -> str:
        return str(self.change(f"/api/types/{kind}/instances", body)["id"])

    def act(self, kind: str, ident: str, action: str, **body: object) -> str:
        return str(self.change(f"/api/instances/{kind}::{ident}/action/{action}", body).get("id", ""))

    def system_action(self, action: str, **body: object) -> Object:
        return self.change(f"/api/instances/System/action/{action}", body)
