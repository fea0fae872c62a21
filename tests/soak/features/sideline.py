# SPDX-License-Identifier: MIT
"""Starves an SDS until it is sidelined, and ends that in one of three ways."""
import contextlib
from collections.abc import Iterator

from disk import writable_disks
from engine import Soak, action
from lib.load import Program
from lib.sideline import advice, sidelined, starved
from lib.wait import poll

FOUND_WITHIN_S = 25


def use_volumes(soak: Soak) -> None:
    for disk in writable_disks(soak)[:2]:
        disk.submit_random()
        disk.drain()
        disk.verify(0, 4096)


@contextlib.contextmanager
def even_load(soak: Soak) -> Iterator[None]:
    """SDSs measure their peers only while they need leases from them. Reads of an empty volume take no space."""
    soak.ashlar("volume", "create", "everywhere", "--size", "64MiB")
    soak.ashlar("volume", "map", "everywhere", "sdc1", "--iops-limit", "200")
    reader = Program([f"{soak.cluster.bin}/ashlar-load", "--volume", "everywhere", "--qd", "8", "--runtime", "600"],
                     env=soak.cluster.env)
    try:
        yield
        reader.check()
    finally:
        reader.stop()
    soak.ashlar("volume", "delete", "everywhere", "--force", "--purge")


def set_pools(soak: Soak, *options: str) -> None:
    for pool in soak.query("pool", "list", "--names")["pools"]:
        soak.ashlar("pool", "set", pool, *options)


@action(0.3, when=lambda soak: not {"sds", "mdm", "full", "drain", "path"} & soak.faults.keys(), fault=True)
def sideline_a_server(soak: Soak) -> None:
    """A busy machine can make all SDSs slow, and then none may be sidelined."""
    soak.wait_in_sync()
    name, ending = soak.rng.choice(soak.daemons("sds")), soak.rng.choice(("advice", "off", "trial"))
    set_pools(soak, "--slow-times", "10", "--slow-seconds", "1d",
              "--sideline-retry", "10s" if ending == "trial" else "1h")
    with even_load(soak), starved(soak.cluster, name, 0.12):
        found = poll(FOUND_WITHIN_S, lambda: sidelined(soak.cluster), pause=0.5)
    soak.expect({device["sds"] for device in found} <= {name}, "state", f"{name} is slow, but sidelined are {found}")
    if not found:
        soak.notes.add(f"step {soak.steps}: the starved {name} was not sidelined")
    use_volumes(soak)
    if found and ending == "advice":
        soak.ashlar(*advice(soak.query("status")))
    elif ending != "trial":
        set_pools(soak, "--sideline", "off")
    soak.wait("the sideline to end", lambda: not soak.reasons("SIDELINED"), "state")
    set_pools(soak, "--sideline", "replicas", "--slow-times", "0")  # as between these actions
    soak.wait_in_sync()
