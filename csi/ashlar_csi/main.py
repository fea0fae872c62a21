# SPDX-License-Identifier: MIT
"""Options, startup and shutdown."""
import argparse
import logging
import os
import pathlib
import queue
import re
import signal
import sys
import time
from collections.abc import Callable
from typing import NoReturn

import ashlar_api
import grpc
from ashlar_csi_proto import csi_pb2, registration_pb2

from . import metrics, server
from .controller import sweeper
from .controller.attachments import Attachments
from .controller.cluster import Cluster
from .controller.failover import Failover
from .controller.inventory import Inventory
from .controller.kubernetes import Kubernetes
from .controller.snapshots import Snapshots
from .controller.volumes import Volumes
from .errors import Failure
from .identity import Identity, Registration
from .locks import Locks
from .names import DRIVER, KERNEL, NVME_TCP, TRANSPORTS, NodeId
from .node import kernel, nvme
from .node.device import Transport
from .node.health import Health
from .node.paths import PathKeeper
from .node.records import Records
from .node.service import Node
from .node.trim import Trimmer

GRACE_SECONDS = 20
TRANSPORT_POLL_SECONDS = 5
FAILOVER_SECONDS_MIN = 10  # a new MDM leader needs a few seconds to learn the I/O rates
SERVICE_ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"

log = logging.getLogger(__name__)


class NoTransport(ValueError):
    """The host has neither the kernel client nor NVMe/TCP."""


def matching(pattern: str, expected: str) -> Callable[[str], str]:
    def check(text: str) -> str:
        if not re.fullmatch(pattern, text, re.ASCII):
            raise argparse.ArgumentTypeError(f"{text!r} is not {expected}")
        return text
    return check


def absolute(path: str) -> str:
    return os.path.abspath(path)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="ashlar-csi", description="Ashlar's CSI driver for Kubernetes.")
    parser.add_argument("--version", action="version", version=f"ashlar-csi {ashlar_api.__version__}")
    roles = parser.add_subparsers(dest="role", required=True)
    controller = roles.add_parser("controller", help="create, attach and snapshot volumes")
    node = roles.add_parser("node", help="connect and mount volumes on this host")
    for role in (controller, node):
        role.add_argument("--socket", required=True, type=absolute, metavar="PATH", help="the CSI socket")
        role.add_argument("--listen", metavar="IP:PORT", type=matching(r".+:\d{1,5}", "IP:PORT"),
                          help="serve /metrics and /healthz")
    name = matching(r"[\w.-]{1,253}", "a name of letters, digits, '.', '_' and '-'")
    controller.add_argument("--gateways", required=True, metavar="URL,...", help="the cluster's gateways")
    controller.add_argument("--credentials", required=True, type=pathlib.Path, metavar="DIR",
                            help="holds api-key, or user and password, and optionally ca.crt; changes apply at once")
    controller.add_argument("--cluster-name", default="kubernetes", type=name, metavar="NAME",
                            help="labels the volumes of this Kubernetes cluster (default %(default)s)")
    seconds = matching(r"\d{1,9}", "a number of seconds")
    controller.add_argument("--default-pool", default="", metavar="NAME",
                            help="for classes that name neither a pool nor a protection domain (default: the oldest)")
    controller.add_argument("--failover-after", type=seconds, metavar="SECONDS",
                            help="fence a node's volumes and release its pods once it has been unreachable and without "
                                 "I/O for this long (default: never)")
    controller.add_argument("--kubernetes-api", type=matching(r".+:\d{1,5}", "HOST:PORT"), metavar="HOST:PORT",
                            help="for failover (default: that of the pod's environment)")
    controller.add_argument("--service-account", default=SERVICE_ACCOUNT, type=pathlib.Path, metavar="DIR",
                            help="holds token and ca.crt for that API (default: the pod's)")
    either = "|".join(TRANSPORTS)
    node.add_argument("--node-name", required=True, type=name, metavar="NAME", help="the node's name in Kubernetes")
    node.add_argument("--state-dir", required=True, type=pathlib.Path, metavar="DIR", help="must outlive the pod")
    node.add_argument("--registration-dir", metavar="DIR",
                      help="the kubelet's plugins_registry; with it, a node without a transport waits for one")
    node.add_argument("--transports", default=",".join(TRANSPORTS), metavar="LIST",
                      type=matching(f"({either})(,({either}))*", f"a list of {' and '.join(TRANSPORTS)}"),
                      help="offer those of these that the host supports (default %(default)s)")
    node.add_argument("--host-root", default="/", type=pathlib.Path, metavar="DIR",
                      help="where the host's sys, dev, etc/default and var/lib/ashlar/agent are (default /)")
    node.add_argument("--host-etc", type=pathlib.Path, metavar="DIR", help="the host's etc, if it is elsewhere")
    node.add_argument("--trim-interval", default="86400", type=seconds, metavar="SECONDS",
                      help="time between the trims of each file system; 0 turns them off (default %(default)s)")
    node.add_argument("--max-volumes", default="0", type=matching(r"\d{1,9}", "a number"), metavar="N",
                      help="attachments that Kubernetes may schedule on this node (default: no limit)")
    return parser.parse_args()


def start_failover(options: argparse.Namespace, cluster: Cluster) -> None:
    if int(options.failover_after) < FAILOVER_SECONDS_MIN:
        raise ValueError(f"--failover-after must be at least {FAILOVER_SECONDS_MIN} seconds")
    host, port = (os.environ.get(f"KUBERNETES_SERVICE_{name}") for name in ("HOST", "PORT"))
    if not options.kubernetes_api and not (host and port):
        raise ValueError("outside a pod, --failover-after needs --kubernetes-api")
    address = options.kubernetes_api or (f"[{host}]:{port}" if ":" in str(host) else f"{host}:{port}")
    metrics.add("failovers_total", 0)
    Failover(cluster, Kubernetes(address, options.service_account), int(options.failover_after)).start()


def controller_servicers(options: argparse.Namespace) -> list[object]:
    cluster = Cluster(options.gateways, options.credentials, options.cluster_name, options.default_pool)
    if options.failover_after:
        start_failover(options, cluster)
    sweeper.start(cluster)
    metrics.add("unconfirmed_fences_total", 0)
    return [Volumes(cluster), Attachments(cluster), Snapshots(cluster), Inventory(cluster)]


def node_servicers(options: argparse.Namespace) -> list[object]:
    wanted, locks, sdc = options.transports.split(","), Locks(), ""
    transports: dict[str, Transport] = {}
    missing = []
    if KERNEL in wanted:
        if sdc := kernel.find_sdc(options.host_root, options.host_etc or options.host_root / "etc"):
            transports[KERNEL] = kernel.Kernel(options.host_root)
        else:
            missing.append(f"{KERNEL}: the agent ashlar-sdc is not set up on this host")
    if NVME_TCP in wanted:
        fabrics = nvme.Nvme(options.host_root)
        if obstacle := fabrics.prepare():
            missing.append(f"{NVME_TCP}: {obstacle}")
        else:
            transports[NVME_TCP] = fabrics
            PathKeeper(fabrics, locks).start()
    if not transports:
        raise NoTransport(f"this node can use no transport; {'; '.join(missing)}")
    node_id = NodeId.parse(str(NodeId.of(options.node_name, sdc)))
    log.info("event=node id=%s transports=%s unavailable=%r", node_id, ",".join(transports), "; ".join(missing))
    metrics.add("formats_total", 0)
    metrics.add("stale_attachments_total", 0)
    records = Records(options.state_dir)
    trimmer = Trimmer(records, int(options.trim_interval))
    trimmer.start()
    return [Node(node_id, int(options.max_volumes), transports, records, locks, trimmer), Health(transports, records)]


def await_transport(options: argparse.Namespace, stopping: Callable[[], bool]) -> list[object]:
    """The pod runs on every node, also on those that use no volumes. There it stays healthy, and unregistered."""
    reason = ""
    while True:
        try:
            return node_servicers(options)
        except NoTransport as error:
            if not options.registration_dir:
                raise
            if reason != (reason := str(error)):
                log.warning("event=waiting why=%r", reason)
        for _ in range(TRANSPORT_POLL_SECONDS):
            if stopping():
                os._exit(0)
            time.sleep(1)


def start(options: argparse.Namespace, stop: Callable[[int], None], stopping: Callable[[], bool]) -> list[grpc.Server]:
    servers: list[grpc.Server] = []
    if options.listen:
        host, _, port = options.listen.rpartition(":")
        metrics.serve(host.strip("[]"), int(port), lambda: not servers or server.answers(options.socket))
    servicers = controller_servicers(options) if options.role == "controller" else await_transport(options, stopping)
    servers.append(server.start(options.socket, csi_pb2, [Identity(), *servicers]))
    if options.role == "node" and options.registration_dir:
        servers.append(server.start(os.path.join(options.registration_dir, f"{DRIVER}-reg.sock"), registration_pb2,
                                    [Registration(options.socket, lambda: stop(1))]))
    return servers


def main() -> NoReturn:
    options = parse_options()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    exit_codes: queue.SimpleQueue[int] = queue.SimpleQueue()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: exit_codes.put(0))
    try:
        servers = start(options, exit_codes.put, lambda: not exit_codes.empty())
    except (Failure, OSError, OverflowError, ValueError) as error:
        print(f"ashlar-csi: {error}", file=sys.stderr, flush=True)
        os._exit(1)
    log.info("event=ready role=%s version=%s", options.role, ashlar_api.__version__)
    while True:
        try:
            code = exit_codes.get(timeout=1)  # a signal that another thread receives does not end the wait
            break
        except queue.Empty:
            continue
    for stopped in [each.stop(GRACE_SECONDS) for each in servers]:
        stopped.wait(GRACE_SECONDS)
    os._exit(code)  # a normal exit would wait for workers that hang on a device
