# SPDX-License-Identifier: MIT
"""The folder of a run: disks in memory, daemons, and how all of it goes away again, also what a killed run has left."""
import fcntl
import json
import os
import platform
import shutil
import signal
import subprocess
import sys

from lib.wait import poll

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
sys.path.insert(0, os.path.join(ROOT, "deploy"))

from devcluster_parts import process  # noqa: E402  pylint: disable=wrong-import-position

DEVCLUSTER = os.path.join(ROOT, "deploy", "devcluster")
MIB = 1 << 20


class Refused(Exception):
    """Something that the user can change; the message says what."""


def say(text):
    print(text, file=sys.stderr, flush=True)


def machine():
    with open("/proc/cpuinfo", encoding="utf-8") as f:
        names = [line.split(":", 1)[1].strip() for line in f if line.startswith("model name")]
    return {"processors": os.cpu_count(), "processor": names[0] if names else platform.machine(), "kernel": platform.release()}


def run(*argv, env=None, seconds=120):
    """What a command prints; Refused with its last words when it fails."""
    try:
        p = subprocess.run(argv, capture_output=True, text=True, env=env, timeout=seconds, check=False)
    except FileNotFoundError as e:
        raise Refused(f"the program '{argv[0]}' is missing") from e
    except subprocess.TimeoutExpired as e:
        raise Refused(f"{' '.join(argv[:4])} did not end within {seconds} s") from e
    if p.returncode:
        raise Refused(f"{' '.join(argv[:4])}: {(p.stderr.strip() or p.stdout.strip())[-600:]}")
    return p.stdout


def wait_for(what, seconds, test):
    if not poll(seconds, test, pause=0.1):
        raise Refused(f"gave up waiting {seconds} s for {what}")


class Place:
    """@dir must be on a file system in memory that has O_DIRECT, as /dev/shm on Linux 6.6 and later."""

    def __init__(self, directory):
        self.dir = os.path.abspath(directory)
        self.list = os.path.join(self.dir, "daemons.json")
        if os.path.isdir(self.dir) and os.listdir(self.dir) and not os.path.exists(self.list):
            raise Refused(f"{self.dir} has files of somebody else; name an empty folder with --dir")
        os.makedirs(self.dir, exist_ok=True)
        self.lock = os.open(self.dir, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(self.lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Refused(f"another run uses {self.dir}; wait for it, or name another folder with --dir") from None
        self.made = {}
        self.daemons = {}
        if os.path.exists(self.list):
            with open(self.list, encoding="utf-8") as f:
                self.daemons = json.load(f)
            self.clean()
        self.save()

    def save(self):
        with open(self.list, "w", encoding="utf-8") as f:
            json.dump(self.daemons, f)

    def once(self, name, make):
        """What make() returned when it was first asked for by that name."""
        if name not in self.made:
            self.made[name] = make()
        return self.made[name]

    def path(self, *names):
        return os.path.join(self.dir, *names)

    def disk(self, name, size, sparse=False):
        """A loop device with direct I/O over a file that is written in full, unless @sparse."""
        path = self.path(name + ".disk")
        try:
            with open(path, "wb") as f:
                f.truncate(size)
                for _ in range(0 if sparse else size // MIB):
                    f.write(bytes(MIB))
        except OSError as e:
            raise Refused(f"{path}: {e.strerror}; give a smaller --size, or fewer --volumes or --peer") from e
        return run("losetup", "--find", "--show", "--direct-io=on", path).strip()

    def start(self, name, *argv, env=None):
        """A daemon in the foreground of a process of its own; its log is NAME.out."""
        daemon = {"dir": self.dir, "log": self.path(name + ".out"), "pid": 0}
        process.launch(daemon, argv, ("env", *(f"{k}={v}" for k, v in (env or {}).items())))
        self.daemons[name] = daemon
        self.save()
        return daemon["pid"]

    def alive(self, name):
        daemon = self.daemons[name]
        if process.state_of(daemon) == "down":
            raise Refused(f"{name} has ended; its log ends with:\n{process.last_lines(daemon['log'])}")
        return True

    def signal(self, names, sig):
        for name in names:
            process.send(self.daemons[name], sig)

    def stop(self, name):
        process.stop(self.daemons.pop(name))
        self.save()

    def clean(self):
        """Ends all that runs here, and removes its files."""
        for cluster in os.listdir(self.dir):
            if os.path.exists(self.path(cluster, "cluster.json")):
                subprocess.run([DEVCLUSTER, "down", "--dir", self.path(cluster)], capture_output=True, check=False)
        self.signal(self.daemons, signal.SIGKILL)
        for daemon in self.daemons.values():
            process.wait_gone(daemon, 30)
        self.daemons = {}
        for name in os.listdir(self.dir):
            if name.endswith(".disk"):
                for line in run("losetup", "--noheadings", "--output", "NAME", "-j", self.path(name)).split():
                    subprocess.run(["losetup", "-d", line], check=False)
        for name in os.listdir(self.dir):
            path = self.path(name)
            if os.path.isdir(path) and not os.path.islink(path):
                shutil.rmtree(path)
            else:
                os.unlink(path)

    def end(self):
        self.clean()
        os.rmdir(self.dir)
        os.close(self.lock)
