"""Lets MkDocs build the manual from the pages of the source tree, and checks the result's links."""

import html
import json
import logging
import os
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from markdown import Extension
from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
HOME = "docs/README.md"
RENAMED = {HOME: "index.html", "README.md": "about.html"}
SUFFIXES = (".md", ".png", ".svg")
PLUGINS = {"Plugins": "plugins", "Login plugins": "auth", "Storage backends": "storage"}
# Code comes first, so that what looks like a link inside of it is left alone.
LINK = re.compile(r"(?ms)^```.*?^```$|\[(?P<text>[^][]*)\]\((?P<path>[^):#\s]+)(?:#[^)]*)?\)")

log = logging.getLogger("mkdocs.hooks")


class NoHtml(Extension):  # type: ignore
    """Shows an XML element in the text, such as <store/>, instead of passing it to the browser."""

    def extendMarkdown(self, md: Any) -> None:  # noqa: N802
        md.preprocessors.deregister("html_block")
        md.inlinePatterns.deregister("html")


def anchor(heading: str, separator: str) -> str:
    """The pages' links use the anchors of GitHub and GitLab."""
    return re.sub(r"[^a-z0-9 _-]", "", heading.lower()).replace(" ", separator)


def resolve(page: str, path: str) -> str:
    return os.path.normpath(os.path.join(os.path.dirname(page), path))


def listed(nav: Any) -> Iterator[str]:
    if isinstance(nav, str):
        yield nav
    else:
        for item in nav.values() if isinstance(nav, dict) else nav:
            yield from listed(item)


def reachable(pages: Iterator[str]) -> list[str]:
    """These pages, and all pages and pictures to which a chain of links leads from them."""
    found, waiting = set(), list(pages)
    while waiting:
        path = waiting.pop()
        if path not in found and path.endswith(SUFFIXES) and (ROOT / path).is_file():
            found.add(path)
            if path.endswith(".md"):
                links = LINK.finditer((ROOT / path).read_text("utf-8"))
                waiting += [resolve(path, link["path"]) for link in links if link["path"]]
    return sorted(found)


def on_config(config: Any) -> None:
    config.markdown_extensions.append(NoHtml())
    config.mdx_configs["toc"] = {"slugify": anchor}
    config.theme.static_templates.discard("sitemap.xml")
    for title, folder in PLUGINS.items():
        pages = sorted(page for page in ROOT.glob(f"{folder}/*/README.md") if page.parent.name != "lib")
        config.nav.append({title: [{page.parent.name: str(page.relative_to(ROOT))} for page in pages]})
    rest = sorted(set(reachable(listed(config.nav))) - set(listed(config.nav)))
    config.nav.append({"Source tree": [{page.removesuffix("/README.md"): page}
                                       for page in rest if page.endswith(".md")]})


def on_files(files: Any, config: Any) -> Any:
    # Of the files that MkDocs has found, only the theme's stay. A sitemap needs a public address.
    for file in list(files):
        if Path(config.docs_dir, file.src_uri) == Path(file.abs_src_path) or file.src_uri == "sitemap.xml":
            files.remove(file)
    for page in ROOT.glob("docs/*/*.md"):
        if str(page.relative_to(ROOT)) not in listed(config.nav):
            log.warning("%s is missing from nav in mkdocs.yml", page)
    for path in reachable(listed(config.nav)):
        file = File(path, str(ROOT), config.site_dir, config.use_directory_urls)
        if path in RENAMED:
            file.url = file.dest_uri = RENAMED[path]
            file.abs_dest_path = os.path.join(config.site_dir, file.dest_uri)
        files.append(file)
    return files


def unescape_bars(row: re.Match[str]) -> str:
    """In a table, GitHub needs a backslash before a bar even inside of code, where MkDocs would show it."""
    parts = row[0].split("`")
    parts[1::2] = [code.replace(r"\|", "|") for code in parts[1::2]]
    return "`".join(parts)


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Removes comments, and the links to source files and to pages that a release's tarball leaves out."""
    def keep_or_unlink(link: re.Match[str]) -> str:
        if link["path"]:
            path = resolve(page.file.src_uri, link["path"])
            is_left_out = ((ROOT / ".tarball-version").exists() and not (ROOT / path).exists() and
                           path.startswith(("debian/", "test/")))
            if is_left_out or (ROOT / path).exists() and not path.endswith(SUFFIXES):
                return link["text"]
        return link[0]

    markdown = re.sub(r"(?ms)(^```.*?^```$)|^<!--.*?-->$", lambda found: found[1] or "", markdown)
    markdown = re.sub(r"(?m)^\|.*", unescape_bars, markdown)
    return LINK.sub(keep_or_unlink, markdown)


def on_page_content(content: str, **_: Any) -> str:
    """Lets a table's long list of values, or LDAP filter, wrap, so that all columns stay on the screen."""
    return re.sub(r"<td>.*?</td>", lambda cell: re.sub(r"[|)=](?=[\w(%])(?![^<>]*>)", r"\g<0><wbr>", cell[0]),
                  content)


def check_links(site: Path) -> None:
    """MkDocs 1.4 checks neither anchors nor the theme's links."""
    pages = {str(path.relative_to(site)): path.read_text("utf-8") for path in site.rglob("*.html")}
    files = {str(path.relative_to(site)) for path in site.rglob("*")}
    anchors = {page: set(re.findall(r' id="([^"]*)"', text)) for page, text in pages.items()}
    for page, text in pages.items():
        for tag, url in set(re.findall(r'<(\w+)[^<>]* (?:href|src|action)="([^"]*)"', text)):
            path, _, fragment = unquote(html.unescape(url)).partition("#")
            target = resolve(page, path) if path else page
            if ":" in path or path.startswith("//"):
                if tag != "a":
                    log.warning("%s loads %s from the network", page, url)
            elif target not in files or fragment and fragment not in anchors.get(target, ()):
                log.warning("%s has a broken link to %s", page, url)


def write_search_index(site: Path) -> None:
    """MkDocs's search loads a JSON file and a worker, but a page on the disk may load only scripts."""
    entries = json.loads((site / "search/search_index.json").read_text("utf-8"))["docs"]
    for unused in ("search_index.json", "main.js", "worker.js"):
        (site / "search" / unused).unlink()
    # The home page asks questions in a newcomer's words. Each helps to find the section that it links to.
    questions = defaultdict(list)
    home = (site / RENAMED[HOME]).read_text("utf-8").partition("<main")[2]
    for url, question in re.findall(r'(?s)<a href="([^"]*)">(.*?)</a>', home):
        questions[url].append(question)
    sections = []
    pages: dict[str, str] = {}
    for entry in entries:
        url, _, fragment = entry["location"].partition("#")
        if fragment:
            asked = questions[entry["location"]] + ([] if url in pages else questions[url])
            sections.append({"url": entry["location"], "page": pages.setdefault(url, entry["title"]),
                             "title": entry["title"], "asked": " ".join(asked), "text": entry["text"]})
    (site / "search/sections.js").write_text(f"const sections = {json.dumps(sections, indent=0)};\n")


def on_post_build(config: Any) -> None:
    write_search_index(Path(config.site_dir))
    check_links(Path(config.site_dir))
