"""plugins/isolation/README.md: domains that know nothing of each other."""

import pytest

from mk import NS, child, messages, name, settled, text
from mk.blocking import condition


@pytest.fixture
def people(make_server, connect):
    """Two users of one domain, and one of another."""
    s = make_server({"host_types": {"people": {"plugins": {"isolation": {}}}}})
    return [connect(s.account(domain=d), server=s, domain=d, presence="")
            for d in (s.domain, s.domain, s.other)]


def test_domains_are_apart(people):
    a, b, stranger = people
    a.message(b.bare, "Good morrow")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "Good morrow"
    for stanza in ("<message id='x' to='%s'><body>Hello</body></message>",
                   "<iq id='x' type='get' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>",
                   "<presence id='x' type='subscribe' to='%s'/>"):
        a.send(stanza % stranger.bare)
        e = a.until(lambda e: e.get("id") == "x")
        assert condition(e) == "service-unavailable"
        assert text(child(e, "error"), "text", NS.STANZAS) == "This server keeps its domains apart"
    assert messages(settled(a, stranger)[1]) == []


def test_services_belong_to_their_domain(people):
    a, _, stranger = people
    room = "room@conference.%s" % a.server.domain
    join = "<presence id='x' to='%s/me'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % room
    for c, is_in in ((a, True), (stranger, False)):
        c.send(join)
        e = c.until(lambda e: name(e) == "presence" and e.get("from", "").startswith(room))
        assert (e.get("type") != "error") == is_in
