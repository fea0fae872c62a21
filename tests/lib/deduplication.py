# SPDX-License-Identifier: MIT
"""Families of similar volumes, and deduplications that can be held at a step."""
import contextlib
import fcntl
import os
import random
import subprocess

from lib.images import piped
from lib.wait import wait_until

BLOCK = 4096
STEPS = ("sampling", "comparing", "verifying", "deduplicated")


def altered(data, percent, seed=0):
    """Has new contents in that share of its blocks, scattered."""
    rng, copy, blocks = random.Random(f"altered {seed}"), bytearray(data), len(data) // BLOCK
    for block in rng.sample(range(blocks), blocks * percent // 100):
        copy[block * BLOCK:(block + 1) * BLOCK] = rng.randbytes(BLOCK)
    return bytes(copy)


def load(c, volumes, *options):
    for name, data in volumes.items():
        done = piped(c, data, "volume", "import", name, "-", "--size", len(data), "--format", "raw", *options)
        assert done.returncode == 0, done.stderr
    return volumes


def exported(c, name):
    done = piped(c, b"", "volume", "export", name, "-")
    assert done.returncode == 0, done.stderr
    return done.stdout


def assert_exports(c, volumes):
    assert [name for name, data in volumes.items() if exported(c, name) != data] == []


def deduplicate(c, *args, field="state"):
    return {row["volume"]: row[field] for row in c.ashlar("volume", "deduplicate", *args, timeout=900)["volumes"]}


def read_until(running, text):
    lines = [""]
    while text not in lines[-1]:
        lines.append(running.stderr.readline().decode())
        assert lines[-1], lines


@contextlib.contextmanager
def deduplicating(c, step, *args):
    """Yields the process once it has announced the step."""
    with subprocess.Popen(["ashlar", "volume", "deduplicate", *args], env=c.env, bufsize=0, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as running:
        try:
            read_until(running, step)
            yield running
        finally:
            running.kill()


def ended(running):
    errors = running.communicate(timeout=180)[1]
    return running.returncode, errors.decode()


def held_before(c, step, volume, base):
    """The command's standard error is full when it announces the step. Yields it, and a function that lets it end."""
    steps = [(base, "sampling"), *((volume, each) for each in STEPS)]
    return held_after(c, steps[:steps.index((volume, step))], volume, "--like", base)


@contextlib.contextmanager
def held_after(c, steps, *args):
    """The same for the announcement that follows these pairs of a volume and a step."""
    earlier = "".join(f'volume "{name}": {each}\n' for name, each in steps)
    reader, writer = os.pipe()
    room = fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 1)
    os.write(writer, b" " * (room - len(earlier)))

    def is_held():
        assert running.poll() is None, errors.read().strip()
        with open(f"/proc/{running.pid}/syscall", encoding="ascii") as call:
            return call.read().split()[1:2] == ["0x2"]  # blocked on that descriptor

    def finish():
        text = errors.read().strip()
        return running.wait(), text
    with open(reader, encoding="utf-8") as errors, \
            subprocess.Popen(["ashlar", "volume", "deduplicate", *args], env=c.env,
                             stdout=subprocess.DEVNULL, stderr=writer) as running:
        os.close(writer)
        try:
            wait_until(f"the step after {steps[-1]}", 120, is_held)
            yield running, finish
        finally:
            running.kill()
