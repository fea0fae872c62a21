# SPDX-License-Identifier: MIT
"""The Kubernetes project's conformance suite, if ASHLAR_CSI_TOOLS names a directory that has csi-sanity."""
import contextlib
import os
import pathlib
import re

import pytest

from lib.cluster import DevCluster
from lib.csi.driver import SHAPE, Controller
from lib.csi.host import NEEDS_ROOT, Host

SANITY = pathlib.Path(os.environ.get("ASHLAR_CSI_TOOLS", "/nonexistent"), "csi-sanity")
pytestmark = [NEEDS_ROOT, pytest.mark.full, pytest.mark.skipif(not SANITY.exists(), reason="needs csi-sanity")]


@pytest.fixture(name="plugins")
def fixture_plugins(tmp_path):
    with contextlib.ExitStack() as stack:
        cluster = DevCluster(tmp_path / "cluster", *SHAPE, "--device-size", "16GiB")
        stack.callback(cluster.down)
        csi = Controller(cluster)
        yield csi, stack.enter_context(contextlib.closing(Host(csi, "host1")))


@pytest.mark.parametrize("access", ["mount", "block"])
def test_csi_sanity(plugins, tmp_path, access):
    csi, host = plugins
    (tmp_path / "mutable.yml").write_text('iopsLimit: "5000"\n')
    done = host.run(SANITY, f"--csi.endpoint=unix://{host.plugin.socket}",
                    f"--csi.controllerendpoint=unix://{csi.socket}", f"--csi.testvolumeaccesstype={access}",
                    f"--csi.mountdir={host.kubelet}/mount", f"--csi.stagingdir={host.kubelet}/staging",
                    f"--csi.testvolumemutableparameters={tmp_path}/mutable.yml", f"--csi.testvolumesize={64 << 20}",
                    f"--csi.testvolumeexpandsize={128 << 20}", "--ginkgo.no-color", check=False)
    print(done.stdout[-20000:])
    assert done.returncode == 0 and int(re.search(r"(\d+) Passed \| 0 Failed", done.stdout)[1]) > 80
    assert not host.mounts() and not list(csi.api.list_volumes())
