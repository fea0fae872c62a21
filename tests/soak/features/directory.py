# SPDX-License-Identifier: MIT
"""A directory's users can log in during any fault, and lose their sessions when the directory removes them."""
from engine import Refused, Violation, action, setup
from features.logins import fingerprint, session
from lib.access import PASSWORD
from lib.directory import Slapd, group_dn, user_dn


@setup
def add_directory(soak):
    """Before any backup, so that it survives every restore."""
    server = soak.state["directory"] = Slapd(soak.dir / "slapd")
    soak.servers.callback(server.close)
    server.add_group("staff")
    server.register(soak.cluster, "corp")
    soak.ashlar("directory", "grant", "corp", "--group", group_dn("staff"), "--role", "Monitor")


@action(0.7)
def come_and_go(soak):
    """Only the end of a CA rotation may interrupt the login."""
    server, name, ca = soak.state["directory"], soak.model.new_name("user"), fingerprint(soak)
    env = session(soak, soak.dir / f"{name}.session")
    server.add_user(name, "staff")
    try:
        soak.ashlar("login", f"{name}@corp", "--ca-fingerprint", ca, stdin=PASSWORD, env=env)
        soak.ashlar("volume", "list", env=env)
    except Violation as violation:
        if fingerprint(soak) == ca:
            raise
        raise Refused(f"the CA changed: {violation}") from None
    server.change(user_dn(name), "delete")
    soak.ashlar("directory", "set", "corp", "--recheck", "5m")  # any change starts a recheck
    soak.wait("the removal", lambda: f"{name}@corp" not in str(soak.query("user", "list")), "state")
    done = soak.attempt("volume", "list", "--timeout", "1", env=env)
    soak.expect(done.returncode in (1, 3), "refusal", f"the session of {name} works after the user's removal")
