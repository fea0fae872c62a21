# SPDX-License-Identifier: MIT
"""A Kubernetes node in private namespaces, which runs the control plane or joins that of another.

Its root is an unprivileged user of this machine, so the kubelet cannot change the machine's settings. It sees the
mounts that the node plugin makes in the kubelet directory, and has no network but its own loopback.
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys

import yaml

from forwarder import Forwarder
from lib.csi.driver import scratch
from lib.env import ROOT
from lib.wait import wait_until

sys.path.append(f"{ROOT}/csi")
import oci  # noqa: E402

FIRST_UID = 200000
NAMESPACES = ("--user", "--net", "--mount", "--pid", "--uts", "--ipc")
PORT = 6443
NODE, SERVER, ADDRESS = "node1", f"https://127.0.0.1:{PORT}", "192.0.2.1"
IMAGE = "localhost/busybox:1"
PREPARE = f"""ip link set lo up; ip address add {ADDRESS}/32 dev lo; ip route add default dev lo
for directory in /run /var/lib /var/log; do mount -t tmpfs tmpfs $directory; done"""
CONTAINERD = f"""version = 2
root = "{{directory}}/containerd"
[grpc]
uid = 0
gid = 0
[plugins."io.containerd.internal.v1.opt"]
path = "/run/opt"
[plugins."io.containerd.grpc.v1.cri"]
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "{IMAGE}"
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "native"
[plugins."io.containerd.grpc.v1.cri".cni]
conf_dir = "{{directory}}/cni"
"""
NETWORK = {"cniVersion": "0.4.0", "name": "none", "plugins": [{"type": "loopback"}]}  # pods use the host's network
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "address": ADDRESS,
    "featureGates": {"KubeletInUserNamespace": True}, "cgroupsPerQOS": False, "enforceNodeAllocatable": [],
    "failSwapOn": False, "makeIPTablesUtilChains": False, "evictionHard": {"nodefs.available": "1Mi"},
    "imageGCHighThresholdPercent": 100, "resolvConf": "", "syncFrequency": "3s", "volumeStatsAggPeriod": "2s",
    "volumePluginDir": "/run/flex", "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "authentication": {"webhook": {"enabled": False}, "anonymous": {"enabled": True}},
    "authorization": {"mode": "AlwaysAllow"}}


class Kubernetes:
    def __init__(self, programs, host):
        self.host, self.dir, self.processes = host, scratch(), []
        self.env = {"PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(self.dir),
                    "KUBECONFIG": str(self.kubeconfig("admin", "admin-token"))}
        self.write_files()
        host.root.chmod(0o755)
        subprocess.run(["chown", "-R", f"{FIRST_UID}:{FIRST_UID}", self.dir, host.kubelet], check=True)
        self.holder = subprocess.Popen(
            [*host.enter, "unshare", *NAMESPACES, "--propagation", "unchanged", "--fork", "--kill-child",
             "--mount-proc", "sh", "-c", "echo ready; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline() == b"ready\n"
        init = pathlib.Path(f"/proc/{self.holder.pid}/task/{self.holder.pid}/children").read_text().strip()
        for name in ("uid_map", "gid_map"):
            pathlib.Path("/proc", init, name).write_text(f"0 {FIRST_UID} 65536\n")
        self.init, self.forwarders = init, []
        self.enter = ["nsenter", "--target", init, *NAMESPACES]
        self.network = ["nsenter", "--target", init, "--net"]

    def kubeconfig(self, name, token):
        path = self.dir / f"{name}.kubeconfig"
        path.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "clusters": [{"name": "c", "cluster": {"server": SERVER, "certificate-authority": f"{self.dir}/tls.crt"}}],
            "users": [{"name": "u", "user": {"token": token}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]}))
        return path

    def write_files(self):
        d = self.dir
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", d / "tls.key", "-out", d / "tls.crt"], check=True,
                       capture_output=True)
        (d / "tokens").write_text("admin-token,admin,admin,system:masters\n")
        (d / "containerd.toml").write_text(CONTAINERD.format(directory=d))
        (d / "cni").mkdir()
        (d / "cni/none.conflist").write_text(json.dumps(NETWORK))
        (d / "kubelet.json").write_text(json.dumps(KUBELET))
        (d / "busybox/bin").mkdir(parents=True)
        shutil.copy(shutil.which("busybox"), d / "busybox/bin")
        for name in ("sh", "sleep"):
            (d / "busybox/bin" / name).symlink_to("busybox")
        oci.pack(d / "busybox", d / "layer.tar")
        architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
        oci.write(d / "busybox.tar", IMAGE, architecture, [d / "layer.tar"], {"Cmd": ["/bin/sleep", "86400"]})

    def run(self, *argv, stdin=None, inside=False, check=True):
        done = subprocess.run([*(self.enter if inside else self.network), *map(str, argv)], input=stdin, env=self.env,
                              capture_output=True, text=True, timeout=600)
        assert done.returncode == 0 or not check, f"{argv}: {done.stdout}{done.stderr}"
        return done

    def log(self, name):
        return pathlib.Path(self.host.cluster.logs, f"{os.path.basename(name)}.log")

    def spawn(self, *argv, inside=True, **env):
        with self.log(argv[0]).open("ab") as log:
            self.processes.append(subprocess.Popen([*(self.enter if inside else self.network), *map(str, argv)],
                                                   env=self.env | env, stdin=subprocess.DEVNULL, stdout=log,
                                                   stderr=log))

    def wait(self, what, test, seconds=60):
        def checked():
            ended = [process.args for process in self.processes if process.poll() is not None]
            assert not ended, f"{ended} ended; see {self.host.cluster.logs}"
            return test()
        return wait_until(what, seconds, checked, pause=0.5)

    def start(self):
        d, config = self.dir, f"--kubeconfig={self.env['KUBECONFIG']}"
        self.run("sh", "-ec", PREPARE, inside=True)
        self.spawn("etcd", "--data-dir=/var/lib/etcd")
        self.spawn("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
                   f"--advertise-address={ADDRESS}", "--authorization-mode=RBAC", f"--token-auth-file={d}/tokens",
                   f"--tls-cert-file={d}/tls.crt", f"--tls-private-key-file={d}/tls.key", "--allow-privileged",
                   f"--service-account-key-file={d}/tls.crt", f"--service-account-signing-key-file={d}/tls.key",
                   f"--service-account-issuer={SERVER}", "--service-cluster-ip-range=198.51.100.0/24",
                   "--kubelet-preferred-address-types=InternalIP")
        self.wait("the API server", lambda: not self.run("kubectl", "get", "--raw=/readyz", check=False).returncode)
        self.spawn("kube-controller-manager", config, "--leader-elect=false", "--secure-port=0",
                   f"--root-ca-file={d}/tls.crt", "--flex-volume-plugin-dir=/run/flex")
        self.spawn("kube-scheduler", config, "--leader-elect=false", "--secure-port=0")
        self.start_kubelet()

    def join(self, control):
        """Returns this node's link to the API server. `kubectl exec` does not reach its pods."""
        self.run("sh", "-ec", PREPARE, inside=True)
        shutil.copyfile(control.dir / "tls.crt", self.dir / "tls.crt")
        link = control.forward(self.init, PORT)
        self.start_kubelet()
        return link

    def forward(self, pid="self", port=0):
        """Makes the API server reachable in that process's network namespace."""
        self.forwarders.append(Forwarder(pid, port, self.init, PORT))
        return self.forwarders[-1]

    def start_kubelet(self):
        d, name = self.dir, self.host.name
        self.spawn("containerd", "--config", d / "containerd.toml")
        self.wait("containerd", lambda: not self.run("ctr", "version", inside=True, check=False).returncode)
        self.import_image(d / "busybox.tar")
        self.spawn("kubelet", f"--kubeconfig={self.env['KUBECONFIG']}", f"--config={d}/kubelet.json",
                   f"--root-dir={self.host.kubelet}", f"--hostname-override={name}", f"--node-ip={ADDRESS}")
        self.wait("the node", lambda: [node for node in self.all("nodes") if node["metadata"]["name"] == name
                                       and not node["spec"].get("taints")] and self.all("serviceaccounts"))

    def import_image(self, archive):
        self.run("ctr", "--namespace=k8s.io", "images", "import", "--snapshotter=native", archive, inside=True)

    def kubectl(self, *args, **how):
        return self.run("kubectl", *args, **how).stdout

    def get(self, *args):
        return json.loads(self.kubectl("get", *args, "--output=json"))

    def all(self, *args):
        return self.get(*args)["items"]

    def create(self, *objects):
        self.kubectl("create", "--validate=false", "--filename=-", stdin=yaml.safe_dump_all(objects))

    def close(self):
        """The end of the namespace's first process ends everything in it."""
        for forwarder in self.forwarders:
            forwarder.close()
        self.holder.stdin.close()
        for process in self.processes:
            if "--pid" not in process.args:
                process.kill()
        for process in (*self.processes, self.holder):
            process.wait(120)
        self.holder.stdout.close()
