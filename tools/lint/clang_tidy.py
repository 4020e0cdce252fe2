"""Runs clang-tidy on C and C++ files, with the flags of the build in out/build.

Most of clang-tidy's time goes into library headers: 9 s for one file of the daemon, and 30 s for sixty together. So
files that the build compiles as one unit (cmake/units.cmake) are checked as one, and a header joins a source that
includes it. Precompiled headers are left out: they make clang-tidy slower, and hide macros from it.

A batch that has passed is remembered in out/lint, by a digest of its command and of all the text that it includes.

SPDX-License-Identifier: Apache-2.0
"""
import collections
import dataclasses
import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sysconfig
from pathlib import Path

from new_files import SUFFIXES, git

BUILD = Path("out/build")
WORK = Path("out/lint")
INCLUDE = re.compile(r'^\s*#\s*include ["<](.+)[">]', re.M)
# The output, the input and the precompiled header.
NOT_FOR_TIDY = re.compile(r" -[oc] \S+| -Xclang -include(-pch)? -Xclang \S+")


@dataclasses.dataclass(frozen=True)
class Unit:
    """One run of the compiler in the build."""
    source: str
    target: str | None
    compiler: str
    flags: tuple[str, ...]


class NotCompiled(Exception):
    """The build doesn't compile this source, so its flags are unknown."""


def units_by_source() -> dict[str, Unit]:
    units: dict[str, Unit] = {}
    for entry in json.loads((BUILD / "compile_commands.json").read_text()):
        compiler, *flags = shlex.split(NOT_FOR_TIDY.sub("", entry["command"]))
        target = re.findall(r" -o \S*CMakeFiles/([^/]+)\.dir/", entry["command"])[0]
        unit = Unit(entry["file"], target, compiler, tuple(flags))
        for source in INCLUDE.findall(Path(unit.source).read_text()) if "/Unity/" in unit.source else [unit.source]:
            units.setdefault(os.path.relpath(os.path.realpath(source)), unit)
    # CMake doesn't list what a custom command compiles.
    headers = f"/usr/include/{sysconfig.get_config_var('MULTIARCH')}"
    for source in git("ls-files", "--cached", "--others", "-z", "plugins/*/bpf/*.c"):
        units[source] = Unit(source, None, compiler.replace("++", ""), ("-target", "bpf", "-ffreestanding", "-idirafter", headers))
    return units


def includers() -> dict[str, list[str]]:
    """For each file, those that include it."""
    paths = git("ls-files", "--cached", "--others", "--exclude-standard", "-z", *(f"*{suffix}" for suffix in SUFFIXES["c++"]))
    found = collections.defaultdict(list)
    for path in filter(os.path.isfile, paths):
        for name in INCLUDE.findall(Path(path).read_text(errors="replace")):
            for folder in "", os.path.dirname(path), "plugins", "sdk/include":
                found[os.path.normpath(os.path.join(folder, name))].append(path)
    return found


def batches(paths: list[str]) -> dict[Unit, list[str]]:
    """The files, by the unit whose flags they are checked with."""
    if not paths:
        return {}
    units, included_by = units_by_source(), includers()
    result: dict[Unit, list[str]] = {}
    for path in sorted(paths, key=lambda path: path not in units):  # sources first, so that headers can join them
        reached = [path]
        for file in reached:
            reached += [one for one in dict.fromkeys(included_by.get(file, [])) if one not in reached]
        candidates = [units[file] for file in reached if file in units]
        if not candidates:
            if not path.endswith((".hpp", ".h")):
                raise NotCompiled(path)
            # Only generated code includes this header, or nothing yet. The nearest source lends its flags.
            candidates = [units[max(units, key=lambda source: len(os.path.commonprefix([source, path])))]]
        result.setdefault(next((unit for unit in candidates if unit in result), candidates[0]), []).append(path)
    return result


def program_for(unit: Unit) -> str:
    """The clang-tidy of the compiler's version."""
    return re.sub(r"^clang(\+\+)?", "clang-tidy", os.path.basename(unit.compiler))


def check(unit: Unit, paths: list[str]) -> subprocess.CompletedProcess[str]:
    WORK.mkdir(parents=True, exist_ok=True)
    files = [os.path.abspath(path) for path in paths]
    name = hashlib.sha256(repr(files).encode()).hexdigest()[:16]
    source, passed = WORK / f"{name}{Path(unit.source).suffix}", WORK / f"{name}.passed"
    # Headers come first: one that is reached by a relative path would get a name that the filter misses.
    source.write_text("".join(f'#include "{file}"  // NOLINT(bugprone-suspicious-include)\n' for file in reversed(files)))
    flags = [*unit.flags, "-w"]  # warnings are the build's job
    program = program_for(unit)
    shown = "|".join(re.escape("/" + path) + "$" for path in paths)
    command = [program, "--quiet", "--config-file=.clang-tidy", f"--header-filter={shown}", str(source), "--", *flags]

    text = subprocess.run([unit.compiler, *flags, "-E", "-frewrite-includes", source], capture_output=True).stdout
    built_at = os.stat(shutil.which(program) or program).st_mtime
    digest = hashlib.sha256(repr((command, built_at)).encode() + Path(".clang-tidy").read_bytes() + text).hexdigest()
    if passed.exists() and passed.read_text() == digest:
        return subprocess.CompletedProcess(command, 0, "")
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    if result.returncode == 0:
        passed.write_text(digest)
    return result
