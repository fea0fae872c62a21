# SPDX-License-Identifier: MIT
"""PG growth and migration wait for the clients of a release that cannot follow them."""
import pytest
from mixed import NEW, wait_until


@pytest.mark.full
def test_released_clients_are_named_and_waited_for(cluster):
    c = cluster

    def ashlar(*args):
        return c.ashlar(*args, build=NEW)

    def waiting():
        return {r["code"] for r in ashlar("status")["reason_details"] if 'SDC "sdc1"' in r["message"]}

    c.up(mdms=1, sdss=3)
    c.volume("v")
    volume = c.connect("v")
    volume.pwrite(b"a" * 8192, 0)
    for name in c.nodes:
        c.restart(name, NEW)
    assert "ashlar system upgrade" in c.attempt("pool", "set", "pool1", "--pgs", "64", build=NEW).stderr
    c.upgrade()
    ashlar("pool", "create", "pool2", "--pgs", "32")
    for sds in ("sds1", "sds2"):
        with open(c.dir / f"{sds}.disk", "wb") as f:
            f.truncate(512 << 20)
        ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", str(c.dir / f"{sds}.disk"))
    ashlar("pool", "set", "pool1", "--pgs", "64")
    ashlar("volume", "migrate", "v", "--pool", "pool2")
    wait_until("the client to be named", 20, lambda: waiting() >= {"PG_GROWTH_WAITING", "MIGRATION_WAITING"})
    volume.pwrite(b"b" * 4096, 0)
    assert ashlar("pool", "show", "pool1")["pgs"] == 32
    assert ashlar("volume", "list-migrations")["migrations"][0]["state"] == "queued"

    volume.shutdown()
    c.clients[-1].terminate()
    c.clients[-1].wait(30)
    ashlar("volume", "unmap", "v", "sdc1")
    wait_until("the migration", 60, lambda: ashlar("volume", "show", "v")["pool"] == "pool2")
    wait_until("the split", 20, lambda: ashlar("pool", "show", "pool1")["pgs"] == 64)
    ashlar("volume", "map", "v", "sdc1")
    assert c.connect("v").pread(8192, 0) == b"b" * 4096 + b"a" * 4096
