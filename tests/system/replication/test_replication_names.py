# SPDX-License-Identifier: MIT
"""What an administrator is told about mangled tokens, taken and long names, sizes, and a group without a copy."""
import subprocess
import textwrap

import pytest

from lib.replication import SMALL, events, group, reasons, sync, wait_connected, wait_group
from lib.snapshots import MIB, refused
from lib.wait import wait_until

pytestmark = pytest.mark.ci


def add_peer(c, token):
    return subprocess.run([f"{c.bin}/ashlar", "peer", "add", "dr"], input=token, env=c.env, capture_output=True,
                          timeout=60, check=False)


def create(c, name, *volumes):
    return c.ashlar("replication", "create", name, "--peer", "dr", "--rpo", "1h",
                    *[word for v in volumes for word in ("--volume", v)])["note"]


def test_tokens_names_and_sizes(make_cluster):
    main, dr = (make_cluster(*SMALL, "--sdr", "1") for _ in range(2))
    assert b"not a peer token" in add_peer(main, b"ashlarpeer1.00\n").stderr
    for encoding, width, rest in (("utf-8-sig", 76, "Connection to dr closed.\n"), ("utf-16", 7, "")):
        token = dr.ashlar("peer", "token", "--name", "main")["token"]
        done = add_peer(main, ("\r\n  ".join(textwrap.wrap(token, width)) + "\r\n" + rest).encode(encoding))
        assert done.returncode == 0, done.stderr
        assert main.ashlar("peer", "show", "dr")["addresses"] == [token.split("@")[1]]
    wait_connected(dr)
    assert "ashlar peer list" in refused(main, "peer", "show", "nobody")

    long_names = ["v" * 62 + end for end in "12"]
    for name in ("db", *long_names):
        main.ashlar("volume", "create", name, "--size", MIB)
    dr.ashlar("volume", "create", "db", "--size", MIB)
    assert 'a volume "db" already exists' in create(main, "g", "db", *long_names)
    assert main.ashlar("peer", "show", "dr")["replication_groups"] == ["g"]
    assert "connected" in main.run("peer", "show", "dr").stdout

    main.ashlar("replication", "pause", "g")
    for c, advice in ((main, "; run `ashlar replication resume g`"), (dr, "on the peer, run")):
        wait_until("the warning", 20, lambda c=c, advice=advice: any(
            "not protected" in r["message"] and advice in r["message"] for r in c.status()["reason_details"]), 0.1)
    wait_until("the event", 30, lambda: "REPLICATION_STALLED" in events(dr), 0.2)
    dr.ashlar("volume", "rename", "db", "db-test")
    main.ashlar("replication", "resume", "g")
    sync(main)
    main.ashlar("replication", "pause", "g")
    assert "REPLICATION_STALLED" not in reasons(main)
    main.ashlar("replication", "resume", "g")

    assert "--suffix" in refused(dr, "replication", "test", "g")
    assert "--suffix" in refused(dr, "replication", "test", "g", "--suffix", "s" * 50)
    dr.ashlar("replication", "test", "g", "--suffix", "drill")
    clones = group(dr)["test_volumes"]
    assert "db-drill" in clones and len(set(clones)) == 3 and all(name.endswith("-drill") for name in clones)

    assert "its source still has 1 MiB" in dr.ashlar("volume", "resize", "db", "--size", 2 * MIB)["note"]
    assert group(dr)["oversized_volumes"] == ["db"]
    assert not main.ashlar("volume", "resize", "db", "--size", 2 * MIB)["note"]
    sync(main)
    wait_group(dr, oversized_volumes=[])

    main.ashlar("volume", "create", "other", "--size", MIB)
    dr.ashlar("replication", "set", "g", "--new-name", "h")
    assert 'replication group "h" already exists' in create(main, "h", "other")
