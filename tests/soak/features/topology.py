# SPDX-License-Identifier: MIT
"""Drains a device and adds it again, so that other actions meet a rebalance. The fault is named "drain"."""
from engine import action


def devices(soak):
    return sorted(soak.query("device", "list")["devices"], key=lambda device: device["sds"])


@action(0.5, when=lambda soak: not {"drain", "full", "sds"} & soak.faults.keys(), fault=True)
def replace_device(soak):
    soak.wait_in_sync()
    device = soak.rng.choice(devices(soak))

    def end():
        soak.end("sds")
        soak.wait(f"{device['name']} to be drained", lambda: device["sds"] not in [d["sds"] for d in devices(soak)])
        soak.ashlar("device", "add", "--sds", device["sds"], "--pool", "pool1", "--path", device["path"], "--force")
    soak.ashlar("device", "remove", device["name"])
    soak.begin("drain", end)
