# SPDX-License-Identifier: MIT
"""Keeps NVMe attachments connected to every target node, and ends those that were fenced."""
import collections
import contextlib
import itertools
import logging
import threading
import time
from collections.abc import Sequence

from .. import metrics
from ..errors import Failure
from ..locks import Locks
from . import portal
from .nvme import Controller, Nvme

ROUND_SECONDS = 5
ROUNDS_PER_DISCOVERY = 6

log = logging.getLogger(__name__)


class PathKeeper:
    def __init__(self, nvme: Nvme, locks: Locks) -> None:
        self._nvme, self._locks = nvme, locks
        self._refused: set[str] = set()  # host NQNs, in the previous round
        self._unreachable: set[portal.Address] = set()  # in this round, so that each costs one timeout

    def start(self) -> None:
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        for number in itertools.count():
            try:
                self.round(discover=number % ROUNDS_PER_DISCOVERY == 0)
            except Exception:
                log.exception("event=path_keeper_failed")
            time.sleep(ROUND_SECONDS)

    def round(self, discover: bool) -> None:
        by_host = collections.defaultdict(list)
        for controller in self._nvme.controllers():
            by_host[controller.host].append(controller)
        self._unreachable.clear()
        refused = {host for host, controllers in by_host.items() if self._is_refused(controllers)}
        for host, controllers in by_host.items():
            if host in refused & self._refused:
                self._end(controllers)
            elif discover or not any(controller.live for controller in controllers):
                self._add_paths(controllers)
        self._refused = refused

    def _is_refused(self, controllers: Sequence[Controller]) -> bool:
        if any(controller.live for controller in controllers):
            return False
        answers = []
        for each in (each for each in controllers if each.address not in self._unreachable):
            try:
                answers.append(portal.refuses(each.address, each.subsystem, each.host))
            except OSError:
                self._unreachable.add(each.address)
        return bool(answers) and all(answers)

    @staticmethod
    def _end(controllers: Sequence[Controller]) -> None:
        """Kernels before 6.10 reconnect forever, and the pod's processes cannot exit while their I/O waits.

        This takes no lock, because the call that holds it may be waiting for that I/O.
        """
        log.warning("event=fenced host=%s", controllers[0].host)
        metrics.add("stale_attachments_total")
        for controller in controllers:
            controller.delete()

    def _discover(self, controllers: Sequence[Controller]) -> set[portal.Address]:
        for each in sorted(controllers, key=lambda controller: not controller.live):
            if each.address not in self._unreachable:
                try:
                    return portal.discover(each.address, each.subsystem, each.host)
                except OSError:
                    self._unreachable.add(each.address)
        return set()

    def _add_paths(self, controllers: Sequence[Controller]) -> None:
        first = controllers[0]
        for address in self._discover(controllers) - {each.address for each in controllers} - self._unreachable:
            with contextlib.suppress(Failure), self._locks.hold(first.volume_key):
                if first not in self._nvme.controllers(first.volume_key):  # unstaged meanwhile
                    return
                try:
                    self._nvme.add_controller(address, first.subsystem, first.host, first.keys())
                    log.info("event=path_added host=%s portal=%s:%d", first.host, *address)
                except OSError as error:
                    self._unreachable.add(address)
                    log.warning("event=path_failed host=%s portal=%s:%d why=%r", first.host, *address, str(error))
