# SPDX-License-Identifier: MIT
"""Claims and pods under a real API server, scheduler, controller manager and kubelet. `pytest -s` shows timings."""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import tarfile
import time

import pytest
import yaml

from installation import CHART
from kubernetes import IMAGE, NODE
from lib.csi.driver import MIB, Pod, capability, scratch
from lib.csi.host import Host, read, write
from lib.env import BIN, ROOT
from lib.wait import wait_until

pytestmark = pytest.mark.full

EXAMPLES = pathlib.Path(ROOT, "csi/chart/examples")
SIDECAR_LOGS = ("csi-provisioner", "csi-attacher", "csi-resizer", "csi-snapshotter", "python3")


def example(name):
    return list(yaml.safe_load_all((EXAMPLES / f"{name}.yaml").read_text()))


def claim(name, size="1Gi", **spec):
    result = example("pod")[0]
    result["metadata"]["name"] = name
    result["spec"] |= {"resources": {"requests": {"storage": size}}, **spec}
    return result


def immediate_class(name, **parameters):
    return {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name},
            "provisioner": "csi.ashlar.storage", "parameters": parameters}


def start_pod(site, name):
    """It uses the claim of the same name. Returns a function that runs a script in it."""
    k8s, pod = site.k8s, example("pod")[1]
    pod["metadata"]["name"] = pod["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"] = name
    pod["spec"] |= {"hostNetwork": True, "terminationGracePeriodSeconds": 1}
    pod["spec"]["containers"][0] |= {"image": IMAGE, "imagePullPolicy": "Never", "command": ["/bin/sleep", "86400"]}
    k8s.create(pod)
    k8s.wait(f"the pod {name}", lambda: k8s.get("pod", name)["status"]["phase"] == "Running")
    uid = k8s.get("pod", name)["metadata"]["uid"]
    mount, = site.host.path(site.host.kubelet).glob(f"pods/{uid}/volumes/kubernetes.io~csi/*/mount")
    mount.chmod(0o777)  # the pod's root is not this machine's
    return lambda script: k8s.kubectl("exec", name, "--", "/bin/sh", "-ec", script)


def size_mib(run):
    return int(run("df -Pm /data").split()[-5])


def remove_everything(site):
    k8s, api = site.k8s, site.csi.api
    kinds = "pods,pvc,volumegroupsnapshots,volumesnapshots" if site.upstream else "pods,pvc"
    for kind in kinds.split(","):
        k8s.kubectl("delete", kind, "--all", "--wait=false")
    k8s.wait("the objects to go", lambda: not k8s.all(f"{kinds},pv,volumeattachments"))
    k8s.wait("the volumes to go", lambda: not list(api.list_volumes()) and not list(api.list_mappings()))
    assert not site.host.mounts() and not list(site.host.kubelet.glob("plugins/*/state/*"))
    for log in filter(os.path.exists, map(k8s.log, SIDECAR_LOGS)):
        assert not re.findall(r".*[fF]orbidden.*cannot.*", log.read_text()), log


def test_a_claim_through_its_life(site):
    k8s, csi = site.k8s, site.csi
    k8s.create(claim("data"))
    run = start_pod(site, "data")
    checksum = run("head -c 4194304 /dev/urandom >/data/file; sync; sha256sum /data/file")
    assert 900 < size_mib(run) <= 1024

    k8s.kubectl("patch", "pvc", "data", "--patch", "spec: {resources: {requests: {storage: 2Gi}}}")
    k8s.wait("the expansion", lambda: k8s.get("pvc", "data")["status"]["capacity"]["storage"] == "2Gi")
    assert size_mib(run) > 1900 and run("sha256sum /data/file") == checksum
    k8s.wait("the statistics", lambda: 'kubelet_volume_stats_used_bytes{namespace="default",persistentvolumeclaim='
             '"data"}' in k8s.kubectl("get", f"--raw=/api/v1/nodes/{NODE}/proxy/metrics"))

    csi.cluster.ashlar("security", "rotate")
    if site.upstream:
        k8s.create(*example("snapshot"))
        k8s.wait("the snapshot", lambda: k8s.get("volumesnapshot", "data-1").get("status", {}).get("readyToUse"))
        run("echo later >/data/file; sync")
    else:
        k8s.create(claim("restored", "4Gi", dataSource={"kind": "PersistentVolumeClaim", "name": "data"}))
    site.restart_controller()
    restored = start_pod(site, "restored")
    assert restored("sha256sum /data/file") == checksum and size_mib(restored) > 3900

    k8s.kubectl("delete", "pod", "restored")
    k8s.wait("the detachment", lambda: len(list(csi.api.list_mappings())) == 1)
    assert start_pod(site, "restored")("sha256sum /data/file") == checksum

    if site.upstream:
        k8s.create(*example("limits"))
        k8s.kubectl("patch", "pvc", "data", "--patch", "spec: {volumeAttributesClassName: bronze}")
        k8s.wait("the limit", lambda: 2000 in [mapping["iops_limit"] for mapping in csi.api.list_mappings()])
        k8s.kubectl("label", "pvc", "--all", "app=database")
        k8s.create(*example("group-snapshot"))
        k8s.wait("the group", lambda: k8s.get("volumegroupsnapshot", "database-1").get("status", {}).get("readyToUse"))
        assert len(list(csi.api.list_volumes(labels="csi/group"))) == 2
        assert k8s.all("csistoragecapacities", "--namespace=ashlar")
    remove_everything(site)


def test_deleted_files_return_their_space(site):
    def allocated():
        return next(site.csi.api.list_volumes())["allocated_bytes"] or 0
    site.k8s.create(claim("data"))
    run = start_pod(site, "data")
    checksum = run("head -c 1048576 /dev/urandom >/data/kept; sha256sum /data/kept")
    run("head -c 67108864 /dev/zero | tr '\\0' x >/data/large; sync")
    site.k8s.wait("the data", lambda: allocated() > 64 * MIB)
    before = allocated()
    run("rm /data/large")
    site.k8s.wait("the space", lambda: 0 < allocated() < before - 56 * MIB)
    print(f"allocated: {before // MIB} MiB before, {allocated() // MIB} MiB after")
    assert run("sha256sum /data/kept") == checksum
    remove_everything(site)


def test_a_mistyped_expansion_is_corrected(site):
    def request(size):
        k8s.kubectl("patch", "pvc", "data", "--patch", f"spec: {{resources: {{requests: {{storage: {size}}}}}}}")
    if not site.upstream:
        pytest.skip("needs the real resizer")
    k8s = site.k8s
    k8s.create(claim("data"))
    run = start_pod(site, "data")
    request("1Ti")
    k8s.wait("the refusal", lambda: "ControllerResizeInfeasible" in str(k8s.get("pvc", "data")["status"]))
    request("2Gi")
    k8s.wait("the expansion", lambda: k8s.get("pvc", "data")["status"]["capacity"]["storage"] == "2Gi")
    assert 1900 < size_mib(run) <= 2048
    remove_everything(site)


def test_members_of_a_retained_group_snapshot_are_deleted_singly(site):
    """As Velero does it: it removes the group's objects, and later imports and deletes each member."""
    def snapshots():
        return list(site.csi.api.list_volumes(type="snapshot"))
    if not site.upstream:
        pytest.skip("needs the real snapshotter")
    k8s, (group_class, group) = site.k8s, example("group-snapshot")
    group_class |= {"metadata": {"name": "retained"}, "deletionPolicy": "Retain"}
    group["spec"]["volumeGroupSnapshotClassName"] = "retained"
    k8s.create(immediate_class("members"), *(claim(name, storageClassName="members") for name in "ab"))
    k8s.kubectl("label", "pvc", "--all", "app=database")
    k8s.kubectl("wait", "pvc", "--all", "--for=jsonpath={.status.phase}=Bound", "--timeout=120s")
    k8s.create(group_class, group)
    k8s.wait("the group", lambda: k8s.get("volumegroupsnapshot", "database-1").get("status", {}).get("readyToUse"))
    handles = [each["status"]["snapshotHandle"] for each in k8s.all("volumesnapshotcontents")]
    for kind in ("volumegroupsnapshots", "volumegroupsnapshotcontents", "volumesnapshots", "volumesnapshotcontents"):
        k8s.kubectl("delete", kind, "--all")
    for left, handle in zip((2, 1), handles, strict=True):
        assert len(snapshots()) == left
        name = f"member{left}"
        common = {"apiVersion": "snapshot.storage.k8s.io/v1", "metadata": {"name": name}}
        k8s.create(common | {"kind": "VolumeSnapshotContent", "spec": {
            "deletionPolicy": "Delete", "driver": "csi.ashlar.storage", "source": {"snapshotHandle": handle},
            "volumeSnapshotRef": {"name": name, "namespace": "default"}}},
            common | {"kind": "VolumeSnapshot", "spec": {"source": {"volumeSnapshotContentName": name}}})
        k8s.kubectl("wait", "volumesnapshot", name, "--for=jsonpath={.status.readyToUse}=true", "--timeout=120s")
        k8s.kubectl("delete", "volumesnapshot", name)
        k8s.wait("the content to go", lambda: not k8s.all("volumesnapshotcontents"))
    assert not snapshots()
    remove_everything(site)


def test_describe_explains_a_refusal(site):
    if not site.upstream:
        pytest.skip("the stand-ins write no events")
    k8s = site.k8s
    k8s.create(immediate_class("wrong", pool="gold"), claim("wrong", storageClassName="wrong"),
               immediate_class("thick", thick="true"), claim("huge", "500Gi", storageClassName="thick"))
    for name, pattern in (("wrong", "InvalidArgument.*pools are: pool1"), ("huge", "ResourceExhausted.*add devices")):
        event = k8s.wait("the event", lambda n=name, p=pattern: re.search(p, k8s.kubectl("describe", "pvc", n)))
        print(event[0])
    remove_everything(site)


def test_100_claims(site):
    def phases():
        return k8s.kubectl("get", "pvc", "--output=jsonpath={.items[*].status.phase}").split()
    k8s, began = site.k8s, time.monotonic()
    k8s.create(immediate_class("fast"), *(claim(f"c{number}", storageClassName="fast") for number in range(100)))
    k8s.wait("100 bound claims", lambda: phases() == ["Bound"] * 100)
    seconds = time.monotonic() - began
    assert len(list(site.csi.api.list_volumes())) == 100
    remove_everything(site)
    peak_kib = int(re.search(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{site.csi.proc.pid}/status").read_text())[1])
    print(f"100 claims bound in {seconds:.1f} s; the controller's peak is {peak_kib >> 10} MiB")
    assert peak_kib < 100 << 10


def test_the_service_accounts_can_do_little(site):
    def can(account, *args):
        return site.k8s.kubectl("auth", "can-i", f"--as=system:serviceaccount:ashlar:ashlar-csi-{account}",
                                "--namespace=ashlar", *args, check=False).startswith("yes")
    assert can("controller", "get", "secret/ashlar-nvme") and not can("controller", "get", "secret/ashlar")
    assert not can("controller", "create", "pods") and not can("controller", "list", "secrets")
    assert not can("node", "list", "persistentvolumes") and not can("node", "get", "secret/ashlar-nvme")
    pod = site.k8s.get("daemonset", "ashlar-csi-node", "--namespace=ashlar")["spec"]["template"]["spec"]
    assert not pod["automountServiceAccountToken"] and "secret" not in json.dumps(pod["volumes"] + pod["containers"])
    site.k8s.kubectl("create", "--dry-run=server", f"--filename={EXAMPLES}/nvme.yaml")


@pytest.fixture(scope="module", name="image")
def fixture_image(site):
    """The archive and the image's name."""
    archive = site.k8s.dir / "image.tar"
    built = subprocess.run([f"{ROOT}/csi/make-image", "--gateway", f"{BIN}/ashlar-gateway", "--output", archive],
                           stdout=subprocess.PIPE, text=True, check=True).stdout
    print(built)
    return archive, built.split()[1].rstrip(",")


def test_the_image_runs_the_node_plugin(site, image):
    """In a chroot, because a pod in a user namespace cannot mount block devices."""
    root = scratch()
    with tarfile.open(image[0]) as archive:
        def blob(descriptor):
            return archive.extractfile(f"blobs/{descriptor['digest'].replace(':', '/')}")
        for layer in json.load(blob(json.load(archive.extractfile("index.json"))["manifests"][0]))["layers"]:
            subprocess.run(["tar", "-xzC", root], input=blob(layer).read(), check=True)
    with contextlib.closing(Host(site.csi, "chroot")) as host:
        for path in ("/dev", "/proc", "/sys", host.root):
            host.run("mount", "--mkdir", "--rbind", path, f"{root}{path}")
        host.plugin.kill()
        host.plugin.argv[len(host.enter):len(host.enter) + 1] = ["chroot", root, "/usr/lib/ashlar-csi/ashlar-csi"]
        host.plugin.start()
        for using in map(capability, ("ext4", "xfs", "block")):
            pod = Pod(site.csi, host, site.csi.create(using=using), using).start()
            file = host.path(pod.target if "block" in using else f"{pod.target}/file")
            write(file, b"data")
            pod.stop()
            pod.start()
            assert read(file, 4) == b"data"
            pod.stop()
            site.csi.delete(pod.volume)


def test_the_image_runs_as_the_controllers_container(site, image):
    k8s, (archive, name) = site.k8s, image
    k8s.import_image(archive)
    spec = k8s.get("deployment", "ashlar-csi-controller", "--namespace=ashlar")["spec"]["template"]["spec"]
    driver = spec["containers"][0] | {"image": name, "imagePullPolicy": "Never"}
    driver["readinessProbe"] = driver["livenessProbe"] | {"periodSeconds": 1}
    spec |= {"containers": [driver], "nodeSelector": {}, "hostNetwork": True}
    k8s.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "image", "namespace": "ashlar"}, "spec": spec})
    k8s.kubectl("wait", "pod/image", "--namespace=ashlar", "--for=condition=Ready", "--timeout=240s")
    k8s.kubectl("exec", "image", "--namespace=ashlar", "--", "sh", "-ec", """
        for program in blkdiscard blkid e2fsck mkfs.ext4 mkfs.xfs modprobe mount resize2fs umount xfs_growfs \\
                fstrim; do
            command -v $program
        done; test -f /usr/share/xfsprogs/mkfs/lts_5.10.conf; ! grep -r :// /etc/apt/sources* /etc/apt/apt.conf.d""")
    k8s.kubectl("delete", "pod", "image", "--namespace=ashlar")


def test_uninstalling_leaves_nothing(site):
    site.k8s.run("helm", "uninstall", "ashlar", "--namespace=ashlar", "--wait")
    assert "ashlar" not in site.k8s.kubectl("get", "csidrivers,clusterroles,clusterrolebindings", "--output=name")


def test_helm_does_not_wait_for_a_transport(site, image):
    """The chart's own node pod, on a node without the kernel client. The controller's sidecars need a registry."""
    k8s, (archive, name) = site.k8s, image
    k8s.run("helm", "uninstall", "ashlar", "--namespace=ashlar", "--ignore-not-found", "--wait")
    site.host.plugin.kill()
    k8s.run("mount", "--make-rshared", "/", inside=True)  # as systemd makes every mount
    k8s.import_image(archive)
    k8s.run("ctr", "--namespace=k8s.io", "images", "tag", name, "localhost/csi:1", inside=True)
    k8s.run("helm", "install", "ashlar", CHART, "--namespace=ashlar", "--wait", "--timeout=2m",
            f"--set=image=localhost/csi:1,clusterName=test,gateways[0]={site.csi.cluster.env['ASHLAR_GATEWAY']}",
            f"--set=controller.replicas=0,node.transports[0]=kernel,node.kubeletDir={site.host.kubelet}")
    wait_until("the reason", 60, lambda: "not set up" in k8s.kubectl("logs", "ds/ashlar-csi-node", "-n", "ashlar"))
    pod, = k8s.all("pods", "--namespace=ashlar", "--selector=app.kubernetes.io/component=node")
    status, = pod["status"]["containerStatuses"]
    assert (status["ready"], status["restartCount"]) == (True, 0)


@pytest.mark.parametrize("reuse", [False, True], ids=["file", "reused"])
def test_an_upgrade_from_the_chart_of_0_4_0(site, tmp_path, reuse):
    """That chart ignored a class's binding mode, which is immutable."""
    def helm(*args):
        return k8s.run("helm", *args, "--namespace=ashlar").stdout
    k8s, values = site.k8s, tmp_path / "values.yaml"
    k8s.run("helm", "uninstall", "ashlar", "--namespace=ashlar", "--ignore-not-found", "--wait")
    subprocess.run(["tar", "-xC", tmp_path], input=subprocess.check_output(
        ["git", "-C", ROOT, "archive", "82fb9ebc", "csi/chart"]), check=True)
    old = yaml.safe_load((tmp_path / "csi/chart/values.yaml").read_text())
    old |= {"image": "localhost/csi:0.4.0", "clusterName": "test", "gateways": [site.csi.cluster.env["ASHLAR_GATEWAY"]]}
    old["node"]["nodeSelector"] = old["controller"]["nodeSelector"] = {"pods": "none"}
    old["storageClasses"].append({"name": "eager", "volumeBindingMode": "Immediate", "mountOptions": ["noatime"]})
    values.write_text(yaml.safe_dump(old))
    helm("install", "ashlar", tmp_path / "csi/chart", f"--values={values}")
    before = [k8s.get(kind, "--namespace=ashlar")["items"][0]["spec"] for kind in ("daemonset", "deployment")]
    how = "--reuse-values" if reuse else f"--values={values}"
    notes = helm("upgrade", "ashlar", CHART, how)
    assert re.findall("WARNING: (.*?),", notes) == ["the StorageClass eager keeps its volumeBindingMode "
                                                    "WaitForFirstConsumer"]
    assert k8s.get("storageclass", "eager")["mountOptions"] == ["noatime"]
    # The old image gets only what it understands.
    assert [k8s.get(kind, "--namespace=ashlar")["items"][0]["spec"] for kind in ("daemonset", "deployment")] == before
    k8s.kubectl("delete", "storageclass", "eager")
    assert "WARNING" not in helm("upgrade", "ashlar", CHART, how, "--set=image=localhost/csi:2,failover.enabled=true")
    assert k8s.get("storageclass", "eager")["volumeBindingMode"] == "Immediate"
    assert "--failover-after=30" in k8s.kubectl("get", "deployment", "--namespace=ashlar", "--output=json")
