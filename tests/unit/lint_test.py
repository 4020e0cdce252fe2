"""Plants faults in a small repository, and runs the real linters on it with the project's settings.

SPDX-License-Identifier: Apache-2.0
"""
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

TREE = pathlib.Path(__file__).resolve().parents[2]
CLANG = "16" if shutil.which("clang++-16") else "19"
PROGRAMS = (f"clang-tidy-{CLANG}", "shellcheck", "mypy", f"{TREE}/out/ruff/bin/ruff", f"{TREE}/out/eslint/node_modules/.bin/eslint")
HALF = "inline double half_{name}(int whole) {{ return whole / 2 * 1.0; }}\n"
# For each file: its text, and the rule that finds its fault.
FAULTS = {
    "core/a.cpp": (HALF.format(name="a"), "bugprone-integer-division"),
    "core/a.hpp": ("#pragma once\n" + HALF.format(name="b"), "bugprone-integer-division"),
    "tests/a.sh": ("rm $1\n", "SC2086"),
    "tools/no_ending": ("#!/bin/sh\n[[ -e a ]]\n", "SC3010"),
    "tests/a.py": ("print(undefined)\n", "F821"),
    "tools/a.py": ('number: int = "one"\n', "assignment"),
    "tools/untyped": ("#!/usr/bin/env python3\ndef same(one):\n    return one\n", "no-untyped-def"),
    "web/src/a.tsx": ("export const view = (text: any) => <b>{text}</b>;\n", "no-explicit-any"),
    "tests/a.js": ("console.log(unknown);\n", "no-undef"),
}
FAULTY = {path: text for path, (text, _) in FAULTS.items()}
LINES = "".join(f"print({number})\n" for number in range(10))


class Lint(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name in ".clang-tidy", ".shellcheckrc", ".gitignore":
            shutil.copy(TREE / name, self.root)
        self.git("init")
        self.write({"core/old.cpp": '#include "core/a.hpp"\n' + HALF.format(name="old")})
        self.build("core/old.cpp", "core/a.cpp")
        for name in "ruff", "eslint":
            (self.root / "out" / name).symlink_to(TREE / "out" / name)
        self.base = self.commit()

    def git(self, *arguments):
        return subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false", *arguments],
                              cwd=self.root, check=True, capture_output=True, text=True).stdout.strip()

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message=A change")
        return self.git("rev-parse", "HEAD")

    def write(self, files):
        for path, text in files.items():
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(text)

    def build(self, *sources):
        """Describes a unity build with a precompiled header, as CMake does."""
        unit = "out/build/core/CMakeFiles/core.dir/Unity/unity_all_cxx.cxx"
        command = (f"/usr/bin/clang++-{CLANG} -I{self.root} -std=c++20 -Xclang -include-pch -Xclang /absent/cmake_pch.hxx.pch "
                   f"-Xclang -include -Xclang /absent/cmake_pch.hxx -o core/CMakeFiles/core.dir/Unity/unity_all_cxx.cxx.o -c {self.root}/{unit}")
        self.write({unit: "".join(f'#include "{self.root}/{source}"\n' for source in sources),
                    "out/build/compile_commands.json": json.dumps([{"file": f"{self.root}/{unit}", "command": command}])})

    def lint(self, status):
        result = subprocess.run([sys.executable, "-B", TREE / "tools/lint/lint.py", "--since", self.base], cwd=self.root, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(result.returncode, status, result.stdout)
        return result.stdout

    def test_a_fault_in_a_new_file_of_each_language_fails(self):
        self.write(FAULTY)
        self.commit()
        output = self.lint(1)
        for path, (_, rule) in FAULTS.items():
            self.assertRegex(output, rf"{path}\n?.*{rule}")
        self.assertNotIn("old.cpp", output)

    def test_good_new_files_pass_and_tests_need_no_types(self):
        self.write({"core/a.cpp": "int one() { return 1; }\n", "core/a.hpp": "int one();\n", "a.sh": 'rm "$1"\n',
                    "tests/a.py": "def same(one):\n    return one\n", "web/src/a.ts": "export const title: string = document.title;\n"})
        self.assertIn(f"2 by clang-tidy-{CLANG}, 1 by shellcheck, 1 by ruff, 1 by eslint\n", self.lint(0))

    def test_old_files_are_exempt_also_when_they_move(self):
        self.write(FAULTY)
        self.base = self.commit()
        self.assertIn("none", self.lint(0))
        for folder in "core", "tests", "tools", "web":
            (self.root / folder).rename(self.root / f"moved_{folder}")
        self.assertIn("none", self.lint(0))
        self.commit()
        self.assertIn("none", self.lint(0))

    def test_an_old_file_stays_exempt_when_it_is_rewritten_after_a_move_but_its_old_name_does_not(self):
        self.write({"tests/a.py": LINES})
        self.base = self.commit()
        self.git("mv", "tests/a.py", "tests/b.py")
        self.commit()
        self.write({"tests/b.py": "print(undefined)\n"})
        self.commit()
        self.lint(0)
        self.write({"tests/a.py": "print(undefined)\n"})
        self.assertIn("tests/a.py", self.lint(1))

    def test_an_untracked_file_counts_and_stays_untracked(self):
        self.write({"a b.sh": "rm $1\n"})
        self.assertIn("a b.sh", self.lint(1))
        self.assertEqual(self.git("status", "--porcelain"), '?? "a b.sh"')

    def test_a_header_that_only_an_old_file_includes_is_checked_again_when_it_changes(self):
        self.write({"core/a.hpp": "int one();\n"})
        self.lint(0)
        self.write({"core/a.hpp": FAULTY["core/a.hpp"]})
        self.assertIn("core/a.hpp:2", self.lint(1))
        self.lint(1)

    def test_a_source_that_the_build_does_not_compile_fails(self):
        self.write({"core/forgotten.cpp": "int one() { return 1; }\n"})
        self.assertIn("doesn't compile core/forgotten.cpp", self.lint(1))

    def test_a_tree_without_the_history_fails(self):
        self.write({"a.txt": "a"})
        self.commit()
        shallow = self.root / "out/shallow"
        self.git("clone", "--depth=1", self.root.as_uri(), shallow)
        self.root = shallow
        self.assertIn("--unshallow", self.lint(1))
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.assertIn("use a clone", self.lint(1))

    def test_a_missing_linter_is_reported_as_missing(self):
        (self.root / "out/ruff").unlink()
        self.write({"tests/a.py": LINES})
        self.assertIn("MISSING: out/ruff/bin/ruff", self.lint(77))


if __name__ == "__main__":
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        print(f"MISSING: {', '.join(missing)}")
        sys.exit(77)
    unittest.main()
