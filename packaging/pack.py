#!/usr/bin/env python3
"""pack.py BUILD SYSROOT OUT: packs a build folder into OUT, as a Debian package and as an archive with its .sha256.

The archive holds the Debian package's files, the programs of the table archive/programs, and all their libraries but the
C and C++ runtimes. Those come from SYSROOT, which tools/sysroot.sh has made. Decision 0126 has the reasons.

SPDX-License-Identifier: Apache-2.0
"""
import email
import fnmatch
import gzip
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
BUILD, SYSROOT, OUT = (pathlib.Path(path).resolve() for path in sys.argv[1:])
USR = SYSROOT / "root/usr"
# Always the machine's own: its NSS modules need them, and so do the drivers that were compiled on it.
RUNTIME_PACKAGES = ("libc6", "libgcc-s1", "libstdc++6")
# The packages whose code is in our own binaries: libraries of headers, containerd's .proto files, and what the static
# program skep-log links. These are patterns, because some names have a version.
COMPILED_IN = ("libboost1.*[0-9]-dev", "libcli11-dev", "libexpected-dev", "libtomlplusplus-dev", "libvalijson-dev",
               "nlohmann-json3-dev", "golang-github-containerd-containerd-dev", "libc6-dev", "zlib1g-dev")
PROMISED_GLIBC = (2, 36)
# The last enumerator. It isn't asked of skepd, which may be built for another processor.
FEATURE_LEVEL = re.search(r"enum class FeatureLevel[^}]* = (\d+),", (HERE / "../core/model/feature_level.hpp").read_text())[1]
PACKAGES = {file.stem: email.message_from_string(file.read_text()) for file in SYSROOT.glob("packages/*.control")}
# The package of each library's file name.
OWNERS = {name: file.stem for file in SYSROOT.glob("packages/*.list")
          for name in re.findall(r"-linux-gnu/([^/\n]+\.so[.\d]*)$", file.read_text(), re.M)}
ARCHITECTURE = PACKAGES["libc6"]["Architecture"]


def output(*command, **options):
    return subprocess.check_output(command, text=True, **options)


def files_in(tree):
    return sorted(file for file in tree.rglob("*") if file.is_file())


def binaries_in(tree):
    return [file for file in files_in(tree) if file.read_bytes().startswith(b"\x7fELF")]


def copy(source, target):
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)


def libraries_of(file):
    """The names of the libraries that `file` needs directly, without the runtimes."""
    names = re.findall(r"\(NEEDED\).*\[(.*)\]", output("readelf", "--dynamic", file))
    for name in set(names) - set(OWNERS):
        sys.exit(f"{file.name} needs {name}: add its package to build_packages in tools/dev/packages.sh")
    return [name for name in names if OWNERS[name] not in RUNTIME_PACKAGES]


def add_programs(tree):
    """Returns the package of each added file."""
    rows = [line.split() for line in (HERE / "archive/programs").read_text().splitlines() if not line.startswith("#")]
    added = {}
    for package, path, *_ in rows:
        file = tree / "lib/skep/bundled" / path.partition("/")[2]
        copy(USR / path, file)
        added[file] = package
    return added


def set_search_path(file, tree):
    """An RPATH also holds for the libraries of libraries, so those stay as Debian made them."""
    # Drivers and runc run from a copy in memory, where $ORIGIN means nothing.
    path = "$ORIGIN/../lib" if file.parent == tree / "bin" else "/opt/skep/lib"
    # This one loads third parties' drivers, which must get the machine's libraries. A RUNPATH isn't passed on to them.
    kind = [] if file.name == "skep-plugin-host" else ["--force-rpath"]
    output("patchelf", "--page-size", "65536" if ARCHITECTURE == "arm64" else "4096", *kind, "--set-rpath", path, file)


def add_libraries(tree):
    """Returns the package of each added file."""
    added, waiting = {}, list(filter(libraries_of, binaries_in(tree)))
    for file in waiting:
        set_search_path(file, tree)
    while waiting:
        for name in libraries_of(waiting.pop()):
            if (file := tree / "lib" / name) not in added:
                copy(next(USR.glob(f"lib/*-linux-gnu/{name}")), file)
                added[file] = OWNERS[name]
                waiting.append(file)
    return added


def row_of(place, about):
    """A row of versions.tsv. `about` has the fields of a Debian package."""
    return (place, about["Package"], about["Version"], about.get("Source", about["Package"]),
            about.get("Static-Built-Using", about.get("Built-Using", "-")))


def find_compiled_in(pattern):
    """The fields and the licence file of a package, from where the compiler has taken it."""
    crossed = ARCHITECTURE != output("dpkg", "--print-architecture").strip()
    for name in fnmatch.filter(PACKAGES, pattern) or [pattern]:
        if crossed and name in PACKAGES:
            return PACKAGES[name], USR / "share/doc" / name / "copyright"
        if (licence := pathlib.Path("/usr/share/doc", name, "copyright")).exists():
            return email.message_from_string(output("dpkg-query", "--status", name)), licence
        for folder in BUILD.parent.glob(f"*/usr/share/doc/{name}"):  # see unpack_sources in tools/dev/packages.sh
            source, version, *_ = gzip.decompress((folder / "changelog.Debian.gz").read_bytes()).decode().split()
            return {"Package": name, "Version": version.strip("()"), "Source": source}, folder / "copyright"
    sys.exit(f"can't find the licence of {pattern}, which COMPILED_IN lists")


def add_licences_of_compiled_in(tree):
    """Returns their rows of versions.tsv."""
    rows = []
    for about, licence in map(find_compiled_in, COMPILED_IN):
        copy(licence, tree / "share/doc/skep/licenses" / about["Package"])
        rows.append(row_of("(compiled in)", about))
    return rows


def rows_of_page():
    locked = json.loads((HERE / "../web/package-lock.json").read_text())["packages"]
    return [("(web page)", path.removeprefix("node_modules/"), about["version"], f"npm ({about['license']})", "-")
            for path, about in locked.items() if path]


def rows_of_proxy(tree):
    with tarfile.open(tree / "lib/skep/plugins/proxy-image.tar.gz") as image, tarfile.open(fileobj=image.extractfile("layer.tar")) as layer:
        return [row_of("(proxy image)", email.message_from_bytes(layer.extractfile(entry).read()))
                for entry in layer if entry.name.startswith("var/lib/dpkg/status.d/")]


def add_notices(tree, origins, embedded):
    """Writes the list of versions, and copies the licences. `origins` has the package of each file; `embedded` has further rows."""
    rows = [("# file", "package", "version", "source package", "sources that are compiled in"), *embedded]
    for file, name in sorted(origins.items()):
        rows.append(row_of(str(file.relative_to(tree)), PACKAGES[name]))
        copy(USR / "share/doc" / name / "copyright", tree / "share/licenses" / name)
    (tree / "versions.tsv").write_text("".join("\t".join(row) + "\n" for row in rows))
    shutil.copytree("/usr/share/common-licenses", tree / "share/licenses/common-licenses")  # the others refer to these


def needed_glibc(tree):
    versions = re.findall(r"Name: GLIBC_(\d+)\.(\d+)", output("readelf", "--version-info", *binaries_in(tree)))
    return max((int(major), int(minor)) for major, minor in versions)


def checksums(files, folder):
    return "".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.relative_to(folder)}\n" for file in files)


def install(component, work):
    output("env", f"DESTDIR={work}", "cmake", "--install", BUILD, "--prefix", "/skep", "--strip", "--component", component)


def pack(work):
    tree, version = work / "skep", (BUILD / "skep-version").read_text()
    install("node", work)
    embedded = add_licences_of_compiled_in(tree) + rows_of_page() + rows_of_proxy(tree)
    output(HERE / "deb.sh", tree, SYSROOT, version, ARCHITECTURE, cwd=work)
    install("archive", work)
    add_notices(tree, add_programs(tree) | add_libraries(tree), embedded)
    contents = checksums(files_in(tree), tree)
    (tree / "SHA256SUMS").write_text(contents)
    glibc = needed_glibc(tree)
    (tree / "release").write_text(f"version={version}\narch={ARCHITECTURE}\nlevel={FEATURE_LEVEL}\n"
                                  f"build={hashlib.sha256(contents.encode()).hexdigest()[:16]}\nglibc={glibc[0]}.{glibc[1]}\n")
    # `release` comes first, so that `skep machine` can read it without unpacking the rest.
    members = ["skep/release", *sorted(f"skep/{name}" for name in os.listdir(tree) if name != "release")]
    name = f"skep-{version}-linux-{ARCHITECTURE}.tar.gz"
    output("tar", "-cf", name, "-Ipigz -n", "--sort=name", "--owner=root:0", "--group=root:0", "--mode=go=rX,g-s",
           f"--mtime=@{os.environ['SOURCE_DATE_EPOCH']}", *members, cwd=work)
    (work / f"{name}.sha256").write_text(checksums([work / name], work))
    for file in sorted(work.glob("skep[-_]*")):
        print(file.replace(OUT / file.name))
    if glibc > PROMISED_GLIBC:
        print(f"This archive needs glibc {glibc[0]}.{glibc[1]}. For Debian 12 and Raspberry Pi OS 12, build it on Debian 12: "
              "see docs/reference/archive.md.", file=sys.stderr)


if __name__ == "__main__":
    os.environ["LC_ALL"] = "C.UTF-8"  # readelf's output is parsed
    os.environ.setdefault("SOURCE_DATE_EPOCH", str(int(time.time())))  # the date of all packed files; dpkg-deb reads it too
    OUT.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=OUT) as folder:
        pack(pathlib.Path(folder))
