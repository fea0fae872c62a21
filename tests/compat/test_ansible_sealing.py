# SPDX-License-Identifier: MIT
"""The playbook's module applies `ashlar_sealing` to a running cluster."""
import json
import subprocess

import pytest

from lib.devcluster import Cluster
from lib.env import BIN, ROOT
from lib.ports import claim_base


@pytest.fixture(name="cluster")
def fixture_cluster(tmp_path):
    cluster = Cluster(tmp_path / "cluster")
    ports, base = claim_base()
    with ports:
        cluster.up("--base-port", base, "--mdm", 1, "--sds", 3, "--pgs", 32, "--device-size", "256MiB")
        yield cluster
        cluster.down()


@pytest.mark.full
def test_sealing_is_applied_once(cluster, tmp_path):
    def changes(**settings):
        wanted = {"noun": "sealing", "key": {"name": "pool1", "protection_domain": "pd1"}, "settings": settings}
        objects = [{"noun": "pool", "key": wanted["key"]}, wanted]
        env = cluster.env | {"PATH": f"{BIN}:/usr/bin:/bin", "HOME": str(tmp_path), "LC_ALL": "C.UTF-8"}
        out = subprocess.check_output(
            ["ansible", "localhost", "--one-line", "--module-path", f"{ROOT}/deploy/ansible/library", "--module-name",
             "ashlar_objects", "--args", json.dumps({"objects": objects, "aliases": {}})],
            env=env, stdin=subprocess.DEVNULL, text=True)
        return json.loads(out[out.index("{"):])["changed"]

    on = {"compression": "zstd", "erasure_code": "2+1", "seal_after_seconds": 600, "shards_per_fault_set": 1,
          "compression_level": 6}
    assert changes(**on) and not changes(**on)
    assert on.items() <= cluster.ashlar("pool", "show", "pool1").items()
    off = {"compression": False, "erasure_code": False}  # how YAML reads `off`
    assert changes(**off) and not changes(**off)
