# SPDX-License-Identifier: MIT
"""Decides which files and programs a test uses, and hashes them. A test without a narrower rule uses all of them."""
import functools
import glob
import hashlib
import json
import os
import pathlib
import re
import stat
import subprocess
from collections.abc import Iterable

# An input only to the tests that read it. Its name counts for all, because installations and links list names.
PAGE = r"docs/.*|.*\.md"
# An input only to itself.
TEST_FILE = r"tests/(system|soak|vm)/(.*/)?test_[^/]*\.py"
# Tests on real daemons use these only through the programs that are built from them, or not at all.
COMPILED = (r"(mdm|sds|sdr|sdt|cli|gateway|server|simulate|common/(?!shared/)[^/]*)/.*\.c"
            r"|tests/(unit|sim|kmod|fuzz|model|tidy|lint|docs)/.*|tests/durations\.txt")
# Guests run the unit tests that need an RDMA adapter or privileges.
OFFLINE_PROGRAM = r"build[^/]*/bin/(test_(?!rdma_|memory|tcp_).*|fuzz_.*|ashlar-(sim|kmodsim|crashtest|large-model))"
# By a test's path, the files that it does not use. The first match applies.
UNUSED = (("tests/system/", f"{PAGE}|{TEST_FILE}|{COMPILED}|{OFFLINE_PROGRAM}"),
          ("tests/vm/test_arm64.py", PAGE),  # it builds the tree
          (("tests/vm/", "tests/soak/"), f"{PAGE}|{TEST_FILE}|{COMPILED}|{OFFLINE_PROGRAM}|gateway/console/.*"),
          ("tests/model/", "(?!tests/model/).*"),
          ("", f"{PAGE}|{TEST_FILE}"))
EVERYTHING = ("",)


@functools.cache
def hash_file(path: str, mode: int, _version: tuple[int, ...]) -> str:
    if stat.S_ISLNK(mode):
        return os.readlink(path)
    return hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest() + "x" * bool(mode & stat.S_IXUSR)


class Inputs:
    """The checkout at one moment, with uncommitted and untracked files, and the programs of one build directory."""

    def __init__(self, build: str) -> None:
        git = subprocess.run("git ls-files -z --cached --others --exclude-standard", shell=True, capture_output=True)
        self.is_known, self.hashes = not git.returncode, dict[str, str]()
        self.common: dict[str, str] = {}  # digests, by pattern of UNUSED
        programs = glob.glob(f"{build}/bin/*") + glob.glob(f"{build}/sdc/lib/*.so*")
        if other := os.environ.get("ASHLAR_BIN"):
            programs += map(os.path.realpath, glob.glob(f"{glob.escape(other)}/*"))
        self.settings = sorted(item for item in os.environ.items() if item[0].startswith(("ASHLAR_", "PYTEST_ADDOPTS")))
        for path in sorted({*os.fsdecode(git.stdout).split("\0"), *programs}):
            try:
                info = os.lstat(path)
                self.hashes[path] = hash_file(os.path.abspath(path), info.st_mode,
                                              (info.st_ino, info.st_size, info.st_ctime_ns))
            except OSError:
                continue  # deleted

    def of_files(self, paths: Iterable[str], *more: object) -> str:
        """A digest of these files and folders, of the settings in the environment, and of `more`."""
        folders = tuple(os.path.join(path, "") for path in paths)
        used = [item for item in self.hashes.items() if f"{item[0]}/".startswith(folders)]
        return hashlib.sha256(json.dumps([used, self.settings, more]).encode()).hexdigest()

    def of_script(self, path: str, reads: Iterable[str], *more: object) -> str:
        """A digest for a test file or a script, which also uses the files and folders in `reads`."""
        unused = next(pattern for folders, pattern in UNUSED if path.startswith(folders))
        if unused not in self.common:
            used = [item for item in self.hashes.items() if not re.fullmatch(unused, item[0])]
            self.common[unused] = self.of_files((), used, [name for name in self.hashes if re.fullmatch(PAGE, name)])
        return self.of_files((path, *reads), self.common[unused], *more)

    def of_ctest(self, test: dict) -> str:
        """For an entry of ctest's JSON listing. A compiled test uses only its arguments and its REQUIRED_FILES."""
        properties = {each["name"]: each["value"] for each in test.get("properties", ())}
        command = test.get("command", [])
        words = (*command, *properties.get("REQUIRED_FILES", ()))
        files = [os.path.relpath(word) for word in words if os.path.isabs(word)]
        if "reads-tree" in properties.get("LABELS", ()):
            files += EVERYTHING
        if files and re.match(r"build[^/]*/bin/", files[0]):
            return self.of_files(files, command, properties)
        return self.of_script(files[0] if files else "", files, command, properties)
