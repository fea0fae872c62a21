# SPDX-License-Identifier: MIT
"""By default an SDS uses one reactor while a 0.1.0 client is mapped."""
from mixed import NEW, wait_until

from lib.reactors import auto_options, needs_two_cpus, owners, restart_with


@needs_two_cpus
def test_one_reactor_while_a_released_client_is_mapped(cluster):
    c = cluster

    def open_with(build):
        assert c.spawn("load", build / "ashlar-load", "--volume", "v", "--fill", "--runtime", 1).wait(120) == 0

    def restart(**how):
        return restart_with(c.plan.parent, "sds2", auto_options(), c.wait_in_sync, **how)

    c.up(mdms=1, sdss=2, devices=2)
    c.volume("v")
    open_with(c.old)
    for name in c.nodes:
        c.restart(name, NEW)
    assert "reactors=1 limited_by=\"the cluster's features" in restart()
    wait_until("the upgrade", 30, lambda: c.attempt("system", "upgrade", build=NEW).returncode == 0)
    assert 'reactors=1 limited_by="a mapped client' in restart()
    open_with(NEW)
    assert owners(restart()) == [0, 1]
    assert owners(restart(while_stopped=lambda: open_with(c.old))) == [0, 0]
