# SPDX-License-Identifier: MIT
"""A hypervisor joins, is replaced by another machine, and is removed."""
from engine import Soak, action
from lib.client_agents import Client, enrolled, set_up


@action(0.3, when=lambda soak: soak.faults.keys() <= {"path", "full"})
def come_and_go(soak: Soak) -> None:
    """The stand-in neither follows a new leader nor renews its credentials."""
    soak.wait_equal("the rotation", lambda: soak.query("security", "status")["pending"] or None, None, "hang")
    name = f"hv{soak.steps}"
    for options in (), ("--name", name):
        client = Client(soak.cluster, name, *options)
        soak.expect(not client.refusal, "refusal", f"{name} cannot join: {client.refusal}")
        soak.expect(not client.secret_for("ROLE_SDS"), "state", f"{name} got the token of an SDS")
        soak.expect(not enrolled(soak.cluster, name), "state", f"the former {name} keeps its credentials")
        set_up(client, name, "ROLE_SDC", "ROLE_EXPORT_AUTH")
    soak.ashlar("server", "forget", name)
    for sdc in name, f"{name}-exports":
        soak.ashlar("sdc", "remove", sdc)
    soak.wait("the revocation of its SDCs", lambda: not enrolled(soak.cluster, name))
