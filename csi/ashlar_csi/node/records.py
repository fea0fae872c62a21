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
    staging: str = ""  # the path
    zero_bytes: int = 0  # how much of the volume's start has read as zeros, with no use since

    def note_use(self) -> None:
        self.formatting, self.zero_bytes = False, 0


class Records:
    """Losing a record is safe: mounts and devices are always looked up in the kernel.

    Volumes are named by their handle in the serving Ashlar cluster, which resolve() returns.
    """

    def __init__(self, directory: pathlib.Path) -> None:
        self._directory = directory
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)

    def _path(self, key: str, suffix: str = "json") -> pathlib.Path:
        return self._directory / f"{key}.{suffix}"

    def resolve(self, handle: Handle) -> Handle:
        """Only the calls that stage or publish a volume say which replicated copy a PersistentVolume stands for."""
        try:
            return Handle.match(self._path(handle.key, "copy").read_text(errors="replace")) or handle
        except FileNotFoundError:
            return handle

    def redirect(self, handle: Handle, volume: Handle) -> None:
        if volume.key == handle.key:
            self._path(handle.key, "copy").unlink(missing_ok=True)
        else:
            self._write(self._path(handle.key, "copy"), str(volume))

    def keys(self) -> list[str]:
        return sorted(path.stem for path in self._directory.glob("*.json"))

    def load(self, volume: Handle) -> Record:
        return self.load_key(volume.key)

    def load_key(self, key: str) -> Record:
        try:
            stored = json.loads(self._path(key).read_text())
            return Record(str(stored["attachment"]), stored["read_only"] is True, stored["formatting"] is True,
                          dict(stored["targets"]), str(stored.get("not_grown", "")), str(stored.get("staging", "")),
                          int(stored.get("zero_bytes", 0)))
        except FileNotFoundError:
            return Record()
        except (ValueError, KeyError, TypeError) as error:
            log.warning("event=record_ignored volume=%s why=%r", key, repr(error))
            return Record()

    def save(self, volume: Handle, record: Record) -> None:
        """Durable on return, so that a crash cannot bring back the permission to format."""
        self._write(self._path(volume.key), json.dumps(dataclasses.asdict(record)))

    def _write(self, path: pathlib.Path, text: str) -> None:
        temporary = path.with_name(f"{path.name}.new")
        with temporary.open("w") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(path)
        fd = os.open(self._directory, os.O_RDONLY)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def trimmed_at(self, key: str) -> float | None:
        """As Unix time. A file of its own, so that the trimmer needs no lock on the record."""
        try:
            return self._path(key, "trimmed").stat().st_mtime
        except FileNotFoundError:
            return None

    def note_trim(self, key: str) -> None:
        self._path(key, "trimmed").touch()

    def remove(self, volume: Handle) -> None:
        for suffix in ("trimmed", "json"):
            self._path(volume.key, suffix).unlink(missing_ok=True)
