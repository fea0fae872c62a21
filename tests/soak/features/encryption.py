# SPDX-License-Identifier: MIT
"""Changes the policy for encryption in transit. Every sender can encrypt, so none may be refused or use plaintext."""
from typing import Any

from engine import Soak, action, check, setup


def status(soak: Soak) -> Any:
    return soak.query("security", "status")["encryption"]


@setup
def start(soak: Soak) -> None:
    soak.state["encryption"] = "off"


@action(3, meets=("sds", "mdm", "sdt"))
def change_policy(soak: Soak) -> None:
    """The MDM cannot vouch for an offline client that has not opened its volumes. A fault can make one at any time."""
    policy = soak.rng.choice([each for each in ("off", "preferred", "required", "required")
                              if each != soak.state["encryption"]])
    obstacles = {sender["name"]: sender["obstacle"] for sender in status(soak)["senders"] if sender["obstacle"]}
    soak.expect(set(obstacles.values()) <= {"unknown"}, "state", f"senders cannot encrypt: {obstacles}")
    soak.ashlar("security", "encrypt", policy, *(["--force"] if obstacles or soak.faults else []))
    soak.state["encryption"] = policy


@check
def connections_follow_the_policy(soak: Soak) -> None:
    policy = soak.state["encryption"]
    absent = ("encrypted_connections" if policy == "off" else "plaintext_connections", "refused_connections",
              "damaged_records")
    expected = {"policy": policy, "pending": [], **dict.fromkeys(absent, 0)}
    soak.wait_equal("encryption", lambda: {key: value for key, value in status(soak).items() if key in expected},
                    expected, "state")
