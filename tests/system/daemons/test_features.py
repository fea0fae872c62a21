# SPDX-License-Identifier: MIT
"""The features that a cluster has enabled."""


def test_system_show_lists_every_feature(make_cluster):
    c = make_cluster("--mdm", 1, "--sds", 2, "--pgs", 16, "--device-size", "256MiB")
    features = c.ashlar("system", "show")["features"]
    assert "tagged-checksums" in features and ",".join(features) in c.run("system", "show").stdout
