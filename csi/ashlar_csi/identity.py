# SPDX-License-Identifier: MIT
"""The Identity service, and registration with the kubelet."""
import logging
from collections.abc import Callable

import ashlar_api
from ashlar_csi_proto import csi_pb2 as pb, registration_pb2

from .names import DRIVER
from .server import Deadline

log = logging.getLogger(__name__)


class Identity:
    def GetPluginInfo(self, request: pb.Empty, deadline: Deadline) -> pb.GetPluginInfoResponse:
        return pb.GetPluginInfoResponse(name=DRIVER, vendor_version=ashlar_api.__version__)

    def GetPluginCapabilities(self, request: pb.Empty, deadline: Deadline) -> pb.GetPluginCapabilitiesResponse:
        services = [pb.PluginCapability(service={"type": name}) for name in (
            "CONTROLLER_SERVICE", "GROUP_CONTROLLER_SERVICE", "VOLUME_ACCESSIBILITY_CONSTRAINTS")]
        return pb.GetPluginCapabilitiesResponse(
            capabilities=[*services, pb.PluginCapability(volume_expansion={"type": "ONLINE"})])

    def Probe(self, request: pb.Empty, deadline: Deadline) -> pb.ProbeResponse:
        """Does not depend on the cluster, because restarting the driver would not end an outage."""
        return pb.ProbeResponse(ready=pb.BoolValue(value=True))


class Registration:
    def __init__(self, socket_path: str, refused: Callable[[], None]) -> None:
        self._socket_path, self._refused = socket_path, refused

    def GetInfo(self, request: registration_pb2.Empty, deadline: Deadline) -> registration_pb2.PluginInfo:
        return registration_pb2.PluginInfo(type="CSIPlugin", name=DRIVER, endpoint=self._socket_path,
                                           supported_versions=["1.0.0"])

    def NotifyRegistrationStatus(self, request: registration_pb2.RegistrationStatus,
                                 deadline: Deadline) -> registration_pb2.Empty:
        if request.plugin_registered:
            log.info("event=registered")
        else:
            log.error("event=registration_refused why=%r", request.error)
            self._refused()
        return registration_pb2.Empty()
