"""Tells which files of the working tree are new since a commit, and in which language each is written.

A file stays old when it moves. Moves are followed commit by commit, because a file that was moved and later rewritten
no longer resembles its first version. Git sees a move only if its commit keeps half of the file.

SPDX-License-Identifier: Apache-2.0
"""
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

SUFFIXES = {
    "c++": (".cpp", ".hpp", ".c", ".h"),
    "shell": (".sh", ".bash"),
    "python": (".py",),
    "javascript": (".ts", ".tsx", ".mts", ".cts", ".js", ".jsx", ".mjs", ".cjs"),
}
INTERPRETERS = {"shell": rb"(ba|da|k)?sh", "python": rb"python[\d.]*", "javascript": rb"node"}
# -l0 lifts git's limit on the number of moves in one commit.
CHANGES = ("--name-status", "--find-renames", "-l0", "--diff-filter=DR", "-z")


class NoHistory(Exception):
    """The commit isn't in this tree's history, so old and new files can't be told apart."""


def git(*arguments: str, env: dict[str, str] | None = None) -> list[str]:
    """The fields that git prints with -z."""
    output = subprocess.run(["git", *arguments], env=env, stdout=subprocess.PIPE, text=True, check=True).stdout
    return [field for field in output.split("\0") if field]


def uncommitted_changes() -> list[str]:
    """Git finds moves only to files in the index, so a copy of the index is told of the untracked ones."""
    with tempfile.TemporaryDirectory() as folder:
        index = shutil.copy2(git("rev-parse", "--git-path", "index")[0].strip(), folder)
        env = os.environ | {"GIT_INDEX_FILE": index}
        git("add", "--intent-to-add", ".", env=env)
        return git("diff", *CHANGES, "HEAD", "--", env=env)


def added_since(commit: str) -> list[str]:
    """Paths relative to the current folder, which must be the repository's top. Untracked files count."""
    if subprocess.run(["git", "merge-base", "--is-ancestor", commit, "HEAD"], capture_output=True).returncode:
        raise NoHistory
    old = set(git("ls-tree", "-r", "--name-only", "-z", commit))
    committed = git("log", "--reverse", "--topo-order", "--format=", *CHANGES, f"{commit}..HEAD", "--")
    fields = iter(committed + uncommitted_changes())
    for status in fields:
        source = next(fields)
        targets = [next(fields)] if status.startswith("R") else []
        if source in old:
            old.remove(source)
            old.update(targets)
    present = set(git("ls-files", "--cached", "--others", "--exclude-standard", "-z"))
    return sorted(path for path in present - old if os.path.isfile(path) and not os.path.islink(path))


def language_of(path: str) -> str | None:
    """By the name's ending, or else by the interpreter in the first line."""
    for language, suffixes in SUFFIXES.items():
        if path.endswith(suffixes):
            return language
    with Path(path).open("rb") as file:
        first_line = file.readline(200)
    for language, interpreter in INTERPRETERS.items():
        if re.match(rb"#!.*[/ ]" + interpreter + rb"\s", first_line):
            return language
    return None
