# SPDX-License-Identifier: MIT
"""`ashlar top` under load."""
from lib.gateway import fio_argv, spawn
from lib.wait import wait_until


def test_top_ranks_active_volumes(make_cluster):
    cluster = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    cluster.volume("idle", "64MiB")
    for name, iops in (("light", 20), ("heavy", 300)):
        cluster.volume(name, "64MiB")
        spawn(cluster, fio_argv(cluster.nbd(name).uri, "--rw=randwrite", f"--rate_iops={iops}", "--time_based",
                                "--runtime=200"))

    def ranked():
        sample = cluster.ashlar("top")
        return [volume["name"] for volume in sample["volumes"]] == ["heavy", "light"] and sample
    top = wait_until("both loads to show", 30, ranked)
    assert top["system"][0]["read_iops"] == 0
    assert top["sdcs"][0]["write_iops"] == sum(volume["write_iops"] for volume in top["volumes"])
    latencies = [device["mean_latency_us"] for device in top["devices"]]
    assert latencies == sorted(latencies, reverse=True) and latencies[0] > 0
    wait_until("the table", 10, lambda: "Slowest devices" in cluster.run("top", "--limit", "1").stdout)
