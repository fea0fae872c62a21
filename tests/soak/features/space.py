# SPDX-License-Identifier: MIT
"""Fills the pool. While the fault "full" is active, writes may fail with ENOSPC."""
import errno

import nbd

from disk import Disk
from engine import action
from model import MIB, Volume

FILLER_MIB = 640  # more than the pool holds


class Unchecked:
    """Stands for the filler's contents, which the model does not keep."""

    def __len__(self):
        return FILLER_MIB * MIB


@action(0.6, when=lambda soak: not {"full", "drain"} & soak.faults.keys(), fault=True)
def fill_pool(soak):
    name = soak.model.new_name("filler")

    def end():
        soak.ashlar("volume", "delete", name, "--purge")
        soak.model.private.remove(name)
        soak.wait("the filler's space", lambda: all(
            d["used_bytes"] is not None and d["used_bytes"] < 0.75 * d["capacity_bytes"]
            for d in soak.query("device", "list")["devices"] if d["state"] == "up"), "space")
        soak.wait("the pool to report free space", lambda: not soak.reasons("FULL"), "space")
    soak.model.private.add(name)
    soak.ashlar("volume", "create", name, "--size", f"{FILLER_MIB}MiB")
    soak.begin("full", end, steps=(5, 20))
    disk, refused = Disk(soak, Volume(name, Unchecked())), 0
    for first in range(0, FILLER_MIB, 32):
        for cookie in [disk.handle.aio_pwrite(b"f" * 4096, chunk * MIB) for chunk in range(first, first + 32)]:
            try:
                disk.complete("a write", cookie)
            except nbd.Error as error:
                assert error.errnum == errno.ENOSPC
                refused += 1
    soak.expect(refused, "space", "the pool accepted more than it can hold")
    disk.detach()
