"""Hooks for MkDocs, which make a site of pages that were written for a repository's browser.

They expand the patterns in the navigation, add a page for each file outside docs/ to which a page links, and check the
links of the finished HTML. Each warning fails the build, because mkdocs.yml makes it strict.

SPDX-License-Identifier: Apache-2.0
"""
import html
import json
import logging
import os
import pathlib
import re
import tempfile
import urllib.parse

from mkdocs.structure.files import File

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
LINK = re.compile(r"^```.*?^```|(?<=\]\()(?P<path>[^:#)\s]+)(?=[#)])", re.M | re.S)  # skips blocks of code
warn = logging.getLogger("mkdocs.skep").warning
scratch = tempfile.TemporaryDirectory()


def on_config(config):
    """A pattern such as guides/*.md stands for those of its pages that the navigation hasn't named before."""
    unlisted = {str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md")}

    def expand(entry):
        if isinstance(entry, dict):
            return [{title: expand(inner)[0] for title, inner in entry.items()}]
        if isinstance(entry, list):
            return [[one for inner in entry for one in expand(inner)]]
        pages = sorted(page for page in unlisted if pathlib.Path(page).match(entry)) if "*" in entry else [entry]
        unlisted.difference_update(pages)
        return pages

    config["nav"], = expand(config["nav"])
    for page in unlisted:
        warn(f"{page} is missing from the navigation in mkdocs.yml")


def site_path(path):
    """Where the site has a file or folder of the repository, relative to docs/."""
    if (path / "README.md").exists():
        path /= "README.md"
    if path.is_relative_to(DOCS) and not path.is_dir():
        return path.relative_to(DOCS)
    return pathlib.Path("source", f"{path.relative_to(ROOT)}".removesuffix(".md") + ".md")


def markdown_of(path):
    """The page that shows a file or folder, after the folder in which its links begin. Comments for tests are left out."""
    if (path / "README.md").exists():
        path /= "README.md"
    if path.suffix == ".md":
        return path.parent, re.sub(r"^<!--.*?-->\n", "", path.read_text(), flags=re.M | re.S).lstrip()
    title = f"---\nhide: [navigation, toc]\n---\n# {path.relative_to(ROOT)}\n\n"
    if path.is_dir():
        return path, title + "".join(f"- [{one.name}]({one.name})\n" for one in sorted(path.glob("[!._]*")))
    return path.parent, f"{title}```{path.suffix[1:].replace('yml', 'yaml')}\n{path.read_text()}```\n"


def on_files(files, config):
    """Replaces each page with a copy whose links stay inside the site, and adds the pages that those links need."""
    paths = [DOCS / file.src_path for file in files.documentation_pages()]
    for file in files.documentation_pages():
        files.remove(file)
    places = set(map(site_path, paths))
    for path in paths:  # which grows meanwhile
        place, (folder, text) = site_path(path), markdown_of(path)

        def relink(link):
            if not link["path"] or not (target := (folder / link["path"]).resolve()).exists():
                return link[0]
            there = site_path(target)
            if there.suffix == ".md" and there not in places:
                places.add(there)
                paths.append(target)
            return os.path.relpath(there, place.parent)

        copy = scratch.name / place
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(LINK.sub(relink, text))
        files.append(File(str(place), scratch.name, config["site_dir"], config["use_directory_urls"]))


def check_links(site):
    """Warns of dead links and anchors, and of anything that a page would load from another site."""
    texts = {f"/{path.relative_to(site)}": path.read_text() for path in site.rglob("*.html")}
    uses = {(tag, urllib.parse.urljoin(page, html.unescape(link))): page for page, text in texts.items()
            for tag, link in re.findall(r'<(\w+)[^<>]*\s(?:href|src)="([^"]*)"', text)}
    for (tag, link), page in uses.items():
        url = urllib.parse.urlsplit(urllib.parse.unquote(link))
        target = re.sub("/$", "/index.html", url.path)
        if url.scheme or url.netloc:
            if tag != "a" and url.hostname != "127.0.0.1":  # `mkdocs serve` links to itself
                warn(f"{page} loads {link} from another site")
        elif not (site / target.lstrip("/")).is_file():
            warn(f"{page} has the dead link {link}")
        elif url.fragment and f'id="{url.fragment}"' not in texts.get(target, ""):
            warn(f"{page} links to the missing anchor {link}")


def trim_search(path):
    """Removes source files from the search's index, where they would crowd out the guides."""
    index = json.loads(path.read_text())
    index["docs"] = [one for one in index["docs"] if not one["location"].startswith("source/")]
    path.write_text(json.dumps(index))


def on_post_build(config):
    site = pathlib.Path(config["site_dir"])
    check_links(site)
    trim_search(site / "search/search_index.json")
