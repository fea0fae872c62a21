# SPDX-License-Identifier: MIT
"""Authentication, failover, retries, pages and operations: all that the generated methods share."""
from __future__ import annotations

import dataclasses
import enum
import json
import logging
import math
import os
import random
import re
import ssl
import time
import urllib.parse
import uuid
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, TypeVar

from ._connection import Gateway, NoResponse, NotSent, Response
from .errors import (ApiError, AshlarError, CertificateError, OperationFailedError, OperationTimeoutError,
                     OutcomeUnknownError, ProtocolError, UnreachableError)

PREFIX = "/ashlar/v1"
KEY_HEADER = "Idempotency-Key"
PAUSE_FIRST_S, PAUSE_MAX_S = 0.1, 2.0
LOGIN_REFUSALS = {400: "invalid", 401: "unauthenticated", 403: "forbidden", 413: "too_large"}

log = logging.getLogger("ashlar_api")
_Self = TypeVar("_Self", bound="Transport")


class Unset(enum.Enum):
    """An argument that is left out. None is sent, as null."""

    UNSET = "UNSET"


UNSET: Final = Unset.UNSET


@dataclasses.dataclass
class _Request:
    method: str
    target: str
    body: bytes | None = None
    key: str | None = None
    if_match: str | None = None
    maybe_applied: bool = False

    @property
    def repeatable(self) -> bool:
        return self.method == "GET" or self.key is not None


def segment(value: str) -> str:
    """An id as part of a path. It must not lead to another path."""
    if not isinstance(value, str) or value in ("", ".", ".."):
        raise ValueError(f"{value!r} is not an id")
    return urllib.parse.quote(value, safe="")


def _given(values: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in values.items() if value is not UNSET}


def _target(path: str, query: Mapping[str, object] | None) -> str:
    words = {}
    for name, value in _given(query or {}).items():
        if value is None:  # dropping a filter would select every object
            raise ValueError(f"{name} cannot be None; leave it out")
        words[name] = str(value).lower() if isinstance(value, bool) else value
    return f"{path}?{urllib.parse.urlencode(words, doseq=True, quote_via=urllib.parse.quote)}" if words else path


def _header_value(name: str, value: str) -> str:
    if not re.fullmatch("[!-~]+", value):
        raise ValueError(f"{name} must be ASCII text without white space")
    return value


def _seconds(name: str, value: float) -> float:
    if not 0 < value < math.inf:
        raise ValueError(f"{name} must be a positive number of seconds")
    return min(value, 1e9)  # what sockets and locks accept


def _object_in(response: Response) -> dict[str, Any] | None:
    try:
        value = json.loads(response.body)
    except ValueError:
        return None
    return value if isinstance(value, dict) else None


def _result_of(response: Response) -> dict[str, Any]:
    value = _object_in(response)
    if value is not None and 200 <= response.status < 300:
        return value
    if value is not None and isinstance(value.get("code"), str) and value.get("status") == response.status:
        error = ApiError.of(value)
        if response.status == 429:
            raise NotSent(str(error)) from error
        if response.status == 503:
            raise NoResponse(str(error)) from error
        raise error
    # A proxy has answered.
    message = f"HTTP status {response.status} without a body of the native API"
    if response.status == 429:
        raise NotSent(message)
    raise ProtocolError(message) if 300 <= response.status < 500 else NoResponse(message)


def _pauses(deadline: float) -> Iterator[None]:
    """Yields at once, and then after growing pauses until the deadline."""
    pause = PAUSE_FIRST_S
    while True:
        yield
        time.sleep(max(0.0, min(pause * random.uniform(0.5, 1), deadline - time.monotonic())))
        if time.monotonic() >= deadline:
            return
        pause = min(2 * pause, PAUSE_MAX_S)


class Transport:
    def __init__(self, gateways: str | Sequence[str], *, api_key: str | None = None, user: str | None = None,
                 password: str | None = None, ca_file: str | os.PathLike[str] | None = None, timeout: float = 90,
                 attempt_timeout: float = 30, connect_timeout: float = 5) -> None:
        """Connects on first use. Threads may share a client.

        gateways: URLs or HOST[:PORT] of one cluster's gateways, as a list or separated by commas.
        ca_file: the only certificates to trust; by default, the system's.
        timeout: seconds for a call, with all its retries.
        attempt_timeout: seconds after which a request that can be repeated goes to the next gateway.
        connect_timeout: the same for resolving a name, and for connecting.
        """
        if (api_key is None) == (user is None) or (user is None) != (password is None):
            raise ValueError("give either api_key, or user and password")
        addresses = gateways.split(",") if isinstance(gateways, str) else gateways
        if not addresses:
            raise ValueError("give at least one gateway")
        tls = ssl.create_default_context(cafile=ca_file)
        tls.minimum_version = ssl.TLSVersion.TLSv1_2
        self._gateways = [Gateway(address.strip(), tls, _seconds("connect_timeout", connect_timeout))
                          for address in addresses]
        self._api_key = None if api_key is None else _header_value("api_key", api_key.strip())
        self._login = json.dumps({"username": user, "password": password}).encode()
        self._timeout = _seconds("timeout", timeout)
        self._attempt_timeout = _seconds("attempt_timeout", attempt_timeout)
        self._preferred = 0
        self._has_idempotency = False

    def close(self) -> None:
        """Closes idle connections. The client stays usable."""
        for gateway in self._gateways:
            gateway.close()

    def __enter__(self: _Self) -> _Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def _log_in(self, gateway: Gateway, deadline: float) -> str:
        try:
            response = gateway.exchange("POST", "/rest/auth/login", {"Content-Type": "application/json"}, self._login,
                                        deadline, repeatable=True)
        except NoResponse as error:
            raise NotSent(f"login: {error}") from error
        reply = _object_in(response) or {}
        if response.status == 200 and isinstance(reply.get("access_token"), str):
            return _header_value("the token", reply["access_token"])
        detail = reply.get("message", f"HTTP status {response.status}")
        if response.status in LOGIN_REFUSALS:
            raise ApiError.of({"code": LOGIN_REFUSALS[response.status], "status": response.status, "detail": detail})
        raise NotSent(f"login: {detail}")

    def _token(self, gateway: Gateway, deadline: float, expired: str | None = None) -> str:
        """One thread logs in for all."""
        if self._api_key:
            return self._api_key
        if not gateway.login_lock.acquire(timeout=max(0.0, deadline - time.monotonic())):
            raise NotSent("login: timed out")
        try:
            if gateway.token is None or gateway.token == expired:
                gateway.token = None
                gateway.token = self._log_in(gateway, deadline)
            return gateway.token
        finally:
            gateway.login_lock.release()

    def _attempt(self, gateway: Gateway, request: _Request, deadline: float) -> dict[str, Any]:
        soon = min(deadline, time.monotonic() + self._attempt_timeout)
        headers = {"Accept": "application/json"}
        if request.body is not None:
            headers["Content-Type"] = "application/json"
        if request.key:
            headers[KEY_HEADER] = request.key
        if request.if_match is not None:
            headers["If-Match"] = _header_value("if_match", request.if_match)

        def send(token: str) -> Response:
            return gateway.exchange(request.method, request.target, {**headers, "Authorization": f"Bearer {token}"},
                                    request.body, soon if request.repeatable else deadline, request.repeatable)

        token = self._token(gateway, soon)
        response = send(token)
        if response.status == 401 and not self._api_key:
            response = send(self._token(gateway, soon, expired=token))
        return _result_of(response)

    def _round(self, request: _Request, deadline: float, failures: dict[str, Exception]) -> dict[str, Any] | None:
        """Tries each gateway, starting with the last one that answered."""
        first, count = self._preferred, len(self._gateways)
        for index in ((first + step) % count for step in range(count)):
            gateway = self._gateways[index]
            try:
                result = self._attempt(gateway, request, deadline)
            except (NotSent, NoResponse) as error:
                log.info("%s %s at %s: %s", request.method, request.target, gateway.address, error)
                if gateway.address not in failures or time.monotonic() < deadline:  # keep the more telling failure
                    failures[gateway.address] = error
                if self._preferred == index:
                    self._preferred = (index + 1) % count
                request.maybe_applied |= isinstance(error, NoResponse) and request.method != "GET"
                if (request.maybe_applied and not request.repeatable) or time.monotonic() >= deadline:
                    break
            else:
                self._preferred = index
                return result
        return None

    def _send(self, request: _Request, deadline: float) -> dict[str, Any]:
        failures: dict[str, Exception] = {}
        untrusted = False
        for _ in _pauses(deadline):
            try:
                result = self._round(request, deadline, failures)
            except AshlarError as error:
                # These refusals come before the key is looked up, so they say nothing about the earlier attempt.
                if request.maybe_applied and (not isinstance(error, ApiError) or error.status in (401, 403)):
                    raise OutcomeUnknownError(f"the retry of a change was refused: {error}", request.key) from error
                raise
            if result is not None:
                return result
            untrusted = all(isinstance(error.__cause__, ssl.SSLCertVerificationError) for error in failures.values())
            if untrusted or (request.maybe_applied and not request.repeatable):
                break
        reasons = "; ".join(f"{address}: {error}" for address, error in failures.items())
        if request.maybe_applied:
            raise OutcomeUnknownError(f"the change may have been applied: {reasons}", request.key)
        raise CertificateError(reasons) if untrusted else UnreachableError(reasons)

    def _deadline(self, timeout: float | None) -> float:
        return time.monotonic() + (self._timeout if timeout is None else _seconds("timeout", timeout))

    def _key_for(self, given: str | None, deadline: float) -> str | None:
        if not self._has_idempotency:
            system = self._send(_Request("GET", f"{PREFIX}/system"), deadline)
            self._has_idempotency = "idempotency" in system["features"]
        if given is None:
            return str(uuid.uuid4()) if self._has_idempotency else None
        if not self._has_idempotency:
            raise ApiError.of({"code": "unsupported", "status": 409, "field": KEY_HEADER,
                               "detail": "An idempotency key needs the feature \"idempotency\"; update every MDM and "
                                         "SDS, then run `ashlar system upgrade`"})
        return _header_value("idempotency_key", given)

    def _call(self, method: str, path: str, query: Mapping[str, object] | None = None,
              body: Mapping[str, object] | None = None, *, timeout: float | None, keyed: bool = False,
              idempotency_key: str | None = None, if_match: str | None = None) -> Any:
        deadline = self._deadline(timeout)
        request = _Request(method, _target(path, query), if_match=if_match)
        if body is not None:
            request.body = json.dumps(_given(body), allow_nan=False, default=_plain).encode()
        if keyed:
            request.key = self._key_for(idempotency_key, deadline)
        try:
            return self._send(request, deadline)
        except ApiError as error:
            if error.code == "unsupported":  # an MDM restore can take the feature away
                self._has_idempotency = False
            raise

    def _pages(self, path: str, query: Mapping[str, object] | None = None, *, timeout: float | None) -> Iterator[Any]:
        query, seen = dict(query or {}), set()
        while True:
            page = self._call("GET", path, query, timeout=timeout)
            yield from page["items"]
            if page["next"] is None:
                return
            if page["next"] in seen:
                raise ProtocolError(f"the pages of {path} do not advance")
            seen.add(page["next"])
            query["after"] = page["next"]

    def _wait(self, started: str | Mapping[str, object], timeout: float) -> Any:
        name = started if isinstance(started, str) else started.get("operation_id")
        if name is None:
            return None
        request = _Request("GET", f"{PREFIX}/operations/{segment(str(name))}")
        deadline, operation = self._deadline(timeout), {}
        for _ in _pauses(deadline):
            try:
                operation = self._send(request, deadline)
            except UnreachableError:
                if not operation:
                    raise
                continue
            if operation["state"] == "succeeded":
                return operation
            if operation["state"] == "failed":
                raise OperationFailedError(operation)
        raise OperationTimeoutError(operation)


def _plain(value: object) -> object:
    """The methods accept any mapping and sequence, but the json module only dictionaries, lists and tuples."""
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, Sequence) and not isinstance(value, (bytes, bytearray)):
        return list(value)
    raise TypeError(f"{type(value).__name__} cannot be sent as JSON")
