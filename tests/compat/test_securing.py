# SPDX-License-Identifier: MIT
"""A cluster of 0.1.0 is upgraded, secured and rotated under verified load."""
import json
import pathlib

import pytest
from mixed import NEW, goes_on, run, wait_until


def give_token(c, state_dirs, *options):
    token = c.ashlar("token", "create", *options, build=NEW)["token"]
    for directory in state_dirs:
        (directory / "join-token").touch(mode=0o600)
        (directory / "join-token").write_text(token)


@pytest.mark.full
def test_upgrade_enforce_and_rotate(cluster):
    c = cluster
    c.up(mdms=3, sdss=3)
    state = {name: pathlib.Path(node["dir"], "state") for name, node in c.nodes.items()}
    c.volume("v")
    c.ashlar("mapping", "set", "--volume", "v", "--sdc", "sdc1", "--iops-limit", "500")
    client, client_env = (NEW / "ashlar-load", "--volume", "v", "--state-dir", c.dir), dict(c.env)
    load = c.spawn("load", *client, "--rw", "randrw", "--qd", 4, "--size", "4MiB", "--verify", "--runtime", 3600,
                   "--ack-log", c.dir / "acks", "--json")

    def security(*args):
        return c.ashlar("security", *args, build=NEW)
    for name in c.nodes:
        c.restart(name, NEW)
    assert "ashlar system upgrade" in c.attempt("security", "enable", build=NEW).stderr
    c.ashlar("system", "upgrade", build=NEW)
    c.env["ASHLAR_CREDENTIALS"] = str(state["tb1"] / "credentials")
    first_ca = security("enable")["ca_fingerprint"]
    assert 'sds "sds1" is not enrolled' in c.attempt("security", "enforce", build=NEW).stderr

    # The old CLI still works, and a snapshot reaches a follower over TLS.
    c.make_leader("mdm1")
    c.control("stop", "mdm2")
    c.compact_log()
    c.start("mdm2")
    assert "anonymous requests" in str(security("status")["blockers"])
    c.ashlar("mdm", "transfer", "--to", "mdm2", build=NEW)

    give_token(c, [state[f"sds{n}"] for n in (1, 2, 3)], "--kind", "sds", "--adopt", "--uses", "3")
    give_token(c, [c.dir], "--kind", "sdc", "--name", "sdc1")
    wait_until("every node to enrol", 60,
               lambda: all("anonymous requests" in line for line in security("status")["blockers"]))
    assert security("enforce", "--force")["mode"] == "enforced"
    assert c.attempt("volume", "list").returncode == 1
    goes_on(load, 2)

    security("rotate", "--no-wait")
    c.control("kill", "mdm2")
    c.launch("mdm2", NEW)
    assert security("rotate")["ca_fingerprint"] != first_ca
    goes_on(load, 2)
    load.terminate()
    assert load.wait(60) == 0
    report = json.loads((c.dir / "load.out").read_text())
    print(report)
    assert (report["errors"], report["mismatches"]) == (0, 0) and report["ops"] > 100
    run(*client, "--check", c.dir / "acks", env=client_env)
