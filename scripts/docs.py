#!/usr/bin/env python3
"""Prepares the manual for mdBook, and checks the links of the site that it has built.

Usage: docs.py prepare FOLDER | check FOLDER
The tables of docs/README.md are the table of contents.
"""

import html
import re
import shutil
import sys
from pathlib import Path
from urllib.parse import unquote

REPOSITORY = Path(__file__).resolve().parent.parent
INDEX = REPOSITORY / "docs/README.md"
LINK = re.compile(r"(?P<image>!?)\[(?P<text>[^]]*)\]\((?P<path>[^)#\s:]+)(?P<anchor>#[^)\s]*)?\)")
CODE_BLOCK = re.compile(r"(^ *```.*?^ *```)", re.MULTILINE | re.DOTALL)
# Files that are no pages, and that a browser can show.
ATTACHMENTS = {".json", ".png", ".svg"}
SETTINGS = """\
[book]
title = "Regrow"

[build]
build-dir = "site"
create-missing = false

[output.html]
no-section-label = true
smart-punctuation = false
"""


def contents() -> tuple[str, set[Path]]:
    """The text of SUMMARY.md, and its pages."""
    lines = ["[Regrow](README.md)", "[All pages](docs/README.md)"]
    pages = {REPOSITORY / "README.md", INDEX}
    for line in INDEX.read_text().splitlines():
        if line.startswith("## "):
            lines += ["", "# " + line.removeprefix("## "), ""]
        elif (link := LINK.match(line.removeprefix("| "))) and link["path"].endswith(".md"):
            page = (INDEX.parent / link["path"]).resolve()
            pages.add(page)
            lines.append(f"- [{link['text']}]({page.relative_to(REPOSITORY)})")
    return "\n".join(lines) + "\n", pages


def copy_page(page: Path, pages: set[Path], source: Path) -> None:
    """A link to another part of the repository becomes plain text."""

    def rewrite(link: re.Match[str]) -> str:
        target = (page.parent / link["path"]).resolve()
        if target.suffix in ATTACHMENTS:
            shutil.copy(target, place_of(target, source))
        elif target not in pages:
            return link["text"]
        # mdBook renames such a page, but not the links to it.
        return link[0].replace("README.md", "index.html")

    parts = CODE_BLOCK.split(page.read_text())
    parts[::2] = [LINK.sub(rewrite, prose) for prose in parts[::2]]
    place_of(page, source).write_text("".join(parts))


def place_of(file: Path, source: Path) -> Path:
    place = source / file.relative_to(REPOSITORY)
    place.parent.mkdir(parents=True, exist_ok=True)
    return place


def prepare(folder: Path) -> list[str]:
    summary, pages = contents()
    source = folder / "src"
    shutil.rmtree(source, ignore_errors=True)
    for page in pages:
        copy_page(page, pages, source)
    (source / "SUMMARY.md").write_text(summary)
    (folder / "book.toml").write_text(SETTINGS)
    unlisted = set(REPOSITORY.glob("docs/guide/*.md")) - pages
    return [f"docs/README.md does not list {page.relative_to(REPOSITORY)}" for page in sorted(unlisted)]


def check(folder: Path) -> list[str]:
    site = (folder / "site").resolve()
    texts = {page: page.read_text() for page in site.rglob("*.html") if page.name not in ("404.html", "print.html")}
    problems = []
    for page, text in sorted(texts.items()):
        for path, anchor in re.findall(r'<a href="([^"#:]*)#?([^":]*)"', text):
            target = (page.parent / unquote(path)).resolve() if path else page
            has_anchor = not anchor or f'id="{anchor}"' in texts.get(target, "")
            if not (target.exists() and has_anchor):
                problems.append(f"{page.relative_to(site)}: the link to {html.unescape(path)}#{anchor} leads nowhere")
    return problems


if __name__ == "__main__":
    verb, place = sys.argv[1:]
    found = {"prepare": prepare, "check": check}[verb](Path(place))
    sys.exit("\n".join(found) or None)
