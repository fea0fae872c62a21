# SPDX-License-Identifier: MIT
"""Wrong wall clocks for daemons, through libfaketime. The host's clock is never set."""
import contextlib
import functools
import glob
import os
import pathlib
import subprocess
from unittest import mock

DAY = 86400
YEAR = 365 * DAY


def library():
    path, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    return path


@functools.cache
def shared_memory():
    """The names of libfaketime's shared memory, and the process that keeps it until this one exits.

    Otherwise the first process with the library owns it, and removes it on exit. A daemon that starts
    just as that launcher exits then maps an empty file, and dies of SIGBUS.
    """
    # A killed process with the same pid may have left its files.
    script = 'rm -f /dev/shm/{sem.faketime_sem,faketime_shm}_$$; LD_PRELOAD=$0 exec bash -c "$1"'
    keeper = subprocess.Popen(["bash", "-c", script, library(), 'echo "$FAKETIME_SHARED"; read -r'],
                              env={"PATH": os.environ["PATH"]}, text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    names = keeper.stdout.readline().strip()
    assert names, "libfaketime has created no shared memory"
    return names, keeper


class FakeClock:
    """A wall clock for the processes started within `active()`. `set()` steps it while they run."""

    def __init__(self, path, offset_s=0):
        self.path = pathlib.Path(path)
        self.set(offset_s)

    def set(self, offset_s):
        staged = self.path.with_suffix(".new")
        staged.write_text(f"{offset_s:+}\n")
        staged.replace(self.path)

    @contextlib.contextmanager
    def active(self, monotonic=False):
        """With `monotonic`, a step also moves the monotonic clock, and takes effect at once."""
        env = {"LD_PRELOAD": f"{os.environ.get('LD_PRELOAD', '')} {library()}".strip(),
               "FAKETIME_TIMESTAMP_FILE": str(self.path), "FAKETIME_CACHE_DURATION": "1",
               "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1", "FAKETIME_SHARED": shared_memory()[0],
               "ASAN_OPTIONS": f"{os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"}
        if monotonic:
            env |= {"FAKETIME_DONT_FAKE_MONOTONIC": "0", "FAKETIME_NO_CACHE": "1"}
        with mock.patch.dict(os.environ, env):
            yield env


def restart_with_clock(cluster, *names, offset_s=0):
    """Restarts daemons of a dev cluster under one FakeClock. They notice a step within two seconds."""
    clock = FakeClock(pathlib.Path(cluster.logs, f"clock-{names[0]}"), offset_s)
    cluster.control("stop", *names)
    with clock.active():
        cluster.control("start", *names)
    return clock
