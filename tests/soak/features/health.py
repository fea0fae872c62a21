# SPDX-License-Identifier: MIT
"""Status must report every active fault and no other, and the commands that messages advise must work."""
import re
import shlex

from engine import action, check, cleanup, setup, watch

READ_ONLY = re.compile(r"status|\S+ (list\S*|show|status|merges|daemons)\b.*")
# Advice that changes the cluster but not the model. Actions follow the rest themselves, where they can undo it.
HARMLESS = re.compile(r"scrub start .*|target resume-node .*|replication (sync|verify) .*")
REMEDY = re.compile(r"pool set .*--pgs \d+.*|cache remove --sds \S+ --id \d+ --wait|replication pause \S+ --discard")
METAVARIABLE = re.compile(r"\b[A-Z]{2,}\b|\.\.\.")


@setup
def start(soak):
    soak.state["advised"] = set()


def back_up(soak):
    path = soak.state["backup"] = soak.dir / "main.mdm"
    path.unlink(missing_ok=True)
    soak.ashlar("mdm", "backup", path, took_effect=path.exists)
    soak.state["backup is usable"] = True


def status(soak):
    report = soak.query("status")
    soak.messages += report["reasons"]
    soak.expect(report["health"] != "ok" or report["degraded_pgs"] == report["failed_pgs"] == 0, "state",
                f"health is ok with degraded or unavailable PGs: {report}")
    return report


@action(4, when=lambda soak: soak.faults, fault=True)
def faults_are_reported(soak):
    def is_reported(name, fault):
        report = status(soak)
        codes = {reason["code"] for reason in report["reason_details"]}
        return codes & set(fault.reported) and (name not in ("sds", "mdm") or report["health"] != "ok"
                                                or "SDS_MAINTENANCE" in codes)
    for name, fault in soak.faults.items():
        if fault.reported:
            soak.wait(f"status to report {' or '.join(fault.reported)}", lambda: is_reported(name, fault), "state")


@check
def health_returns(soak):
    soak.wait_equal("health", lambda: status(soak)["health"], "ok", "state")


def try_spare(soak, words):
    """The advised spare must be accepted and end the warning. The actions need the former one."""
    before = {pool["name"]: pool["spare_percent"] for pool in soak.query("pool", "list")["pools"]}
    name = next(word for word in words if word in before)
    soak.ashlar(*words)
    soak.wait("the advice to end", lambda: shlex.join(words) not in str(soak.reasons("SPARE_LOW")), "state")
    soak.ashlar("pool", "set", name, "--spare", f"{before[name]}%")


def try_remedy(soak, command):
    """Unless an action has removed the cause, or a daemon that the remedy needs is down. Then it may come again."""
    def is_advised():
        return f"`ashlar {command}`" in str(soak.query("status")["reasons"])
    if {"sds", "mdm"} & soak.faults.keys() or not is_advised():
        soak.state["advised"].remove(command)
        return
    words = shlex.split(command)
    soak.ashlar(*words)
    if "--pgs" not in words:  # a paused migration may hold up the growth
        soak.wait("the advice to end", lambda: not is_advised(), "state")
    if words[:2] == ["replication", "pause"]:
        soak.ashlar("replication", "resume", words[2])


def try_grace(soak):
    """The advice leaves the value open. A short grace period must end the wait that a long one has begun."""
    pools = soak.query("pool", "list")["pools"]
    for seconds in (3600, 1):
        for pool in pools:
            soak.ashlar("pool", "set", pool["name"], "--rebuild-grace", seconds)
    soak.wait("the grace period to end", lambda: not soak.reasons("REBUILD_DELAYED"), "state")
    for pool in pools:
        soak.ashlar("pool", "set", pool["name"], "--rebuild-grace", pool["rebuild_grace_seconds"])


@watch
def follow_advice(soak):
    """Runs each advised command once. One that is only named, or has placeholders, must at least exist."""
    while soak.messages:
        for command in re.findall(r"`ashlar ([^`]+)`", soak.messages.pop()):
            if command in soak.state["advised"]:
                continue
            soak.state["advised"].add(command)
            words = shlex.split(command)
            if words[:2] == ["mdm", "backup"]:
                back_up(soak)
            elif words[:2] == ["pool", "set"] and "--spare" in words[:-1]:
                try_spare(soak, words)
            elif REMEDY.fullmatch(command):
                try_remedy(soak, command)
            elif command == "pool set --rebuild-grace":
                try_grace(soak)
            elif (READ_ONLY.fullmatch(command) or HARMLESS.fullmatch(command)) and not METAVARIABLE.search(command):
                soak.ashlar(*words)
            else:
                done = soak.cluster.run(*words[:2], "--help")
                soak.expect(done.returncode == 0, "refusal", f"`ashlar {command}` is advised: {done.stderr}")
                if words[2:] != ["--help"]:
                    soak.notes.add(f"advice that was not run: ashlar {command}")


@cleanup
def renew_backup(soak):
    """The checkpoint has finished the CA rotation."""
    if "backup" in soak.state:
        back_up(soak)
