# SPDX-License-Identifier: MIT
"""The access modes and file systems that the driver supports."""
from __future__ import annotations

import dataclasses
import re

from ashlar_csi_proto import csi_pb2 as pb

from .errors import invalid

MIB = 1 << 20
# The smallest volumes on which mkfs makes a file system with a journal.
FILE_SYSTEM_MIN_BYTES = {"ext4": 16 * MIB, "xfs": 300 * MIB}
DEFAULT_FILE_SYSTEM = "ext4"
Mode = pb.VolumeCapability.AccessMode


@dataclasses.dataclass(frozen=True)
class Capability:
    block: bool
    fs_type: str  # empty: whichever the volume has
    mount_flags: tuple[str, ...]
    read_only: bool
    multi_node: bool
    single_pod: bool

    @property
    def min_bytes(self) -> int:
        return MIB if self.block else FILE_SYSTEM_MIN_BYTES[self.fs_type or DEFAULT_FILE_SYSTEM]

    @property
    def mounts_read_only(self) -> bool:
        """The last of ro and rw counts, as for mount."""
        return self.read_only or [flag for flag in self.mount_flags if flag in ("ro", "rw")][-1:] == ["ro"]

    @staticmethod
    def parse(message: pb.VolumeCapability) -> Capability:
        mode, block, fs_type = message.access_mode.mode, message.HasField("block"), message.mount.fs_type.lower()
        if not block and not message.HasField("mount"):
            raise invalid("the request has no volume capability with an access type")
        if mode == Mode.UNKNOWN or mode not in Mode.Mode.values():
            raise invalid("the volume capability has no known access mode")
        if fs_type and fs_type not in FILE_SYSTEM_MIN_BYTES:
            raise invalid(f"the file system {fs_type!r} is not supported; set csi.storage.k8s.io/fstype to ext4 or xfs")
        shared_writes = mode in (Mode.MULTI_NODE_SINGLE_WRITER, Mode.MULTI_NODE_MULTI_WRITER)
        if shared_writes and not block:
            raise invalid("ReadWriteMany needs volumeMode: Block, because ext4 and XFS are corrupted when several "
                          "nodes mount them; use ReadWriteOnce for a file system")
        # An item may hold several options. An SELinux context has commas within quotes.
        flags = re.findall(r'(?:"[^"]*"|[^,])+', ",".join(message.mount.mount_flags))
        return Capability(block, fs_type, tuple(flags),
                          read_only=mode in (Mode.SINGLE_NODE_READER_ONLY, Mode.MULTI_NODE_READER_ONLY),
                          multi_node=shared_writes or mode == Mode.MULTI_NODE_READER_ONLY,
                          single_pod=mode == Mode.SINGLE_NODE_SINGLE_WRITER)
