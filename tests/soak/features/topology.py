# SPDX-License-Identifier: MIT
"""Device replacement (the fault "drain"), so that other actions meet a rebalance, SDS maintenance, and policies."""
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


@action(0.5, when=lambda soak: not {"drain", "full", "sds"} & soak.faults.keys(), fault=True)
def maintain_sds(soak):
    soak.wait_in_sync()
    name = soak.rng.choice(soak.daemons("sds"))

    def end():
        soak.start(name)
        soak.wait(f"{name} to return", lambda: soak.query("sds", "show", name)["state"] != "down")
        soak.ashlar("sds", "exit-maintenance", name)
    soak.ashlar("sds", "enter-maintenance", name, "--wait", *soak.rng.choice(([], ["--protected"])))
    soak.down.add(name)
    soak.cluster.control("stop", name)
    soak.begin("sds", end, reported=("SDS_MAINTENANCE",))


@action(0.5)
def change_policy(soak):
    """The bound of 1 ms is often exceeded, so the minimum rate has to finish the copying."""
    policy = soak.rng.choice(["unlimited", "limit-concurrent,concurrent=4", "share", "share,percent=40",
                              *(f"latency-target,max-p99={ms}ms,min-bandwidth=16MiB" for ms in (1, 100))])
    soak.ashlar("pool", f"set-{soak.rng.choice(('rebuild', 'rebalance'))}-policy", "pool1", "--policy", policy)
