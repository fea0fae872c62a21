# SPDX-License-Identifier: MIT
"""Drives the unmodified Cinder PowerFlex driver, configured by argv[1]. Cinder needs a process of its own."""
import sys
import uuid

from cinder import context, objects
from cinder.common import config


def new_volume(size, ident=None):
    return objects.Volume(id=ident or str(uuid.uuid4()), size=size, host="host@ashlar#pd1:pool1", volume_type_id=None,
                          volume_type=None, snapshots=objects.SnapshotList(objects=[]))


def access(volume, command):
    """Asks the test to map the volume and run a qemu-io command on it."""
    print(volume.provider_id, command, flush=True)
    assert sys.stdin.readline()


def snapshot_and_clone(driver, volume):
    access(volume, "write -P 1 0 64k")
    snapshot = objects.Snapshot(id=str(uuid.uuid4()), volume=volume, volume_id=volume.id, volume_size=volume.size)
    snapshot.update(driver.create_snapshot(snapshot))
    access(volume, "write -P 2 0 64k")
    restored, clone = new_volume(24), new_volume(16)
    restored.update(driver.create_volume_from_snapshot(restored, snapshot))
    clone.update(driver.create_cloned_volume(clone, volume))
    driver.revert_to_snapshot(None, volume, snapshot)
    driver.delete_snapshot(snapshot)
    access(restored, "read -P 0 23G 64k")
    for target, pattern in ((volume, 1), (restored, 1), (clone, 2)):
        access(target, f"read -P {pattern} 0 64k")
        driver.delete_volume(target)


def retype(driver):
    """The driver's retype() declines, so Cinder's volume manager migrates the volume to the new type's pool."""
    volume = new_volume(8)
    volume.update(driver.create_volume(volume))
    volume.replication_status = "disabled"
    access(volume, "write -P 3 0 4M")
    host = {"host": "host@ashlar#pd1:pool2"}
    assert not driver.retype(None, volume, {}, {}, host)[0]
    assert driver.migrate_volume(None, volume, host) == (True, {})
    client = driver.primary_client
    assert client.query_volume(volume.provider_id)["storagePoolId"] == client.get_storage_pool_id("pd1", "pool2")
    access(volume, "read -P 3 0 4M")
    driver.delete_volume(volume)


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
    volume = new_volume(3, "fbffbf00-1111-4222-8333-444455556666")
    volume.update(driver.create_volume(volume))
    assert volume.size == 8
    driver.extend_volume(volume, 9)
    assert driver.primary_client.query_volume(volume.provider_id)["sizeInKb"] == 16 << 20
    pool, = driver.get_volume_stats(refresh=True)["pools"]
    assert pool["provisioned_capacity_gb"] == 16 and 64 < pool["free_capacity_gb"] <= pool["total_capacity_gb"] < 96
    connection = driver.initialize_connection(volume, {})["data"]
    assert driver.primary_client.query_volume(volume.provider_id)["name"] == connection["scaleIO_volname"]
    volume.size = 16
    snapshot_and_clone(driver, volume)
    driver.delete_volume(volume)  # Deleting it again is no error.
    retype(driver)


main()
