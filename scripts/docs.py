#!/usr/bin/env python3
"""Prepares the manual and the toolbox for mdBook, and checks the links of the site that it has built.

Usage: docs.py prepare FOLDER | check FOLDER
The tables of docs/README.md and of docs/toolbox/README.md are the tables of contents.
"""

import html
import os
import re
import shutil
import sys
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote

REPOSITORY = Path(__file__).resolve().parent.parent
DOCS = REPOSITORY / "docs"
LINK = re.compile(r"(?P<image>!?)\[(?P<text>[^]]*)\]\((?P<path>[^)#\s:]+)(?P<anchor>#[^)\s]*)?\)")
CODE_BLOCK = re.compile(r"(^ *```.*?^ *```)", re.MULTILINE | re.DOTALL)
# Files that are no pages, and that a browser can show.
ATTACHMENTS = {".json", ".png", ".svg"}
SETTINGS = """\
[book]
title = "{title}"

[build]
build-dir = "../{site}"
create-missing = false

[output.html]
no-section-label = true
smart-punctuation = false
"""


class Book(NamedTuple):
    name: str
    title: str
    # The folder whose README.md is the book's first page.
    root: Path
    index_page: Path
    site: Path
    # The index must list every page in these folders.
    folders: tuple[str, ...]

    def place_of(self, file: Path) -> Path:
        """The path of a file in the book's source."""
        return file.relative_to(self.root if file.is_relative_to(self.root) else REPOSITORY)

    def address_of(self, page: Path) -> Path:
        """The path of a page in the built site."""
        place = self.site / self.place_of(page)
        return place.with_name("index.html") if place.name == "README.md" else place.with_suffix(".html")

    def contents(self) -> tuple[str, set[Path]]:
        """The text of SUMMARY.md, and its pages."""
        first = self.root / "README.md"
        lines = [f"[{self.title}](README.md)"]
        if self.index_page != first:
            lines.append(f"[All pages]({self.place_of(self.index_page)})")
        pages = {first, self.index_page}
        for line in self.index_page.read_text().splitlines():
            if line.startswith("## "):
                lines += ["", "# " + line.removeprefix("## "), ""]
            elif (link := LINK.match(line.removeprefix("| "))) and link["path"].endswith(".md"):
                page = (self.index_page.parent / link["path"]).resolve()
                pages.add(page)
                lines.append(f"- [{link['text']}]({self.place_of(page)})")
        return "\n".join(lines) + "\n", pages


BOOKS = [
    Book("manual", "Regrow", REPOSITORY, DOCS / "README.md", Path("site"), (".", "guide", "reference")),
    Book("toolbox", "The Regrow toolbox", DOCS / "toolbox", DOCS / "toolbox/README.md", Path("site/toolbox"), ("toolbox",)),
]


def write(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)


def copy_page(page: Path, book: Book, addresses: dict[Path, Path], source: Path) -> list[str]:
    """Returns the page's links to missing files. A link to a part of the repository that is in no book becomes plain text."""
    problems = []

    def rewrite(link: re.Match[str]) -> str:
        target = (page.parent / link["path"]).resolve()
        if not target.exists():
            problems.append(f"{page.relative_to(REPOSITORY)}: the link to {link['path']} leads nowhere")
            return link["text"]
        if target.suffix in ATTACHMENTS:
            write(source / book.place_of(target), target.read_bytes())
            address = book.site / book.place_of(target)
        elif target in addresses:
            address = addresses[target]
        else:
            return link["text"]
        path = os.path.relpath(address, addresses[page].parent)
        return f"{link['image']}[{link['text']}]({path}{link['anchor'] or ''})"

    parts = CODE_BLOCK.split(page.read_text())
    parts[::2] = [LINK.sub(rewrite, prose) for prose in parts[::2]]
    write(source / book.place_of(page), "".join(parts).encode())
    return problems


def prepare(folder: Path) -> list[str]:
    contents = {book: book.contents() for book in BOOKS}
    addresses = {page: book.address_of(page) for book, (_, pages) in contents.items() for page in pages}
    problems = []
    for book, (summary, pages) in contents.items():
        source = folder / book.name / "src"
        shutil.rmtree(source, ignore_errors=True)
        for page in sorted(filter(Path.exists, pages)):
            problems += copy_page(page, book, addresses, source)
        write(source / "SUMMARY.md", summary.encode())
        write(folder / book.name / "book.toml", SETTINGS.format(title=book.title, site=book.site).encode())
        unlisted = {page for name in book.folders for page in (DOCS / name).glob("*.md")} - pages
        problems += [f"{book.index_page.relative_to(REPOSITORY)} does not list {page.relative_to(REPOSITORY)}" for page in sorted(unlisted)]
    return problems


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
