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
from collections.abc import Callable
from typing import NoReturn

import ashlar_api
import grpc
from ashlar_csi_proto import csi_pb2, registration_pb2

from . import metrics, server
from .controller import sweeper
from .controller.attachments import Attachments
from .controller.cluster import Cluster
from .controller.inventory import Inventory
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

GRACE_SECONDS = 20

log = logging.getLogger(__name__)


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
    either = "|".join(TRANSPORTS)
    node.add_argument("--node-name", required=True, type=name, metavar="NAME", help="the node's name in Kubernetes")
    node.add_argument("--state-dir", required=True, type=pathlib.Path, metavar="DIR", help="must outlive the pod")
    node.add_argument("--registration-dir", metavar="DIR", help="the kubelet's plugins_registry")
    node.add_argument("--transports", default=",".join(TRANSPORTS), metavar="LIST",
                      type=matching(f"({either})(,({either}))*", f"a list of {' and '.join(TRANSPORTS)}"),
                      help="offer those of these that the host supports (default %(default)s)")
    node.add_argument("--host-root", default="/", type=pathlib.Path, metavar="DIR",
                      help="where the host's sys, dev, etc/default and var/lib/ashlar/agent are (default /)")
    node.add_argument("--max-volumes", default="0", type=matching(r"\d{1,9}", "a number"), metavar="N",
                      help="attachments that Kubernetes may schedule on this node (default: no limit)")
    return parser.parse_args()


def controller_servicers(options: argparse.Namespace) -> list[object]:
    cluster = Cluster(options.gateways, options.credentials, options.cluster_name)
    sweeper.start(cluster)
    metrics.add("unconfirmed_fences_total", 0)
    return [Volumes(cluster), Attachments(cluster), Snapshots(cluster), Inventory(cluster)]


def node_servicers(options: argparse.Namespace) -> list[object]:
    wanted, locks, sdc = options.transports.split(","), Locks(), ""
    transports: dict[str, Transport] = {}
    missing = []
    if KERNEL in wanted:
        if sdc := kernel.find_sdc(options.host_root):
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
        raise ValueError(f"this node can use no transport; {'; '.join(missing)}")
    node_id = NodeId.parse(str(NodeId.of(options.node_name, sdc)))
    log.info("event=node id=%s transports=%s unavailable=%r", node_id, ",".join(transports), "; ".join(missing))
    metrics.add("formats_total", 0)
    metrics.add("stale_attachments_total", 0)
    records = Records(options.state_dir)
    return [Node(node_id, int(options.max_volumes), transports, records, locks), Health(transports, records)]


def start(options: argparse.Namespace, stop: Callable[[int], None]) -> list[grpc.Server]:
    servicers = controller_servicers(options) if options.role == "controller" else node_servicers(options)
    servers = [server.start(options.socket, csi_pb2, [Identity(), *servicers])]
    if options.listen:
        host, _, port = options.listen.rpartition(":")
        metrics.serve(host.strip("[]"), int(port), lambda: server.answers(options.socket))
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
        servers = start(options, exit_codes.put)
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
