# SPDX-License-Identifier: MIT
"""One operation at a time per volume."""
import contextlib
import threading
from collections.abc import Iterator

from .errors import Code, Failure


class Locks:
    """A second caller is refused instead of queued, so that a stuck volume occupies one thread at most."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._held: set[str] = set()

    @contextlib.contextmanager
    def hold(self, key: str) -> Iterator[None]:
        with self._mutex:
            if key in self._held:
                raise Failure(Code.ABORTED, "another operation on this volume is still running")
            self._held.add(key)
        try:
            yield
        finally:
            with self._mutex:
                self._held.remove(key)
