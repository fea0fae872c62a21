# SPDX-License-Identifier: MIT
"""Stops the background jobs of a cluster's SDSs, and admits their steps by number. See sds/shell/turnstiles.c."""
import mmap
import pathlib
from collections.abc import Callable
from typing import TypeVar

from lib.wait import wait_until

JOBS = ("rebuild", "rebalance", "migration", "merge", "seal", "scrub")
MAGIC, ROWS, FIELDS = b"ashturn1", 64, 5
MASK, POOL, LIMIT, PASSED, REFUSED = range(FIELDS)
T = TypeVar("T")


class Turnstile:
    """No step of its jobs starts until it is admitted. It outlasts restarts, and opens at the end of a `with` block."""

    def __init__(self, row: memoryview, jobs: tuple[str, ...], pool: int) -> None:
        self.row, self.name = row, " or ".join(jobs)
        row[POOL] = pool
        row[MASK] = sum(1 << JOBS.index(job) for job in jobs)

    def __enter__(self) -> "Turnstile":
        return self

    def __exit__(self, *_: object) -> None:
        self.open()

    def open(self) -> None:
        self.row[POOL] = 2**64 - 1  # no pool has this id; the row stays taken, since an SDS may be counting in it

    def passed(self) -> int:
        return self.row[PASSED]

    def wait_reached(self, seconds: int = 60) -> None:
        """Returns when a step has asked in vain since the call."""
        before = self.row[REFUSED]
        wait_until(f"a step of {self.name}", seconds, lambda: self.row[REFUSED] > before)

    def admit(self, steps: int, seconds: int = 60) -> None:
        """Returns when so many more steps have started, in the whole cluster."""
        self.row[LIMIT] = self.passed() + steps
        wait_until(f"{steps} steps of {self.name}", seconds, lambda: self.passed() == self.row[LIMIT])

    def admit_until(self, what: str, test: Callable[[], T], steps: int, seconds: int = 60) -> T:
        """Admits up to `steps` between two calls of test(), and returns its first true result."""
        def tried() -> T:
            result = test()
            self.row[LIMIT] = self.passed() + (0 if result else steps)
            return result
        return wait_until(what, seconds, tried)


class Turnstiles:
    """The file that $ASHLAR_TURNSTILES names."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        path.write_bytes(MAGIC + bytes(8 * FIELDS * ROWS))

    def close(self, jobs: tuple[str, ...], pool: int) -> Turnstile:
        with self.path.open("r+b") as file:
            words = memoryview(mmap.mmap(file.fileno(), 0)).cast("Q")[1:]
        rows = (words[at:at + FIELDS] for at in range(0, len(words), FIELDS))
        free = [row for row in rows if not row[MASK]]
        assert free and jobs
        return Turnstile(free[0], jobs, pool)
