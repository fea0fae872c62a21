# SPDX-License-Identifier: MIT
"""What the node remembers about each staged volume, across restarts of the driver."""
import dataclasses
import json
import logging
import os
import pathlib

from ..names import Handle

log = logging.getLogger(__name__)


@dataclasses.dataclass
class Record:
    attachment: str = ""
    read_only: bool = False  # the staging mount
    formatting: bool = False  # the volume was proven empty during this attachment, and has not been used since
    targets: dict[str, bool] = dataclasses.field(default_factory=dict)  # whether each is read-only
    not_grown: str = ""  # why the file system is smaller than its device


class Records:
    """Losing a record is safe: mounts and devices are always looked up in the kernel."""

    def __init__(self, directory: pathlib.Path) -> None:
        self._directory = directory
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)

    def _path(self, volume: Handle) -> pathlib.Path:
        return self._directory / f"{volume.key}.json"

    def load(self, volume: Handle) -> Record:
        try:
            stored = json.loads(self._path(volume).read_text())
            return Record(str(stored["attachment"]), stored["read_only"] is True, stored["formatting"] is True,
                          dict(stored["targets"]), str(stored.get("not_grown", "")))
        except FileNotFoundError:
            return Record()
        except (ValueError, KeyError, TypeError) as error:
            log.warning("event=record_ignored volume=%s why=%r", volume, repr(error))
            return Record()

    def save(self, volume: Handle, record: Record) -> None:
        """Durable on return, so that a crash cannot bring back the permission to format."""
        temporary = self._path(volume).with_suffix(".new")
        with temporary.open("w") as file:
            json.dump(dataclasses.asdict(record), file)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self._path(volume))
        fd = os.open(self._directory, os.O_RDONLY)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def remove(self, volume: Handle) -> None:
        self._path(volume).unlink(missing_ok=True)
