# SPDX-License-Identifier: MIT
"""A hypervisor joins, is replaced by another machine, and is removed."""
from engine import Soak, action
from lib.access import Connection
from lib.client_agents import Client, enrolled, set_up


def are_attached(soak: Soak, name: str) -> bool:
    """The removal of an SDC revokes only credentials that the leader has attached to it."""
    status = Connection(soak.cluster, soak.cluster.env["ASHLAR_CREDENTIALS"]).call(security_status={}).security
    return {name, f"{name}-exports"} <= {each.name for each in status.credentials if each.attached and not each.revoked}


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
    soak.wait("the attachment of its credentials", lambda: are_attached(soak, name))
    soak.ashlar("server", "forget", name)
    for sdc in name, f"{name}-exports":
        soak.ashlar("sdc", "remove", sdc)
    soak.wait("the revocation of its SDCs", lambda: not enrolled(soak.cluster, name))
