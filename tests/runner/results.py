# SPDX-License-Identifier: MIT
"""Counts the results in the JUnit reports of ctest and pytest."""
import dataclasses
import re
import xml.etree.ElementTree as ElementTree

CMOCKA_SKIP = re.compile(r"^\[  SKIPPED \] (\w+)$", re.M)  # printed when it happens, and again in the summary
UNITTEST_SKIPS = re.compile(r"^(?:OK|FAILED) \(.*\bskipped=(\d+)", re.M)


@dataclasses.dataclass
class Results:
    passed: int = 0
    failed: list[str] = dataclasses.field(default_factory=list)
    skipped: list[str] = dataclasses.field(default_factory=list)

    def add(self, other):
        self.passed += other.passed
        self.failed += other.failed
        self.skipped += other.skipped

    def __str__(self):
        return f"{self.passed} passed, {len(self.failed)} failed, {len(self.skipped)} skipped"


def of_status(name, status):
    return Results(failed=[f"{name}: exit status {status}"]) if status else Results(passed=1)


def skips_within(name, output):
    """A test program counts as one test, so the cases that it skipped are visible only in its output."""
    found = [f"{name}: {case}" for case in dict.fromkeys(CMOCKA_SKIP.findall(output))]
    return found + [f"{name}: a unittest case"] * sum(map(int, UNITTEST_SKIPS.findall(output)))


def name_of(case):
    name, group = case.get("name"), case.get("classname")
    return name if group in (name, "", None) else f"{group}::{name}"


def of_case(case):
    name = name_of(case)
    results = Results(skipped=skips_within(name, case.findtext("system-out") or ""))
    problem = next((child for child in case if child.tag in ("failure", "error", "skipped")), None)
    if problem is None and case.get("status", "run") == "run":
        results.passed = 1
        return results
    reason = case.get("status") if problem is None else problem.get("message") or "failed"
    text = f"{name}: {reason.splitlines()[0][:200]}"
    # ctest also reports a program that it could not start as skipped.
    was_skipped = reason == "disabled" or problem is not None and problem.tag == "skipped" and (
        case.get("status") is None or reason.startswith("SKIP_"))
    (results.skipped if was_skipped else results.failed).append(text)
    return results


def durations(path):
    """The seconds and name of each test in a report."""
    try:
        return [(float(case.get("time") or 0), name_of(case)) for case in ElementTree.parse(path).iter("testcase")]
    except (OSError, ElementTree.ParseError):
        return []  # of_report() counts that as a failure


def of_report(name, path, status):
    """A runner that fails without naming a test, or runs none, is one failure."""
    results = Results()
    try:
        for case in ElementTree.parse(path).iter("testcase"):
            results.add(of_case(case))
    except (OSError, ElementTree.ParseError) as error:
        return Results(failed=[f"{name}: exit status {status}, no report: {error}"])
    if not results.failed and (status or results == Results()):
        results.failed.append(f"{name}: exit status {status} after {results}")
    return results
