# SPDX-License-Identifier: MIT
"""Until the upgrade, 0.4.0 recovers a hard disk that this release has crashed on."""
import pytest
from mixed import NEW

from lib.disk_image import MIB
from lib.zones import CHUNKS, Blocks, image

pytestmark = pytest.mark.full
SDSS = ("sds1", "sds2")


def test_zones_open_only_after_the_upgrade(cluster_of):
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=2)
    c.ashlar("pool", "set", "pool1", "--media", "hdd", "--rebuild-grace", 3600)
    c.ashlar("volume", "create", "--pool", "pool1", "--name", "v", "--size", (CHUNKS + 8) * MIB)
    c.ashlar("volume", "map", "--volume", "v", "--sdc", "sdc1")
    blocks, disk = Blocks(), c.connect("v")
    blocks.write(disk, range(CHUNKS))

    def crash_into(build, first_writes):
        """Returns whether each disk had an open zone."""
        blocks.overwrite(disk)
        blocks.write(disk, first_writes)
        c.control("kill", *SDSS)
        zoned = [bool(image(c.dev.dir, sds).zoned_extents()) for sds in SDSS]
        for sds in SDSS:
            c.launch(sds, build)
        assert not blocks.wrong(disk)
        c.ashlar("wait", "healthy")
        return zoned

    for name in ("mdm1", *SDSS):
        c.restart(name, NEW)
    assert crash_into(c.old, range(CHUNKS, CHUNKS + 4)) == [False, False]
    for sds in SDSS:
        c.restart(sds, NEW)
    c.upgrade()
    assert crash_into(NEW, range(CHUNKS + 4, CHUNKS + 8)) == [True, True]
    c.control("kill", "sds1")
    assert not blocks.wrong(disk)
