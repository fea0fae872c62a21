# SPDX-License-Identifier: MIT
"""A vhost-user disk of 0.3.0 keeps its serial number through an upgrade and a later rename."""
import os

from mixed import NEW, wait_until

from lib import vhost

NAMES = ("short", "a-name-of-more-than-twenty-characters")


def serial(c, name, build):
    path = c.dir / f"vhost{len(c.clients)}.sock"
    server = c.spawn(path.stem, build / "ashlar", "vhost", name, "--socket", path, "--state-dir", c.dir)
    wait_until("the vhost server", 30, lambda: "event=vhost_ready" in path.with_suffix(".log").read_text())
    guest = vhost.Client(os.fspath(path))
    found = guest.serial()
    guest.close()
    server.terminate()
    assert server.wait(60) == 0
    return found


def test_serial_numbers(cluster_of):
    c = cluster_of("0.3.0")
    c.up(mdms=3, sdss=2)
    for name in NAMES:
        c.volume(name)
    released = [serial(c, name, c.old) for name in NAMES]

    c.restart("mdm2", NEW)
    for leader in ("mdm2", "mdm1"):  # the release's MDMs would stop on a serial number in the log
        c.make_leader(leader)
        assert [serial(c, name, NEW) for name in NAMES] == released
        assert "system upgrade" in c.attempt("volume", "set-serial", "short", "x", build=NEW).stderr
    for name in ("tb1", "mdm1", "sds1", "sds2"):
        c.restart(name, NEW)
    c.upgrade()

    for name in NAMES:
        c.ashlar("volume", "rename", name, f"new-{name}")
    assert [serial(c, f"new-{name}", NEW) for name in NAMES] == released
