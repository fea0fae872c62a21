# SPDX-License-Identifier: MIT
"""One file of one MDM is damaged while all are down. It refuses to start and says why, or has the whole state."""
import pathlib
import random
import re
import subprocess
from collections.abc import Callable, Iterator

import pytest

from lib.disk_image import BLOCK, MIB
from lib.mdm_log import commit_entries
from lib.mdms import MdmCluster, add_objects, domains
from lib.wait import wait_until

SNAPSHOT = r"snapshot-\d+-\d+-\d+"
CLOSED_SEGMENT = r"\d+-\d+"
SMALL_FAULTS = ("zeros", "garbage", "older", "neighbour")  # a discard leaves zeros too
FAULTS = (*SMALL_FAULTS, "discard")


def log_files(state: pathlib.Path, pattern: str) -> list[pathlib.Path]:
    """Those with contents, oldest first."""
    found = [path for path in (state / "raft").iterdir() if re.fullmatch(pattern, path.name) and any(path.read_bytes())]
    return sorted(found, key=lambda path: list(map(int, re.findall(r"\d+", path.name))))


def segments(state: pathlib.Path) -> list[pathlib.Path]:
    return log_files(state, CLOSED_SEGMENT) + log_files(state, r"open-\d+")


def last_block(path: pathlib.Path) -> tuple[pathlib.Path, int]:
    return path, (len(path.read_bytes().rstrip(b"\0")) - 1) // BLOCK * BLOCK


# The file and the offset of each structure.
STRUCTURES: dict[str, Callable[[pathlib.Path], tuple[pathlib.Path, int]]] = {
    "log_end": lambda state: last_block(segments(state)[-1]),
    "last_segment": lambda state: (segments(state)[-1], 0),
    "earlier_segment": lambda state: last_block(segments(state)[-2]),
    "snapshot": lambda state: (log_files(state, SNAPSHOT)[-1], 0),
    "snapshot_meta": lambda state: (log_files(state, SNAPSHOT + r"\.meta")[-1], 0),
    "metadata1": lambda state: (state / "raft" / "metadata1", 0),
    "metadata2": lambda state: (state / "raft" / "metadata2", 0),
    "committed": lambda state: (state / "raft" / "committed", 0),
    "members": lambda state: (state / "members", 0),
    "identity": lambda state: (state / "identity", 0),
}
SEGMENTS = ("log_end", "last_segment", "earlier_segment")
CASES = [(structure, fault) for structure in STRUCTURES for fault in (FAULTS if structure in SEGMENTS else SMALL_FAULTS)
         if (structure, fault) != ("snapshot_meta", "older")]  # equal, as long as the members are


def copy(source: pathlib.Path, target: pathlib.Path) -> None:
    subprocess.run(["rm", "-rf", target], check=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


class History:
    """The state directories at a clean stop and at a later crash. Both have two snapshots, and entries after them."""

    def __init__(self, directory: pathlib.Path, count: int) -> None:
        self.directory = directory
        self.c = MdmCluster(directory, count)
        self.victim = self.c.mdms[0]
        self.state = pathlib.Path(self.victim.state_dir)
        self.versions: dict[pathlib.Path, list[bytes]] = {}  # of the victim's small files, oldest first
        self.domains: dict[str, list[str]] = {}

    def run(self) -> None:
        c = self.c
        c.start()
        c.create()
        add_objects(c)
        for step in ("first", "second"):
            self.take_snapshot()
            self.change(step)
            self.stop()
            c.start()
        self.change("clean")
        self.stop()
        self.save("clean")
        c.start()
        self.change("crash")
        c.end()
        self.save("crash")

    def note_versions(self) -> None:
        for name in ("members", "raft/committed", "raft/metadata1", "raft/metadata2"):
            if (path := self.state / name).exists():
                self.versions.setdefault(path, []).append(path.read_bytes())

    def take_snapshot(self) -> None:
        before = log_files(self.state, SNAPSHOT)
        domain = self.c.ashlar("protection-domain", "list")["protection_domains"][0]
        port = self.c.leader().port

        def is_taken() -> bool:
            commit_entries(port, domain["id"], domain["name"])
            return log_files(self.state, SNAPSHOT) != before
        wait_until("a snapshot", 60, is_taken)

    def change(self, name: str) -> None:
        """Returns once the victim's commit mark covers the change."""
        domain = self.c.ashlar("protection-domain", "list")["protection_domains"][0]
        commit_entries(self.c.leader().port, domain["id"], domain["name"])
        self.c.ashlar("protection-domain", "create", "--name", name)
        self.domains[name] = domains(self.c)
        index = max(m["applied"] or 0 for m in self.c.ashlar("mdm", "list")["mdms"])
        wait_until("the commit mark", 10,
                   lambda: int.from_bytes((self.state / "raft" / "committed").read_bytes()[:8], "little") >= index)

    def stop(self) -> None:
        for m in self.c.mdms:
            assert m.stop() == 0, m.log()
        self.note_versions()

    def save(self, outage: str) -> None:
        for m in self.c.mdms:
            copy(pathlib.Path(m.state_dir), self.directory / f"{outage}-{m.name}")

    def restore(self, outage: str) -> None:
        self.c.end()
        for m in self.c.mdms:
            copy(self.directory / f"{outage}-{m.name}", pathlib.Path(m.state_dir))

    def older(self, path: pathlib.Path) -> bytes:
        """What a lost write leaves: the file's previous version, or that of its kind whose blocks it has reused."""
        if path.name == "identity":
            return path.read_bytes().replace(b"has-log = yes\n", b"")
        if path in self.versions:
            return next((old for old in reversed(self.versions[path]) if old != path.read_bytes()), b"")
        kind = segments(self.state) if path in segments(self.state) else log_files(self.state, SNAPSHOT + path.suffix)
        return kind[kind.index(path) - 1].read_bytes()

    def neighbour(self, path: pathlib.Path, at: int) -> bytes:
        if path.stat().st_size > BLOCK:
            return path.read_bytes()[at - BLOCK if at else BLOCK:]
        files = sorted(each for each in path.parent.iterdir() if each.is_file() and each.stat().st_size)
        return files[files.index(path) - 1].read_bytes()

    def damage(self, structure: str, fault: str) -> None:
        path, at = STRUCTURES[structure](self.state)
        intact = path.read_bytes()
        if fault == "older" and structure not in SEGMENTS:
            damaged = self.older(path)
        else:
            at, length = (at - at % MIB, MIB) if fault == "discard" else (at, BLOCK)
            new = {"garbage": lambda: random.Random(at).randbytes(BLOCK), "older": lambda: self.older(path)[at:],
                   "neighbour": lambda: self.neighbour(path, at)}.get(fault, bytes)()
            damaged = (intact[:at] + new[:length].ljust(length, b"\0") + intact[at + length:])[:len(intact)]
        assert damaged != intact, "the case damages nothing"
        path.write_bytes(damaged)

    def starts(self) -> bool:
        m = self.victim
        pathlib.Path(m.log_path).write_bytes(b"")
        m.start(wait=False)
        wait_until("the MDM to start or to exit", 20, lambda: not m.running() or "event=started" in m.log())
        return bool(m.running())


@pytest.fixture(scope="module", name="history", params=[
    pytest.param(count, marks=pytest.mark.xdist_group(f"damaged-files-{count}")) for count in (1, 3)])
def fixture_history(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[History]:
    history = History(tmp_path_factory.mktemp("files"), request.param)
    try:
        history.run()
        yield history
    finally:
        history.c.end()


@pytest.mark.full
@pytest.mark.parametrize(("structure", "fault"), CASES)
@pytest.mark.parametrize("outage", ["clean", "crash"])
def test_a_damaged_file_is_refused_or_harmless(history: History, outage: str, structure: str, fault: str,
                                               record_property: Callable[[str, object], None]) -> None:
    c, victim, expected = history.c, history.victim, history.domains[outage]
    if structure == "metadata2" and len(c.mdms) == 1:
        pytest.skip("a single MDM stays in its first term, and has no such file")
    history.restore(outage)
    history.damage(structure, fault)
    for m in c.mdms[1:]:
        m.start()
    started = history.starts()
    record_property("refused", not started)
    if not started:
        assert victim.proc.returncode == 1 and "damaged" in victim.log(), victim.log()
        assert not history.starts(), "the first start has destroyed the evidence"
        assert len(c.mdms) == 1 or domains(c) == expected
        return
    if c.leader() is not victim:
        c.ashlar("mdm", "transfer", "--to", victim.name)
    assert domains(c) == expected
    c.ashlar("protection-domain", "create", "--name", "later")
    assert victim.stop() == 0, victim.log()
    assert history.starts(), victim.log()
    assert domains(c) == [*expected, "later"]
