# SPDX-License-Identifier: MIT
"""--fresh is refused while the MDM leader or a live SDS is of 0.6.0, and needs no `system upgrade`."""
import pytest
from mixed import NEW


@pytest.mark.full
@pytest.mark.parametrize("secure", (False, True))
def test_old_daemons_are_named(cluster_of, secure):
    c = cluster_of("0.6.0")
    c.up(mdms=1, sdss=2, secure=secure)

    def refusal():
        done = c.attempt("device", "list", "--fresh", build=NEW)
        assert (done.returncode, done.stdout) == (1, "")
        return done.stderr
    c.restart("sds1", NEW)
    assert "the MDM leader is older" in refusal()
    c.restart("mdm1", NEW)
    assert 'SDS "sds2" is older' in refusal()
    c.control("kill", "sds2")
    c.ashlar("device", "list", "--fresh", build=NEW)
    c.start("sds2", NEW)
    c.volume("v")
    with c.opened("v") as disk:
        disk.pwrite(b"x" * (1 << 20), 0)
        assert c.ashlar("volume", "show", "v", "--fresh", build=NEW)["allocated_bytes"] == 1 << 20
