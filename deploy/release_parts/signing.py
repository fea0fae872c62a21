# SPDX-License-Identifier: MIT
"""Signs a release, so that ashlar-helper installs it. server/link/manifest.h describes the manifest."""
import hashlib
import pathlib

from .tools import Refused, run

MANIFEST, SIGNATURE = "MANIFEST", "MANIFEST.sig"
FORMATS = ("deb", "rpm")


def public_key(key: pathlib.Path) -> str:
    """The PEM text of the public half of an Ed25519 private key."""
    if "ED25519" not in run("openssl", "pkey", "-in", key, "-noout", "-text_pub").upper():
        raise Refused(f"{key} is no Ed25519 key; create one with `openssl genpkey -algorithm ed25519 -out FILE`")
    return run("openssl", "pkey", "-in", key, "-pubout")


def trusted_keys(key: pathlib.Path, successor: pathlib.Path | None) -> str:
    """A release trusts its own key too, so that a server can repeat its installation."""
    return "".join(public_key(each) for each in (key, successor) if each)


def sign(key: pathlib.Path, version: str, architecture: str, files: list[pathlib.Path], output: pathlib.Path) -> None:
    """Writes the manifest of the packages among the files, and its signature. The version includes the revision."""
    lines = ["ashlar-release 1", f"version {version}", f"architecture {architecture}"]
    for file in files:
        if file.suffix[1:] in FORMATS:
            data = file.read_bytes()
            lines.append(f"package {file.suffix[1:]} {len(data)} {hashlib.sha256(data).hexdigest()} {file.name}")
    (output / MANIFEST).write_text("\n".join(lines) + "\n")
    run("openssl", "pkeyutl", "-sign", "-rawin", "-inkey", key, "-in", output / MANIFEST, "-out", output / SIGNATURE)
