# SPDX-License-Identifier: MIT
"""Fences the NVMe hosts again that an MDM restore has given their access back."""
import contextlib
import logging
import threading
import time

from ..errors import Failure
from ..names import parse_host_nqn
from ..server import Deadline
from .attachments import initiators_of, remove_stray_initiators, strays
from .cluster import PAGE_SIZE, Cluster

PAUSE_SECONDS = 10
SWEEP_SECONDS = 30

log = logging.getLogger(__name__)


def sweep(cluster: Cluster) -> None:
    with cluster.session(Deadline(SWEEP_SECONDS)) as session:
        initiators = {target["volume_id"]: initiators_of(target)
                      for target in session.api.list_targets(page_size=PAGE_SIZE, timeout=session.left())}
        if not any(parse_host_nqn(name) for names in initiators.values() for name in names):
            return
        published = session.api.list_volumes(publication_protocol="nvme-tcp", page_size=PAGE_SIZE,
                                             timeout=session.left())
        suspects = [session.handle(volume) for volume in published
                    if not session.other_cluster(volume) and strays(session, volume, initiators.get(volume["id"], []))]
    for handle in suspects:
        with contextlib.suppress(Failure), cluster.session(Deadline(SWEEP_SECONDS), handle.key) as session:
            log.warning("event=stray_initiators volume=%s", handle)
            remove_stray_initiators(session, session.get(handle))


def start(cluster: Cluster) -> None:
    def run() -> None:
        while True:
            time.sleep(PAUSE_SECONDS)
            try:
                sweep(cluster)
            except Failure as failure:
                log.warning("event=sweep_failed why=%r", str(failure))
            except Exception:
                log.exception("event=bug method=sweep")

    threading.Thread(target=run, daemon=True).start()
