#!/usr/bin/env python3
"""Counts tests across all runners, from ctest's JUnit files.

ctest sees a Catch2, pytest or unittest program as one test, so we use the counts from its summary instead. A test
that cannot run here prints one of two lines, and a whole program also exits with 77:

  SKIP: reason      this machine can't run it: it needs root, a device, a feature of the kernel or another processor
  MISSING: program  it needs something that ./dev installs or fetches; that is a failure if the variable CI is set

Skipped tests are listed with their reason, and never count as passed. Failed tests are listed with their cause, because
a CI system may keep only the end of the output. The last line is the count, and the exit code is 1 if a test failed or
none ran.

  count_tests.py FILE.xml...                            prints the slowest tests and the count
  count_tests.py --write FILE.xml NAME OUTCOME [OUTPUT] makes a file of one test, for a runner that isn't ctest; OUTCOME
                                                        is "passed", "failed" or "skipped"

SPDX-License-Identifier: Apache-2.0
"""
import collections
import os
import re
import sys
import xml.etree.ElementTree as ElementTree

ALL_PASSED = re.compile(r"^All tests passed \(\d+ assertions? in (\d+) test cases?\)", re.M)
SOME_FAILED = re.compile(r"^test cases:\s*(\d+)\s*\|(.*)$", re.M)
UNITTEST_RAN = re.compile(r"^Ran (\d+) tests? in .*\n\n(.*)", re.M)
PYTEST_RAN = re.compile(r"^((?:\d+ \w+(?:, )?)+) in [\d.]+s\b", re.M)
# Inside a program the case's name follows in brackets. A case with sections or generators may say it several times.
SKIP_LINE = re.compile(r"^\s*(SKIP|MISSING): *(.+?)(?: \[(.*)\])?$", re.M)
# The conformance kit also skips the cases that don't apply to a driver. Those aren't tests that could run elsewhere.
KIT_LACKS_ROOT = re.compile(r"^skip  \S+ +(.*(?:\broot\b|this machine's network).*)$", re.M)
# How Catch2, the simulators, pytest, unittest, the scripts and the sanitizers begin to report a failure.
FAILURE_LINE = re.compile(r"\bFAILED:|^(FAIL|ERROR)\b|^=+ (FAILURES|ERRORS)|Sanitizer:")
SLOWEST_SHOWN = 20
CAUSE_LINES = 14


def program_counts(output):
    """(cases, failed cases) from the summary of a Catch2, pytest or unittest program, or None for other programs."""
    if ended := ALL_PASSED.search(output):
        return int(ended[1]), 0
    if ended := SOME_FAILED.search(output):
        return int(ended[1]), sum(map(int, re.findall(r"(\d+) failed", ended[2])))
    if ended := UNITTEST_RAN.search(output):
        return int(ended[1]), sum(map(int, re.findall(r"(?:failures|errors)=(\d+)", ended[2])))
    if ended := PYTEST_RAN.search(output):
        failed = sum(map(int, re.findall(r"(\d+) (?:failed|error)", ended[1])))
        return failed + sum(map(int, re.findall(r"(\d+) (?:passed|skipped)", ended[1]))), failed
    return None


def cause(output):
    """The lines of a failed test's output that report its first failure, or else the last ones."""
    lines = [line for line in output.splitlines() if line.strip("-=. ")]
    first = next((at for at, line in enumerate(lines) if FAILURE_LINE.search(line)), None)
    if first is None:
        return lines[-CAUSE_LINES:]
    start = max(first - 3, 0)  # Catch2 names the case just before its failure
    return lines[start:start + CAUSE_LINES]


def skips(output):
    """A (kind, reason) for each case that was skipped."""
    said = [(kind, reason) for kind, reason, _ in dict.fromkeys(SKIP_LINE.findall(output))]
    return said or [("SKIP", reason) for reason in KIT_LACKS_ROOT.findall(output)[:1]]


def count_case(case):
    """(passed, failed, [(kind, reason) skipped]) of one ctest test."""
    output = case.findtext("system-out", "")
    reasons = skips(output)
    status = case.get("status")
    if status in ("notrun", "disabled") or case.find("skipped") is not None:
        # Without a reason it is a failure, such as a program that was not built.
        missing = [one for one in reasons if one[0] == "MISSING"]
        return (0, 0, missing or reasons[-1:]) if reasons else (0, 1, [])
    cases, failed = program_counts(output) or (1, 0)
    if status == "fail" or case.find("failure") is not None:
        failed = max(failed, 1)  # after a crash, the summary is missing or doesn't include the crash
    return max(cases - failed - len(reasons), 0), failed, reasons


def count(paths):
    passed, failed, skipped, failures, times = 0, 0, collections.Counter(), [], []
    for path in paths:
        runner = path.rsplit("/", 1)[-1].removesuffix(".xml")
        for case in ElementTree.parse(path).iter("testcase"):
            name = f"{case.get('name')} ({runner})"
            case_passed, case_failed, reasons = count_case(case)
            passed += case_passed
            failed += case_failed
            for (kind, reason), number in collections.Counter(reasons).items():
                if kind == "SKIP":
                    skipped[f"{name}: {reason}"] += number
                elif os.environ.get("CI"):
                    failed += number
                    failures.append([name, f"it needs {reason}; in CI, ./dev must install or fetch that"])
                else:
                    skipped[f"{name}: it needs {reason}, so it would fail in CI"] += number
            if case.get("time"):
                times.append((float(case.get("time")), name))
            if case_failed:
                failures.append([name, *cause(case.findtext("system-out", ""))])
    print("\nthe slowest tests:")
    for seconds, name in sorted(times, reverse=True)[:SLOWEST_SHOWN]:
        print(f"{seconds:7.1f} s  {name}")
    print()
    for line, number in skipped.items():
        print(f"{number} skipped in {line}")
    for lines in failures:
        print("FAILED:", "\n  | ".join(line[:300] for line in lines))
    print(f"{passed} passed, {failed} failed, {sum(skipped.values())} skipped")
    return 0 if failed == 0 and passed > 0 else 1


def write(path, name, outcome, output=""):
    case = ElementTree.Element("testcase", name=name, status={"passed": "run", "failed": "fail", "skipped": "notrun"}[outcome])
    ElementTree.SubElement(case, "system-out").text = re.sub(r"[\x00-\x08\x0b-\x1f]", "", output)  # XML forbids these
    suite = ElementTree.Element("testsuite")
    suite.append(case)
    ElementTree.ElementTree(suite).write(path)
    return 0


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        sys.exit(write(*sys.argv[2:]))
    sys.exit(count(sys.argv[1:]))
