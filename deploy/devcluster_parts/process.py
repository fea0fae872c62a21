# SPDX-License-Identifier: MIT
"""Start, find and end the daemons of a dev cluster. A pid is only ever signalled if it still is
the process that was started: its start time is kept next to it."""
import contextlib
import ctypes
import errno
import os
import select
import signal
import subprocess

SYS_PIDFD_OPEN = 434  # on every architecture


def pidfd_open(pid: int) -> int:
    """A Python that was built against old kernel headers has no os.pidfd_open."""
    fd = ctypes.CDLL(None, use_errno=True).syscall(SYS_PIDFD_OPEN, pid, 0)
    if fd < 0:
        # Recent kernels return ENOENT for a process that is being reaped.
        error = errno.ESRCH if ctypes.get_errno() == errno.ENOENT else ctypes.get_errno()
        raise OSError(error, os.strerror(error))
    return fd


def look(pid):
    """(state letter, clock ticks after boot at which it started) of a process; (None, None) when there is none."""
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as f:
            fields = f.read().rsplit(")", 1)[1].split()
    except (FileNotFoundError, ProcessLookupError, IndexError):
        return None, None
    return (None, None) if fields[0] in "ZX" else (fields[0], int(fields[19]))


def state_of(node):
    """'up', 'paused' or 'down'. It may end at any moment: one look has to tell all."""
    state, started = look(node["pid"]) if node.get("pid") else (None, None)
    if state is None or started != node.get("started"):
        return "down"
    return "paused" if state == "T" else "up"


def launch(node, argv, prefix=(), **env):
    """Starts the daemon detached from this terminal; its log is appended to."""
    os.makedirs(node["dir"], exist_ok=True)
    with open(node["log"], "ab") as log, open(os.devnull, "rb") as null:
        p = subprocess.Popen([*prefix, *argv], stdin=null, stdout=log, stderr=log, start_new_session=True,
                             env=os.environ | env)
    node["pid"] = p.pid
    node["started"] = look(p.pid)[1]
    return p


def prioritize(node, nice):
    """What Nice= does under systemd; it needs root. A detached process is scheduled as its own autogroup."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, node["pid"], nice)
        with open(f"/proc/{node['pid']}/autogroup", "w", encoding="ascii") as f:
            f.write(str(nice))


def send(node, sig):
    """False when it is down, also when it ended just now."""
    if state_of(node) == "down":
        return False
    try:
        os.kill(node["pid"], sig)
    except ProcessLookupError:
        return False
    return True


def wait_gone(node, seconds):
    """True once the process has ended, False after that long."""
    try:
        fd = pidfd_open(node["pid"])
    except ProcessLookupError:
        return True
    try:
        # Readable means ended. A pid that somebody else has by now is not waited for.
        gone = state_of(node) == "down" or bool(select.select([fd], [], [], seconds)[0])
    finally:
        os.close(fd)
    try:  # a child of this very command has to be reaped
        os.waitpid(node["pid"], os.WNOHANG)
    except ChildProcessError:
        pass
    return gone


def pause(nodes, seconds):
    """Waits that long, less if one of the processes ends."""
    fds = []
    try:
        for node in nodes:
            if state_of(node) != "down":
                fds.append(pidfd_open(node["pid"]))
        select.select(fds, [], [], seconds)
    except ProcessLookupError:
        pass
    finally:
        for fd in fds:
            os.close(fd)


def stop(node, seconds=15):
    """Gracefully, then not."""
    send(node, signal.SIGCONT)
    if not send(node, signal.SIGTERM):
        return
    if not wait_gone(node, seconds):
        send(node, signal.SIGKILL)
        wait_gone(node, 5)


def last_lines(path, count=8):
    try:
        with open(path, encoding="utf-8", errors="replace") as f:
            return "".join(f.readlines()[-count:])
    except FileNotFoundError:
        return ""
