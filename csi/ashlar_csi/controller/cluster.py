# SPDX-License-Identifier: MIT
"""Access to the native API within one CSI call: credentials, the deadline, locks and the translation of errors."""
from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import threading
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import ParamSpec, TypeVar

import ashlar_api
import grpc
from ashlar_api import models

from ..errors import Code, Failure, invalid
from ..locks import Locks
from ..names import TOKEN_CHARS, Handle, digest
from ..server import Deadline
from . import labels

FEATURES = ("attachments", "idempotency", "mapping-probe", "snapshots")
PAGE_SIZE = 500
ATTEMPT_SECONDS = 10  # leaves time for another gateway within a sidecar's timeout
CODES = {
    "invalid": Code.INVALID_ARGUMENT, "too_large": Code.INVALID_ARGUMENT, "not_found": Code.NOT_FOUND,
    "already_exists": Code.ALREADY_EXISTS,
    "in_use": Code.FAILED_PRECONDITION, "wrong_state": Code.FAILED_PRECONDITION,
    "unsupported": Code.FAILED_PRECONDITION, "unauthenticated": Code.UNAUTHENTICATED,
    "forbidden": Code.PERMISSION_DENIED, "password_change_required": Code.PERMISSION_DENIED, "gone": Code.ABORTED,
}
NO_ROOM = ("insufficient_capacity", "quota_exceeded")
ADVICE = {
    "unauthenticated": "the gateway refused the credentials in the driver's Secret",
    "forbidden": "the driver's credentials need the role FrontendConfig",
    "certificate": "the gateway's certificate does not match its address or ca.crt in the driver's Secret",
    "unreachable": "no Ashlar gateway served the request",
}
PURGE_ADVICE = "the class parameter purge: \"true\" exempts new claims and snapshots from the undelete retention"
NO_VOLUME = str(2**63 - 1)

P = ParamSpec("P")
T = TypeVar("T")


class ForeignHandle(Failure):
    """The handle is another system's, and this one has no copy of its volume."""


def failure_of(error: ashlar_api.AshlarError, no_room: grpc.StatusCode) -> Failure:
    """Kubernetes repeats a call after UNAVAILABLE until it knows the outcome."""
    refused = isinstance(error, ashlar_api.ApiError)
    text = error.detail if isinstance(error, ashlar_api.ApiError) else str(error)
    code = (CODES | dict.fromkeys(NO_ROOM, no_room)).get(error.code, Code.INTERNAL) if refused else Code.UNAVAILABLE
    if error.code in NO_ROOM and "purge" in text:
        text += f"; {PURGE_ADVICE}"
    return Failure(code, f"{ADVICE[error.code]}: {text}" if error.code in ADVICE else text)


@dataclasses.dataclass
class Connection:
    api: ashlar_api.Client
    files: dict[str, str]
    system: str = ""


class Cluster:
    def __init__(self, gateways: str, credentials: pathlib.Path, name: str, default_pool: str = "") -> None:
        self.name, self.default_pool = name, default_pool
        self._gateways, self._credentials = gateways, credentials
        self._mutex, self._locks = threading.Lock(), Locks()
        self._connection: Connection | None = None
        self.unsettled: dict[str, Callable[..., object]] = {}  # by lock: ends a change whose outcome is unknown
        self._connect()

    def _connect(self) -> Connection:
        """Reads the Secret every time, because the kubelet replaces its files when it changes."""
        paths = (self._credentials / name for name in ("api-key", "user", "password", "ca.crt"))
        try:
            files = {path.name: path.read_text().rstrip("\r\n") for path in paths if path.exists()}
        except UnicodeDecodeError:  # its text has the file's contents
            raise Failure(Code.FAILED_PRECONDITION, f"a file in {self._credentials} is not UTF-8 text") from None
        with self._mutex:
            if not self._connection or self._connection.files != files:
                try:
                    api = ashlar_api.Client(self._gateways, api_key=files.get("api-key"), user=files.get("user"),
                                            password=files.get("password"), attempt_timeout=ATTEMPT_SECONDS,
                                            ca_file=self._credentials / "ca.crt" if "ca.crt" in files else None)
                except (ValueError, OSError) as error:
                    raise Failure(Code.FAILED_PRECONDITION, f"cannot use the gateways {self._gateways!r} with the "
                                  f"files api-key (or user and password) and ca.crt in {self._credentials}: {error}")
                if self._connection:
                    self._connection.api.close()
                self._connection = Connection(api, files)
            return self._connection

    def request_id(self, kind: str, name: str) -> str:
        return digest(self.name, kind, name)

    @contextlib.contextmanager
    def session(self, deadline: Deadline, lock: str = "",
                no_room: grpc.StatusCode = Code.RESOURCE_EXHAUSTED) -> Iterator[Session]:
        """Changes need a lock. `no_room` is the code for a lack of capacity.

        Only the provisioner takes RESOURCE_EXHAUSTED as final. The resizer and the snapshotter assume that the call
        may still be running, and repeat it even after the user has corrected or deleted the request.
        """
        with self._locks.hold(lock) if lock else contextlib.nullcontext():
            try:
                connection = self._connect()
                if not connection.system:
                    connection.system = check_system(connection.api.get_system(timeout=deadline.left()))
                session = Session(self, connection, deadline, lock)
                session.settle()
                yield session
            except ashlar_api.AshlarError as error:
                raise failure_of(error, no_room) from error


def check_system(system: models.System) -> str:
    if missing := [feature for feature in FEATURES if feature not in system["features"]]:
        raise Failure(Code.FAILED_PRECONDITION, f"the Ashlar cluster lacks the features {', '.join(missing)}; "
                      "update it, and run `ashlar system upgrade`")
    return str(system["uuid"])


class Session:
    def __init__(self, cluster: Cluster, connection: Connection, deadline: Deadline, lock: str) -> None:
        self.api, self.system, self.left = connection.api, connection.system, deadline.left
        self.cluster_name, self._default_pool = cluster.name, cluster.default_pool
        self._unsettled, self._lock = cluster.unsettled, lock
        self._locked_id = ""  # of the existing volume that the lock stands for

    def change(self, method: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a method of `api`, and remembers the call if it may still take effect."""
        assert self._lock
        name, key = method.__name__, str(uuid.uuid4())

        def send(api: ashlar_api.Client, timeout: float) -> T:
            result: T = getattr(api, name)(*args, **kwargs, idempotency_key=key, timeout=timeout)
            return result

        def cancel(api: ashlar_api.Client, timeout: float) -> None:
            """Uses up the key. If the change has used it, a repeat only waits for the change's fence."""
            try:
                api.update_volume(self._locked_id, labels={labels.ABSENT: None}, idempotency_key=key, timeout=timeout)
            except ashlar_api.ApiError as error:
                if error.code != "idempotency_key_reused":
                    raise
                send(api, timeout)

        try:
            return send(self.api, self.left())
        except ashlar_api.OutcomeUnknownError:
            self._unsettled[self._lock] = cancel if self._locked_id else send
            raise

    def settle(self) -> None:
        """Ensures that such a call takes no effect later. A delayed unmap could otherwise fence a later attachment.

        A creation is completed. Other changes are cancelled, because another replica may have superseded them.
        """
        if end := self._unsettled.get(self._lock):
            try:
                end(self.api, self.left())
            except ashlar_api.ApiError as error:
                if error.status in (401, 403):
                    raise
            del self._unsettled[self._lock]

    def handle(self, volume: models.Volume) -> Handle:
        """In this Ashlar cluster. Devices and host NQNs are named after it."""
        return Handle(self.system, volume["id"], volume["labels"].get(labels.ID, "")[:TOKEN_CHARS])

    def first_handle(self, volume: models.Volume) -> Handle:
        """As CreateVolume returned it, perhaps in the cluster from which the volume was replicated."""
        local, origin = self.handle(volume), Handle.match(volume["labels"].get(labels.ORIGIN, ""))
        return dataclasses.replace(origin, token=local.token) if origin else local

    def known_handle(self, volume: models.Volume) -> Handle:
        """As the PersistentVolume has it. The attacher compares handles as strings."""
        return Handle.match(volume["labels"].get(labels.ATTACHED_AS, "")) or self.first_handle(volume)

    def origin_label(self, volume: models.Volume) -> dict[str, str]:
        """The label to add, if the volume lacks it. A replication target gets its source's."""
        if labels.ORIGIN in volume["labels"] or volume["type"] == "snapshot" or volume["replication_role"] == "target":
            return {}
        return {labels.ORIGIN: str(Handle(self.system, volume["id"]))}

    def other_cluster(self, volume: models.Volume) -> str:
        """The Kubernetes cluster that has the volume, unless it is this one. Node names are unique only within one."""
        name: str = volume["labels"].get(labels.CLUSTER, "")
        return "" if name == self.cluster_name else name

    def check_owner(self, handle: Handle) -> None:
        """Not NOT_FOUND, which would report a deletion or a fence that did not happen."""
        if handle.system != self.system:
            raise ForeignHandle(Code.FAILED_PRECONDITION, f"{handle} belongs to another Ashlar cluster; the driver's "
                                f"gateways serve the system {self.system}, which has no replicated copy of it")

    def _use_deletion_key(self, handle: Handle, volume_id: str) -> bool:
        """Changes nothing, and uses up the key only if the volume exists. Returns whether the key was already used."""
        try:
            self.api.update_volume(volume_id, labels={labels.ABSENT: None}, timeout=self.left(),
                                   idempotency_key=digest("deletion", str(handle)))
        except ashlar_api.ApiError as error:
            if error.code not in ("idempotency_key_reused", "not_found"):
                raise
            return bool(error.code == "idempotency_key_reused")
        return False

    def note_deletion(self, handle: Handle, copy: models.Volume) -> None:
        """Lets any replica of the controller tell a deleted copy from one that never arrived.

        No label outlives the volume, but the MDM keeps an idempotency key for a day.
        """
        self._use_deletion_key(handle, copy["id"])

    def was_deleted(self, handle: Handle) -> bool:
        return self._use_deletion_key(handle, NO_VOLUME)

    def _matches(self, handle: Handle, volume: models.Volume, snapshot: bool) -> bool:
        return handle.token in ("", self.handle(volume).token) and (volume["type"] == "snapshot") == snapshot

    def _original(self, handle: Handle, snapshot: bool) -> models.Volume | None:
        try:
            volume = self.api.get_volume(handle.id, timeout=self.left())
        except ashlar_api.NotFoundError:
            return None
        return volume if self._matches(handle, volume, snapshot) else None

    def candidates(self, handle: Handle, snapshot: bool = False) -> list[models.Volume]:
        """The object itself, and the volume's replicated copies. After a disaster, the original may be stale."""
        original = self._original(handle, snapshot) if handle.system == self.system else None
        found = {original["id"]: original} if original else {}
        for volume in [] if snapshot else self.labelled(labels.ORIGIN, str(Handle(handle.system, handle.id))):
            if self._matches(handle, volume, False):
                found.setdefault(volume["id"], volume)
        if not found:
            self.check_owner(handle)
        elif handle.key == self._lock:
            self._locked_id = next(iter(found))
        return list(found.values())

    def find(self, handle: Handle, snapshot: bool = False) -> models.Volume | None:
        found = self.candidates(handle, snapshot)
        if len(found) > 1:
            raise Failure(Code.FAILED_PRECONDITION, f"the volumes {', '.join(each['name'] for each in found)} are all "
                          f"copies of {handle}; delete those that are out of date, or remove their labels {labels.ID} "
                          f"and {labels.ORIGIN}")
        return found[0] if found else None

    def get(self, handle: Handle, snapshot: bool = False) -> models.Volume:
        if volume := self.find(handle, snapshot):
            return volume
        raise Failure(Code.NOT_FOUND, f"the {'snapshot' if snapshot else 'volume'} {handle} does not exist in the "
                      f"Ashlar cluster, or has lost its label {labels.ID}")

    def labelled(self, name: str, value: str, after: str = "") -> Iterator[models.Volume]:
        yield from self.api.list_volumes(labels=f"{name}={value}", after=after or ashlar_api.UNSET,
                                         page_size=PAGE_SIZE, timeout=self.left())

    def set_labels(self, volume: models.Volume, values: Mapping[str, str | None]) -> None:
        """None removes a label."""
        if changed := {name: value for name, value in values.items() if volume["labels"].get(name) != value}:
            volume["labels"] = self.change(self.api.update_volume, volume["id"], labels=changed)["labels"]

    def mappings(self, volume: models.Volume) -> list[models.Mapping]:
        return list(self.api.list_mappings(volume_id=volume["id"], timeout=self.left()))

    def target(self, volume: models.Volume) -> models.Target | None:
        try:
            return self.api.get_target(volume["id"], timeout=self.left())
        except ashlar_api.NotFoundError:
            return None

    def domain_pools(self, parameters: Mapping[str, str]) -> list[models.Pool]:
        """The pools of the StorageClass's protection domain, or all. The oldest comes first."""
        pools = sorted(self.api.list_pools(timeout=self.left()), key=lambda pool: int(pool["id"]))
        if "protectionDomain" in parameters:
            domains = {each["name"]: each["id"] for each in self.api.list_protection_domains(timeout=self.left())}
            if parameters["protectionDomain"] not in domains:
                raise invalid(f"the protectionDomain {parameters['protectionDomain']!r} does not exist; the cluster "
                              f"has {', '.join(domains)}")
            pools = [pool for pool in pools if pool["protection_domain_id"] == domains[parameters["protectionDomain"]]]
        return pools

    def pool(self, parameters: Mapping[str, str]) -> models.Pool:
        """The oldest that matches, so that a new pool never changes what a class means."""
        pools = self.domain_pools(parameters)
        name = parameters.get("pool", None if "protectionDomain" in parameters else self._default_pool or None)
        if pool := next((each for each in pools if name in (None, each["name"])), None):
            return pool
        wanted = f"the StorageClass's pool {name!r}" if "pool" in parameters else f"the default pool {name!r}"
        raise invalid(f"{'no pool exists' if name is None else f'{wanted} does not exist'}; the "
                      f"{'protectionDomain' if 'protectionDomain' in parameters else 'cluster'}'s pools are: "
                      f"{', '.join(sorted({pool['name'] for pool in pools})) or 'none'}")
