# SPDX-License-Identifier: MIT
"""The room in a pool.

The cluster counts a clone toward the provisioning limit only from its first writable mapping. Kubernetes takes a bound
claim as a promise, so the driver also counts the clones that it has handed out. A tenant's pool shows its
quota instead, which counts a clone from its creation.
"""
import time

import grpc
from ashlar_api import models

from ..capability import MIB
from ..errors import Code, Failure
from . import labels
from .cluster import PAGE_SIZE, PURGE_ADVICE, Session

MKFS_BYTES = 16 * MIB  # about what a new file system allocates
SAMPLE_SECONDS = 2.0  # for which release 0.4.0 may use a pool's figures: 0.9 s, and as long again while it renews them


def is_full(pool: models.Pool) -> bool:
    """The cluster decides whether writes fail, which they do once one device is full, whatever the others have left.

    A claim also needs room for mkfs. A gateway of release 0.4.0 reports only that figure.
    """
    if pool.get("is_quota"):
        return bool(pool["full"])
    return bool(pool.get("full") or pool["free_bytes"] is not None and pool["free_bytes"] < MKFS_BYTES)


def check_not_full(session: Session, pool: models.Pool) -> None:
    if not is_full(pool):
        return
    advice = "delete volumes or snapshots, or add devices"
    if next(session.api.list_deleted_volumes(pool_id=pool["id"], page_size=1, timeout=session.left()), None):
        advice = ("it retains deleted volumes: see `ashlar volume list-deleted`, and free them with `ashlar volume "
                  f"purge VOLUME`; {PURGE_ADVICE}. Otherwise {advice}")
    raise Failure(Code.RESOURCE_EXHAUSTED, f"the pool {pool['name']!r} is full; {advice}")


def promised_bytes(session: Session, pool_id: str, last: models.Volume | None = None) -> int:
    """The clones that the cluster does not count yet. Of those still being created, the ones up to `last` count."""
    clones = session.api.list_volumes(labels=labels.SIZE, type="clone", pool_id=pool_id, page_size=PAGE_SIZE,
                                      timeout=session.left())
    return sum(max(each["size_bytes"], int(each["labels"][labels.SIZE])) for each in clones if not each["modified"]
               and (not last or labels.ORIGIN in each["labels"] or int(each["id"]) <= int(last["id"])))


def headroom(pool: models.Pool) -> int:
    """What thin volumes may still provision, as the cluster counts."""
    usable, provisioned = pool["usable_bytes"], pool["provisioned_bytes"]
    if usable is None or provisioned is None:
        raise Failure(Code.UNAVAILABLE, f"the MDM leader does not know the capacity of the pool {pool['name']!r} yet")
    return int(usable * pool["overprovision"] - provisioned)


def check_headroom(session: Session, pool_id: str, promised: int, more: int, code: grpc.StatusCode) -> None:
    pool = session.api.get_pool(pool_id, timeout=session.left())
    if not pool.get("is_quota") and promised + more > headroom(pool):
        raise Failure(code, f"{more // MIB} MiB more would provision over {pool['overprovision']} times the capacity "
                      f"of the pool {pool['name']!r}, counting {promised // MIB} MiB of clones that are not attached "
                      "yet; add devices, delete claims, choose a smaller size, or raise `ashlar pool set "
                      "--overprovision`")


def check_growth(session: Session, pool_id: str, more: int, code: grpc.StatusCode) -> None:
    """Keeps the room of promised clones. The cluster checks the rest."""
    if promised := promised_bytes(session, pool_id):
        check_headroom(session, pool_id, promised, more, code)


def check_clone(session: Session, clone: models.Volume, size: int) -> None:
    """After its creation, so that of concurrent clones the earlier ones get the room."""
    if "full" not in session.api.get_pool(clone["pool_id"], timeout=session.left()):  # a gateway of release 0.4.0
        time.sleep(min(SAMPLE_SECONDS, session.left()))
    others = promised_bytes(session, clone["pool_id"], last=clone) - size
    check_headroom(session, clone["pool_id"], others, size, Code.RESOURCE_EXHAUSTED)
