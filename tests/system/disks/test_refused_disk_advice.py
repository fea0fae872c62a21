# SPDX-License-Identifier: MIT
"""What status advises for a refused disk with the last current replicas can be pasted, and works."""
import os
import pathlib
import re
from collections.abc import Callable

import pytest

from lib.cluster import DevCluster
from lib.disk_image import BLOCK, MIB, DiskImage
from lib.snapshots import attached, refused
from lib.wait import wait_until


def advice(c: DevCluster) -> list[str]:
    reasons = [reason["message"] for reason in c.status()["reason_details"] if reason["code"] == "DEVICE_FAILED"]
    return re.findall("`ashlar (device .*? --accept-data-loss)`", " ".join(reasons))


@pytest.mark.ci
@pytest.mark.parametrize("verb", ["remove", "accept-rollback"])
def test_both_ways_are_named_and_work(make_cluster: Callable[..., DevCluster], verb: str) -> None:
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "16")
    data = os.urandom(2 * MIB)
    c.ashlar("volume", "create", "v", "--pool", "pool1", "--size", "8MiB")
    with attached(c, "v") as disk:
        disk.pwrite(data, 0)
        disk.flush()
    for sds in "sds2", "sds1":
        c.control("stop", sds)
        c.wait_down(sds)
    image = DiskImage(pathlib.Path(c.dir, "sds1", "dev1.img"))
    image.write(list(image.journal().values())[-1], bytes(BLOCK))
    c.control("start", "sds1", "sds2")
    wait_until("the stale replicas", 30, lambda: c.ashlar("device", "show", "sds2-d1")["state"] == "up")
    commands = wait_until("the advice", 30, lambda: advice(c))
    assert [command.split()[1] for command in commands] == ["remove", "accept-rollback"]
    assert "Activate the stale replicas if" in c.status()["alerts"][0]["next_step"]
    refusal = refused(c, "device", "accept-rollback", "sds1-d1")
    assert all(command in refusal for command in commands)

    c.ashlar(*next(command for command in commands if verb in command).split())
    wait_until("the PGs to be served", 60, lambda: not c.status()["failed_pgs"])
    with attached(c, "v") as disk:
        assert disk.pread(len(data), 0) == data
