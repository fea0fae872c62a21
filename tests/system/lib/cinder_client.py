# SPDX-License-Identifier: MIT
"""Drives the unmodified Cinder PowerFlex driver, configured by argv[1]. Cinder needs a process of its own."""
import sys

import pytest
from cinder import context, exception, objects
from cinder.common import config


def main():
    objects.register_all()
    # These modules use the registered objects at import time.
    from cinder.volume import configuration
    from cinder.volume.driver import volume_opts
    from cinder.volume.drivers.dell_emc.powerflex.driver import PowerFlexDriver
    config.CONF(["--config-file", sys.argv[1]], project="cinder")
    driver = PowerFlexDriver(configuration=configuration.Configuration(volume_opts, config_group="ashlar"))
    driver.do_setup(context.get_admin_context())
    driver.check_for_setup_error()

    # This id becomes a name that starts with "+/".
    volume = objects.Volume(id="fbffbf00-1111-4222-8333-444455556666", size=3, host="host@ashlar#pd1:pool1",
                            volume_type_id=None, volume_type=None, snapshots=objects.SnapshotList(objects=[]))
    volume.update(driver.create_volume(volume))
    assert volume.size == 8
    driver.extend_volume(volume, 9)
    assert driver.primary_client.query_volume(volume.provider_id)["sizeInKb"] == 16 << 20
    pool, = driver.get_volume_stats(refresh=True)["pools"]
    assert pool["provisioned_capacity_gb"] == 16 and 64 < pool["free_capacity_gb"] <= pool["total_capacity_gb"] < 96
    connection = driver.initialize_connection(volume, {})["data"]
    assert driver.primary_client.query_volume(volume.provider_id)["name"] == connection["scaleIO_volname"]
    with pytest.raises(exception.VolumeBackendAPIException, match="does not support snapshotVolumes"):
        driver.create_snapshot(objects.Snapshot(id=volume.id, volume=volume))
    for _ in range(2):
        driver.delete_volume(volume)


main()
