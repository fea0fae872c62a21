# SPDX-License-Identifier: MIT
"""A user can log in during any fault, and a logout is final."""
import shutil

from engine import Refused, Violation, action, check, setup

USER, PASSWORD = "alice", "a soak password"


@setup
def create_user(soak):
    soak.ashlar("user", "create", USER, "--role", "Monitor", stdin=PASSWORD)
    soak.state["logged out"] = []


def session(soak, path):
    return {"ASHLAR_CREDENTIALS": str(path), "XDG_CONFIG_HOME": str(soak.dir)}


def fingerprint(soak):
    return soak.query("security", "status")["ca_fingerprint"]


@action(1.5)
def log_in_and_out(soak):
    """Only the end of a CA rotation may interrupt this."""
    path, ca = soak.dir / "session", fingerprint(soak)
    copy = soak.dir / soak.model.new_name("session")
    path.unlink(missing_ok=True)
    try:
        soak.ashlar("login", USER, "--ca-fingerprint", ca, stdin=PASSWORD, env=session(soak, path))
        soak.ashlar("volume", "list", env=session(soak, path))
        shutil.copy(path, copy)
        soak.ashlar("logout", env=session(soak, path))
    except Violation as violation:
        if fingerprint(soak) == ca:
            raise
        raise Refused(f"the CA changed: {violation}") from None
    soak.state["logged out"] = [*soak.state["logged out"][-2:], copy]


@action(0.5)
@check
def logouts_hold(soak):
    for path in soak.state["logged out"]:
        done = soak.attempt("volume", "list", "--timeout", "1", env=session(soak, path))
        soak.expect(done.returncode in (1, 3), "refusal", f"the session in {path} works after its logout")
