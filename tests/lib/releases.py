# SPDX-License-Identifier: MIT
"""Signed .deb releases of this build, whose module may be made not to compile."""
import pathlib
import platform
import sys
import tempfile

from .env import ROOT

sys.path.append(f"{ROOT}/deploy")

from release_parts import formats, signing, tools, tree  # noqa: E402


def make(directory: pathlib.Path, broken: dict[int, str | None]) -> pathlib.Path:
    """Writes directory/REVISION for each key of `broken`, whose value names the files of sdc-kmod that get an error."""
    key = directory / "key"
    tools.run("openssl", "genpkey", "-algorithm", "ed25519", "-out", key)
    for revision, names in broken.items():
        output = directory / str(revision)
        output.mkdir()
        with tempfile.TemporaryDirectory() as scratch:
            release = tree.stage(tools.TOP / "build", pathlib.Path(scratch), revision, False, signing.public_key(key))
            for name in (names or "").split():
                (release.root / f"usr/src/ashlar-sdc-{release.version}/sdc-kmod/{name}").write_text("#error planted\n")
            package = formats.deb(release, output)
        signing.sign(key, f"{release.version}-{revision}", platform.machine(), [package], output)
    return directory
