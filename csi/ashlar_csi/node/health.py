# SPDX-License-Identifier: MIT
"""Usage and condition of the volumes on a node."""
import concurrent.futures
import os
import threading
from collections.abc import Mapping

from ashlar_csi_proto import csi_pb2 as pb

from ..errors import Failure, require
from ..names import Handle
from ..server import Deadline
from . import mounts
from .device import Transport
from .records import Records
from .service import locate, staged_device

STAT_SECONDS = 5.0


def abnormal(message: str) -> pb.NodeGetVolumeStatsResponse:
    """The kubelet discards a response without usage."""
    return pb.NodeGetVolumeStatsResponse(usage=[pb.VolumeUsage(unit="BYTES")],
                                         volume_condition=pb.VolumeCondition(abnormal=True, message=message))


def usage_of(path: str) -> list[pb.VolumeUsage]:
    mounts.check_running(path)
    stats = os.statvfs(path)
    return [pb.VolumeUsage(unit="BYTES", total=stats.f_blocks * stats.f_frsize,
                           available=stats.f_bavail * stats.f_frsize,
                           used=(stats.f_blocks - stats.f_bfree) * stats.f_frsize),
            pb.VolumeUsage(unit="INODES", total=stats.f_files, available=stats.f_ffree,
                           used=stats.f_files - stats.f_ffree)]


class Health:
    def __init__(self, transports: Mapping[str, Transport], records: Records) -> None:
        self._transports, self._records = transports, records
        self._mutex = threading.Lock()
        self._running: dict[str, concurrent.futures.Future[list[pb.VolumeUsage]]] = {}

    def _measure(self, path: str) -> concurrent.futures.Future[list[pb.VolumeUsage]]:
        """A file system that hangs keeps one thread, however often it is asked."""
        def run(future: concurrent.futures.Future[list[pb.VolumeUsage]]) -> None:
            try:
                future.set_result(usage_of(path))
            except OSError as error:
                future.set_exception(error)
            with self._mutex:
                del self._running[path]

        with self._mutex:
            if path not in self._running:
                self._running[path] = concurrent.futures.Future()
                threading.Thread(target=run, args=(self._running[path],), daemon=True).start()
            return self._running[path]

    def NodeGetVolumeStats(self, request: pb.NodeGetVolumeStatsRequest,
                           deadline: Deadline) -> pb.NodeGetVolumeStatsResponse:
        require(volume_id=request.volume_id, volume_path=request.volume_path)
        volume = self._records.resolve(Handle.parse(request.volume_id))
        record = self._records.load(volume)
        mount: mounts.Mount | None
        try:
            _, device, mount = locate(self._transports, volume, request.volume_path)
        except Failure:
            path = mounts.canonical(request.volume_path) if os.path.isabs(request.volume_path) else None
            if path in record.targets:
                return abnormal("the volume's device or mount is gone; restart the pod")
            if path != record.staging:
                raise
            device, mount = staged_device(self._transports, volume)[1], None  # a raw device has no staging mount
        if device.problem:
            return abnormal(f"the volume's device {device.path} {device.problem}")
        usage = [pb.VolumeUsage(unit="BYTES", total=device.size_bytes)]
        if mount and mount.number == device.number:
            if mount.stopped and record.attachment and not record.read_only:
                return abnormal("the file system has become read-only after an error; see the node's kernel log")
            try:
                usage = self._measure(mount.path).result(min(STAT_SECONDS, deadline.left()))
            except concurrent.futures.TimeoutError:
                return abnormal("the file system does not respond")
            except OSError as error:
                return abnormal(f"the file system has failed: {error.strerror}; see the node's kernel log")
        message = f"the file system is smaller than its claim: {record.not_grown}" if record.not_grown else "healthy"
        return pb.NodeGetVolumeStatsResponse(
            usage=usage, volume_condition=pb.VolumeCondition(abnormal=bool(record.not_grown), message=message))
