"""Tests that ./dev changes no header after the first build, with the real apt on an invented machine.

Regression: after `./dev demo`, `./dev test` installed bpftool, apt upgraded the kernel's headers with it, and all was compiled again.

SPDX-License-Identifier: Apache-2.0
"""
import os
import pathlib
import subprocess
import tempfile
import unittest

PACKAGES_SH = pathlib.Path(__file__).resolve().parents[2] / "tools/dev/packages.sh"
# The machine has version 1 of these, and the mirror has version 2.
INSTALLED = {"libc6": "", "libc6-dev": "Depends: libc6 (= {version}), linux-libc-dev\n", "linux-libc-dev": "Source: linux\n", "other-dev": ""}
MORE = {"bpftool": "Source: linux\n", "libc6-i386": "Depends: libc6 (= 2)\n", "compiler": ""}
# Nothing is done as root: an installation is only simulated.
PRELUDE = f"""set -euo pipefail; say() {{ :; }}; die() {{ echo "$*"; exit 1; }}; sudo() {{ :; }}; source {PACKAGES_SH}
    build_packages='why: libc6-dev' unit_test_packages='' clang=none
    as_root() {{ :; }}
    install_without_starting() {{ "${{apt_install[@]}}" --simulate "$@" | awk '$1 == "Inst" {{ print $2 }}'; }}
    apt-get update -qq"""


def stanzas(packages, version, more):
    return "".join(f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: -\nDescription: -\n"
                   f"{fields.format(version=version)}{more}\n" for name, fields in packages.items())


def dev(script, *, built):
    """What `script` prints: the packages that it would install or upgrade, or why it ends."""
    with tempfile.TemporaryDirectory() as folder:
        root = pathlib.Path(folder)
        for name in "lists/partial", "archives/partial", "out/build":
            (root / name).mkdir(parents=True)
        if built:
            (root / "out/build/build.ninja").touch()
        (root / "status").write_text(stanzas(INSTALLED, 1, "Status: install ok installed\n"))
        (root / "Packages").write_text(stanzas(INSTALLED | MORE, 2, "Filename: none.deb\nSize: 1\n"))
        (root / "sources.list").write_text(f"deb [trusted=yes] file:{root} ./\n")
        (root / "apt.conf").write_text(f'Dir {{ Etc "{root}"; State "{root}"; State::status "{root}/status"; Cache "{root}"; }};')
        return subprocess.run(["bash", "-c", f"{PRELUDE}\n{script}"], cwd=root, text=True, capture_output=True, check=False,
                              env=os.environ | {"APT_CONFIG": f"{root}/apt.conf", "DPKG_ADMINDIR": folder}).stdout


class Headers(unittest.TestCase):
    def test_the_headers_of_the_build_and_no_others_are_upgraded_before_it(self):
        self.assertCountEqual(dev("install_missing 'why: compiler'", built=False).split(), ["compiler", "libc6", "libc6-dev", "linux-libc-dev"])

    def test_a_later_package_leaves_the_headers_of_its_source_alone(self):
        self.assertEqual(dev("install_missing 'why: bpftool'", built=True), "bpftool\n")

    def test_a_later_package_that_needs_newer_headers_is_refused_with_a_way_out(self):
        self.assertRegex(dev("install_missing 'why: libc6-i386'", built=True), r"\Athese packages .*\n.*--only-upgrade libc6-dev`.*\n\Z")

    def test_a_build_folder_from_another_machine_holds_back_no_header(self):
        self.assertIn("libc6-dev", dev("build_packages+=' compiler'; install_missing 'why: compiler'", built=True).split())


if __name__ == "__main__":
    unittest.main()
