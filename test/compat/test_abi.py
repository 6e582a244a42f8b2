"""Programs keep working: plugins built with the headers of interface 1.1 load and do what
they did. Their sources are in abi/1.1/."""

import os

import pytest

import mk
from mk import NS, child, name, text
from support.releases import needs_old_plugins

pytestmark = needs_old_plugins

NOTES = "urn:test:notes"


@pytest.fixture(scope="module")
def _old():
    build = mk.server.BUILD
    s = mk.Server({
        "server": {"plugin_dirs": [os.path.join(build, "modules-test"),
                                   os.path.join(build, "modules")]},
        "host_types": {"people": {"plugins": {"old-notes": {"greeting": "moin"},
                                              "old-lounge": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def old(_old, connect):
    return lambda: connect(_old.account(), server=_old, presence="")


def note(c, type_, value=""):
    return c.iq(type_, "<note xmlns='%s'>%s</note>" % (NOTES, value))


def test_settings_tables_and_commands(old):
    a = old()
    assert note(a, "set", "feed the cat").get("type") == "result"
    got = child(note(a, "get"), "note", NOTES)
    assert (got.get("greeting"), text(got)) == ("moin", "feed the cat")
    refused = note(a, "set", "x" * 21)
    assert text(child(refused, "error"), "text", NS.STANZAS) == "The note is too long."
    assert a.server.ctl_json("old-notes", "show", a.bare) == [{"note": "feed the cat"}]
    assert "meerkat_old_notes_set_total" in a.server.ctl("metrics").stdout
    assert NOTES in a.disco()


def test_hooks_and_slots_of_sessions(old):
    a, b = old(), old()
    for n in (1, 2):
        a.message(b.jid, "hello")
        got = b.until(lambda e: name(e) == "message")
        assert child(got, "seen", NOTES).get("n") == str(n)


def test_claimed_addresses_services_timers_and_questions(old):
    a = old()

    def says(body):
        a.message("corner@lounge." + a.server.domain, body)
        while True:
            el = a.recv()
            if name(el) == "iq" and el.get("type") == "get":
                a.send("<iq type='result' id='%s' to='%s'/>" % (el.get("id"), el.get("from")))
            elif name(el) == "message":
                assert el.get("from") == "corner@lounge." + a.server.domain
                return text(el, "body")

    assert [says(b) for b in ("one", "later", "ask", "close", "anew")] == [
        "0 3", "1 5", "2 3", "3 5", "0 4"]
