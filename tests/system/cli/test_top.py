# SPDX-License-Identifier: MIT
"""`ashlar top` under load."""
from lib.gateway import Api, fio_argv, spawn
from lib.native_api import Native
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


def test_disk_time_shows_large_writes_and_discards(make_cluster):
    cluster = make_cluster("--mdm", "1", "--sds", "2", "--devices", "2", "--reactors", "2", "--pgs", "16", "--gateway")
    for name, load in (("small", "--rw=randwrite --bs=4k --rate_iops=60"), ("large", "--rw=write --bs=1m --rate=20m"),
                       ("trims", "--rw=trim --bs=1m --rate_iops=5")):
        cluster.volume(name, "64MiB")
        spawn(cluster, fio_argv(cluster.nbd(name).uri, *load.split(), "--time_based", "--runtime=200"))

    def ranked(sample, *names):
        return tuple(volume["name"] for volume in sample["volumes"]) == names and sample

    def with_discards():
        """A volume is also listed for the disk time of requests that are still in flight."""
        sample = ranked(cluster.ashlar("top"), "small", "large", "trims")
        return sample and sample["volumes"][2]["trim_bytes_per_s"] > 0 and sample

    top = wait_until("the order by IOPS, and discards", 30, with_discards)
    assert top["sdcs"][0]["disk_time_percent"] is None
    wait_until("the table", 30, lambda: "\nlarge " in cluster.run("top", "--limit", "1").stdout)
    api = Native(cluster)
    rates = wait_until("the API", 30, lambda: ranked(api.get("/system/io-rates", sort="disk-time", limit=1), "large"))
    assert 0 < rates["volumes"][0]["disk_time_percent"] <= rates["pools"][0]["disk_time_percent"] <= 100

    scraper, metrics = Api(cluster), []

    def seconds(scope, label=""):
        return [float(line.split()[-1]) for line in metrics
                if line.startswith(f"ashlar_{scope}_disk_seconds_total") and label in line]

    def has_overtaken():
        """The totals include the time in which the small writes ran alone."""
        metrics[:] = scraper.raw("GET", "/metrics").text.splitlines()
        return 0 < sum(seconds("volume", "small")) < sum(seconds("volume", "large"))

    wait_until("the totals", 30, lambda: has_overtaken() and len(seconds("device", "volumes")) == 4)
    assert sum(seconds("volume")) <= sum(seconds("device"))
