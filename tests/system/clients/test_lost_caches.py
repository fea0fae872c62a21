# SPDX-License-Identifier: MIT
"""All servers reboot while exports have unflushed writes."""
from collections.abc import Callable

import nbd
import pytest

from lib import namespace, vhost
from lib.cluster import DevCluster


@pytest.mark.skipif(not namespace.is_possible(), reason="needs a mount namespace")
def test_every_user_of_an_export_learns_of_the_loss(make_cluster: Callable[..., DevCluster]) -> None:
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

    c.control("kill", "sds1", "sds2")
    c.boot("sds1", "sds2")
    for handle in (first, first, second, second):
        with pytest.raises(nbd.Error, match="Input/output error"):
            handle.flush()
    assert [guest.wait(guest.submit(vhost.FLUSH))[0] for _ in range(2)] == [vhost.IOERR] * 2

    late.connect_uri(uri)
    late.flush()
    guest.reset()
    guest.check(guest.submit(vhost.FLUSH))
