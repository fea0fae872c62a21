# SPDX-License-Identifier: MIT
"""Bundles the shared libraries that the programs need, with their versions and licences."""
import os
import pathlib
import re
import shutil

from .tools import Refused, run

GLIBC = (2, 34)
DIRECTORY = "usr/lib/ashlar"
# glibc, and Net-SNMP, whose agent library must match the host's snmpd and Perl.
FROM_HOST = re.compile(r"(ld-linux.*|lib(c|m|dl|pthread|rt|resolv|netsnmp|netsnmpagent))\.so\.\d+")
# libashlar runs in other programs, and the first library loaded under a soname serves the whole process. A bundled
# GnuTLS would replace the program's own, so libashlar uses the host's.
CLIENT_LIBRARY, FROM_CLIENT_HOST = "libashlar.so.", {"libgnutls.so.30"}


def elf_files(root: pathlib.Path) -> list[pathlib.Path]:
    def is_elf(path: pathlib.Path) -> bool:
        with path.open("rb") as file:
            return file.read(4) == b"\x7fELF"
    return [path for path in sorted(root.rglob("*")) if path.is_file() and not path.is_symlink() and is_elf(path)]


def needed(path: pathlib.Path) -> list[str]:
    return re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--dynamic", path))


def too_new(path: pathlib.Path) -> list[str]:
    """The glibc versions beyond GLIBC that the file requires, with their symbols."""
    versions = re.findall(r"Name: GLIBC_(\S+)", run("readelf", "--version-info", "--wide", path))
    # Names without a number, such as GLIBC_ABI_DT_RELR, are all newer.
    newer = [v for v in versions if not v[0].isdigit() or tuple(map(int, v.split("."))) > GLIBC]
    symbols = run("readelf", "--dyn-syms", "--wide", path) if newer else ""
    return [name for v in newer for name in re.findall(rf"\w+@GLIBC_{re.escape(v)}\b", symbols) or [f"GLIBC_{v}"]]


def dependencies(programs: list[pathlib.Path]) -> dict[str, pathlib.Path]:
    """Sonames and files of the libraries to bundle, including indirect ones."""
    found: dict[str, pathlib.Path] = {}
    pending = list(programs)
    while pending:
        path = pending.pop()
        resolved = dict(re.findall(r"(\S+) => (/\S+)", run("ldd", path)))
        for name in needed(path):
            if name in found or FROM_HOST.fullmatch(name):
                continue
            if name not in resolved:
                raise Refused(f"{path.name} needs {name}, which is not installed")
            found[name] = pathlib.Path(resolved[name]).resolve()
            pending.append(found[name])
    return dict(sorted(found.items()))


def client_view(library: pathlib.Path, directory: pathlib.Path) -> pathlib.Path:
    """A directory of links to the bundled libraries that libashlar may use."""
    view = directory / "client"
    view.mkdir()
    for name in set(needed(library)) - FROM_CLIENT_HOST:
        if (directory / name).exists():
            (view / name).symlink_to(f"../{name}")
    return view


def bundle(root: pathlib.Path) -> dict[str, pathlib.Path]:
    """Copies the libraries into the tree and points every ELF file at them. Returns their sonames and origins."""
    programs = elf_files(root)
    libraries = dependencies(programs)
    problems = [f"{path.name} needs {', '.join(symbols)}" for path in [*programs, *libraries.values()]
                if (symbols := too_new(path))]
    if problems:
        raise Refused("the release must run on glibc {}.{}; build it on Debian 12:\n".format(*GLIBC)
                      + "\n".join(problems))
    run("strip", "--strip-debug", *programs)
    directory = root / DIRECTORY
    directory.mkdir(parents=True, exist_ok=True)
    for name, origin in libraries.items():
        shutil.copyfile(origin, directory / name)
    # DT_RUNPATH in each file: a DT_RPATH would also redirect the dependencies of the host's libraries.
    for path in elf_files(root):
        search = client_view(path, directory) if path.name.startswith(CLIENT_LIBRARY) else directory
        run("patchelf", "--set-rpath", f"$ORIGIN/{os.path.relpath(search, path.parent)}", path)
    return libraries


def describe(libraries: dict[str, pathlib.Path], licences: pathlib.Path) -> list[list[str]]:
    """Copies the licences, and returns each library's soname, Debian source package and version."""
    # dpkg may know a file by its path from before the merge of /usr.
    listing = run("dpkg-query", "--search", *(f"*{str(path).removeprefix('/usr')}" for path in libraries.values()))
    owners = {os.path.basename(path): package for package, path in re.findall(r"^(\S+): (.+)$", listing, re.M)}
    rows = []
    for name, origin in libraries.items():
        package = owners[origin.name]
        source, version = run("dpkg-query", "-Wf", "${source:Package} ${source:Version}", package).split()
        text = pathlib.Path("/usr/share/doc", package.partition(":")[0], "copyright").read_bytes()
        (licences / f"{source}.copyright").write_bytes(text)
        rows.append([name, source, version])
    # The copyright files refer to these for the full texts.
    shutil.copytree("/usr/share/common-licenses", licences / "common-licenses")
    return rows
