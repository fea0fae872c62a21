# SPDX-License-Identifier: MIT
"""What the cluster should contain."""
import dataclasses
import fnmatch
import itertools

MIB = 1 << 20
# These keep the pool far from full unless a fault fills it.
MAX_VOLUMES, MAX_RETAINED, MAX_MIB = 14, 3, 8


@dataclasses.dataclass(eq=False)
class Volume:
    name: str
    data: bytes
    vtree: object = dataclasses.field(default_factory=object)
    kind: str = "volume"  # or snapshot, clone
    read_only: bool = False
    disk: object = None  # its open Disk while it is mapped

    def derive(self, name, kind, read_only=False):
        return Volume(name, self.data, self.vtree, kind, read_only)

    def replace_contents(self, data):
        """As a revert does: the volume grows if it must, and never shrinks."""
        self.data = data.ljust(len(self.data), b"\0")


class Model:
    def __init__(self):
        self.volumes = []
        self.retained = []  # deleted, and still available to undelete
        self.private = set()  # names or glob patterns of volumes and SDCs that one feature manages by itself
        self.serial = itertools.count(1)

    def new_name(self, prefix):
        return f"{prefix}{next(self.serial)}"

    def is_private(self, name):
        return any(fnmatch.fnmatchcase(name, pattern) for pattern in self.private)

    def has_room(self, count=1):
        return len(self.volumes) + count <= MAX_VOLUMES

    def select(self, mapped=None, **fields):
        return [v for v in self.volumes if mapped in (None, v.disk is not None)
                and all(getattr(v, key) == value for key, value in fields.items())]
