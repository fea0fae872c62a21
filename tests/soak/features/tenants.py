# SPDX-License-Identifier: MIT
"""A tenant's quota is exact during any fault, and its usage returns to zero."""
from engine import Soak, action, setup

TENANT, VOLUME = "shop", "tenant-volume"


@setup
def create_tenant(soak: Soak) -> None:
    soak.ashlar("tenant", "create", TENANT)
    soak.ashlar("tenant", "quota", TENANT, "--pool", "pool1", "--provisioned", "2MiB")


def expect_usage(soak: Soak, mib: int) -> None:
    quota, = soak.query("tenant", "show", TENANT)["quotas"]
    soak.expect(quota["provisioned_bytes"] == mib << 20, "state", f"the tenant should have {mib} MiB: {quota}")


@action(1)
def exhaust_the_quota(soak: Soak) -> None:
    expect_usage(soak, 0)
    soak.ashlar("volume", "create", VOLUME, "--size", "2MiB", "--tenant", TENANT)
    expect_usage(soak, 2)
    soak.must_refuse("would exceed the quota", "volume", "create", f"{VOLUME}2", "--size", "1MiB", "--tenant", TENANT)
    if soak.rng.random() < 0.5:
        soak.ashlar("tenant", "release", "--volume", VOLUME)
    soak.ashlar("volume", "delete", VOLUME, "--purge")
