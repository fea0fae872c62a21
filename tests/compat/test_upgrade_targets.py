# SPDX-License-Identifier: MIT
"""Target nodes of 0.3.0 never serve a publication whose options they would ignore."""
from mixed import NEW, wait_until


def test_options_need_the_feature_and_upgraded_nodes(cluster_of):
    def publish():
        return c.attempt("target", "publish", "lun", "--protocol", "iscsi", "--initiator", "iqn.2026-01.com.example:a",
                         "--naa", "3", build=NEW)

    def create_group():
        return c.attempt("host-group", "create", "g", "--protocol", "iscsi", build=NEW)

    def states():
        return [node["state"] for node in c.ashlar("target", "list-nodes")["nodes"]]
    c = cluster_of("0.3.0")
    c.up(mdms=1, sdss=2, options=("--targets", 2))
    c.ashlar("volume", "create", "lun", "--size", "8MiB")
    for name in ("mdm1", "sds1", "sds2", "sdt1"):
        c.control("stop", name)
        c.launch(name, NEW)
    c.wait_listening("mdm1")
    c.ashlar("wait", "healthy")
    assert "ashlar system upgrade" in publish().stderr and "ashlar system upgrade" in create_group().stderr
    c.upgrade()
    wait_until("both nodes", 30, lambda: states() == ["up", "up"])
    assert 'node "sdt2" does not support' in publish().stderr
    assert 'node "sdt2" does not support' in create_group().stderr
    c.ashlar("volume", "create", "old", "--size", "8MiB")
    c.ashlar("target", "publish", "old", "--protocol", "iscsi", "--initiator", "iqn.2026-01.com.example:a")
    c.ashlar("target", "move", "old", "sdt2")
    assert "0.4.0 or later" in c.attempt("target", "reservations", "old", "--timeout", "2", build=NEW).stderr
    assert "does not support" in c.attempt("target", "clear-reservations", "old", "--all", build=NEW).stderr

    c.control("kill", "sdt2")
    wait_until("sdt2 to be down", 30, lambda: states() == ["up", "down"])
    assert publish().returncode == 0
    c.launch("sdt2", c.old)
    wait_until("the refusal", 30, lambda: "upgrade ashlar-sdt" in c.log("sdt2"))
    assert states() == ["up", "down"]
    c.restart("sdt2", NEW)
    wait_until("both nodes", 30, lambda: states() == ["up", "up"])
    assert create_group().returncode == 0
