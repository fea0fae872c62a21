# SPDX-License-Identifier: MIT
"""An Ashlar cluster and a Kubernetes cluster with the chart."""
import contextlib
import os
import pathlib
import types
from collections.abc import Iterator
from typing import Any

import pytest

from kubernetes import NODE, Kubernetes
from lib.cluster import DevCluster
from lib.csi.driver import SHAPE, Controller
from lib.csi.host import Host
from lib.env import ROOT

CHART = f"{ROOT}/csi/chart"
SIDECARS = ("provisioner", "attacher", "resizer", "snapshotter")


def containers(k8s: Kubernetes, kind: str) -> dict[str, Any]:
    spec = k8s.all(kind, "--namespace=ashlar")[0]["spec"]["template"]["spec"]
    return {container["name"]: container for container in spec["containers"]}


def options_of(container: dict[str, Any], *replaced: str) -> list[str]:
    """Without those that name paths and addresses inside the pod."""
    return [word for word in container["args"] if word.startswith("--") and not word.startswith(replaced)]


def start_node_plugin(k8s: Kubernetes, host: Host) -> None:
    """With the arguments of the chart's pod."""
    options = options_of(containers(k8s, "daemonset")["driver"], "--listen", "--node-name", "--host-etc")
    host.plugin.kill()
    host.plugin.argv += [word.replace(str(k8s.host.kubelet), str(host.kubelet)) for word in options]
    host.plugin.argv[len(host.enter):len(host.enter)] = ["sh", "-c", 'umask 0; exec "$@"', "sh"]  # for the kubelet
    host.plugin.start()
    k8s.wait("the registration", lambda: k8s.get("csinode", host.name)["spec"].get("drivers"))


def install(k8s: Kubernetes, csi: Controller, upstream: pathlib.Path | None) -> None:
    """No node matches the pods, because no registry is reachable. Processes with their arguments replace them."""
    k8s.kubectl("create", "namespace", "ashlar")
    k8s.kubectl("create", "secret", "generic", "ashlar", "--namespace=ashlar",
                *(f"--from-file={csi.credentials / name}" for name in ("api-key", "ca.crt")))
    values = {"image": "localhost/csi:1", "clusterName": "test", "gateways[0]": csi.cluster.env["ASHLAR_GATEWAY"],
              "node.kubeletDir": k8s.host.kubelet, "node.transports[0]": "kernel", "storageCapacity": bool(upstream),
              "node.nodeSelector.pods": "none", "controller.nodeSelector.pods": "none", "groupSnapshots": True,
              "node.trimIntervalSeconds": 5,
              r"storageClasses[0].parameters.csi\.storage\.k8s\.io/fstype": "xfs", "storageClasses[0].name": "ashlar"}
    k8s.run("helm", "install", "ashlar", CHART, "--namespace=ashlar",
            *(f"--set={name}={str(value).lower() if isinstance(value, bool) else value}"
              for name, value in values.items()))
    csi.argv += [f"--kubernetes-api=127.0.0.1:{k8s.forward().port}", f"--service-account={csi.credentials}/account"]
    (csi.credentials / "account").mkdir()
    (csi.credentials / "account/ca.crt").symlink_to(k8s.dir / "tls.crt")
    start_node_plugin(k8s, k8s.host)


def restart_controller(k8s: Kubernetes, csi: Controller, upstream: pathlib.Path | None) -> None:
    """The whole pod: a sidecar exits when it loses the driver."""
    for process in [each for each in k8s.processes if str(csi.socket) in str(each.args)]:
        k8s.processes.remove(process)
        process.kill()
        process.wait(60)
    k8s.kubectl("delete", "leases", "--all", "--namespace=ashlar")
    csi.kill()
    token = k8s.kubectl("create", "token", "ashlar-csi-controller", "--namespace=ashlar", "--duration=4h").strip()
    (csi.credentials / "account/token").write_text(token)
    csi.argv += options_of(containers(k8s, "deployment")["driver"], "--socket", "--listen", "--credentials")
    csi.start()
    config = k8s.kubeconfig("sidecars", token)
    if upstream:
        pod = k8s.wait("a controller pod", lambda: k8s.all("pods", "--namespace=ashlar"))[0]["metadata"]["name"]
        controller = containers(k8s, "deployment")
        for name in SIDECARS:
            k8s.spawn(upstream / f"csi-{name}", *options_of(controller[name], "--csi-address"),
                      f"--csi-address={csi.socket}", f"--kubeconfig={config}", inside=False, NAMESPACE="ashlar",
                      POD_NAME=pod, KUBECONFIG=str(config))
    else:
        k8s.spawn("/usr/bin/python3", pathlib.Path(__file__).with_name("sidecars.py"), csi.socket, inside=False,
                  KUBECONFIG=str(config), PYTHONPATH=f"{ROOT}/tests", ASHLAR_BIN=csi.cluster.bin)


@contextlib.contextmanager
def running_site(programs: pathlib.Path, directory: pathlib.Path, *options: str) -> Iterator[types.SimpleNamespace]:
    """`upstream` says whether the real sidecars run. The options are the dev cluster's."""
    if os.geteuid() != 0:
        pytest.skip("the namespaces need root")
    tools = pathlib.Path(os.environ.get("ASHLAR_CSI_TOOLS", "/nonexistent"))
    upstream = tools if (tools / "csi-provisioner").exists() else None
    with contextlib.ExitStack() as stack:
        cluster = DevCluster(directory / "cluster", *SHAPE, "--device-size", "16GiB", *options)
        stack.callback(cluster.down)
        csi = Controller(cluster)
        host = stack.enter_context(contextlib.closing(Host(csi, NODE)))
        k8s = stack.enter_context(contextlib.closing(Kubernetes(programs, host)))
        k8s.start()
        if upstream:
            k8s.kubectl("create", f"--filename={tools}/crd")
            k8s.kubectl("wait", "crd", "--all", "--for=condition=Established", "--timeout=120s")
            k8s.spawn(tools / "snapshot-controller", f"--kubeconfig={k8s.env['KUBECONFIG']}", inside=False)
        install(k8s, csi, upstream)
        restart_controller(k8s, csi, upstream)
        yield types.SimpleNamespace(k8s=k8s, csi=csi, host=host, upstream=bool(upstream), programs=programs,
                                    restart_controller=lambda: restart_controller(k8s, csi, upstream))
