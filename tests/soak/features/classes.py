# SPDX-License-Identifier: MIT
"""A class reaches its volume's mapping during any fault, and the pool's guarantee budget is exact."""
from engine import Soak, action, setup

CLASS, VOLUME, BUDGET = "gold", "class-volume", 100


@setup
def create_class(soak: Soak) -> None:
    soak.ashlar("class", "create", CLASS, "--min-iops", str(BUDGET), "--weight", "3")
    soak.ashlar("pool", "set", "pool1", "--guarantee-iops", str(BUDGET))


@action(1)
def exhaust_the_budget(soak: Soak) -> None:
    limit = soak.rng.randrange(BUDGET, 10_000)
    soak.ashlar("volume", "create", VOLUME, "--pool", "pool1", "--size", "1MiB", "--class", CLASS)
    soak.ashlar("volume", "map", VOLUME, "sdc1")
    soak.ashlar("class", "set", CLASS, "--iops-limit", str(limit))
    mapping = soak.query("mapping", "show", VOLUME, "sdc1")
    soak.expect((mapping["iops_limit"], mapping["min_iops"]) == (limit, BUDGET), "state",
                f"the mapping should have {BUDGET} to {limit} IOPS: {mapping}")
    soak.must_refuse("cannot guarantee", "class", "set", CLASS, "--min-iops", str(BUDGET + 1), "--iops-limit", "0")
    soak.ashlar("volume", "unmap", VOLUME, "sdc1")
    soak.ashlar("volume", "delete", VOLUME, "--purge")
