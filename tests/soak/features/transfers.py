# SPDX-License-Identifier: MIT
"""Backup chains, copies, changed-block lists, and transfers that are interrupted or given a damaged stream."""
import select
import subprocess

import disk
from engine import action
from features.snapshots import POOL_FULL, replace_contents, take
from features.volumes import make_room
from model import Volume

NO_SPACE = {"full": POOL_FULL["full"] + "|No space left|is full"}


def export(soak, volume, *options):
    path = soak.dir / "stream"
    path.unlink(missing_ok=True)
    soak.ashlar("snapshot", "export", volume.name, "--output", path, *options, refusals=POOL_FULL)
    return path


def chain(soak):
    """(source, its base snapshot, target, the target's copy of the base) while an increment is possible."""
    members = soak.state.get("chain")
    usable = members and all(v in soak.model.volumes for v in members) and len(members[2].name) < 18
    return members if usable else None


@action(2, when=lambda soak: soak.model.volumes and not chain(soak))
def full_backup(soak):
    make_room(soak, 3)
    source = soak.rng.choice(soak.model.volumes)
    base, = take(soak, [source], read_only=True)
    target = Volume(soak.model.new_name("restored"), base.data)
    copy = target.derive(soak.model.new_name("imported"), "snapshot", read_only=True)
    soak.ashlar("snapshot", "import", target.name, "--input", export(soak, base), "--name", copy.name,
                "--pool", "pool1", refusals=NO_SPACE)
    soak.model.volumes += [target, copy]
    soak.state["chain"] = source, base, target, copy
    disk.verify(soak, target)


@action(8, when=chain)
def incremental_backup(soak):
    make_room(soak, 2, keep=chain(soak))
    source, base, target, _ = chain(soak)
    if source.disk and not source.disk.read_only:
        source.disk.submit_random()
        source.disk.drain()
    if target.disk:
        target.disk.detach()
    newer, = take(soak, [source], read_only=True)
    name = soak.model.new_name("imported")
    replace_contents(soak, target, newer.data, "snapshot", "import", target.name, "--name", name, "--force",
                     "--input", export(soak, newer, "--from", base.name), refusals=NO_SPACE, imported=name)
    copy = Volume(name, newer.data, target.vtree, "snapshot", read_only=True)
    soak.model.volumes.append(copy)
    soak.state["chain"] = source, newer, target, copy
    disk.verify(soak, target)


@action(when=lambda soak: soak.model.volumes and soak.model.has_room())
def copy(soak):
    source = soak.rng.choice(soak.model.volumes)
    target = Volume(soak.model.new_name("copy"), source.data)
    soak.ashlar("volume", "copy", source.name, target.name, "--pool", "pool1", refusals=NO_SPACE)
    soak.model.volumes.append(target)


def export_image(soak, volume):
    """Returns the arguments that import it."""
    path, kind = soak.dir / "image", soak.rng.choice(["raw", "qcow2"])
    path.unlink(missing_ok=True)
    soak.ashlar("volume", "export", volume.name, path, "--format", kind, refusals=POOL_FULL)
    return path, "--format", kind


@action(when=lambda soak: soak.model.volumes and soak.model.has_room())
def import_image(soak):
    source = soak.rng.choice(soak.model.volumes)
    target = Volume(soak.model.new_name("image"), source.data)
    soak.ashlar("volume", "import", target.name, *export_image(soak, source), "--pool", "pool1", refusals=NO_SPACE)
    soak.model.volumes.append(target)
    disk.verify(soak, target)


def replaceable(soak):
    return [v for v in soak.model.select(mapped=False, read_only=False) if v.kind != "snapshot" and len(v.name) < 18]


@action(2, when=replaceable)
def replace_with_image(soak):
    target, source = soak.rng.choice(replaceable(soak)), soak.rng.choice(soak.model.volumes)
    before = soak.query("volume", "show", target.name)
    replace_contents(soak, target, source.data, "volume", "import", target.name, *export_image(soak, source),
                     "--replace", refusals=NO_SPACE, transfer=True)
    after = soak.query("volume", "show", target.name)
    soak.expect(after["id"] == before["id"], "data", f"{target.name} has another ID after the replacement")
    if after["vtree"] != before["vtree"]:
        target.vtree = object()
    disk.verify(soak, target)


def written(soak):
    return [v for v in soak.model.volumes if v.data.strip(b"\0")]


@action(2, when=lambda soak: soak.model.has_room(2) and written(soak))
def deduplicate(soak):
    """The model's vtrees are lineages, so the two volumes stay independent in it."""
    source = soak.rng.choice(written(soak))
    similar = soak.rng.choice([v for v in soak.model.select(vtree=source.vtree) if len(v.data) >= len(source.data)])
    base, twin = Volume(soak.model.new_name("base"), source.data), Volume(soak.model.new_name("twin"), similar.data)
    like = ("--like", base.name)
    for original, target, options in ((source, base, ()), (similar, twin, soak.rng.choice([(), (), like]))):
        soak.ashlar("volume", "copy", original.name, target.name, "--pool", "pool1", *options, refusals=NO_SPACE)
        soak.model.volumes.append(target)
    soak.ashlar("volume", "deduplicate", twin.name, *like, refusals=NO_SPACE)
    former = f"{twin.name}-before-revert"
    if former in [v["name"] for v in soak.query("volume", "list-deleted")["deleted_volumes"]]:
        soak.ashlar("volume", "purge", former)
    disk.verify(soak, twin)


def snapshot_pairs(soak):
    snapshots = soak.model.select(read_only=True)
    return [(a, b) for a in snapshots for b in snapshots
            if a is not b and a.vtree is b.vtree and len(a.data) <= len(b.data)]


@action(when=snapshot_pairs)
def diff(soak):
    """Applying the listed ranges to one snapshot must give the other."""
    old, new = soak.rng.choice(snapshot_pairs(soak))
    image = bytearray(old.data.ljust(len(new.data), b"\0"))
    for item in soak.ashlar("snapshot", "diff", new.name, "--from", old.name)["ranges"]:
        span = slice(item["offset"], item["offset"] + item["bytes"])
        image[span] = new.data[span] if item["type"] == "data" else bytes(item["bytes"])
    soak.expect(image == new.data, "data", f"the ranges from {old.name} to {new.name} omit a change")


@action(when=lambda soak: soak.model.volumes)
def import_damaged_stream(soak):
    path = export(soak, soak.rng.choice(soak.model.volumes))
    stream = bytearray(path.read_bytes())
    at = soak.rng.randrange(8, len(stream))
    if soak.rng.random() < 0.5:
        stream[at] ^= 1
    else:
        del stream[at:]
    path.write_bytes(stream)
    pattern = "stream" + (f"|{NO_SPACE['full']}" if "full" in soak.faults else "")
    soak.must_refuse(pattern, "snapshot", "import", "damaged", "--input", path, "--name", "damaged-snapshot",
                     "--pool", "pool1")


@action(when=lambda soak: soak.model.volumes and "full" not in soak.faults)
def interrupt_export(soak):
    """Its reader stalls. The inventory finds whatever it leaves behind."""
    volume = soak.rng.choice(soak.model.volumes)
    with subprocess.Popen([f"{soak.cluster.bin}/ashlar", "snapshot", "export", volume.name], env=soak.cluster.env,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0, pipesize=4096) as process:
        try:
            soak.wait("the stream to begin", lambda: select.select([process.stdout], [], [], 1)[0])
            began = process.stdout.read(8)
            process.terminate()
            soak.wait("the export to exit after SIGTERM", lambda: process.poll() is not None)
        finally:
            process.kill()
        soak.expect(began, "refusal", f"export of {volume.name}: {process.stderr.read()}")
