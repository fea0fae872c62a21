# SPDX-License-Identifier: MIT
"""The manual's figures on deduplication and imports. Run with ASHLAR_TEST_LONG=1 for its sizes, and -s to see them."""
import os
import shutil
import statistics
import subprocess
import time

import pytest

from lib import sealing
from lib.deduplication import altered, assert_exports, deduplicate, load
from lib.env import LONG
from lib.images import qemu_img
from lib.snapshots import MIB, delete_everything, exported, wait_merged
from lib.wait import wait_until

pytestmark = pytest.mark.full
IMAGE_MIB = 256 if LONG else 32
COPIES = [f"vm{i}" for i in range(10)]


def random_image():
    return b"".join(sealing.noise(1, seed) for seed in range(IMAGE_MIB))


@pytest.fixture(name="c")
def fixture_c(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--devices", "1", "--pgs", "16", "--device-size", "8GiB")
    sealing.unpace(c)
    yield c
    c.control("kill", "all")
    for sds in ("sds1", "sds2"):
        shutil.rmtree(os.path.join(c.dir, sds))


def used_mib(c):
    """Per replica, once two reports agree."""
    seen = [None]

    def is_steady():
        c.roll_call()
        seen.append(sealing.raw_bytes(c) / 2 / MIB)
        return seen[-1] == seen[-2]
    wait_merged(c)
    wait_until("steady usage", 120, is_steady)
    return seen[-1]


@pytest.mark.parametrize("percent, most", [(2, 1.35), (10, 2.25), (30, 4.5)])
def test_ten_copies(c, percent, most):
    template = load(c, {"template": random_image()})["template"]
    for name in COPIES:
        load(c, {name: altered(template, percent, name)})
    if percent == 30:
        assert set(deduplicate(c, "--pool", "pool1").values()) == {"skipped"}
        c.ashlar("pool", "set", "pool1", "--compression", "zstd")
    predicted = c.ashlar("volume", "deduplicate", "--pool", "pool1", timeout=900)["saving_bytes"] / MIB / IMAGE_MIB
    c.ashlar("volume", "delete", "template")
    for name in COPIES if percent == 30 else ():
        c.ashlar("volume", "seal", name, "--wait", timeout=300)
    wait_until(f"at most {most} images", 120, lambda: used_mib(c) <= most * IMAGE_MIB)
    images = used_mib(c) / IMAGE_MIB
    print(f"{percent}%: {images:.2f} images, predicted {11 - predicted:.2f}")
    assert abs(11 - predicted - images) <= 1
    for name in COPIES:
        assert_exports(c, {name: altered(template, percent, name)})


def test_ten_copies_without_their_template(c):
    """Any two differ by 4%, so none of them is a good enough base as it is."""
    template = random_image()
    for name in COPIES:
        load(c, {name: altered(template, 2, name)})
    predicted = 10 - c.ashlar("volume", "deduplicate", *COPIES, "--dry-run")["saving_bytes"] / MIB / IMAGE_MIB
    assert sorted(deduplicate(c, *COPIES).values()) == ["base"] + ["deduplicated"] * 9
    wait_until("at most 1.35 images", 120, lambda: used_mib(c) <= 1.35 * IMAGE_MIB)
    print(f"2%, no template: {used_mib(c) / IMAGE_MIB:.2f} images, predicted {predicted:.2f}")
    for name in COPIES:
        assert_exports(c, {name: altered(template, 2, name)})


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")
def test_ext4_copies_that_were_updated_separately(c, tmp_path):
    """They hold Python's library. Each rewrites a different 5% of its files, and gets a log of 1 MiB."""
    (tmp_path / "mnt").mkdir()
    subprocess.run(["mkfs.ext4", "-qb4096", "-d", os.path.dirname(os.__file__), tmp_path / "template", "128M"],
                   check=True)
    for index, name in enumerate(COPIES):
        subprocess.run(["unshare", "--mount", "sh", "-ec", f"""cp template {name}; mount -o loop {name} mnt
            find mnt -type f | sort | sed -n '{index + 1}~20p' | xargs sed -i '1i {name}'
            head -c 1M /dev/urandom >mnt/log; umount mnt"""], cwd=tmp_path, check=True)
        c.ashlar("volume", "import", name, tmp_path / name)
    before = used_mib(c)
    predicted = before - c.ashlar("volume", "deduplicate", *COPIES, timeout=900)["saving_bytes"] / MIB
    wait_until("the predicted saving", 120, lambda: abs(used_mib(c) - predicted) <= before / 10)
    print(f"ext4: {before:.0f} MiB before, {used_mib(c):.0f} after, predicted {predicted:.0f}")
    assert predicted < before / 2
    for name in COPIES:
        assert_exports(c, {name: (tmp_path / name).read_bytes()})
        (tmp_path / name).unlink()


@pytest.mark.parametrize("kind", ["raw", "qcow2"])
def test_an_import_allocates_like_a_conversion_through_nbd(c, tmp_path, kind):
    """The times decide nothing."""
    image, ratios = tmp_path / f"image.{kind}", []
    (tmp_path / "data").write_bytes(random_image() * 2)
    os.truncate(tmp_path / "data", 8 * IMAGE_MIB * MIB)
    qemu_img("convert", "-f", "raw", "-O", kind, tmp_path / "data", image)

    def timed(function, *args):
        began = time.monotonic()
        function(*args)
        return time.monotonic() - began

    def convert():
        c.ashlar("volume", "create", "converted", "--size", 8 * IMAGE_MIB * MIB)
        with exported(c, "converted") as uri:
            return timed(qemu_img, "convert", "-n", "--target-is-zero", "-t", "writeback", "-f", kind, image, uri)
    for turn in range(3 if LONG else 1):
        theirs = turn % 2 and convert()
        ours = timed(c.ashlar, "volume", "import", "imported", image)
        ratios.append(ours / (theirs or convert()))
        assert c.ashlar("snapshot", "diff", "imported")["ranges"] == c.ashlar("snapshot", "diff", "converted")["ranges"]
        delete_everything(c)
    print(f"{kind}: {statistics.median(ratios):.2f} of qemu-img's time, from {min(ratios):.2f} to {max(ratios):.2f}")
