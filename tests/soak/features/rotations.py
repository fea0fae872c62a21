# SPDX-License-Identifier: MIT
"""Rotates the CA and the data-path secrets. No running node, client or login may be locked out."""
from engine import action, check


def security(soak):
    return soak.query("security", "status")


@action(1, fault=True)
def rotate(soak):
    """It continues in the background, for as long as a daemon is down."""
    soak.ashlar("security", "rotate", "--no-wait")


@check
def rotation_completes(soak):
    soak.wait_equal("the rotation's pending steps", lambda: security(soak)["pending"] or None, None, "hang")
