#!/usr/bin/env python3
"""Tests the contract's generators on a copy of the headers, to which it adds the operation of docs/drivers/abi.md.

SPDX-License-Identifier: Apache-2.0
"""
import pathlib
import re
import shutil
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.dont_write_bytecode = True
sys.path[:0] = [str(ROOT / "lib/schema"), str(ROOT / "daemon/drivers")]
import generate
import generate_clients

EXAMPLE = re.search(r"```c\n(.*?) *```", (ROOT / "docs/drivers/abi.md").read_text("utf-8"), re.S)[1]
TRIM = re.sub(r"(?m)^    ", "", EXAMPLE)


def generated_with(slot):
    """{file name: text} of all that is generated once the volume's table ends with `slot`."""
    with tempfile.TemporaryDirectory() as folder:
        include, output = pathlib.Path(folder, "include"), pathlib.Path(folder, "output")
        shutil.copytree(ROOT / "sdk/include", include)
        header = include / "skep/volume.h"
        header.write_text(header.read_text("utf-8").replace("} skep_volume_1;", slot + "} skep_volume_1;"), "utf-8")
        generate.generate(include, output)
        generate_clients.generate(include, output)
        return {path.name: path.read_text("utf-8") for path in output.rglob("*.*")}


class Generators(unittest.TestCase):
    def test_a_new_operation_reaches_the_schema_the_catalog_the_sdk_and_the_daemon(self):
        files = generated_with(TRIM)
        self.assertIn('"freed_bytes"', files["volume.json"])
        self.assertIn('trim), "volume", Effect::changes, false, 120000}', files["catalog.inc"])
        self.assertIn("virtual int64_t trim(", files["volume_operations.hpp"])
        self.assertIn("Reply<int64_t> trim(std::string volume);", files["volume.hpp"])

    def test_a_mistake_in_the_notation_is_named(self):
        for right, wrong, message in [
                ("int 0..", "integer", "no type 'integer'"),
                ("volume       id", "volume id", "is not a field"),
                ("Reply:", "Answer:", "is not an indented row"),
                ("Request:", "Requests:", "has a row without a heading"),
                ("[optional]", "[optimal]", "tags for trim"),
                ("Reply:", "Reply Volume:", "two objects are named Volume"),
                ("Reply:", "Reply:\n   *   more  bool", "needs a name")]:
            with self.subTest(wrong), self.assertRaisesRegex(SystemExit, message):
                generated_with(TRIM.replace(right, wrong))


if __name__ == "__main__":
    unittest.main()
