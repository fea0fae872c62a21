# SPDX-License-Identifier: MIT
"""Begins a cluster shutdown and stops an SDS. Its replicas must stay in sync until the shutdown ends."""
from engine import action


@action(0.3, when=lambda soak: not soak.faults, fault=True)
def abandon_shutdown(soak):
    soak.wait_in_sync()
    name = soak.rng.choice(soak.daemons("sds"))
    soak.ashlar("system", "shutdown")
    soak.cluster.control("stop", name)
    soak.wait(f"status to name {name}", lambda: soak.reasons("SDS_STOPPED"))
    assert soak.query("sds", "show", name)["state"] != "down"
    if soak.rng.random() < 0.5:
        soak.ashlar("system", "shutdown", "--cancel")
    soak.start(name)
    soak.wait("the shutdown to end", lambda: not soak.reasons("SHUTDOWN_PENDING"))
    soak.wait("every SDS to be up", lambda: all(s["state"] != "down" for s in soak.query("sds", "list")["sds"]))
    soak.wait_in_sync()
