# SPDX-License-Identifier: MIT
"""Remembers the files in which clang-tidy found nothing, by a digest of everything that it read from the checkout."""
import functools
import hashlib
import json
import os
import pathlib
import re
import subprocess

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / "ashlar" / "clang-tidy"
INCLUDE = re.compile(rb'^\s*#\s*include\s*"(.*?)"', re.M)


@functools.cache
def read_source(path: str, build: str) -> tuple[bytes, list[str]]:
    """The file's digest, and the files of the checkout and the build that it includes."""
    text = pathlib.Path(path).read_bytes()
    candidates = (os.path.normpath(os.path.join(directory, name.decode())) for name in INCLUDE.findall(text)
                  for directory in (os.path.dirname(path), ".", os.path.join(build, "gen")))
    return hashlib.sha256(text).digest(), [each for each in candidates if os.path.isfile(each)]


@functools.cache
def definitions(build: str) -> dict[str, list[str]]:
    """Each source's macro definitions, without the paths that differ between checkouts."""
    database = json.loads(pathlib.Path(build, "compile_commands.json").read_text())
    return {os.path.relpath(entry["file"]): re.findall(r" -[DU]\S+", entry["command"].replace(os.getcwd(), ""))
            for entry in database}


@functools.cache
def configuration() -> bytes:
    version = subprocess.run(["clang-tidy", "--version"], capture_output=True, check=True).stdout
    return version.partition(b"\n")[0] + pathlib.Path(".clang-tidy").read_bytes()


def marker(command: list[str], path: str, build: str) -> pathlib.Path:
    """A file that exists if the command has passed on the same input."""
    digest = hashlib.sha256(configuration() + json.dumps([command, definitions(build).get(path)]).encode())
    sources = [path]
    for source in sources:
        content, included = read_source(source, build)
        digest.update(content)
        sources += [each for each in dict.fromkeys(included) if each not in sources]
    return CACHE / digest.hexdigest()


def remember(passed: pathlib.Path) -> None:
    CACHE.mkdir(parents=True, exist_ok=True)
    passed.touch()
