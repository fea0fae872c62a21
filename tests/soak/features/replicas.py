# SPDX-License-Identifier: MIT
"""Gives the pool three replicas for a while. It then has less capacity, so the fault shares the name "drain"."""
from engine import action


def is_settled(soak):
    pool = soak.query("pool", "show", "pool1")
    held = sum(device["copies"] or 0 for device in soak.query("device", "list")["devices"])
    return held == pool["replicas"] * pool["pgs"] and not pool["building_pgs"]


@action(0.5, when=lambda soak: not {"drain", "full", "sds"} & soak.faults.keys(), fault=True)
def three_replicas(soak):
    def end():
        soak.ashlar("pool", "set", "pool1", "--replicas", "2")
        soak.end("sds")
        soak.wait("the third replicas to be dropped", lambda: is_settled(soak))
    soak.wait_in_sync()
    soak.begin("drain", end)
    soak.ashlar("pool", "set", "pool1", "--replicas", "3", refusals={"drain": "would be usable"})
