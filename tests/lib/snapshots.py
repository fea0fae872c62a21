# SPDX-License-Identifier: MIT
"""Volume I/O and waits for the snapshot tests."""
import contextlib

import nbd

from lib.wait import wait_until

KIB, MIB = 1 << 10, 1 << 20


@contextlib.contextmanager
def exported(c, name, *options):
    """Maps the volume and yields its NBD URI."""
    c.ashlar("volume", "map", name, "sdc1", *options)
    server = c.nbd(name)
    yield server.uri
    server.stop()
    c.ashlar("volume", "unmap", name, "sdc1")


def connect(uri):
    disk = nbd.NBD()
    disk.connect_uri(uri)
    return disk


@contextlib.contextmanager
def attached(c, name, *options):
    with exported(c, name, *options) as uri:
        disk = connect(uri)
        yield disk
        disk.shutdown()


def contents(c, name):
    with attached(c, name, "--read-only") as disk:
        return b"".join(disk.pread(MIB, at) for at in range(0, disk.get_size(), MIB))


def assert_contents(c, expected):
    assert [name for name, data in expected.items() if contents(c, name) != data] == []


def refused(c, *args):
    done = c.run(*args)
    assert done.returncode in (1, 2), done.stdout + done.stderr
    return done.stderr


def wait_merged(c):
    wait_until("the merges to end", 120, lambda: not c.ashlar("snapshot", "merges")["merges"])


def wait_space(c, noun, name, **mib):
    def reached():
        shown = c.ashlar(noun, "show", name)
        return all(shown[f"{key}_bytes"] == value * MIB for key, value in mib.items())
    wait_until(f"{noun} {name} to show {mib} MiB", 30, reached)


def delete_everything(c):
    """All space must return."""
    while names := c.ashlar("volume", "list", "--names")["volumes"]:
        c.ashlar("volume", "delete", names[0], "--mode", "whole-vtree", "--force", "--purge")
    wait_space(c, "pool", "pool1", used=0, provisioned=0)
