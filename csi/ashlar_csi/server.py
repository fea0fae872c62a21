# SPDX-License-Identifier: MIT
"""Serves methods over gRPC, with deadlines, logging and metrics."""
import concurrent.futures
import logging
import re
import time
from collections.abc import Callable, Iterable, Iterator
from types import ModuleType
from typing import Any

import grpc

from . import metrics
from .errors import Code, Failure

WORKERS = 32  # as many requests as a gateway runs at once
CALL_SECONDS_MAX = 120.0
REPLY_SECONDS = 0.5  # a call gives up this early, so that its caller learns the reason
MESSAGE_CHARS_MAX = 1500  # the status travels in a header
SUBJECTS = ("name", "volume_id", "snapshot_id", "group_snapshot_id", "node_id")
CHANGE = re.compile("Create|Delete|ublish|tage|Expand|Modify")

log = logging.getLogger(__name__)


class Deadline:
    def __init__(self, seconds: float) -> None:
        self._end = time.monotonic() + seconds

    def left(self) -> float:
        seconds = self._end - time.monotonic()
        if seconds <= 0:
            raise Failure(Code.DEADLINE_EXCEEDED, "the call has run out of time")
        return seconds

    def polls(self, most_seconds: float, pause_seconds: float = 0.05) -> Iterator[None]:
        """Yields at once, and then after short pauses until the time is up."""
        end = min(self._end, time.monotonic() + most_seconds)
        yield
        while time.monotonic() + pause_seconds < end:
            time.sleep(pause_seconds)
            yield


class Handler:
    """Requests hold secrets, so only their SUBJECTS are logged."""

    def __init__(self, name: str, method: Callable[[Any, Deadline], object]) -> None:
        self._name, self._method = name, method
        self.experimental_thread_pool: concurrent.futures.Executor | None = None  # read by grpc

    def __call__(self, request: object, context: grpc.ServicerContext) -> object:
        began = time.monotonic()
        seconds = min(context.time_remaining() or CALL_SECONDS_MAX, CALL_SECONDS_MAX)
        code, message, response = Code.OK, "", None
        metrics.add("requests_running", 1, method=self._name)
        try:
            response = self._method(request, Deadline(max(seconds - REPLY_SECONDS, seconds / 2)))
        except Failure as failure:
            code, message = failure.code, str(failure)
        except OSError as error:
            code, message = Code.INTERNAL, str(error)
        except Exception as error:
            log.exception("event=bug method=%s", self._name)
            code, message = Code.INTERNAL, repr(error)
        seconds = time.monotonic() - began
        metrics.add("requests_running", -1, method=self._name)
        metrics.add("requests_total", method=self._name, code=code.name)
        metrics.add("request_seconds_total", seconds, method=self._name)
        subjects = "".join(f" {name}={getattr(request, name)!r}" for name in SUBJECTS if getattr(request, name, ""))
        if code != Code.OK:
            log.warning("event=%s%s code=%s seconds=%.2f why=%r", self._name, subjects, code.name, seconds, message)
            context.abort(code, message[:MESSAGE_CHARS_MAX])
        if CHANGE.search(self._name):
            log.info("event=%s%s seconds=%.2f", self._name, subjects, seconds)
        return response


def start(socket_path: str, module: ModuleType, servicers: Iterable[object]) -> grpc.Server:
    """Serves those RPCs of a generated module for which a servicer has a method of the same name."""
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(WORKERS))
    identity_pool = concurrent.futures.ThreadPoolExecutor(2)  # answers probes while every worker waits
    for service in module.DESCRIPTOR.services_by_name.values():
        handlers = {}
        for rpc, servicer in ((rpc, each) for rpc in service.methods for each in servicers if hasattr(each, rpc.name)):
            handler = Handler(rpc.name, getattr(servicer, rpc.name))
            if service.name == "Identity":
                handler.experimental_thread_pool = identity_pool
            handlers[rpc.name] = grpc.unary_unary_rpc_method_handler(
                handler, getattr(module, rpc.input_type.name).FromString,
                getattr(module, rpc.output_type.name).SerializeToString)
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service.full_name, handlers)])
    try:
        server.add_insecure_port(f"unix:{socket_path}")
    except RuntimeError as error:
        raise OSError(f"cannot listen on {socket_path}; its directory must exist and be writable") from error
    server.start()
    return server


def answers(socket_path: str) -> bool:
    with grpc.insecure_channel(f"unix:{socket_path}") as channel:
        try:
            channel.unary_unary("/csi.v1.Identity/Probe")(b"", timeout=8)
        except grpc.RpcError:
            return False
    return True
