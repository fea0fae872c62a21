# SPDX-License-Identifier: MIT
"""Clients of 0.3.0, which cannot encrypt, under each encryption policy."""
import json
from collections.abc import Callable
from typing import Any

import pytest
from mixed import NEW, MixedCluster, run, wait_until


@pytest.mark.ci
def test_released_clients_need_an_exception_only_under_required(cluster_of: Callable[[str], MixedCluster]) -> None:
    c = cluster_of("0.3.0")
    c.up(mdms=1, sdss=2, secure=True, options=("--sdr", 1))
    c.volume("busy")
    c.volume("idle")
    c.ashlar("mapping", "set", "--volume", "busy", "--sdc", "sdc1", "--iops-limit", "500")
    client, acks = ("--volume", "busy", "--state-dir", c.dir), c.dir / "acks"
    load = c.spawn("load", c.old / "ashlar-load", *client, "--rw", "randrw", "--qd", 4, "--verify", "--runtime", 3600,
                   "--ack-log", acks, "--json")

    def encrypt(*arguments: str) -> Any:
        return c.ashlar("security", "encrypt", *arguments, build=NEW)["encryption"]

    def status() -> Any:
        return c.ashlar("security", "status", build=NEW)["encryption"]

    def refusal(*arguments: str) -> str:
        done = c.attempt("security", "encrypt", *arguments, build=NEW)
        assert done.returncode == 1, done
        return str(done.stderr)

    def progress() -> None:
        size = wait_until("the load", 30, lambda: acks.exists() and acks.stat().st_size)
        wait_until("more writes", 30, lambda: acks.stat().st_size > size + 1600)

    progress()
    c.control("stop", "mdm1")
    c.launch("mdm1", NEW)
    c.wait_listening("mdm1")
    c.restart("sds1", NEW)
    assert "ashlar system upgrade" in refusal("preferred")
    assert "sds2" in c.attempt("system", "upgrade", build=NEW).stderr
    c.restart("sds2", NEW)
    c.upgrade()

    encrypt("preferred")
    wait_until("sdc1 to be the only plaintext sender", 30,
               lambda: [s["name"] for s in status()["senders"] if s["plaintext"]] == ["sdc1"])
    progress()
    assert 'SDC "sdc1" cannot encrypt' in refusal("required")
    wait_until("the replication daemon to be named", 30,
               lambda: 'replication daemon "sdr1"' in str(status()["blockers"]))
    assert 'replication daemon "sdr1"; ' in refusal("required", "--except", "sdc1")
    c.restart("sdr1", NEW)
    encrypt("required", "--except", "sdc1")
    progress()
    wait_until("connections of both kinds", 30,
               lambda: (shown := status())["encrypted_connections"] and shown["plaintext_connections"])
    with c.opened("idle") as disk:
        disk.pwrite(b"x" * 4096, 0)
    assert "encrypt off" in c.attempt("security", "relax").stderr

    encrypt("--remove-exception", "sdc1", "--force")
    wait_until("the refusal", 30, lambda: "PLAINTEXT_REFUSED" in str(c.ashlar("status")))
    opening = c.dev.run("nbd", "--volume", "idle", "--socket", c.dir / "refused.sock", "--state-dir", c.dir)
    assert "`ashlar security encrypt --except sdc1`" in opening.stderr
    encrypt("--except", "sdc1")
    progress()
    load.terminate()
    assert load.wait(120) == 0
    report = json.loads((c.dir / "load.out").read_text())
    assert (report["errors"], report["mismatches"]) == (0, 0)
    c.ashlar("mapping", "set", "--volume", "busy", "--sdc", "sdc1", "--iops-limit", "0")
    run(NEW / "ashlar-load", *client, "--check", acks, env=c.env)
