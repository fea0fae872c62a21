# SPDX-License-Identifier: MIT
"""`volume import` and `volume export`: formats, and the inputs that must be refused."""
import gzip
import os
import re
import shutil
import struct
import subprocess
import sys

import pytest

from lib.images import SMALL, leftovers, piped, qemu_img, sparse_disk
from lib.snapshots import MIB, assert_contents, exported, refused, wait_space

FOLLOW = ("--follow-files",)


def make_image(directory, name, *options):
    data = sparse_disk(directory / "disk")
    extension = name.rsplit(".")[-1].lower()
    qemu_img("convert", "-f", "raw", "-O", "vpc" if extension == "vhd" else extension,
             *options, directory / "disk", directory / name)
    return directory / name, data


def written(c, name):
    return c.ashlar("snapshot", "diff", name)["changed_bytes"]


def patch(path, offset, data):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(data)


def test_round_trip(c, tmp_path):
    image, data = make_image(tmp_path, "a.qcow2")
    assert c.ashlar("volume", "import", "v", image)["data_bytes"] == MIB + 4 * 4096
    assert_contents(c, {"v": data})
    for name, driver in (("out.qcow2", "qcow2"), ("out.img", "raw")):
        assert c.run("volume", "export", "v", tmp_path / name).returncode == 0
        qemu_img("compare", "-F", driver, image, tmp_path / name)
        assert (tmp_path / name).stat().st_blocks * 512 < 2 * MIB
    qemu_img("check", tmp_path / "out.qcow2")
    assert piped(c, b"", "volume", "export", "v", "-").stdout == data
    assert "--replace" in refused(c, "volume", "import", "v", image)
    assert "already exists" in refused(c, "volume", "export", "v", image)


@pytest.mark.ci
@pytest.mark.parametrize("name, made, options", [
    ("a.raw", "", ()), ("nbd:a, b ü.QCOW2", "-o compat=0.10,cluster_size=512", ()),
    ("a.qcow2", "-c -o compression_type=zstd", ()), ("a.qcow2", "-o preallocation=full", ()),
    ("a.vmdk", "", ()), ("a.vmdk", "-o subformat=streamOptimized", ()),
    ("a.vmdk", "-o subformat=monolithicFlat", FOLLOW), ("a.vmdk", "-o subformat=twoGbMaxExtentSparse", FOLLOW),
    ("a.vhdx", "", ()), ("a.vhd", "-o force_size=on", ()), ("a.vhd", "-o subformat=fixed,force_size=on", ()),
    ("a.vdi", "", ())])
def test_formats_arrive_equal_and_as_thin_as_with_qemu(c, tmp_path, monkeypatch, name, made, options):
    image, data = make_image(tmp_path, name, *made.split())
    monkeypatch.chdir(tmp_path)
    c.ashlar("volume", "import", "v", name, *options)
    assert_contents(c, {"v": data})
    c.ashlar("volume", "create", "peer", "--size", len(data))
    with exported(c, "peer") as uri:
        qemu_img("convert", "-n", "--target-is-zero", *(["-f", "vpc"] if name == "a.vhd" else []), image, uri)
    assert written(c, "v") <= written(c, "peer")


@pytest.mark.ci
def test_odd_sizes_are_padded_and_pipes_must_be_exact(c, tmp_path):
    data = sparse_disk(tmp_path / "odd", 10_000_001)
    for fed, size, cause in ((data[:-1], len(data), b"ended after 10000000 of 10000001"), (data, 100, b"longer"),
                             (data + b"x", len(data), b"longer"), (data, 0, b"needs --size"), (b"", MIB, b"empty")):
        done = piped(c, fed, "volume", "import", "v", "-", *(["--size", size] if size else []))
        assert done.returncode and cause in done.stderr and leftovers(c) == []
    assert piped(c, data, "volume", "import", "pipe", "-", "--size", len(data)).returncode == 0
    assert "sgdisk -e" in c.run("volume", "import", "file", tmp_path / "odd").stderr
    qemu_img("convert", "-O", "qcow2", tmp_path / "odd", tmp_path / "odd.qcow2")
    c.ashlar("volume", "import", "image", tmp_path / "odd.qcow2")
    assert_contents(c, dict.fromkeys(("pipe", "file", "image"), data.ljust(10 * MIB, b"\0")))
    wait_space(c, "volume", "pipe", allocated=4)


@pytest.mark.ci
@pytest.mark.parametrize("kind", ["backing", "data_file", "parent", "extent", "wrapped"])
def test_named_files_are_opened_only_on_request(c, tmp_path, kind):
    named, data = make_image(tmp_path, "named.vmdk")
    image = tmp_path / "a.vmdk"
    if kind in ("backing", "parent"):
        image = image.with_suffix(".qcow2") if kind == "backing" else image
        qemu_img("create", "-f", image.suffix[1:], "-b", named.name, "-F", "vmdk", image)
    elif kind == "data_file":
        image, _ = make_image(tmp_path, "a.qcow2", "-o", f"data_file={named}")
    else:
        make_image(tmp_path, image.name, "-o", "subformat=monolithicFlat")
        named = tmp_path / "a-flat.vmdk"
    if kind == "wrapped":  # a sparse header without a capacity, which points to the descriptor
        image.write_bytes(struct.pack("<4sIIQQQQ", b"KDMV", 1, 0, 0, 128, 1, 1).ljust(512, b"\0") + image.read_bytes())
    c.ashlar("volume", "import", "trusted", image, *FOLLOW)
    assert_contents(c, {"trusted": data})
    named.unlink()
    assert named.name in refused(c, "volume", "import", "v", image, *FOLLOW)
    os.mkfifo(named)  # opening it would block
    assert "--follow-files" in refused(c, "volume", "import", "v", image)


@pytest.mark.ci
@pytest.mark.parametrize("name, made", [
    ("a.qcow2", ""), ("a.vmdk", ""), ("a.vmdk", "-o subformat=streamOptimized"),
    ("a.vmdk", "-o subformat=monolithicFlat"), ("a.vhdx", "-o block_size=1M"), ("a.vhd", ""),
    ("a.vhd", "-o subformat=fixed"), ("a.vdi", "")])
def test_truncated_images_are_refused(c, tmp_path, name, made):
    image, _ = make_image(tmp_path, name, *made.split())
    cut = tmp_path / "a-flat.vmdk" if "Flat" in made else image
    os.truncate(cut, cut.stat().st_size * 2 // 3)
    assert re.search("damaged|truncated|Could not open", refused(c, "volume", "import", "v", image, *FOLLOW))
    assert leftovers(c) == []


@pytest.mark.ci
@pytest.mark.parametrize("kind, cut", [("qcow2", "a.qcow2"), ("vmdk", "a.vmdk"), ("vdi", "a.vdi"),
                                       ("vmdk -o subformat=twoGbMaxExtentSparse", "a-s002.vmdk")])
def test_an_image_that_ends_inside_its_last_cluster_is_refused(c, tmp_path, kind, cut):
    image = tmp_path / f"a.{kind.split()[0]}"
    qemu_img("create", "-f", *kind.split(), image, "2049M")
    subprocess.run(["qemu-io", "-c", "write 0 2M", "-c", "write 2G 1M", image], check=True)
    assert c.ashlar("volume", "import", "v", image, *FOLLOW)["data_bytes"] == 3 * MIB
    os.truncate(tmp_path / cut, (tmp_path / cut).stat().st_size - 1)
    assert "truncated" in refused(c, "volume", "import", "w", image, *FOLLOW)


def patch_vhd(path, changes):
    """Changes the footer, and its copy at the start of a dynamic image."""
    contents = path.read_bytes()
    footer = bytearray(contents[-512:])
    for offset, data in (changes | {64: bytes(4)}).items():
        footer[offset:offset + len(data)] = data
    struct.pack_into(">I", footer, 64, ~sum(footer) & 0xffffffff)
    path.write_bytes(contents.replace(contents[-512:], footer))


def overlay(base, driver):
    qemu_img("create", "-f", "qcow2", "-b", base, "-F", driver, base.with_name("top.qcow2"))
    return base.with_name("top.qcow2")


@pytest.mark.ci
@pytest.mark.parametrize("subformat", ["fixed", "dynamic"])
def test_a_vhd_keeps_the_sectors_beyond_its_geometry(c, tmp_path, subformat):
    image, data = make_image(tmp_path, "a,b:c.vhd", "-o", f"subformat={subformat},force_size=on")
    patch_vhd(image, {28: b"wa\0\0", 56: struct.pack(">HBB", 240, 4, 17)})  # the creator is Azure
    c.ashlar("volume", "import", "v", image)
    assert_contents(c, {"v": data})


@pytest.mark.ci
def test_every_extent_of_a_descriptor_is_read(c, tmp_path):
    data, image = sparse_disk(tmp_path / "disk"), tmp_path / "a.vmdk"

    def starting_with(extent):
        image.write_text('# Disk DescriptorFile\nversion=1\nCID=1\nparentCID=ffffffff\ncreateType="monolithicFlat"\n'
                         f'{extent}\r\nRW 2048 FLAT "disk" 0\n')
        return "volume", "import", "v", image, *FOLLOW
    assert "skips extents" in refused(c, *starting_with("RW 2048 ZERO"))
    assert "skips extents" in refused(c, *starting_with('RDONLY 2048 FLAT "disk" 0'))
    assert "truncated" in refused(c, *starting_with('RW 14336 FLAT "disk" 2049'))
    c.ashlar(*starting_with('RW 14336 FLAT "disk" 2048'))
    assert_contents(c, {"v": data[MIB:] + data[:MIB]})


@pytest.mark.ci
def test_named_files_are_checked_like_the_image(c, tmp_path):
    base, _ = make_image(tmp_path, "a.vdi")
    os.truncate(base, 2 * MIB)
    assert "a.vdi is truncated" in refused(c, "volume", "import", "v", overlay(base, "vdi"), *FOLLOW)
    base, _ = make_image(tmp_path, "a.vhd")
    patch_vhd(base, {63: b"\4"})
    assert "differencing" in refused(c, "volume", "import", "v", overlay(base, "vpc"), *FOLLOW)
    image, data = make_image(tmp_path, "a.qcow2", "-o", f"data_file={tmp_path}/data")
    qemu_img("resize", image, "9M")
    os.truncate(tmp_path / "data", len(data))  # the rest is unallocated
    c.ashlar("volume", "import", "whole", image, *FOLLOW)
    assert_contents(c, {"whole": data + bytes(MIB)})
    os.truncate(tmp_path / "data", len(data) - 1)
    assert "data is truncated" in refused(c, "volume", "import", "v", image, *FOLLOW)


@pytest.mark.ci
def test_a_named_file_that_changes_is_refused(c, tmp_path, monkeypatch):
    flat, _ = make_image(tmp_path, "a.vmdk", "-o", "subformat=monolithicFlat")
    external, _ = make_image(tmp_path, "a.qcow2", "-o", f"data_file={tmp_path}/data")
    monkeypatch.setitem(c.env, "PATH", f"{tmp_path}:{c.env['PATH']}")
    wrapper = tmp_path / "qemu-nbd"  # writes to the file once the import has begun
    for image, named in ((flat, "a-flat.vmdk"), (external, "data"), (overlay(tmp_path / "disk", "raw"), "disk")):
        wrapper.write_text(f'#!/bin/sh\necho 1<>{tmp_path / named}\nexec {shutil.which("qemu-nbd")} "$@"\n')
        wrapper.chmod(0o755)
        assert f"{named} changed" in refused(c, "volume", "import", "v", image, *FOLLOW)
    assert leftovers(c) == []


@pytest.mark.ci
def test_the_disk_of_a_crashed_guest_imports_after_the_advised_repair(c, tmp_path):
    image = tmp_path / "a.qcow2"
    qemu_img("create", "-f", "qcow2", "-o", "lazy_refcounts=on", image, "1M")
    subprocess.run(["qemu-io", "-t", "writethrough", "-c", "write -P 97 0 1M", "-c", "sigraise 9", image], timeout=60,
                   check=False)
    qemu_img(*re.search("`qemu-img (.*)`", refused(c, "volume", "import", "v", image))[1].split(), image)
    c.ashlar("volume", "import", "v", image)
    assert_contents(c, {"v": b"a" * MIB})


@pytest.mark.ci
def test_damaged_images_are_refused_with_the_cause(c, tmp_path):
    image, _ = make_image(tmp_path, "a.qcow2")
    patch(image, 79, b"\2")
    assert "marked as corrupt" in refused(c, "volume", "import", "v", image)
    qemu_img("create", "-f", "qcow2", "-b", image, "-F", "qcow2", tmp_path / "top.qcow2")
    assert "a.qcow2 as damaged" in refused(c, "volume", "import", "v", tmp_path / "top.qcow2", *FOLLOW)
    patch(image, 0, b"\0")
    assert "no qcow2 header" in refused(c, "volume", "import", "v", image)
    image, _ = make_image(tmp_path, "a.vmdk", "-o", "subformat=streamOptimized")
    patch(image, MIB // 2, bytes(1000))  # only decompression finds this
    assert "cannot read the image at offset 0" in refused(c, "volume", "import", "v", image)
    make_image(tmp_path, "split.vmdk", "-o", "subformat=twoGbMaxExtentSparse")
    assert "descriptor" in refused(c, "volume", "import", "v", tmp_path / "split-s001.vmdk")
    image, _ = make_image(tmp_path, "a.vhd")
    patch(image, 63, b"\4")
    assert "differencing" in refused(c, "volume", "import", "v", image)
    assert leftovers(c) == []


@pytest.mark.ci
def test_a_container_is_never_taken_for_the_disk(c, tmp_path):
    image, data = make_image(tmp_path, "a.qcow2")
    image = image.rename(tmp_path / "a.img")
    assert "--format qcow2" in refused(c, "volume", "import", "v", image)
    for fed, cause in ((image.read_bytes(), b"cannot be piped"), (gzip.compress(data, 1), b"decompress"),
                       (b"<!DOCTYPE html>Not found", b"web page"), (b'<?xml version="1.0"?><Envelope/>', b"OVF")):
        assert cause in piped(c, fed, "volume", "import", "v", "-", "--size", len(fed)).stderr
    c.ashlar("volume", "import", "verbatim", image, "--format", "raw")
    assert_contents(c, {"verbatim": image.read_bytes().ljust(2 * MIB, b"\0")})
    for name, path in (("qcow2", image), ("disk", tmp_path / "disk"), ("VDI", make_image(tmp_path, "a.vdi")[0])):
        refusal = refused(c, "snapshot", "import", name, path)
        advice = re.search(f"{name} image.*`ashlar (volume import .*)`", refusal)[1]
        c.ashlar(*[{"VOLUME": name, "FILE": path}.get(word, word) for word in advice.split()])
        assert_contents(c, {name: data})


@pytest.mark.ci
@pytest.mark.parametrize("driver", ["raw", "qcow2"])
def test_the_disk_of_a_running_guest_is_refused(c, tmp_path, driver):
    image, _ = make_image(tmp_path, f"a.{driver}")
    with subprocess.Popen(["qemu-io", "-f", driver, image], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as guest:
        assert guest.stdout.read(8) == b"qemu-io>"
        assert "stop the guest" in refused(c, "volume", "import", "v", image)


@pytest.mark.ci
@pytest.mark.parametrize("prologue, name, cause", [
    ("ulimit -f 1024; trap '' XFSZ", "a.raw", "too large"), ("ulimit -f 1024; trap '' XFSZ", "a.qcow2", "cannot write"),
    ("PATH=/nowhere", "a.qcow2", "qemu-utils")])
def test_a_failed_export_leaves_no_file(c, tmp_path, prologue, name, cause):
    piped(c, b"a" * 4 * MIB, "volume", "import", "v", "-", "--size", "4MiB")
    done = subprocess.run(["sh", "-c", f"{prologue}; {c.bin}/ashlar volume export v {name}"], env=c.env, cwd=tmp_path,
                          capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1 and cause in done.stderr
    assert list(tmp_path.iterdir()) == [] and leftovers(c) == ["v"]


@pytest.mark.full
def test_memory_follows_the_data(make_cluster, tmp_path):
    c = make_cluster("--mdm", "1", *SMALL, "--device-size", "20GiB")
    c.ashlar("pool", "set", "pool1", "--overprovision", "1000")
    image, copy = tmp_path / "huge.qcow2", tmp_path / "copy.qcow2"
    qemu_img("create", "-f", "qcow2", image, "16T")
    writes = [word for i in range(100) for word in ("-c", f"write -q -P {i + 1} {i * 165}G 1M")]
    subprocess.run(["qemu-io", *writes, image], check=True, timeout=120)
    # A direct child would inherit this process's peak.
    measure = ("import resource, subprocess, sys; subprocess.check_output(sys.argv[1:]);"
               "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)")
    peak_kib = int(subprocess.check_output([sys.executable, "-c", measure, "ashlar", "volume", "import", "v", image],
                                           env=c.env, timeout=120))
    assert 2 * peak_kib * 1024 < 256 * MIB  # the larger of the command and its one child
    assert c.run("volume", "export", "v", copy).returncode == 0
    qemu_img("compare", image, copy)
