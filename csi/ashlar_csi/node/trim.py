# SPDX-License-Identifier: MIT
"""Returns the space of deleted files to the pool, by running fstrim on one mounted file system at a time."""
import contextlib
import logging
import subprocess
import threading
import time
from collections.abc import Iterator

from .. import metrics, mkfs
from . import mounts
from .records import Record, Records

FIRST_SECONDS = 300  # after staging, so that a volume whose pod moves every day is trimmed too
ROUND_SECONDS = 30
PATIENCE_SECONDS = 600  # after this, a file system that hangs no longer holds up the others
STOP_SECONDS = 10
MINIMUM = "1MiB"  # a smaller extent frees no chunk

log = logging.getLogger(__name__)


def writable_mount(record: Record, table: list[mounts.Mount]) -> mounts.Mount | None:
    """The staging mount: fstrim would keep a pod's mount busy. Records of release 0.4.0 name only the targets."""
    numbers = {mount.number for mount in table if mount.path in record.targets}
    return next((mount for mount in table if mount.fs_type in mkfs.COMMANDS and not mount.read_only
                 and not mount.stopped and mount.path not in record.targets
                 and (mount.path == record.staging if record.staging else mount.number in numbers)), None)


class Trimmer:
    def __init__(self, records: Records, interval_seconds: int) -> None:
        self._records, self._interval = records, interval_seconds
        self._mutex = threading.Lock()
        self._running: dict[str, subprocess.Popen[str]] = {}
        self._suspended: set[str] = set()
        self._seen: dict[str, float] = {}

    def start(self) -> None:
        if self._interval:
            threading.Thread(target=self._run, daemon=True).start()

    @contextlib.contextmanager
    def suspended(self, key: str) -> Iterator[None]:
        """For unmounting, which a running fstrim would prevent."""
        with self._mutex:
            self._suspended.add(key)
            process = self._running.pop(key, None)
        try:
            if process:
                process.kill()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(STOP_SECONDS)
            yield
        finally:
            with self._mutex:
                self._suspended.remove(key)

    def _run(self) -> None:
        while True:
            time.sleep(min(ROUND_SECONDS, self._interval))
            try:
                self._round()
            except Exception:
                log.exception("event=trimmer_failed")

    def _round(self) -> None:
        self._seen = {key: self._seen.get(key, time.monotonic()) for key in self._records.keys()}
        for key in filter(self._is_due, self._seen):
            if process := self._begin(key):
                finisher = threading.Thread(target=self._finish, args=(key, process), daemon=True)
                finisher.start()
                finisher.join(PATIENCE_SECONDS)

    def _is_due(self, key: str) -> bool:
        if (last := self._records.trimmed_at(key)) is not None:
            return abs(time.time() - last) >= self._interval  # the clock may have been set back
        return time.monotonic() - self._seen[key] >= min(FIRST_SECONDS, self._interval)

    def _begin(self, key: str) -> subprocess.Popen[str] | None:
        with self._mutex:
            if key in self._suspended or key in self._running:
                return None
            if not (mount := writable_mount(self._records.load_key(key), mounts.table())):
                return None
            self._running[key] = subprocess.Popen(
                ["fstrim", "--verbose", "--minimum", MINIMUM, mount.path], stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
            return self._running[key]

    def _finish(self, key: str, process: subprocess.Popen[str]) -> None:
        output = " ".join(process.communicate()[0].split())
        with self._mutex:
            if self._running.get(key) is not process:  # the volume is being unstaged
                return
            del self._running[key]
            self._records.note_trim(key)
        metrics.add("trims_total", result="failed" if process.returncode else "ok")
        log.log(logging.WARNING if process.returncode else logging.INFO, "event=trim status=%d output=%r",
                process.returncode, output)
