# SPDX-License-Identifier: MIT
"""Gives each SDS a second address that loses packets (the fault "path"), so that other actions meet demotions."""
import contextlib
import os
import shutil

from engine import Soak, action
from lib import links


def lossy_ip(soak: Soak) -> str:
    """Unique to the cluster, so the packet filter affects no other."""
    return "127.77.{}.{}".format(*divmod(soak.cluster.data()["base_port"], 256))


def owners(soak: Soak) -> set[str]:
    """An MDM restore may have removed the address, or brought it back."""
    return {row["sds"] for row in soak.query("sds-address", "list")["addresses"]
            if row["address"].startswith(f"{lossy_ip(soak)}:")}


def set_owners(soak: Soak, wanted: set[str]) -> None:
    for name in sorted(owners(soak) ^ wanted):
        soak.ashlar("sds-address", "add" if name in wanted else "remove", "--sds", name, "--address", lossy_ip(soak),
                    took_effect=lambda name=name: (name in owners(soak)) == (name in wanted))


def lose_packets(soak: Soak) -> None:
    def end() -> None:
        demoted = [path for path in soak.query("path", "list")["paths"] if path["state"] == "demoted"]
        soak.log(f"  {len(demoted)} paths are demoted")
        soak.expect(all(path["address"].startswith(f"{lossy_ip(soak)}:") for path in demoted), "state",
                    f"a healthy path is demoted: {demoted}")
        undo.close()
        set_owners(soak, set())
        soak.wait("the warning to end", lambda: not soak.reasons("PATH_DEMOTED"), "state")

    set_owners(soak, set(soak.daemons("sds")))
    undo = contextlib.ExitStack()
    undo.enter_context(links.dropping(f"ip daddr {lossy_ip(soak)}", 2))
    soak.begin("path", end, steps=(40, 100))


if os.geteuid() == 0 and shutil.which("nft"):
    action(0.2, when=lambda soak: "path" not in soak.faults, fault=True)(lose_packets)
