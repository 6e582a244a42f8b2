"""The pages fit together, and the generated reference is that of this build."""

import os
import re
import xml.etree.ElementTree as ET

from docs import manual
from docs.manual import BUILD, ROOT, generate


def anchors(page):
    return {re.sub(r"[^a-z0-9 _-]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"(?m)^#+ (.*)", manual.prose(page))}


def test_links_lead_somewhere():
    broken = []
    for page in manual.PAGES:
        for path, anchor in re.findall(r"\]\(([^):#\s]*)(?:#([^)]*))?\)", manual.prose(page)):
            target = os.path.normpath(os.path.join(os.path.dirname(page), path)) if path else page
            # The release's tarball leaves some folders out.
            if not (ROOT / "debian").exists() and target.startswith(("debian/", "test/")):
                continue
            if not (ROOT / target).exists() or anchor and anchor not in anchors(target):
                broken.append("%s: %s#%s" % (page, path, anchor))
    assert not broken, "\n".join(broken)


def test_each_page_of_the_manual_is_listed_and_installed():
    pages = {str(path.relative_to(ROOT)) for path in ROOT.glob("docs/**/*.md")}
    assert set(re.findall(r"docs/\S+\.md", manual.text("docs/Makefile.inc"))) == pages
    indexed = {"docs/" + page for page in re.findall(r"\(([\w/-]+\.md)", manual.text("docs/README.md"))}
    assert pages - indexed == {"docs/README.md"}


@manual.needs_all_plugins
def test_the_reference_is_up_to_date():
    for name, text in generate.pages(BUILD).items():
        assert manual.text("docs/reference/" + name).splitlines() == text.splitlines(), \
            "run docs/reference/generate.py build"


def test_the_reference_has_the_metrics_of_a_running_server(server):
    shown = re.findall(r"(?m)^# TYPE (\w+)", server.ctl("metrics").stdout)
    declared = generate.declared_metrics()
    assert len(shown) > 100
    assert [name for name in shown if name not in declared and name + "_total" not in declared] == []


def test_pages_that_settings_and_programs_name_exist():
    folders = "auth", "cluster", "core", "debian", "etc", "plugins", "rpm", "storage"
    named = {(page, str(file.relative_to(ROOT)))
             for folder in folders for file in (ROOT / folder).rglob("*")
             if file.is_file() and file.suffix != ".md" and "node_modules" not in file.parts
             for page in re.findall(r"\bdocs/[a-z/-]+\.md", file.read_text("latin-1"))}
    assert "etc/meerkat.yml" in {file for _, file in named}
    assert [pair for pair in named if not (ROOT / pair[0]).exists()] == []


def test_the_doap_file_names_the_specifications():
    xeps = ET.parse(ROOT / "docs/reference/meerkat.doap").iter("{https://linkmauve.fr/ns/xmpp-doap#}xep")
    urls = [url for xep in xeps for url in xep.attrib.values()]
    assert "https://xmpp.org/extensions/xep-0045.html" in urls and len(urls) == len(set(urls)) > 70


def test_a_manual_page_has_the_sections_that_its_readme_names():
    title = manual.text("docs/chat/push.md").splitlines()[0].lstrip("# ")
    page = (BUILD / "man/meerkat-push.7").read_text()
    assert ".SS " + title in page and ".SH SETTINGS" in page and "```" not in page
    assert page.index(".SS " + title) < page.index(".SS When the push service fails")


def test_a_manual_page_keeps_the_column_headings_of_a_table():
    page = (BUILD / "man/meerkat-groups.7").read_text()
    assert "contacts\non joining: gets the other members\n.br\non leaving" in page


def test_the_private_rooms_of_the_examples_allow_encryption():
    """For OMEMO, clients need the addresses of the other members."""
    lines = [line for b in manual.blocks("sh") for line in b.text.splitlines() if "membersonly=1" in line]
    assert lines and all("whois=anyone" in line for line in lines)
