"""Tests how the archive's installer chooses between a bundled program and the machine's.

SPDX-License-Identifier: Apache-2.0
"""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "packaging/archive/link-programs"
BUNDLED = {"runc": "1.1.15+ds1-2+deb13u1", "restic": "0.18.0-1+b4", "ps": "2:4.0.2-3", "uacme": "1.7.4-1", "containerd": "1.6.20~ds1-1"}


def choose(name, script, in_use=None):
    """Whose program is linked, and what is printed, on a machine where `name` is that shell script, or is missing.

    `in_use` is where the link of an earlier installation leads.
    """
    with tempfile.TemporaryDirectory() as folder:
        tree, own = pathlib.Path(folder), pathlib.Path(folder, name)
        for tool in "grep", "ln", "mkdir", "readlink", "sed", "sort", "timeout":
            (tree / tool).symlink_to(shutil.which(tool))
        if script is not None:
            own.write_text(f"#!/bin/sh\n{script}\n")
            own.chmod(0o755)
        if in_use:
            (tree / "installed/lib/skep/programs").mkdir(parents=True)
            (tree / "installed/lib/skep/programs" / name).symlink_to(in_use)
        (tree / "versions.tsv").write_text(f"lib/libz.so.1\tzlib1g\t1.2\tzlib\t-\nlib/skep/bundled/{name}\t{name}\t{BUNDLED[name]}\t{name}\t-\n")
        printed = subprocess.check_output([SCRIPT, tree, tree / "installed"], env={"PATH": folder}, text=True).strip()
        target = os.readlink(tree / "lib/skep/programs" / name)
        return {str(own): "machine", f"/opt/skep/lib/skep/bundled/{name}": "bundled"}[target], printed


class Choice(unittest.TestCase):
    def test_the_bundled_program_replaces_a_missing_or_older_one(self):
        for script in None, "echo runc version 1.1.5+ds1; echo spec: 1.2.0", "echo runc version 1.0.0-rc93":
            self.assertEqual(choose("runc", script), ("bundled", "runc 1.1.15"), script)
        self.assertEqual(choose("restic", "echo restic 0.14.0 compiled with go1.19.8"), ("bundled", "restic 0.18.0"))
        self.assertEqual(choose("ps", "echo ps from procps-ng 3.3.17"), ("bundled", "ps 4.0.2"))

    def test_the_machines_program_stays_if_it_is_as_new_or_newer(self):
        for name, script in [("runc", "[ $1 = --version ] && echo runc version 1.1.15+ds1"), ("runc", "echo runc version 1.10.0"),
                             ("restic", "[ $1 = version ] && echo restic 0.18.1 compiled with go1.25.1"),
                             ("ps", "echo ps from procps-ng 4.0.2"), ("uacme", "echo uacme: version 1.7.6 >&2; exit 2")]:
            self.assertEqual(choose(name, script), ("machine", ""), script)

    def test_a_program_that_reports_no_version_is_not_used(self):
        for script in "", "echo runc version unknown; echo spec: 1.2.0", "echo version GLIBC_2.38 not found >&2; exit 1":
            self.assertEqual(choose("runc", script)[0], "bundled", script)

    def test_the_machines_containerd_stays_even_if_it_is_older(self):
        self.assertEqual(choose("containerd", "echo containerd 1.6.8"), ("machine", ""))
        self.assertEqual(choose("containerd", "echo containerd 1.6.8", in_use="/usr/bin/containerd"), ("machine", ""))

    def test_the_bundled_containerd_in_use_gives_way_to_no_older_one(self):
        in_use = "/opt/skep/lib/skep/bundled/containerd"
        self.assertEqual(choose("containerd", "echo containerd 1.6.8", in_use), ("bundled", "containerd 1.6.20"))
        self.assertEqual(choose("containerd", "echo containerd containerd.io v2.2.0", in_use), ("machine", ""))


class EndOfLife(unittest.TestCase):
    def test_a_series_is_named_once_after_its_last_day_or_if_that_is_unknown(self):
        rows = ("a\tcontainerd\t2.1.9+ds1-5\tcontainerd (2.1.9+ds1-4)\t-\n" * 2 + "b\tlibssl3\t1:3.99.1\topenssl\t-\n"
                "c\ttini\t0.19.0-1\ttini\t-\n")
        said = [subprocess.check_output([SCRIPT.parents[1] / "end_of_life.sh", "/dev/stdin", day], input=rows, text=True).splitlines()
                for day in ("2026-07-03", "2026-07-04")]
        unknown = "openssl 3.99 has no row in packaging/archive/support"
        self.assertEqual(said, [[unknown], ["containerd 2.1 reached its end of life on 2026-07-03", unknown]])


if __name__ == "__main__":
    unittest.main()
