"""Reads from the archives and packages in out/package what they need of a machine. It shares no code with what has packed them.

SPDX-License-Identifier: Apache-2.0
"""
import os
import platform
import re
import shutil

import pytest

from harness import TREE, Matching, run
from machines import archive, package

RUNTIMES = Matching(r"^(lib(c|m|resolv|gcc_s|stdc\+\+)|ld-linux-.*)\.so\.\d$")
DEBIAN_12 = {"GLIBC": "2.36", "GLIBCXX": "3.4.30", "CXXABI": "1.3.13", "GCC": "12.0.0"}


@pytest.fixture(scope="module", params=["amd64", "arm64"])
def tree(request, tmp_path_factory):
    file, folder = archive(request.param), tmp_path_factory.mktemp("archive")
    run("sha256sum", "-c", f"{file}.sha256", cwd=file.parent)
    assert run("tar", "-xvf", file, "-C", folder).startswith("skep/release\n")
    assert fact(folder / "skep", "arch") == request.param
    yield folder / "skep"
    shutil.rmtree(folder)


@pytest.fixture(scope="module")
def all_binaries(tree):
    """What readelf says about each program and library."""
    files = [file for file in tree.rglob("*") if file.is_file() and file.read_bytes().startswith(b"\x7fELF")]
    assert {"skepd", "runc", "macvlan", "net-cni.so", "libssl.so.3"} < {file.name for file in files}
    return {file: run("env", "LC_ALL=C", "readelf", "-WhldV", file) for file in files}


@pytest.fixture(scope="module")
def binaries(tree, all_binaries):
    """Those that use the machine's glibc."""
    return {file: about for file, about in all_binaries.items()
            if file.parent != tree / "lib/sid" and "interpreter: /opt/skep/" not in about}


def fact(tree, name):
    return dict(line.split("=") for line in (tree / "release").read_text().split())[name]


def numbers(version):
    return tuple(map(int, version.split(".")))


def newest(binaries, runtime):
    return max(map(numbers, re.findall(rf"Name: {runtime}_([\d.]+)", "".join(binaries.values()))))


def test_the_archive_says_which_glibc_it_needs(tree, binaries):
    assert newest(binaries, "GLIBC") == numbers(fact(tree, "glibc"))


@pytest.mark.skipif(platform.libc_ver()[1] != "2.36", reason="only an archive from Debian 12 promises glibc 2.36")
def test_nothing_needs_more_than_the_runtimes_of_debian_12(binaries):
    for runtime, version in DEBIAN_12.items():
        assert newest(binaries, runtime) <= numbers(version), runtime
    assert [file for file, about in binaries.items() if "GLIBC_PRIVATE" in about] == []


def test_every_library_is_there_and_is_found(tree, binaries):
    for file, about in binaries.items():
        assert file.name != RUNTIMES
        for name in re.findall(r"\(NEEDED\).*\[(.*)\]", about):
            if name == RUNTIMES:
                continue
            assert tree / "lib" / name in binaries, file
            paths = re.findall(r"\((RPATH|RUNPATH)\).*\[(.*)\]", about)
            kind = "RUNPATH" if file.name == "skep-plugin-host" else "RPATH"
            assert paths == {"lib": [], "bin": [(kind, "$ORIGIN/../lib")]}.get(file.parent.name, [(kind, "/opt/skep/lib")]), file


def test_runc_finds_its_loader_and_all_its_libraries_in_the_archive(tree, all_binaries, binaries):
    about = all_binaries[tree / "lib/skep/bundled/runc"]
    assert re.findall(r"\(RPATH\).*\[(.*)\]", about) == ["/opt/skep/lib/sid"]
    assert os.access(tree / re.search(r"interpreter: /opt/skep/(.*)\]", about)[1], os.X_OK)
    for file in all_binaries.keys() - binaries.keys():
        for name in re.findall(r"\(NEEDED\).*\[(.*)\]", all_binaries[file]):
            assert tree / "lib/sid" / name in all_binaries, file


@pytest.mark.parametrize("name, option", [("containerd", "--version"), ("runc", "--version"), ("restic", "version")])
def test_a_pinned_program_starts_and_reports_its_pinned_version(tree, name, option, tmp_path):
    architecture = fact(tree, "arch")
    version = re.search(rf"^{name} {architecture} (\S+)", (TREE / "packaging/archive/pins").read_text(), re.M)[1]
    assert f"lib/skep/bundled/{name}\t{name}\t{version}\t" in (tree / "versions.tsv").read_text()
    # QEMU looks for each absolute path in this folder first: a machine with the archive, and the builder's glibc.
    (tmp_path / "opt").mkdir()
    (tmp_path / "opt/skep").symlink_to(tree)
    for folder in "lib", "lib64", "usr":
        (tmp_path / folder).symlink_to(TREE / f"out/sysroot-{architecture}/root" / folder)
    qemu = {"amd64": "qemu-x86_64", "arm64": "qemu-aarch64"}[architecture]
    assert re.search(r"\d+\.[\d.]+", run(qemu, "-L", tmp_path, tree / "lib/skep/bundled" / name, option))[0] == re.match(r"[\d.]+", version)[0]


def test_every_binary_fits_the_processor_and_its_largest_pages(tree, all_binaries):
    processor, page = {"amd64": ("X86-64", 4096), "arm64": ("AArch64", 65536)}[fact(tree, "arch")]
    for file, about in all_binaries.items():
        assert about == Matching(f"Machine: .*{processor}"), file
        for offset, address, alignment in re.findall(r"LOAD +(\S+) (\S+) .* (\S+)$", about, re.M):
            assert (int(address, 16) - int(offset, 16)) % page == int(alignment, 16) % page == 0, file


def test_every_bundled_file_has_a_version_and_a_licence(tree, all_binaries):
    rows = [line.split("\t") for line in (tree / "versions.tsv").read_text().splitlines() if line[0] not in "#("]
    assert {tree / row[0] for row in rows} == {file for file in all_binaries if file.parent.name not in ("bin", "plugins")}
    for _, name, version, *_ in rows:
        assert version == Matching(r"^\d") and (tree / "share/licenses" / name).stat().st_size > 0


def test_what_is_inside_other_files_has_a_version_too(tree):
    for row in "(compiled in)\tlibvalijson-dev", "(compiled in)\tlibc6-dev", "(web page)\tpreact", "(proxy image)\thaproxy":
        assert re.search(rf"^{re.escape(row)}\t\d", (tree / "versions.tsv").read_text(), re.M)
    assert "(proxy image)\thaproxy\t3." in (tree / "versions.tsv").read_text()
    assert (tree / "share/doc/skep/licenses/nlohmann-json3-dev").stat().st_size > 0


def test_both_debian_packages_depend_on_the_same_libraries():
    amd64, arm64 = (set(re.sub(r" \(.*?\)", "", run("dpkg-deb", "-f", package(f"skep_*_{name}.deb"), "Depends")).strip().split(", "))
                    for name in ("amd64", "arm64"))
    assert amd64 == arm64 > {"libc6", "libcctz2", "libbpf1", "nftables"}


def test_a_driver_is_written_with_the_sdks_archive_alone(tmp_path):
    file = package("skep-sdk-*-linux-amd64.tar.gz")
    run("sha256sum", "-c", f"{file}.sha256", cwd=file.parent)
    run("tar", "-xf", file, "-C", tmp_path)
    run("sh", "-ec", "skep plugin new volume my-disk --lang c; cd my-disk; cmake --workflow --preset driver; "
        "skep plugin test build/my-disk.so", cwd=tmp_path, env={"PATH": f"{tmp_path}/skep-sdk/bin:{os.environ['PATH']}"})
    for page in (tmp_path / "skep-sdk").rglob("*.md"):
        for link in re.findall(r"\]\((?!http|#)([^)#]+)", page.read_text()):
            assert (page.parent / link).exists(), page
    assert "skep-plugin-test" not in map(os.path.basename, run("tar", "-tf", archive()).split())


@pytest.mark.parametrize("architecture, qemu", [("amd64", "qemu-x86_64"), ("arm64", "qemu-aarch64")])
def test_the_static_client_needs_no_library(architecture, qemu, tmp_path):
    [file] = archive(architecture).parent.glob(f"skep-*-client-{architecture}.tar.gz")
    run("tar", "-xf", file, "-C", tmp_path)
    assert run("readelf", "-Wld", tmp_path / "skep/bin/skep") != Matching("INTERP|NEEDED")
    (tmp_path / "run").write_text(f'#!/bin/sh\nexec {qemu} {tmp_path}/skep/bin/skep "$@"\n')
    (tmp_path / "run").chmod(0o755)
    run(TREE / "tests/integration/client_alone.sh", tmp_path / "run")
