# SPDX-License-Identifier: MIT
"""The few requests to the Kubernetes API that node failover needs, with the pod's service account."""
import http.client
import json
import pathlib
import ssl
import urllib.parse
from typing import Any

from ..errors import Code, Failure

Object = dict[str, Any]

PAGE_SIZE = 200
REQUEST_SECONDS = 10


class Kubernetes:
    def __init__(self, address: str, account: pathlib.Path) -> None:
        """`address` is HOST:PORT, and `account` holds token and ca.crt, which the kubelet renews."""
        self._address, self._account = address, account
        ssl.create_default_context(cafile=account / "ca.crt")  # fails at startup, not when a node has died

    def request(self, method: str, path: str, body: Object | None = None) -> Object | None:
        """None if the object does not exist. A PATCH is a merge patch."""
        media = "application/merge-patch+json" if method == "PATCH" else "application/json"
        try:
            headers = {"Authorization": f"Bearer {(self._account / 'token').read_text().strip()}",
                       "Accept": "application/json", "Content-Type": media}
            connection = http.client.HTTPSConnection(
                self._address, timeout=REQUEST_SECONDS,
                context=ssl.create_default_context(cafile=self._account / "ca.crt"))
            try:
                connection.request(method, path, None if body is None else json.dumps(body), headers)
                response = connection.getresponse()
                result: Object = json.loads(response.read())
            finally:
                connection.close()
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            raise Failure(Code.UNAVAILABLE, f"Kubernetes did not answer {method} {path}: {error}") from error
        if response.status == 404 and result.get("reason") == "NotFound":
            return None
        if not 200 <= response.status < 300:
            raise Failure(Code.UNAVAILABLE, f"Kubernetes refused {method} {path}: {result.get('message')}")
        return result

    def list(self, path: str, **selectors: str) -> list[Object]:
        items: list[Object] = []
        query = {"limit": str(PAGE_SIZE), **selectors}
        while True:
            page = self.request("GET", f"{path}?{urllib.parse.urlencode(query)}")
            if page is None:
                raise Failure(Code.UNAVAILABLE, f"Kubernetes does not serve {path}")
            for item in page["items"]:  # most of an object's size
                item["metadata"].pop("managedFields", None)
                item.get("status", {}).pop("images", None)
            items += page["items"]
            if not (token := page["metadata"].get("continue")):
                return items
            query["continue"] = token
