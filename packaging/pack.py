#!/usr/bin/env python3
"""pack.py BUILD CLIENT SYSROOT SID OUT: packs a build folder into OUT, as a Debian package, an archive and the SDK's archive.

The archive holds the Debian package's files, and the programs and libraries that bundle.py adds from SYSROOT and SID.
The SDK's archive has what `./dev sdk` installs, and the libraries of its programs. CLIENT is the build folder of the static
client, which gets an archive too. Each archive comes with a .sha256.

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
import sys
import tarfile
import tempfile
import time

from bundle import HERE, PROMISED_GLIBC, Package, Sysroot, add_libraries, binaries_in, bundle, copy, files_in, output

BUILD, CLIENT, SYSROOT, SID, OUT = (pathlib.Path(path).resolve() for path in sys.argv[1:])
OWN = Sysroot(SYSROOT)
ARCHITECTURE = OWN.architecture
# The packages whose code is in our own binaries: libraries of headers, containerd's .proto files, and what the static
# program skep-log links. These are patterns, because some names have a version.
COMPILED_IN = ("libboost1.*[0-9]-dev", "libcli11-dev", "libexpected-dev", "libtomlplusplus-dev", "libutfcpp-dev",
               "libvalijson-dev", "nlohmann-json3-dev", "golang-github-containerd-containerd-dev", "libc6-dev", "zlib1g-dev")
IN_CLIENT = ("libacl1", "libarchive13*", "libbz2-1.0", "libfmt-dev", "liblz4-1", "liblzma5", "libnettle8*", "libssl3*", "libstdc++6",
             "libxxhash0", "libyaml-0-2", "libzstd1")
# The last enumerator. It isn't asked of skepd, which may be built for another processor.
FEATURE_LEVEL = re.search(r"enum class FeatureLevel[^}]* = (\d+),", (HERE / "../core/model/feature_level.hpp").read_text())[1]


def row_of(place, about):
    """A row of versions.tsv. `about` has the fields of a Debian package."""
    return (place, about["Package"], about["Version"], about.get("Source", about["Package"]),
            about.get("Static-Built-Using", about.get("Built-Using", "-")))


def find_compiled_in(pattern):
    """The Package, from where the compiler has taken it."""
    crossed = ARCHITECTURE != output("dpkg", "--print-architecture").strip()
    for name in fnmatch.filter(OWN.packages, pattern) or [pattern]:
        if crossed and name in OWN.packages:
            return OWN.packages[name]
        if (licence := pathlib.Path("/usr/share/doc", name, "copyright")).exists():
            return Package(email.message_from_string(output("dpkg-query", "--status", name)), licence)
        for folder in BUILD.parent.glob(f"*/usr/share/doc/{name}"):  # see unpack_sources in tools/dev/packages.sh
            source, version, *_ = gzip.decompress((folder / "changelog.Debian.gz").read_bytes()).decode().split()
            return Package({"Package": name, "Version": version.strip("()"), "Source": source}, folder / "copyright")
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
    """Writes the list of versions, and copies the licences. `origins` has the Package of each file; `embedded` has further rows."""
    rows = [("# file", "package", "version", "source package", "sources that are compiled in"), *embedded]
    for file, (about, licence) in sorted(origins.items()):
        rows.append(row_of(str(file.relative_to(tree)), about))
        copy(licence, tree / "share/licenses" / about["Package"])
    (tree / "versions.tsv").write_text("".join("\t".join(row) + "\n" for row in rows))
    shutil.copytree("/usr/share/common-licenses", tree / "share/licenses/common-licenses")  # the others refer to these


def checksums(files, folder):
    return "".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.relative_to(folder)}\n" for file in files)


def install(component, tree, build=BUILD):
    output("env", f"DESTDIR={tree.parent}", "cmake", "--install", build, "--prefix", f"/{tree.name}", "--strip", "--component", component)


def write_archive(work, name, members):
    output("tar", "-cf", name, "-Ipigz -n", "--sort=name", "--owner=root:0", "--group=root:0", "--mode=go=rX,g-s",
           f"--mtime=@{os.environ['SOURCE_DATE_EPOCH']}", *members, cwd=work)
    (work / f"{name}.sha256").write_text(checksums([work / name], work))


def pack_sdk(work, version):
    """The SDK works wherever it is unpacked, and in a playground, where the drivers' folder is beside `lib`."""
    tree = work / "skep-sdk"
    install("sdk", tree)
    (tree / "README.md").write_text("Put `bin` on your PATH, and follow [the guide](share/skep-sdk/docs/drivers/README.md).\n")
    origins = add_libraries(tree, "$ORIGIN/../..:$ORIGIN/../lib", OWN, binaries_in(tree))
    add_notices(tree, origins, add_licences_of_compiled_in(tree) + rows_of_page())
    write_archive(work, f"skep-sdk-{version}-linux-{ARCHITECTURE}.tar.gz", [tree.name])
    shutil.rmtree(tree)


def pack_client(work: pathlib.Path, version: str) -> None:
    tree = work / "client/skep"
    install("client", tree, CLIENT)
    copy(HERE / "../LICENSE", tree / "LICENSE")
    linked = [OWN.packages[name] for pattern in IN_CLIENT for name in fnmatch.filter(OWN.packages, pattern)]
    for about, licence in linked:
        copy(licence, tree / "share/licenses" / about["Package"])
    add_notices(tree, {}, add_licences_of_compiled_in(tree) + [row_of("(compiled in)", one.about) for one in linked])
    write_archive(work, f"skep-{version}-client-{ARCHITECTURE}.tar.gz", ["-C", tree.parent, tree.name])


def pack(work):
    tree, version = work / "skep", (BUILD / "skep-version").read_text()
    install("node", tree)
    embedded = add_licences_of_compiled_in(tree) + rows_of_page() + rows_of_proxy(tree)
    output(HERE / "deb.sh", tree, SYSROOT, version, ARCHITECTURE, cwd=work)
    install("archive", tree)
    origins, glibc = bundle(tree, "/opt/skep", OWN, Sysroot(SID))
    add_notices(tree, origins, embedded)
    contents = checksums(files_in(tree), tree)
    (tree / "SHA256SUMS").write_text(contents)
    (tree / "release").write_text(f"version={version}\narch={ARCHITECTURE}\nlevel={FEATURE_LEVEL}\n"
                                  f"build={hashlib.sha256(contents.encode()).hexdigest()[:16]}\nglibc={glibc[0]}.{glibc[1]}\n")
    # `release` comes first, so that `skep machine` can read it without unpacking the rest.
    members = ["skep/release", *sorted(f"skep/{name}" for name in os.listdir(tree) if name != "release")]
    write_archive(work, f"skep-{version}-linux-{ARCHITECTURE}.tar.gz", members)
    pack_sdk(work, version)
    pack_client(work, version)
    for file in sorted(work.glob("skep[-_]*")):
        print(file.replace(OUT / file.name))
    if glibc > PROMISED_GLIBC:
        print(f"This archive needs glibc {glibc[0]}.{glibc[1]}. For Debian 12 and Raspberry Pi OS 12, build it on Debian 12: "
              "see docs/reference/machines.md#build-it.", file=sys.stderr)


if __name__ == "__main__":
    os.environ.setdefault("SOURCE_DATE_EPOCH", str(int(time.time())))  # the date of all packed files; dpkg-deb reads it too
    OUT.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=OUT) as folder:
        pack(pathlib.Path(folder))
