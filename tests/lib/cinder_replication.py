# SPDX-License-Identifier: MIT
"""Drives replication in the unmodified Cinder PowerFlex driver, configured by argv[1], with the group "g"."""
import sys
import uuid

from cinder import context, objects
from cinder.common import config

SPECS = {"replication_enabled": "<is> True", "powerflex:replication_cg": "g"}


def access(site, volume, command):
    """Asks the test to map the volume at that site and run a qemu-io command on it."""
    print(site, volume.provider_id, command, flush=True)
    assert sys.stdin.readline()


def fail_over(driver, volume, backend):
    _, (update,), _ = driver.failover_host(None, [volume], backend)
    assert list(update["updates"]) == ["provider_id"], update
    volume.update(update["updates"])


def main():
    objects.register_all()
    # These modules use the registered objects at import time.
    from cinder.volume import configuration, volume_types
    from cinder.volume.driver import volume_opts
    from cinder.volume.drivers.dell_emc.powerflex.driver import PowerFlexDriver
    config.CONF(["--config-file", sys.argv[1]], project="cinder")
    # Cinder's database is not running.
    volume_types.get_volume_type = lambda *_: {"extra_specs": SPECS}
    driver = PowerFlexDriver(configuration=configuration.Configuration(volume_opts, config_group="ashlar"))
    driver.do_setup(context.get_admin_context())
    driver.check_for_setup_error()
    assert driver.replication_enabled

    kind = objects.VolumeType(id=str(uuid.uuid4()), extra_specs=SPECS)
    volume = objects.Volume(id=str(uuid.uuid4()), size=8, host="host@ashlar#pd1:pool1", volume_type_id=kind.id,
                            volume_type=kind, snapshots=objects.SnapshotList(objects=[]))
    volume.update(driver.create_volume(volume))
    driver.extend_volume(volume, 16)
    volume.size = 16
    access("near", volume, "write -P 1 15G 64k")
    snapshot = objects.Snapshot(id=str(uuid.uuid4()), volume=volume, volume_id=volume.id, volume_size=volume.size)
    snapshot.update(driver.create_snapshot(snapshot))
    access("near", volume, "write -P 2 15G 64k")
    driver.delete_snapshot(snapshot)

    fail_over(driver, volume, "dr")
    access("far", volume, "read -P 2 15G 64k")
    fail_over(driver, volume, "default")
    access("near", volume, "read -P 2 15G 64k")
    driver.delete_volume(volume)


main()
