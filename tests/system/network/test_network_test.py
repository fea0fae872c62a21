# SPDX-License-Identifier: MIT
"""ashlar network test, and the transport options on a host without RDMA."""
import itertools
import json
import os
import subprocess

import pytest

SMALL = ("--mdm", "1", "--sds", "3", "--fault-sets", "3", "--devices", "1", "--pgs", "64")


def failing(cluster, *options):
    result = cluster.run("network", "test", "--json", "--duration", "20", *options)
    assert result.returncode == 1 and "paths failed" in result.stderr, result.stderr
    return json.loads(result.stdout)["paths"]


def test_every_pair_is_measured_and_failures_are_named(make_cluster):
    cluster = make_cluster(*SMALL)
    paths = cluster.ashlar("network", "test", "--duration", "20")["paths"]
    assert [(p["from"], p["to"]) for p in paths] == list(itertools.permutations(("sds1", "sds2", "sds3"), 2))
    for path in paths:
        assert (path["transport"], path["result"], path["reachable"], path["full_size"]) == ("tcp", "ok", True, True)
        assert 0 < path["rtt_p50_us"] <= path["rtt_p99_us"] and path["bytes_per_second"] > 0

    [path] = failing(cluster, "--from", "sds1", "--to", "sds2", "--transport", "rdma")
    assert "no local RDMA adapter" in path["result"] and path["bytes_per_second"] is None
    for options, message in ((["--to", "sds9"], "does not exist"), (["--from", "sds1", "--to", "sds1"], "no path")):
        result = cluster.run("network", "test", *options)
        assert result.returncode == 1 and message in result.stderr

    cluster.control("kill", "sds3")
    cluster.wait_down("sds3")
    results = {(p["from"], p["to"]): p["result"] for p in failing(cluster)}
    assert results["sds1", "sds2"] == "ok"
    assert results["sds1", "sds3"] == "connection refused"
    assert results["sds3", "sds1"] == "the source SDS is down"


def test_bad_transport_is_a_usage_error(cluster):
    for program, argv in (("ashlar-sds", ["--listen", "127.0.0.1"]), ("ashlar", ["nbd", "v1"]), ("ashlar", ["bench"])):
        result = cluster.run(*argv, "--transport", "roce", program=program)
        assert result.returncode == 2 and "rdma" in result.stderr


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="creates network namespaces")
def test_mtu_mismatch_is_found_on_one_of_two_networks(make_cluster):
    cluster = make_cluster(*SMALL, "--netns", "--networks", "2")
    options = ("--from", "sds1", "--to", "sds2")
    assert [p["mtu"] for p in cluster.ashlar("network", "test", *options)["paths"]] == [1500, 1500]
    # Jumbo frames on both hosts but not on the switch. Without gso_max_segs a veth passes oversized packets.
    for name in ("sds1", "sds2"):
        subprocess.run(["ip", "-n", f"ash{cluster.data()['base_port']}-{name}", "link", "set", "eth1", "mtu", "9000",
                        "gso_max_segs", "1"], check=True)
    good, bad = failing(cluster, *options)
    assert good["result"] == "ok"
    assert (bad["reachable"], bad["full_size"], bad["mtu"]) == (True, False, 9000) and "MTU" in bad["result"]
