# SPDX-License-Identifier: MIT
"""All servers reboot while exports have unflushed writes."""
import pathlib
import subprocess
import uuid
from collections.abc import Callable

import nbd
import pytest

from lib import namespace, vhost
from lib.devcluster import Cluster

NEW_BOOT = 'mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"'


def reboot(c: Cluster, boot_id: pathlib.Path, *servers: str) -> None:
    c.control("kill", *servers)
    boot_id.write_text(f"{uuid.uuid4()}\n", encoding="utf-8")
    subprocess.run(["unshare", "--mount", "sh", "-ec", NEW_BOOT, boot_id, *c.script, "start", "--dir", c.dir, *servers],
                   check=True, timeout=c.seconds)


@pytest.mark.skipif(not namespace.is_possible(), reason="needs a mount namespace")
def test_every_user_of_an_export_learns_of_the_loss(make_cluster: Callable[..., Cluster],
                                                    tmp_path: pathlib.Path) -> None:
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "16")
    c.volume("n", "8MiB")
    c.volume("g", "8MiB")
    uri = c.nbd("n").uri
    guest = vhost.Client(vhost.Server(c, "g", ["g"]).socket("g"))
    first, second, late = nbd.NBD(), nbd.NBD(), nbd.NBD()
    for handle in (first, second):
        handle.connect_uri(uri)
    second.pwrite(b"n" * 4096, 0)
    guest.write(0, b"g" * 4096)

    reboot(c, tmp_path / "boot_id", "sds1", "sds2")
    for handle in (first, first, second, second):
        with pytest.raises(nbd.Error, match="Input/output error"):
            handle.flush()
    assert [guest.wait(guest.submit(vhost.FLUSH))[0] for _ in range(2)] == [vhost.IOERR] * 2

    late.connect_uri(uri)
    late.flush()
    guest.reset()
    guest.check(guest.submit(vhost.FLUSH))
