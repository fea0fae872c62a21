# SPDX-License-Identifier: MIT
"""The controller plugin in a pool that keeps deleted volumes while it has room."""
import pytest

from lib.csi.driver import MIB, SHAPE, Controller, volume_id
from lib.replication import write
from lib.wait import wait_until


@pytest.mark.ci
def test_deleted_claims_make_room_for_the_next(make_cluster):
    c = make_cluster(*SHAPE, "--device-size", "256MiB")
    c.ashlar("pool", "set", "pool1", "--undelete-purgeable", "on")
    csi = Controller(c)

    def available():
        return csi.GetCapacity(parameters={"thick": "true"}).available_capacity
    empty = available()
    mib = empty * 8 // 10 // MIB
    for thick in "true", "false", "true":
        volume = csi.create(mib * MIB, thick=thick)
        write(c, csi.api.get_volume(volume_id(volume))["name"], *((chunk * MIB, b"x" * 4096) for chunk in range(mib)))
        wait_until("the space to be taken", 30, lambda: available() < empty // 2)
        csi.delete(volume)
        wait_until("the space to be free", 30, lambda: available() == empty)
        assert len(list(csi.api.list_deleted_volumes())) == 1
