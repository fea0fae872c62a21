# SPDX-License-Identifier: MIT
"""Writes a staged release as a tarball, a .deb or an .rpm."""
import hashlib
import pathlib
import platform
import re
import shutil

from .libraries import DIRECTORY, GLIBC
from .tools import TOP, run
from .tree import COPY, DOCS, Release, normalize_modes

SETUP = f"/{DIRECTORY}/package-setup"
GLIBC_VERSION = "{}.{}".format(*GLIBC)
GNUTLS_VERSION = "3.6.13"  # libashlar uses the host's; see cmake/Dependencies.cmake
SUMMARY = "Ashlar block storage - self-contained release"
DESCRIPTION = ["Ashlar pools the local disks of ordinary servers into mirrored block volumes.",
               "This package contains the daemons, the command line, the web console, the",
               "kernel client's source for DKMS, and the libraries that they need."]
# Besides usr/ and etc/, the tarball has what a trial and a deployment need.
TARBALL_EXTRAS = ["quickstart", "deploy/devcluster", "deploy/devcluster_parts", "deploy/ansible", "deploy/ashlar-luks",
                  "deploy/bash-completion"]


def copy_tree(release: Release, name: str) -> pathlib.Path:
    return pathlib.Path(shutil.copytree(release.root, release.scratch / name, symlinks=True))


def package_tree(release: Release, name: str) -> pathlib.Path:
    """With the file that tells ashlar-helper what is installed."""
    root = copy_tree(release, name)
    (root / DIRECTORY / "release").write_text(f"{release.version}-{release.revision} {name}\n")
    (root / DIRECTORY / "release").chmod(0o644)
    return root


def tarball(release: Release, output: pathlib.Path) -> pathlib.Path:
    name = f"ashlar-{release.version}-linux-{platform.machine()}"
    root = copy_tree(release, name)
    for directory in ("bin", "deploy"):
        (root / directory).mkdir()
    for extra in TARBALL_EXTRAS:
        if (TOP / extra).is_dir():
            shutil.copytree(TOP / extra, root / extra, ignore=COPY)
        else:
            shutil.copy(TOP / extra, root / extra)
    for program in root.glob("usr/*bin/*"):
        (root / "bin" / program.name).symlink_to(".." / program.relative_to(root))
    for document in ("README.md", "LICENSE", "LICENSE.GPL-2.0", "LIBRARIES", "docs"):
        (root / document).symlink_to(f"{DOCS}/{document}")
    normalize_modes(root)
    file = output / f"{name}.tar.gz"
    run("tar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-czf", file, name, cwd=release.scratch)
    return file


def deb(release: Release, output: pathlib.Path) -> pathlib.Path:
    root = package_tree(release, "deb")
    files = [path for path in sorted(root.rglob("*")) if path.is_file() and not path.is_symlink()]
    native = (TOP / "debian/control").read_text()
    replaced = ", ".join(re.findall(r"^Package: ((?:lib)?ashlar\S+)", native, re.M))
    version, architecture = f"{release.version}-{release.revision}", run("dpkg", "--print-architecture").strip()
    fields = {"Package": "ashlar", "Version": version, "Architecture": architecture,
              "Maintainer": re.findall(r"^Maintainer: (.+)", native, re.M)[0], "Section": "admin",
              "Priority": "optional", "Installed-Size": sum(path.stat().st_size for path in files) >> 10,
              "Depends": f"libc6 (>= {GLIBC_VERSION}), systemd | systemd-sysusers | passwd",
              "Recommends": f"python3, tzdata, libgnutls30t64 | libgnutls30 (>= {GNUTLS_VERSION}), librdmacm1, "
                            "ibverbs-providers, rdma-core, smartmontools, libnbd0, qemu-utils",
              "Suggests": "dkms, snmpd, cryptsetup-bin", "Conflicts": replaced, "Replaces": replaced,
              "Description": "\n ".join([SUMMARY, *DESCRIPTION])}
    control = {
        "control": "".join(f"{name}: {value}\n" for name, value in fields.items()),
        "conffiles": "".join(f"/{path.relative_to(root)}\n" for path in files if path.is_relative_to(root / "etc")),
        "md5sums": "".join(f"{hashlib.md5(path.read_bytes()).hexdigest()}  {path.relative_to(root)}\n"
                           for path in files if path.is_relative_to(root / "usr")),
        "triggers": "interest-noawait /usr/sbin/dkms\n",
        "preinst": (TOP / "debian/ashlar-sdc-dkms.preinst").read_text(),
        "postinst": f'#!/bin/sh\n[ "$1" != triggered ] || exec {SETUP} module\nexec {SETUP} installed\n',
        "prerm": f'#!/bin/sh\ncase $1 in\nupgrade) exec {SETUP} upgrading ;;\nremove) exec {SETUP} removing ;;\nesac\n',
        "postrm": '#!/bin/sh\n[ "$1" = remove ] || exit 0\nldconfig\n'
                  "[ ! -d /run/systemd/system ] || systemctl daemon-reload || true\n"}
    (root / "DEBIAN").mkdir()
    for name, text in control.items():
        (root / "DEBIAN" / name).write_text(text)
        (root / "DEBIAN" / name).chmod(0o755 if text.startswith("#!") else 0o644)
    normalize_modes(root)
    file = output / f"ashlar_{version}_{architecture}.deb"
    run("dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", root, file)
    return file


def rpm_files(root: pathlib.Path) -> str:
    """The package owns only Ashlar's own directories."""
    lines = []
    for path in sorted(root.rglob("*")):
        name = f"/{path.relative_to(root)}"
        if not path.is_dir():
            lines.append(f'{"%config(noreplace) " if name.startswith("/etc/") else ""}"{name}"')
        elif "ashlar" in name.lower():
            lines.append(f'%dir "{name}"')
    return "\n".join(lines)


def rpm(release: Release, output: pathlib.Path) -> pathlib.Path:
    root, spec = package_tree(release, "rpm"), release.scratch / "ashlar.spec"
    description = "\n".join(DESCRIPTION)
    # %posttrans, because an upgrade runs the old package's %preun after the new one's %post.
    # The file trigger, which matches only directories, builds the module when DKMS or kernel headers come later.
    spec.write_text(f"""Name: ashlar
Version: {release.version}
Release: {release.revision}
Summary: {SUMMARY}
License: MIT AND GPL-2.0-only AND LicenseRef-bundled
AutoReqProv: no
Requires: glibc >= {GLIBC_VERSION}, (systemd or shadow-utils)
Recommends: python3, tzdata, gnutls >= {GNUTLS_VERSION}, librdmacm, rdma-core, smartmontools, libnbd, qemu-img
Suggests: dkms, net-snmp, cryptsetup
%description
{description}
%posttrans
{SETUP} installed
%transfiletriggerin -- /etc/dkms /usr/src/kernels
{SETUP} module </dev/null
%preun
if [ "$1" = 0 ]; then {SETUP} removing; else {SETUP} upgrading {release.version}; fi
%postun
[ "$1" = 0 ] || exit 0
/sbin/ldconfig
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
%files
{rpm_files(root)}
""")
    name = f"ashlar-{release.version}-{release.revision}.{platform.machine()}.rpm"
    macros = {"_topdir": release.scratch / "rpmbuild", "_dbpath": release.scratch / "rpmdb", "_rpmdir": output,
              "_rpmfilename": name, "_build_id_links": "none", "_binary_payload": "w6.gzdio", "_buildhost": "ashlar",
              "__docdir_path": "/usr/share/man"}  # otherwise a minimal installation would omit the licences
    run("rpmbuild", "-bb", "--buildroot", root, *(f"--define={key} {value}" for key, value in macros.items()), spec)
    return output / name


WRITERS = {"tar": tarball, "deb": deb, "rpm": rpm}
