"""Reads from each shipped program and driver that it was built as cmake/hardening.cmake says.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import re

import pytest

from harness import SKEP, TREE, run

OUT = pathlib.Path(SKEP).resolve().parents[1]
PLUGINS = OUT / "lib/skep/plugins"
BINARIES = sorted([OUT / "bin/skep", OUT / "bin/skepd", *OUT.glob("bin/skep-*"), *PLUGINS.glob("skep-*"),
                   *(PLUGINS / f"{source.name}.so" for source in (TREE / "plugins").iterdir())])


@pytest.mark.parametrize("binary", BINARIES, ids=lambda path: path.name)
def test_a_binary_is_hardened(binary):
    facts = run("readelf", "--wide", "--file-header", "--segments", "--dynamic", "--syms", binary)
    protections = {"position independence": r"Type: +DYN", "read-only relocations": "GNU_RELRO", "BIND_NOW": r"FLAGS.*NOW",
                   "a stack without code": r"GNU_STACK.* RW +0", "the stack protector": "__stack_chk_fail"}
    assert [name for name, sign in protections.items() if not re.search(sign, facts)] == []


@pytest.mark.parametrize("binary", ["bin/skep", "bin/skepd", "lib/skep/plugins/runtime-containerd.so"])
def test_calls_of_the_standard_libraries_are_checked(binary):
    """Only the large binaries are sure to call a function that has a checked variant."""
    imports = run("readelf", "--wide", "--dyn-syms", OUT / binary)
    assert "__glibcxx_assert_fail" in imports
    if "SKEP_OPTIMIZE:BOOL=OFF" in (OUT / "build/CMakeCache.txt").read_text():
        pytest.skip("_FORTIFY_SOURCE needs the optimiser")
    assert re.search(r"\b__(?!stack)\w+_chk\b", imports)
