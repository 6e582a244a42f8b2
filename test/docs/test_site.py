"""The manual as a site: its build refuses broken links, and a browser can search it without a web server."""

import shutil
import subprocess
import urllib.parse

import pytest

from docs import manual
from mk import browser

pytestmark = pytest.mark.skipif(not shutil.which("mkdocs"), reason="no mkdocs")


def build(tree, site):
    return subprocess.run(["mkdocs", "build", "-f", tree / "docs/site/mkdocs.yml", "-d", site],
                          capture_output=True, text=True, timeout=300)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    result = build(manual.ROOT, folder)
    assert result.returncode == 0, result.stderr
    return folder


@pytest.fixture(scope="module")
def reader():
    if browser.missing():
        pytest.skip("not installed: " + browser.missing())
    with browser.Browser() as b:
        yield b


def test_the_build_names_each_fault(tmp_path):
    tree = tmp_path / "tree"
    shutil.copytree(manual.ROOT / "docs/site", tree / "docs/site")
    settings = tree / "docs/site/mkdocs.yml"
    settings.write_text(settings.read_text().partition("\nnav:")[0] + "\nnav: [ docs/README.md ]\n")
    (tree / "docs/chat").mkdir()
    (tree / "docs/chat/forgotten.md").write_text("# Forgotten\n")
    (tree / "docs/README.md").write_text("# Home\n[good](#home)\n")
    result = build(tree, tmp_path / "site")
    assert result.returncode != 0 and "forgotten.md is missing from nav" in result.stderr
    assert "broken link" not in result.stderr
    (tree / "docs/chat/forgotten.md").unlink()
    (tree / "docs/README.md").write_text("# Home\n[a](gone.md) [b](#gone) ![c](https://example.org/c.png)\n")
    result = build(tree, tmp_path / "site")
    assert result.returncode != 0
    for fault in ("broken link to gone.md", "broken link to #gone", "loads https://example.org/c.png"):
        assert fault in result.stderr


def test_the_site_has_the_plugins_and_the_reference(site):
    home = (site / "index.html").read_text()
    assert all('/%s/index.html"' % page in home for page in ("plugins/mam", "auth/ldap", "storage/pgsql"))
    assert "&lt;store/&gt;" in (site / "docs/reference/settings.html").read_text()


@pytest.mark.outside("starts a browser")
def test_questions_find_their_answers(site, reader):
    reader.open((site / "search.html").as_uri() + "?" + urllib.parse.urlencode({"q": "the disk is full"}))
    best = "[...document.querySelectorAll('#results a')].slice(0, 3).map(a => a.getAttribute('href'))"
    assert "docs/trouble/durability.html#a-full-disk" in reader.run("return " + best)
    for question, answer in {
            "How do I restore a deleted account?": "docs/operate/backup.html#restoring-one-account",
            "How do I add a new user": "docs/people/accounts.html#accounts",
            "list all users": "docs/people/accounts.html#accounts",
            "delete a user": "docs/people/accounts.html#accounts",
            "back up the server": "docs/operate/backup.html#making-a-backup",
            "user cannot login": "docs/trouble/troubleshooting.html#a-user-cant-log-in",
            "how to update": "docs/operate/upgrading.html#upgrading",
            "Address already in use": "docs/trouble/troubleshooting.html#the-server-does-not-start",
            "takeover_wait": "docs/cluster/cluster-faults.html#settings",
            "postgres failover": "docs/cluster/database-failover.html#when-the-database-fails-over",
            "install with docker": "docs/install/containers.html#containers",
            "can't talk to users on other servers": "docs/chat/federation.html#federation",
            "server doesn't start": "docs/trouble/troubleshooting.html#the-server-does-not-start",
            "fail2b": "docs/security/abuse.html#fail2ban"}.items():
        assert answer in reader.run("const input = document.querySelector('input');"
                                    "input.value = arguments[0]; input.dispatchEvent(new Event('input'));"
                                    "return " + best, question)
    assert reader.console() == []


@pytest.mark.outside("starts a browser")
def test_pages_fit_a_phone(site, reader):
    reader.emulate(360, 740)
    for page in ("index", "about", "docs/cluster/cluster-faults", "docs/reference/settings"):
        reader.open((site / (page + ".html")).as_uri())
        assert reader.run("return document.documentElement.scrollWidth") <= 360, page


@pytest.mark.outside("starts a browser")
def test_the_meanings_of_settings_stay_on_the_screen(site, reader):
    reader.emulate(1280, 800)
    reader.open((site / "docs/reference/settings.html").as_uri())
    assert reader.run("return [...document.querySelectorAll('.table')]"
                      ".filter(t => t.scrollWidth > t.clientWidth).map(t => t.innerText.slice(0, 80))") == []
