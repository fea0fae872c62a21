# SPDX-License-Identifier: MIT
"""Counts the results in the JUnit reports of ctest and pytest."""
import collections
import dataclasses
import re
import xml.etree.ElementTree as ElementTree

CMOCKA_SKIP = re.compile(r"^\[  SKIPPED \] (\w+)$", re.M)  # printed when it happens, and again in the summary
UNITTEST_SKIPS = re.compile(r"^(?:OK|FAILED) \(.*\bskipped=(\d+)", re.M)
PYTEST_NO_TESTS = 5  # exit status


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


@dataclasses.dataclass
class Unit:
    """What --resume repeats as a whole: a pytest file, a ctest program or a command."""
    results: Results = dataclasses.field(default_factory=Results)
    reads: list[str] = dataclasses.field(default_factory=list)  # files and folders of the checkout
    inputs: str = ""  # their digest, if it has passed as a whole


def total(units):
    results = Results()
    for unit in units.values():
        results.add(unit.results)
    return results


def under(pressure):
    return f" ({pressure})" if pressure else ""


def of_status(name, status, pressure):
    return Results(failed=[f"{name}: exit status {status}{under(pressure)}"]) if status else Results(passed=1)


def skips_within(name, output):
    """A test program counts as one test, so the cases that it skipped are visible only in its output."""
    found = [f"{name}: {case}" for case in dict.fromkeys(CMOCKA_SKIP.findall(output))]
    return found + [f"{name}: a unittest case"] * sum(map(int, UNITTEST_SKIPS.findall(output)))


def name_of(case):
    name, group = case.get("name"), case.get("classname")
    return name if group in (name, "", None) else f"{group}::{name}"


def unit_of(case):
    """The path of a pytest file, or the name of a ctest program."""
    name = name_of(case)
    module = re.match(r"((?:[\w-]+\.)*?test_\w+)[\w.]*::", name)
    return f"{module[1].replace('.', '/')}.py" if module else name


def properties(case, name):
    return [found.get("value") for found in case.iter("property") if found.get("name") == name]


def of_case(case, pressure):
    """`pressure` has the pressure at the failure of ctest programs. pytest puts it in the report."""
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
    if was_skipped:
        results.skipped.append(text)
    else:
        results.failed.append(text + under(next(iter(properties(case, "pressure")), pressure.get(name))))
    return results


def named_cases(path):
    """An interrupted pytest leaves a case without a name for each test that was running."""
    return [case for case in ElementTree.parse(path).iter("testcase") if case.get("name")]


def cases(path):
    try:
        return named_cases(path)
    except (OSError, ElementTree.ParseError):
        return []  # of_report() counts that as a failure


def durations(path):
    """The seconds and name of each test in a report."""
    return [(float(case.get("time") or 0), name_of(case)) for case in cases(path)]


def of_report(name, path, status, pressure, may_be_empty=False):
    """The units by name. A runner that fails without naming a test, or runs none, is one failure."""
    units = collections.defaultdict(Unit)
    try:
        for case in named_cases(path):
            unit = units[unit_of(case)]
            unit.results.add(of_case(case, pressure))
            unit.reads = sorted({*unit.reads, *properties(case, "reads")})
    except (OSError, ElementTree.ParseError) as error:
        return {name: Unit(Results(failed=[f"{name}: exit status {status}, no report: {error}"]))}
    if not units and may_be_empty and status in (0, PYTEST_NO_TESTS):
        return {}
    if not total(units).failed and (status or not units):
        failure = f"{name}: exit status {status} after {total(units)}"
        units[name].results.failed.append(failure)
    return dict(units)
