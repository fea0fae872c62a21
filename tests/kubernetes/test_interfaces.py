# SPDX-License-Identifier: MIT
"""The driver's protocol definitions against those inside the kubelet, and the chart against Helm."""
import contextlib
import re
import subprocess
import zlib

import pytest
import yaml
from google.protobuf import descriptor_pb2, descriptor_pool, duration_pb2, timestamp_pb2, wrappers_pb2

from lib.csi.driver import load
from lib.env import ROOT

pytestmark = pytest.mark.full

REQUIRED = ("--set=image=i", "--set=gateways={https://a,https://b}", "--set=clusterName=c")


def kubelets_csi(kubelet):
    """Its binary holds the descriptor, compressed."""
    binary, pool = memoryview(kubelet.read_bytes()), descriptor_pool.DescriptorPool()
    for module in (descriptor_pb2, duration_pb2, timestamp_pb2, wrappers_pb2):
        pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
    for match in re.finditer(b"\x1f\x8b\x08\0\0\0\0\0", binary):
        with contextlib.suppress(zlib.error):
            if b"\x06csi.v1" in (data := zlib.decompressobj(31).decompress(binary[match.start():][:1 << 17]))[:200]:
                pool.AddSerializedFile(data)
                return pool
    raise AssertionError("the kubelet has no descriptor of CSI")


def compare(ours, theirs):
    """Returns the number of fields that were compared."""
    count = len(ours.fields)
    for field in ours.fields:
        other = theirs.fields_by_name[field.name]
        assert (field.number, field.type, field.label) == (other.number, other.type, other.label), field.full_name
        if field.message_type:
            count += compare(field.message_type, other.message_type)
        for value in field.enum_type.values if field.enum_type else ():
            assert other.enum_type.values_by_name[value.name].number == value.number, value.name
    return count


def test_every_field_matches_the_kubelets(programs):
    pool, count = kubelets_csi(programs / "kubelet"), 0
    for service in load("ashlar_csi_proto.csi_pb2").DESCRIPTOR.services_by_name.values():
        for rpc in service.methods:
            theirs = pool.FindServiceByName(service.full_name).methods_by_name[rpc.name]
            count += compare(rpc.input_type, theirs.input_type) + compare(rpc.output_type, theirs.output_type)
    assert count > 200


def helm(programs, verb, *args):
    return subprocess.run([programs / "helm", verb, f"{ROOT}/csi/chart", "--kube-version=1.26.0", *args],
                          capture_output=True, text=True, timeout=120)


def test_the_chart_renders_its_options(programs, tmp_path):
    assert helm(programs, "lint", "--strict", *REQUIRED).returncode == 0
    for missing in REQUIRED:
        assert f"set {missing.split('=')[1]}" in helm(programs, "template", *set(REQUIRED) - {missing}).stderr
    (tmp_path / "values.yaml").write_text("""{snapshots: false, node: {transports: [nvme-tcp], kubeletDir: /k/},
        storageClasses: [{name: a, parameters: {thick: true, iopsLimit: 2000000, pool: p}}]}""")
    text = helm(programs, "template", *REQUIRED, f"--values={tmp_path}/values.yaml").stdout
    objects = {each["kind"]: each for each in yaml.safe_load_all(text) if each}
    assert objects["StorageClass"]["parameters"] == {"thick": "true", "iopsLimit": "2000000", "pool": "p"}
    assert "csi-snapshotter" not in text and "/etc/default" not in text and "--socket=/k/plugins/" in text


def test_the_chart_passes_on_every_field_of_a_class_and_warns_of_unknown_values(programs, tmp_path):
    def install(*args):
        return subprocess.run([programs / "helm", "install", "a", f"{ROOT}/csi/chart", "--dry-run=client", *REQUIRED,
                               *args], capture_output=True, text=True, timeout=120, check=True).stdout
    fields = {"mountOptions": ["discard"], "volumeBindingMode": "Immediate", "allowVolumeExpansion": False,
              "reclaimPolicy": "Retain",
              "allowedTopologies": [{"matchLabelExpressions": [{"key": "k", "values": ["v"]}]}]}
    (tmp_path / "values.yaml").write_text(yaml.safe_dump({"snapshot": False, "node": {"trim": 1}, "storageClasses": [
        {"name": "a", "labels": {"l": 1}, "annotations": {"a": "m"}, "mountOption": [], **fields}]}))
    text = helm(programs, "template", *REQUIRED, f"--values={tmp_path}/values.yaml").stdout
    objects = {each["kind"]: each for each in yaml.safe_load_all(text) if each}
    metadata = objects["StorageClass"]["metadata"]
    assert fields.items() <= objects["StorageClass"].items()
    assert (metadata["labels"], metadata["annotations"]["a"]) == ({"l": "1"}, "m")
    assert re.findall(r"WARNING: the value (\S+)", install(f"--values={tmp_path}/values.yaml")) == [
        "snapshot", "node.trim", "storageClasses[0].mountOption"]
    assert "WARNING" not in install()
    created = [each["hostPath"]["path"] for each in objects["DaemonSet"]["spec"]["template"]["spec"]["volumes"]
               if each["hostPath"]["type"] != "Directory"]
    assert created == ["/run/mount", "/var/lib/ashlar/agent", "/lib/modules"]
    assert "pods" not in str(objects["ClusterRole"])
    for wrong in ("node.trimIntervalSeconds=1d", "failover.enabled=true,failover.afterSeconds=1m"):
        assert "must be a number of seconds" in helm(programs, "template", *REQUIRED, f"--set={wrong}").stderr
