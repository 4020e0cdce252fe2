#!/usr/bin/env python3
"""links.py MANUAL [HEADERS]: mends the links of an installed copy of docs/, which lead to files that only a clone has.

A link to one of the SDK's headers then leads into the folder HEADERS, if that is given. Any other such link becomes plain text.

SPDX-License-Identifier: Apache-2.0
"""
import os
import pathlib
import re
import sys

MANUAL, HEADERS = pathlib.Path(sys.argv[1]), sys.argv[2:]


def mended(page, link):
    text, target = link.groups()
    path = target.partition("#")[0]
    if "://" in target or (page.parent / path).exists():
        return link[0]
    header = pathlib.Path(*HEADERS, path.partition("sdk/include/")[2])
    if HEADERS and header.is_file():
        return f"[{text}]({os.path.relpath(header, page.parent)})"
    source = os.path.normpath(pathlib.Path("docs", page.parent.relative_to(MANUAL), path))
    return text if pathlib.Path(source).name in text else f"{text} (`{source}` in skep's source)"


for page in MANUAL.rglob("*.md"):
    page.write_text(re.sub(r"\[([^\[\]]+)\]\(([^)\s#][^)\s]*)\)", lambda link: mended(page, link), page.read_text()))
