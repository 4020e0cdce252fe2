"""Runs the linters on the files that were added after a commit. `./dev lint` and `./dev test` fetch them and call this.

Run it in the repository's top folder. It exits with 1 if a linter finds a fault or the new files can't be told, and
otherwise with 77 if a linter is missing. A finding that is wrong is silenced at its line, with the reason.

SPDX-License-Identifier: Apache-2.0
"""
import argparse
import collections
import concurrent.futures
import functools
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import clang_tidy
from new_files import NoHistory, added_since, language_of

# Files of this commit were written without linters, and are exempt.
LAST_EXEMPT_COMMIT = "49c757624b1a9931acb544ba8452a2d4faadc8f1"
SETTINGS = Path(__file__).resolve().parent
SKIPPED = 77


class Job(NamedTuple):
    program: str
    paths: list[str]
    run: Callable[[], subprocess.CompletedProcess[str]]


def command_job(paths: list[str], program: str, *options: str) -> Job:
    env = os.environ | {"NODE_PATH": os.path.abspath("out/eslint/node_modules")}  # for eslint.config.cjs
    return Job(program, paths, lambda: subprocess.run([program, *options, "--", *paths], env=env, text=True, errors="replace",
                                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT))


def jobs_for(files: dict[str | None, list[str]]) -> Iterator[Job]:
    for unit, paths in clang_tidy.batches(files["c++"]).items():
        yield Job(clang_tidy.program_for(unit), paths, functools.partial(clang_tidy.check, unit, paths))
    yield command_job(files["shell"], "shellcheck", "--severity=info", "--format=gcc")
    yield command_job(files["python"], "out/ruff/bin/ruff", "check", f"--config={SETTINGS}/ruff.toml", "--no-cache",
                      "--output-format=concise")
    yield command_job(files["javascript"], "out/eslint/node_modules/.bin/eslint", f"--config={SETTINGS}/eslint.config.cjs",
                      "--max-warnings=0")
    # A run for each folder, because scripts in two folders may have the same name.
    typed = [path for path in files["python"] if not path.startswith("tests/")]
    for folder in sorted({os.path.dirname(path) for path in typed}):
        yield command_job([path for path in typed if os.path.dirname(path) == folder], "mypy", f"--config-file={SETTINGS}/mypy.ini")


def run(jobs: list[Job]) -> int:
    missing = {job.program for job in jobs if not shutil.which(job.program)}
    jobs = [job for job in jobs if job.program not in missing]
    checked: collections.Counter[str] = collections.Counter()
    status = SKIPPED if missing else 0
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for job, running in [(job, pool.submit(job.run)) for job in jobs]:
            result = running.result()
            linter = os.path.basename(job.program)
            checked[linter] += len(job.paths)
            if result.returncode != 0:
                print(f"FAIL: {linter}\n{result.stdout}", flush=True)
                status = 1
    for program in sorted(missing):
        print(f"MISSING: {program}")
    print("lint: new files checked:", ", ".join(f"{number} by {linter}" for linter, number in checked.items()) or "none")
    return status


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev lint")
    parser.add_argument("paths", nargs="*", metavar="PATH", help="only the new files among these files and folders")
    parser.add_argument("--since", default=LAST_EXEMPT_COMMIT, metavar="COMMIT", help="the last commit whose files are exempt")
    parser.add_argument("--targets", action="store_true", help="only print the targets that generate what the C++ files include")
    options = parser.parse_args()
    for path in options.paths:
        if not os.path.exists(path):
            parser.error(f"there is no {path}; name it from the repository's top folder")
    wanted = [Path(path).resolve() for path in options.paths or ["."]]
    try:
        files = collections.defaultdict(list)
        for path in added_since(options.since):
            if any(map(Path(path).resolve().is_relative_to, wanted)):
                files[language_of(path)].append(path)
        if options.targets:
            print(*{f"cmake_object_order_depends_target_{unit.target}" for unit in clang_tidy.batches(files["c++"]) if unit.target})
            return 0
        return run([job for job in jobs_for(files) if job.paths])
    except NoHistory:
        sys.exit(f"FAIL: lint needs the history since {options.since[:8]} to tell which files are new: "
                 "use a clone, and run `git fetch --unshallow` if it is shallow")
    except clang_tidy.NotCompiled as error:
        sys.exit(f"FAIL: the build doesn't compile {error}, so it can't be checked: name it in a CMakeLists.txt")


if __name__ == "__main__":
    sys.exit(main())
