# SPDX-License-Identifier: MIT
"""Holds on servers, and device replacements that the MDM runs while other actions go on."""
import os
import re

from engine import Refused, Soak, action, check
from lib.machines import new_disk

NEEDED = "damaged|is needed|may hold needed shards"  # earlier actions may have left that


def newest(soak: Soak) -> dict:
    return soak.query("operation", "list")["operations"][-1]


@action(0.5, when=lambda soak: not soak.faults and soak.model.volumes, fault=True)
def hold_server(soak: Soak) -> None:
    soak.wait_in_sync()
    held, other = soak.rng.sample(["host1", "host2", "host3"], 2)
    soak.log(f"  ashlar server can-stop {held} --hold 1h")
    done = soak.attempt("server", "can-stop", held, "--hold", "1h")
    if done.returncode == 1 and re.search(f"{NEEDED}|no other target node|only current replica", done.stderr):
        raise Refused(done.stderr.strip())
    soak.result(done)
    soak.must_refuse("cannot stop", "server", "can-stop", other)
    soak.ashlar("server", "release", held)


def replace(soak: Soak, name: str, path: str) -> None:
    soak.ashlar("device", "replace", name, "--path", path, "--force")


def wait_replaced(soak: Soak) -> None:
    soak.wait("the replacement", lambda: newest(soak)["state"] != "running")
    soak.expect(newest(soak)["state"] == "succeeded", "state", f"the replacement has not succeeded: {newest(soak)}")


@action(0.4, when=lambda soak: not soak.faults, fault=True)
def replace_disk(soak: Soak) -> None:
    """And back, because other actions know the disks by their paths."""
    soak.wait_in_sync()
    old = soak.rng.choice(soak.query("device", "list")["devices"])
    spare = new_disk(soak.cluster, f"{old['sds']}/spare.img", os.path.getsize(old["path"]))

    def end() -> None:
        soak.end("sds", "mdm", "full")
        wait_replaced(soak)
        soak.wait_in_sync()
        replace(soak, f"id:{newest(soak)['new_device_id']}", old["path"])
        wait_replaced(soak)
        os.unlink(spare)
    replace(soak, old["name"], spare)
    soak.begin("drain", end)


@check
def no_server_is_held_or_down(soak: Soak) -> None:
    def odd() -> list[str]:
        return [each["name"] for each in soak.query("server", "list")["servers"]
                if each["held"] or each["state"] != "up"]
    soak.wait_equal("servers that are held or not up", odd, [], "state")
