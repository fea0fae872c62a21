# SPDX-License-Identifier: MIT
"""Disk images, and imports that can be held half-way."""
import contextlib
import random
import subprocess

from lib.snapshots import MIB

SMALL = ("--sds", "2", "--pgs", "16", "--device-size", "256MiB")


def qemu_img(*args):
    subprocess.run(["qemu-img", *map(str, args)], check=True, timeout=120, stdout=subprocess.DEVNULL)


def sparse_disk(path, size=8 * MIB, seed=0):
    """Has holes, written zeros, and unaligned data in four chunks, the last included. Returns its contents."""
    rng = random.Random(seed)
    with open(path, "wb") as file:
        for offset, data in ((512, rng.randbytes(MIB + 700)), (2 * MIB, bytes(2 * MIB)),
                             (5 * MIB + 4095, rng.randbytes(2)), (size - 100, rng.randbytes(100))):
            file.seek(offset)
            file.write(data)
    return path.read_bytes()


def piped(c, data, *args):
    return subprocess.run(["ashlar", *map(str, args)], env=c.env, input=data, capture_output=True, timeout=120,
                          check=False)


@contextlib.contextmanager
def half_imported(c, name, data, *options):
    """Yields the process, which has opened its target, and a function that lets it finish."""
    def finish():
        errors = running.communicate(data[len(data) // 2:], 120)[1]
        return running.returncode, errors.decode()
    with subprocess.Popen(["ashlar", "volume", "import", name, "-", "--size", str(len(data)), *options], env=c.env,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as running:
        try:
            running.stdin.write(data[:len(data) // 2])  # more than the pipe holds
            running.stdin.flush()
            yield running, finish
        finally:
            running.kill()


def leftovers(c):
    return c.ashlar("volume", "list", "--names")["volumes"] + c.ashlar("snapshot", "transfers")["transfers"]
