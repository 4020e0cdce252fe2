"""Tests the closing line of `./dev test` on what the runners print.

SPDX-License-Identifier: Apache-2.0
"""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
import xml.etree.ElementTree as ElementTree

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools"))
from count_tests import __file__ as COUNTER, cause, count_case, write


def counted(output, status="run"):
    case = ElementTree.Element("testcase", status=status)
    ElementTree.SubElement(case, "system-out").text = output
    return count_case(case)


def closing(output, ci):
    """The exit code and the last line, for a test that passed and one that was skipped with this output."""
    with tempfile.TemporaryDirectory() as folder:
        write(f"{folder}/a.xml", "a", "passed")
        write(f"{folder}/b.xml", "b", "skipped", output)
        ended = subprocess.run([sys.executable, COUNTER, f"{folder}/a.xml", f"{folder}/b.xml"], env=os.environ | {"CI": ci},
                               capture_output=True, text=True)
    return ended.returncode, ended.stdout.splitlines()[-1]


class Counts(unittest.TestCase):
    def test_a_skipped_case_counts_once_and_not_as_passed(self):
        skips = "SKIP: needs root [a]\nSKIP: needs root [a]\nSKIP: needs root [b]\n"
        twice = [("SKIP", "needs root")] * 2
        self.assertEqual(counted(skips + "All tests passed (9 assertions in 5 test cases)"), (3, 0, twice))
        self.assertEqual(counted(skips + "test cases: 2 | 2 passed\nassertions: - none -"), (0, 0, twice))
        self.assertEqual(counted(skips + "test cases: 5 | 4 passed | 1 failed", "fail"), (2, 1, twice))
        self.assertEqual(counted(skips + "Ran 5 tests in 1.0s\n\nOK (skipped=2)"), (3, 0, twice))
        self.assertEqual(counted(skips + "1 failed, 3 passed, 2 skipped, 1 error in 6.20s", "fail"), (3, 2, twice))

    def test_a_program_that_did_not_run_fails_unless_it_says_why(self):
        self.assertEqual(counted("SKIP: no tun\n", "notrun"), (0, 0, [("SKIP", "no tun")]))
        self.assertEqual(counted("Unable to find executable: x", "notrun"), (0, 1, []))

    def test_a_missing_program_fails_ci_but_a_machine_that_cannot_run_a_test_does_not(self):
        skipped, failed = (0, "1 passed, 0 failed, 1 skipped"), (1, "1 passed, 1 failed, 0 skipped")
        self.assertEqual(closing("MISSING: tmux\n", ci="true"), failed)
        self.assertEqual(closing("MISSING: tmux [a]\nSKIP: needs root [b]\n", ci="true"), failed)
        self.assertEqual(closing("MISSING: tmux\n", ci=""), skipped)
        self.assertEqual(closing("SKIP: needs root\n", ci="true"), skipped)

    def test_the_conformance_kit_does_not_pass_without_root(self):
        self.assertEqual(counted("skip  runtime.run    containers need root\n"), (0, 0, [("SKIP", "containers need root")]))
        self.assertEqual(counted("skip  volume.size    the driver has no sizes\n"), (1, 0, []))

    def test_the_cause_of_a_failure_is_found_in_a_long_log(self):
        log = "[info] a line\n" * 500
        report = "-----\nits name\n-----\na.cpp:1\n.....\n\na.cpp:7: FAILED:\n  CHECK( x )\n"
        self.assertEqual(cause(log + report + log)[1:5], ["its name", "a.cpp:1", "a.cpp:7: FAILED:", "  CHECK( x )"])
        self.assertIn("FAIL: a.sh:3: no answer", cause(log + "FAIL: a.sh:3: no answer\n" + log))
        self.assertEqual(cause(log + "Aborted\n")[-1], "Aborted")


if __name__ == "__main__":
    unittest.main()
