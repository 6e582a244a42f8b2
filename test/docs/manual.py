"""Reads the project's Markdown pages and their examples."""

import functools
import importlib.util
import pathlib
import re
from dataclasses import dataclass

import pytest

from mk import server

ROOT, BUILD = pathlib.Path(server.ROOT), pathlib.Path(server.BUILD)
FENCED = re.compile(r"(?m)(?:^<!-- (.*) -->\n)?^```(\w*)\n((?s:.*?))^```$")

_spec = importlib.util.spec_from_file_location("generate", ROOT / "docs/reference/generate.py")
generate = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(generate)

needs_all_plugins = pytest.mark.skipif(bool(generate.unbuilt(BUILD)),
                                       reason="the build lacks the plugins %s" % generate.unbuilt(BUILD))

# The hand-written pages. While packages are built, debian/ has copies of them in its subfolders.
PAGES = sorted(str(path.relative_to(ROOT)) for pattern in (
    "*.md", "docs/**/*.md", "debian/*.md", "rpm/*.md",
    *(top + "/**/*.md" for top in ("auth", "cluster", "core", "etc", "plugins", "storage", "test")))
    for path in ROOT.glob(pattern)
    if not re.search(r"/\.|/node_modules/", str(path.relative_to(ROOT))) and
    path.parent != ROOT / "docs/reference")


@dataclass
class Block:
    page: str
    line: int
    language: str
    text: str
    note: str                          # the HTML comment in the line before it

    def __str__(self):
        return "%s:%d" % (self.page, self.line)

    def noted(self, key):
        return self.note[len(key) + 2:] if self.note.startswith(key + ": ") else None


@functools.cache
def text(page):
    return (ROOT / page).read_text()


def prose(page):
    return FENCED.sub("", text(page))


def blocks(language, pages=PAGES):
    return [Block(page, text(page).count("\n", 0, m.start(3)), m[2], m[3], m[1] or "")
            for page in pages for m in FENCED.finditer(text(page)) if m[2] == language]
