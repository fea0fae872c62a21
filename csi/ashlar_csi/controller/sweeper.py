# SPDX-License-Identifier: MIT
"""Fences the NVMe hosts again that an MDM restore has given their access back, and labels older volumes."""
import contextlib
import logging
import threading
import time
from collections.abc import Callable

from ..errors import Failure
from ..names import parse_host_nqn
from ..server import Deadline
from . import labels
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
        suspects = [session.known_handle(volume) for volume in published
                    if not session.other_cluster(volume) and strays(session, volume, initiators.get(volume["id"], []))]
    for handle in suspects:
        with contextlib.suppress(Failure), cluster.session(Deadline(SWEEP_SECONDS), handle.key) as session:
            log.warning("event=stray_initiators volume=%s", handle)
            remove_stray_initiators(session, session.get(handle))


def label_origins(cluster: Cluster) -> None:
    """Lets the handles that release 0.4.0 has handed out survive a failover. Its clones have no reserved room."""
    with cluster.session(Deadline(SWEEP_SECONDS)) as session:
        handles = [session.known_handle(volume) for volume in session.labelled(labels.CLUSTER, cluster.name)
                   if session.origin_label(volume) and len(volume["labels"]) < labels.COUNT_MAX
                   and labels.UNFINISHED not in volume["labels"]]
    for handle in handles:
        with cluster.session(Deadline(SWEEP_SECONDS), handle.key) as session:
            volume = session.find(handle)
            if volume and volume["size_bytes"] >= int(volume["labels"].get(labels.SIZE, 0)):  # else unfinished
                session.set_labels(volume, {**session.origin_label(volume), labels.SIZE: None})


def succeeds(job: Callable[[Cluster], None], cluster: Cluster) -> bool:
    try:
        job(cluster)
        return True
    except Failure as failure:
        log.warning("event=%s_failed why=%r", job.__name__, str(failure))
    except Exception:
        log.exception("event=bug method=%s", job.__name__)
    return False


def start(cluster: Cluster) -> None:
    def run() -> None:
        labelled = False
        while True:
            time.sleep(PAUSE_SECONDS)
            succeeds(sweep, cluster)
            labelled = labelled or succeeds(label_origins, cluster)

    threading.Thread(target=run, daemon=True).start()
