# SPDX-License-Identifier: MIT
"""Writes the CSI driver's container image and its Helm chart."""
import os
import pathlib
import pwd
import shutil

from .tools import TOP, Refused, run
from .tree import Release, normalize_modes


def can_build_image() -> bool:
    """mmdebstrap needs root or subordinate user IDs."""
    ranges = pathlib.Path("/etc/subuid")
    users = {line.partition(":")[0] for line in ranges.read_text().splitlines()} if ranges.exists() else set()
    return os.geteuid() == 0 or bool(users & {str(os.geteuid()), pwd.getpwuid(os.geteuid()).pw_name})


def image(release: Release, output: pathlib.Path) -> pathlib.Path:
    file = output / f"ashlar-csi-{release.version}-{run('dpkg', '--print-architecture').strip()}.oci.tar"
    run(TOP / "csi/make-image", "--gateway", release.root / "usr/sbin/ashlar-gateway", "--output", file)
    return file


def chart(release: Release, output: pathlib.Path) -> pathlib.Path:
    """As `helm package` does, which Debian lacks."""
    root = pathlib.Path(shutil.copytree(TOP / "csi/chart", release.scratch / "ashlar-csi"))
    if f"\nversion: {release.version}\n" not in (root / "Chart.yaml").read_text():
        raise Refused(f"csi/chart/Chart.yaml does not have the build's version, {release.version}")
    normalize_modes(root)
    file = output / f"ashlar-csi-{release.version}.tgz"
    run("tar", "--owner=0", "--group=0", "--numeric-owner", "-czf", file,
        *sorted(path.relative_to(release.scratch) for path in root.rglob("*") if path.is_file()), cwd=release.scratch)
    return file


WRITERS = {"image": image, "chart": chart}
