# SPDX-License-Identifier: MIT
"""A snapshot policy runs throughout. After any fault it must take snapshots again, and expire the old ones."""
from engine import action, check, cleanup

NAME = "scheduled"  # of the policy and its volume
KEEP = 2


def snapshots(soak):
    return soak.query("snapshot", "list", NAME, "--names")["snapshots"]


@action(5, when=lambda soak: NAME not in soak.state)
def start(soak):
    soak.model.private.add(f"{NAME}*")
    soak.ashlar("volume", "create", NAME, "--size", "1MiB")
    soak.ashlar("snapshot-policy", "create", NAME, "--every", "2s", "--keep", KEEP)
    soak.ashlar("snapshot-policy", "add-volume", NAME, NAME)
    soak.state[NAME] = True


@check
def policy_runs(soak):
    if NAME in soak.state:
        before = set(snapshots(soak))
        soak.wait("the policy's next snapshot", lambda: set(snapshots(soak)) - before)
        soak.wait("the policy's old snapshots to expire", lambda: len(snapshots(soak)) <= KEEP, "space")


@cleanup
def stop(soak):
    if soak.state.pop(NAME, False):
        soak.ashlar("snapshot-policy", "remove-volume", NAME, NAME)
        soak.ashlar("snapshot-policy", "delete", NAME)
        soak.ashlar("volume", "delete", NAME, "--mode", "whole-vtree", "--purge")
        soak.model.private.remove(f"{NAME}*")
