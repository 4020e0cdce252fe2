#!/usr/bin/env python3
"""bundle.py SYSROOT SID TREE: puts the programs of the table archive/programs into TREE, so that they run from there.

pack.py uses this module for the archive, whose tree is installed as /opt/skep. `./dev --bundled` runs it as a program.
SYSROOT and SID are what tools/sysroot.sh has unpacked, of this machine's release and of Debian unstable.

Programs come with all their libraries but the C and C++ runtimes. The libraries of Debian unstable don't
work with Debian 12's glibc, so a program from there that needs any, or a newer glibc, also brings that glibc
(docs/internals/builds.md#the-archive).

SPDX-License-Identifier: Apache-2.0
"""
import email
import os
import pathlib
import re
import shutil
import subprocess
import sys
import typing

HERE = pathlib.Path(__file__).resolve().parent
# The machine's own: its NSS modules need them, and so do the drivers that were compiled on it.
RUNTIME_PACKAGES = ("libc6", "libgcc-s1", "libstdc++6")
PROMISED_GLIBC = (2, 36)
SID_LIBRARIES = "lib/sid"  # below the tree


class Package(typing.NamedTuple):
    about: typing.Mapping[str, str]  # the fields of its control file
    licence: pathlib.Path


class Sysroot:
    """A folder that tools/sysroot.sh has made."""

    def __init__(self, folder):
        self.usr = folder / "root/usr"
        self.packages = {file.stem: Package(email.message_from_string(file.read_text()), self.usr / "share/doc" / file.stem / "copyright")
                         for file in folder.glob("packages/*.control")}
        # The package of each library's file name.
        self.owners = {name: file.stem for file in folder.glob("packages/*.list")
                       for name in re.findall(r"-linux-gnu/([^/\n]+\.so[.\d]*)$", file.read_text(), re.M)}
        self.architecture = self.packages["libc6"].about["Architecture"]

    def libraries_of(self, file, without=RUNTIME_PACKAGES):
        """The names of the libraries that `file` needs directly, but for those of the packages `without`."""
        names = re.findall(r"\(NEEDED\).*\[(.*)\]", output("readelf", "--dynamic", file))
        for name in set(names) - set(self.owners):
            sys.exit(f"{file.name} needs {name}: add its package to build_packages in tools/dev/packages.sh")
        return [name for name in names if self.owners[name] not in without]

    def copy_libraries(self, files, folder, without=RUNTIME_PACKAGES):
        """Copies all that `files` need into `folder`. Returns the Package of each added file."""
        added, waiting = {}, list(files)
        while waiting:
            for name in self.libraries_of(waiting.pop(), without):
                if (file := folder / name) not in added:
                    copy(next(self.usr.glob(f"lib/*-linux-gnu/{name}")), file)
                    added[file] = self.packages[self.owners[name]]
                    waiting.append(file)
        return added

    def patch(self, file, *options):
        output("patchelf", "--page-size", "65536" if self.architecture == "arm64" else "4096", *options, file)


def output(*command, **options):
    return subprocess.check_output(command, text=True, env=os.environ | {"LC_ALL": "C.UTF-8"}, **options)  # it is parsed


def copy(source, target):
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)


def files_in(tree):
    return sorted(file for file in tree.rglob("*") if file.is_file())


def binaries_in(tree):
    return [file for file in files_in(tree) if file.read_bytes().startswith(b"\x7fELF")]


def needed_glibc(*files):
    versions = re.findall(r"Name: GLIBC_(\d+)\.(\d+)", output("readelf", "--version-info", *files))
    return max(((int(major), int(minor)) for major, minor in versions), default=(0, 0))


def add_programs(tree, sysroot, release):
    """Copies the programs whose row has that release. Returns the Package of each added file."""
    rows = [line.split() for line in (HERE / "archive/programs").read_text().splitlines() if not line.startswith("#")]
    added = {}
    for package, _, path, use, *_ in (row for row in rows if row[1] == release):
        file = tree / "lib/skep" / ("playground" if use == "playground" else "bundled") / path.partition("/")[2]
        copy(sysroot.usr / path, file)
        added[file] = sysroot.packages[package]
    return added


def add_libraries(tree, plugins_path, sysroot, binaries):
    """Returns the Package of each added file. `plugins_path` is the RPATH of what isn't in bin. An RPATH also holds for the libraries of libraries, so those stay as they are."""
    for file in filter(sysroot.libraries_of, binaries):
        # Drivers run from a copy in memory, where $ORIGIN means nothing.
        path = "$ORIGIN/../lib" if file.parent == tree / "bin" else plugins_path
        # This one loads third parties' drivers, which must get the machine's libraries. A RUNPATH isn't passed on to them.
        kind = [] if file.name == "skep-plugin-host" else ["--force-rpath"]
        sysroot.patch(file, *kind, "--set-rpath", path)
    return sysroot.copy_libraries(binaries, tree / "lib")


def add_libraries_and_glibc(tree, place, sid, programs):
    """Returns the Package of each added file. The paths are absolute, because runc runs from a copy in memory."""
    added = sid.copy_libraries(programs, tree / SID_LIBRARIES, without=())
    for file in programs:
        loader = pathlib.Path(output("patchelf", "--print-interpreter", file).strip()).name
        sid.patch(file, "--set-interpreter", f"{place}/{SID_LIBRARIES}/{loader}")
        sid.patch(file, "--force-rpath", "--set-rpath", f"{place}/{SID_LIBRARIES}")
    return added


def bundle(tree, place, sysroot, sid):
    """Adds the programs to `tree`, and the libraries of all binaries in it, so that they run once it is at `place`.

    Returns the Package of each added file, and the version of glibc that the machine must have.
    """
    added = add_programs(tree, sysroot, "own")
    added |= add_libraries(tree, f"{place}/lib", sysroot, binaries_in(tree))
    newer = add_programs(tree, sid, "sid")
    apart = [file for file in newer if sid.libraries_of(file) or needed_glibc(file) > PROMISED_GLIBC]
    glibc = needed_glibc(*(file for file in binaries_in(tree) if file not in apart))
    return added | newer | add_libraries_and_glibc(tree, place, sid, apart), glibc


if __name__ == "__main__":
    *sysroots, folder = (pathlib.Path(path).resolve() for path in sys.argv[1:])
    bundle(folder, folder, *map(Sysroot, sysroots))
