# SPDX-License-Identifier: MIT
"""Writes a container image as an archive in the OCI layout."""
import gzip
import hashlib
import json
import pathlib
import shutil
import tarfile
import tempfile
from collections.abc import Mapping, Sequence

MEDIA = "application/vnd.oci.image."


def digest_of(path: pathlib.Path) -> str:
    with path.open("rb") as file:
        return "sha256:" + hashlib.file_digest(file, "sha256").hexdigest()


def owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    """The builder's user and umask must not reach the image."""
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    entry.mode = 0o755 if entry.isdir() or entry.mode & 0o100 else 0o644
    return entry


def pack(directory: pathlib.Path, output: pathlib.Path) -> None:
    with tarfile.open(output, "w") as archive:
        for path in sorted(directory.iterdir()):
            archive.add(path, path.name, filter=owned_by_root)


def write(output: pathlib.Path, name: str, architecture: str, layers: Sequence[pathlib.Path],
          config: Mapping[str, object]) -> None:
    """`name` is REPOSITORY:TAG, and each layer is an uncompressed tar file."""
    with tempfile.TemporaryDirectory() as directory:
        top = pathlib.Path(directory)
        blob = top / "blobs/sha256/new"
        blob.parent.mkdir(parents=True)

        def keep(media: str) -> dict[str, object]:
            digest, size = digest_of(blob), blob.stat().st_size
            blob.rename(blob.with_name(digest.partition(":")[2]))
            return {"mediaType": MEDIA + media, "digest": digest, "size": size}

        def add_json(media: str, value: object) -> dict[str, object]:
            blob.write_text(json.dumps(value))
            return keep(media)

        def add_layer(layer: pathlib.Path) -> dict[str, object]:
            with layer.open("rb") as source, gzip.GzipFile(blob, "wb", compresslevel=6, mtime=0) as target:
                shutil.copyfileobj(source, target)
            return keep("layer.v1.tar+gzip")

        settings = {"architecture": architecture, "os": "linux", "config": config,
                    "rootfs": {"type": "layers", "diff_ids": [digest_of(layer) for layer in layers]}}
        manifest = add_json("manifest.v1+json", {"schemaVersion": 2, "mediaType": f"{MEDIA}manifest.v1+json",
                                                 "config": add_json("config.v1+json", settings),
                                                 "layers": [add_layer(layer) for layer in layers]})
        manifest["annotations"] = {"org.opencontainers.image.ref.name": name.rpartition(":")[2],
                                   "io.containerd.image.name": name}
        (top / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [manifest]}))
        (top / "oci-layout").write_text(json.dumps({"imageLayoutVersion": "1.0.0"}))
        pack(top, output)
