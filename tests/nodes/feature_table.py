"""feature_table.py MARKS TEST...: fails if the table of features in tests/README.md names a test that `./dev test` doesn't run.

MARKS is pytest's expression for the first tier, and the other arguments are that tier's names in ctest.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
marks, *in_ctest = sys.argv[1:]
table = (HERE.parent / "README.md").read_text().partition("\n## Features\n")[2]
cells = [re.findall("`([^`]+)`", line.split("|")[2]) for line in table.splitlines() if line.startswith("|")][2:]
if not cells or not all(cells):
    sys.exit("each row of the table of features must name a test")
named = {name for cell in cells for name in cell}
files = {name.partition("::")[0] for name in named if "::" in name}
listing = subprocess.run([sys.executable, "-B", "-m", "pytest", "--collect-only", "-m", marks, *files],
                         cwd=HERE, text=True, stdout=subprocess.PIPE).stdout
in_pytest = {line.partition("[")[0] for line in listing.splitlines()
             if (file := re.match(r"\w+/test_(\w+)\.py::", line)) and f"nodes_{file[1]}" in in_ctest}
if missing := named - in_pytest - set(in_ctest):
    sys.exit(listing + "\n".join(f"not in ./dev test: {name}" for name in sorted(missing)))
