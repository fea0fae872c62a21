# SPDX-License-Identifier: MIT
"""Changes the cluster's traffic classes, which also apply to open connections."""
from engine import Soak, action


@action(0.2)
def change(soak: Soak) -> None:
    wanted = soak.rng.choice((0, 106)), soak.rng.choice((0, 18, 46))
    soak.ashlar("system", "set-network", "--rdma-traffic-class", wanted[0], "--tcp-dscp", wanted[1])
    shown = soak.query("system", "show")
    soak.expect((shown["rdma_traffic_class"], shown["tcp_dscp"]) == wanted, "state", f"the system is {shown}")
