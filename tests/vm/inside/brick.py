# SPDX-License-Identifier: MIT
"""In the guest: the unmodified os-brick ScaleIO connector, and drv_cfg. Argument: the module."""
import os
import subprocess

import client
import requests
from os_brick import privileged
from os_brick.initiator.connectors.scaleio import ScaleIOConnector
from oslo_config import cfg

SCINI = f"{client.TOP}/sdc/scini"


def start_client():
    for directory in ("/run/udev/rules.d", "/run/ashlar/scini", "/dev/disk/by-id"):
        os.makedirs(directory, exist_ok=True)
    client.run("cp", f"{SCINI}/61-ashlar-scaleio.rules", "/run/udev/rules.d")
    subprocess.Popen(["/lib/systemd/systemd-udevd"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    client.run("modprobe", "cuse")
    client.load_module()
    client.Agent()
    scini = subprocess.Popen([f"{client.BIN}/ashlar-scini"])
    client.wait_until("/dev/scini", 10, lambda: os.path.exists("/dev/scini"))
    return scini


def drv_cfg(option):
    return client.run(f"{SCINI}/drv_cfg", option).splitlines()


def main():
    cluster = client.Cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--gateway", "https")
    url, password, ca = (os.environ[f"ASHLAR_GATEWAY{suffix}"] for suffix in ("", "_PASSWORD", "_CA"))
    os.environ["no_proxy"] = "127.0.0.1"
    scini = start_client()
    client.create("v", "64MiB")
    overview = requests.get(f"{url}/ashlar/overview", auth=("admin", password), verify=ca, timeout=60).json()
    system, sdc = overview["id"], overview["sdcs"][0]
    assert drv_cfg("--query_guid") == [sdc["guid"]]
    assert drv_cfg("--query_mdms")[1].startswith(f"MDM-ID {system} SDC ID {sdc['id']} ")

    cfg.CONF.set_override("lock_path", "/tmp", group="os_brick")
    privileged.default.set_client_mode(False)  # already root
    connector = ScaleIOConnector(root_helper=None)
    properties = {"hostIP": None, "scaleIO_volname": "v", "serverIP": "127.0.0.1", "serverPort": url.rsplit(":")[-1],
                  "serverUsername": "admin", "serverPassword": password, "serverToken": "expired",
                  "iopsLimit": "500", "bandwidthLimit": "10240", "verify_certificate": True, "certificate_path": ca}
    device = connector.connect_volume(properties)
    assert device["path"] == f"/dev/disk/by-id/emc-vol-{system}-{connector.volume_id}"
    assert drv_cfg("--query_vols") == ["Retrieved 1 volume(s)", f"VOL-ID {connector.volume_id} MDM-ID {system}"]
    client.run("dd", "if=/bin/sh", f"of={device['path']}", "bs=64k", "count=1", "oflag=direct")
    client.run("cmp", "-n", "65536", "/bin/sh", device["path"])
    client.ashlar("volume", "resize", "v", "--size", "128MiB")
    client.wait_until("the new size", 10, lambda: connector.extend_volume(
        properties | {"scaleIO_volume_id": connector.volume_id}) == 128 << 20)
    connector.disconnect_volume(properties, device)
    client.wait_until("the link to go", 10, lambda: not os.path.lexists(device["path"]))
    scini.terminate()
    cluster.down()
    print("\nOK")


main()
