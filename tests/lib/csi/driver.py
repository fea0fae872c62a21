# SPDX-License-Identifier: MIT
"""Runs the plugins, and calls them as Kubernetes' sidecars and kubelet do."""
import atexit
import functools
import importlib
import pathlib
import shutil
import subprocess
import sys
import tempfile
import types
import urllib.request
import uuid

import grpc

from lib.env import BIN, ROOT
from lib.ports import free_ports
from lib.wait import wait_until

MIB = 1 << 20
SHAPE = ("--secure", "--gateway", "https", "--sds", "3", "--pgs", "32")
SECRETS = {"nvme-key": "k" * 32}
RETRIED = ("UNAVAILABLE", "ABORTED", "DEADLINE_EXCEEDED")


def scratch():
    """A short path, because it holds sockets."""
    path = pathlib.Path(tempfile.mkdtemp(prefix="ashlar-csi-"))
    atexit.register(shutil.rmtree, path, ignore_errors=True)
    return path


@functools.cache
def tree():
    path = scratch()
    subprocess.run([f"{ROOT}/csi/assemble", f"{BIN}/ashlar-gateway", path], check=True, timeout=120)
    return path


def load(name):
    """A module of the driver."""
    if str(tree()) not in sys.path:
        sys.path.append(str(tree()))
    return importlib.import_module(name)


class Refused(Exception):
    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code, self.message = code, message


def refused(code, text, function, *args, **fields):
    try:
        result = function(*args, **fields)
    except Refused as error:
        assert error.code == code and text in error.message, error
        return error.message
    raise AssertionError(f"the call succeeded: {result}")


def impatient(function, **fields):
    """With a short deadline, for the error with which the driver gives up. A busy machine can delay that reply."""
    def attempt():
        try:
            return [function(timeout=2, **fields)]
        except Refused as error:
            if error.code not in ("DEADLINE_EXCEEDED", "ABORTED"):
                raise
            return None
    return wait_until("a reply within the deadline", 60, attempt, pause=0.1)[0]


def retried(function, *args, **fields):
    """As Kubernetes repeats a call whose outcome is open."""
    errors = []

    def attempt():
        try:
            return [function(*args, **fields)]
        except Refused as error:
            if error.code not in RETRIED:
                raise
            errors.append(error)
            return None
    try:
        return wait_until("the call to succeed", 60, attempt, pause=0.1)[0]
    except AssertionError as error:
        raise error from (errors[-1] if errors else None)


def capability(fs_type="block", mode="SINGLE_NODE_WRITER", flags=()):
    kind = {"block": {}} if fs_type == "block" else {"mount": {"fs_type": fs_type, "mount_flags": flags}}
    return kind | {"access_mode": {"mode": mode}}


def volume_id(volume):
    """In the native API."""
    return volume.volume_id.split("/")[1]


class Client:
    """Has a method for each RPC, which takes the request's fields."""

    def __init__(self, address, module="csi_pb2"):
        self.address, self.pb = address, load(f"ashlar_csi_proto.{module}")
        self.rpcs = {rpc.name: rpc for service in self.pb.DESCRIPTOR.services_by_name.values()
                     for rpc in service.methods}

    def __getattr__(self, name):
        if name not in self.rpcs:
            raise AttributeError(name)
        return functools.partial(self.call, self.rpcs[name])

    def call(self, rpc, timeout=120, **fields):
        request, response = (getattr(self.pb, kind.name) for kind in (rpc.input_type, rpc.output_type))
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        with grpc.insecure_channel(self.address, options) as channel:
            stub = channel.unary_unary(f"/{rpc.containing_service.full_name}/{rpc.name}", request.SerializeToString,
                                       response.FromString)
            try:
                return stub(request(**fields), timeout=timeout)
            except grpc.RpcError as error:
                raise Refused(error.code().name, error.details()) from None


class Plugin(Client):
    """A process of the driver, which ends with the cluster."""

    def __init__(self, cluster, name, socket, arguments, prefix=()):
        super().__init__(f"unix:{socket}")
        self.socket, self.log = socket, pathlib.Path(cluster.logs, f"csi-{name}.log")
        self.port, = free_ports(1)
        self.argv = [*prefix, tree() / "ashlar-csi", *arguments, "--socket", socket,
                     "--listen", f"127.0.0.1:{self.port}"]
        self.env = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
        self.start()
        cluster.servers.append(self)

    def start(self):
        with self.log.open("ab") as log:
            began = log.tell()
            self.proc = subprocess.Popen(self.argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.env)

        def ready():
            assert self.proc.poll() is None, self.log.read_text()
            return b"event=ready" in self.log.read_bytes()[began:]
        wait_until("the plugin to start", 20, ready)

    def kill(self):
        self.proc.kill()
        self.proc.wait(60)

    def get(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.port}{path}", timeout=60) as response:
            return response.read().decode()

    def metric(self, sample):
        lines = (line.rpartition(" ") for line in self.get("/metrics").splitlines())
        return next((float(value) for name, _, value in lines if name == f"ashlar_csi_{sample}"), 0)


def write_credentials(cluster, directory, key=None, options=()):
    """As the manual does."""
    key = key or cluster.ashlar("api-key", "create", f"csi-{uuid.uuid4().hex[:8]}", "--role", "FrontendConfig",
                                *options)["key"]
    (directory / "api-key").write_text(f"{key}\n")
    if "ASHLAR_GATEWAY_CA" in cluster.env:
        shutil.copy(cluster.env["ASHLAR_GATEWAY_CA"], directory / "ca.crt")


class Controller(Plugin):
    def __init__(self, cluster, *options, gateways=None, tenant=None):
        self.cluster, self.credentials = cluster, scratch()
        self.owner = ("--tenant", tenant) if tenant else ()
        write_credentials(cluster, self.credentials, options=self.owner)
        self.api = load("ashlar_api").Client(cluster.env["ASHLAR_GATEWAY"],
                                             ca_file=cluster.env.get("ASHLAR_GATEWAY_CA"),
                                             api_key=(self.credentials / "api-key").read_text())
        super().__init__(cluster, "controller", self.credentials / "csi.sock",
                         ["controller", "--gateways", gateways or cluster.env["ASHLAR_GATEWAY"],
                          "--credentials", self.credentials, *options])

    def create(self, size=16 * MIB, using=None, name=None, source=None, timeout=120, **parameters):
        """`source` is a volume or a snapshot."""
        fields = {}
        if source:
            kind = "snapshot" if hasattr(source, "snapshot_id") else "volume"
            fields["volume_content_source"] = {kind: {f"{kind}_id": getattr(source, f"{kind}_id")}}
        return self.CreateVolume(name=name or f"pvc-{uuid.uuid4()}", capacity_range={"required_bytes": size},
                                 volume_capabilities=[using or capability()], parameters=parameters, timeout=timeout,
                                 **fields).volume

    def snapshot(self, volume, name=None, **how):
        return self.CreateSnapshot(name=name or f"snapshot-{uuid.uuid4()}", source_volume_id=volume.volume_id,
                                   **how).snapshot

    def expand(self, volume, size, **how):
        return self.ControllerExpandVolume(volume_id=volume.volume_id, capacity_range={"required_bytes": size}, **how)

    def attach(self, volume, node_id, using=None, **fields):
        return dict(self.ControllerPublishVolume(
            volume_id=volume.volume_id, node_id=node_id, volume_capability=using or capability(),
            **{"secrets": SECRETS, "volume_context": volume.volume_context} | fields).publish_context)

    def detach(self, volume, node_id, **how):
        self.ControllerUnpublishVolume(volume_id=volume.volume_id, node_id=node_id, **how)

    def delete(self, volume, **how):
        self.DeleteVolume(volume_id=volume.volume_id, **how)

    def mappings(self, volume):
        return list(self.api.list_mappings(volume_id=volume_id(volume)))

    def nodes_of(self, volume):
        return sorted(self.ControllerGetVolume(volume_id=volume.volume_id).status.published_node_ids)

    def add_node(self, name):
        """Registers a kernel client."""
        self.cluster.ashlar("sdc", "add", name, "--guid", str(uuid.uuid4()), *self.owner)
        sdc, = self.api.list_sdcs(name=name)
        return types.SimpleNamespace(id=f"{name}/{sdc['guid']}", name=name, guid=sdc["guid"], sdc_id=sdc["id"])


class Pod:
    """The calls with which Kubernetes gives a pod a volume. `node` has a plugin, an ID and a kubelet directory."""

    def __init__(self, controller, node, volume, using):
        self.controller, self.node, self.volume, self.using = controller, node, volume, using
        self.staging = f"{node.kubelet}/stage {volume_id(volume)}"  # the mount table escapes spaces
        self.target = f"{node.kubelet}/pod-{uuid.uuid4().hex[:8]}"
        self.context = {}

    def fields(self):
        return {"volume_id": self.volume.volume_id, "publish_context": self.context, "secrets": SECRETS,
                "staging_target_path": self.staging, "volume_capability": self.using,
                "volume_context": self.volume.volume_context}

    def attach(self):
        self.context = self.controller.attach(self.volume, self.node.id, self.using)
        return self

    def stage(self, **how):
        self.node.plugin.NodeStageVolume(**self.fields() | how)

    def publish(self, **how):
        self.node.plugin.NodePublishVolume(**self.fields() | {"target_path": self.target} | how)

    def start(self):
        self.attach()
        retried(self.stage)
        self.publish()
        return self

    def expand(self, size):
        assert self.controller.expand(self.volume, size).node_expansion_required
        return retried(self.node.plugin.NodeExpandVolume, volume_id=self.volume.volume_id, volume_path=self.target,
                       capacity_range={"required_bytes": size}).capacity_bytes

    def stats(self):
        return self.node.plugin.NodeGetVolumeStats(volume_id=self.volume.volume_id, volume_path=self.target)

    def unpublish(self):
        self.node.plugin.NodeUnpublishVolume(volume_id=self.volume.volume_id, target_path=self.target)

    def unstage(self):
        self.node.plugin.NodeUnstageVolume(volume_id=self.volume.volume_id, staging_target_path=self.staging)

    def detach(self):
        self.controller.detach(self.volume, self.node.id)

    def stop(self):
        retried(self.unpublish)
        retried(self.unstage)
        self.detach()
