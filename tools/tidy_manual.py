"""The part of tools/tidy.py that checks the manual: its links, its citations in other files, and its size.

SPDX-License-Identifier: Apache-2.0
"""
import dataclasses
import os
import re
from collections.abc import Callable, Iterator

# What a user needs belongs in the reference. Users' pages link only to the page where contributors begin.
USERS_PAGES = r"(README|CHANGELOG|SECURITY)\.md|(docs/(?!internals/)|examples/)"
INTO_INTERNALS = {("README.md", "docs/internals/architecture.md"), ("docs/index.md", "docs/internals/architecture.md")}
QUOTED_PATH = r"`((?:core|daemon|cli|features(?!/NAME)|sdk|lib(?!/skep/)|plugins|tests|docs|tools|cmake|web)/[\w./-]*)`"
# A page of the repository or of the installed manual, and perhaps one of its headings.
CITATION = r"\b(?:docs|doc/skep)/([\w/-]+\.md)\b(?:#([\w-]+))?"

# Words as `wc -w` counts them. A page counts for the first folder that contains it.
WORDS_MAX = {"docs/internals/": 16_000, "docs/drivers/": 12_000, "docs/": 60_000}
GENERATED = "<!-- `./dev docs` generates the rest of this page"  # written by tools/docs/reference.py
GLOSSARY = "docs/reference/glossary.md"
TERMS_MAX = 55


def line_of(found: re.Match[str]) -> int:
    return found.string.count("\n", 0, found.start()) + 1


def anchors(text: str) -> Iterator[str]:
    for heading in re.findall(r"^#+ (.*)$", text, re.M):
        yield re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-")


@dataclasses.dataclass
class Manual:
    """Paths are relative to `root`. `report` takes a path, a line and what is wrong there."""

    root: str
    read: Callable[[str], str]
    report: Callable[[str, int, str], None]

    def exists(self, path: str) -> bool:
        return os.path.exists(os.path.join(self.root, path))

    def check_links(self, path: str) -> None:
        text = re.sub(r"^```.*?^```", lambda block: "\n" * block[0].count("\n"), self.read(path), flags=re.S | re.M)
        for found in re.finditer(r"\]\(([^)\s]+)\)", text):
            target, _, anchor = found[1].partition("#")
            if re.match(r"[a-z]+:", target):
                continue
            full = os.path.normpath(os.path.join(os.path.dirname(path), target)) if target else path
            if not self.exists(full):
                self.report(path, line_of(found), f"broken link: {found[1]}")
            elif anchor and full.endswith(".md") and anchor not in anchors(self.read(full)):
                self.report(path, line_of(found), f"no such heading: {found[1]}")
            elif full.startswith("docs/internals") and re.match(USERS_PAGES, path) and (path, full) not in INTO_INTERNALS:
                self.report(path, line_of(found), f"a user's page links to {found[1]}: move what a user needs into docs/reference")
        for found in re.finditer(QUOTED_PATH, text):
            if not self.exists(found[1]):
                self.report(path, line_of(found), f"no such path: {found[1]}")

    def check_citations(self, path: str) -> None:
        text = self.read(path)
        if ".md" not in text:  # much faster than the pattern
            return
        for found in re.finditer(CITATION, text):
            page, anchor = f"docs/{found[1]}", found[2]
            if not self.exists(page):
                self.report(path, line_of(found), f"no such page: {found[0]}")
            elif anchor and anchor not in anchors(self.read(page)):
                self.report(path, line_of(found), f"no such heading: {found[0]}")

    def check_size(self, paths: list[str]) -> None:
        words = dict.fromkeys(WORDS_MAX, 0)
        for path in paths:
            if path.startswith("docs/") and path.endswith(".md"):
                folder = next(filter(path.startswith, WORDS_MAX))
                words[folder] += len(self.read(path).partition(GENERATED)[0].split())
        for folder, limit in WORDS_MAX.items():
            if words[folder] > limit:
                self.report(folder, 1, f"pages of {words[folder]} words; at most {limit}")
        if GLOSSARY in paths:
            # Each row of a table is a term, except for the headings and the rule below them.
            terms = len(re.findall(r"^\|(?!-).*\n(?!\|-)", self.read(GLOSSARY), re.M))
            if terms > TERMS_MAX:
                self.report(GLOSSARY, 1, f"{terms} terms; at most {TERMS_MAX}")
