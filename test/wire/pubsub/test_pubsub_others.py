"""What people see of contacts at other people's servers, in both directions: avatars (XEP-0084, 0153),
the keys of OMEMO (XEP-0384), and no bookmarks (XEP-0402)."""

import base64
import hashlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import child, fence, others, text
from mk.dns import HAS_TOOLS, Dns
from mk.pubsub import EVENT, Node, Stage, hears, items, ok

pytestmark = [pytest.mark.heavy, pytest.mark.skipif(
    not HAS_TOOLS or not others.PROSODY or not others.EJABBERD, reason="no nsd, no prosody, or no ejabberd")]
DATA, METADATA = "urn:xmpp:avatar:data", "urn:xmpp:avatar:metadata"
LEGACY, OMEMO = "eu.siacs.conversations.axolotl", "urn:xmpp:omemo:2"
BOOKMARKS = "urn:xmpp:bookmarks:1"
WANTED = METADATA, LEGACY + ".devicelist", OMEMO + ":devices"
DEVICES = {"romeo": "1001", "juliet": "1002", "rosaline": "1003"}
# A point; what follows the end of a picture does not matter.
PNG = base64.b64decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8DwHwAFBQIAX8jx0gAAA"
                       "ABJRU5ErkJggg==")


@pytest.fixture
def people(network, connect):
    """Romeo here, Juliet at a Prosody, Rosaline at an ejabberd."""
    s = network.server("a.example", plugins={p: {} for p in ("names", "pubsub", "caps", "vcard", "avatar",
                                                             "private", "bookmarks")})
    made = []
    for kind, *modules in ((others.Prosody, "pep", "vcard_legacy", "bookmarks"),
                           (others.Ejabberd, "mod_caps", 'mod_pubsub: { plugins: ["flat", "pep"] }',
                            "mod_vcard", "mod_vcard_xupdate", "mod_avatar")):
        domain = kind.__name__.lower() + ".example"
        made.append(kind(domain, "127.0.0.1", network.certificate(domain, "conference." + domain),
                         network.trusted))
        made[-1].modules = modules
    dns = Dns({"example": others.zone(s, *made)}).start()
    s.config["host_types"]["people"]["plugins"]["names"] = dns.settings()
    try:
        accounts = [o.account(u) for o, u in zip(made, ("juliet", "rosaline"))]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda o: o.start(dns), made))
        yield [connect(s.start().account("romeo"), server=s, presence="")] + [
            connect(a, server=o, presence="") for o, a in zip(made, accounts)]
    finally:
        for x in [*made, dns]:
            x.close()


def befriend(a, b):
    for c in (a, b):
        c.roster()
    for x, y in ((a, b), (b, a)):
        x.send("<presence type='subscribe' to='%s'/>" % y.bare)
        y.until(lambda e: e.get("type") == "subscribe" and e.get("from").startswith(x.bare))
        y.send("<presence type='subscribed' to='%s'/>" % x.bare)
        x.until(lambda e: e.get("type") == "subscribed" and e.get("from").startswith(y.bare))


def picture_of(c):
    return PNG + c.account.user.encode()


def publish_avatar(c):
    picture = picture_of(c)
    id_ = hashlib.sha1(picture).hexdigest()
    ok(Node(None, DATA).publish(c, id_, "<data xmlns='%s'>%s</data>" % (
        DATA, base64.b64encode(picture).decode()), access_model="open"))
    ok(Node(None, METADATA).publish(c, id_, "<metadata xmlns='%s'><info bytes='%d' id='%s' type='image/png'/>"
                                    "</metadata>" % (METADATA, len(picture), id_), access_model="open"))


def publish_keys(c):
    """As Conversations does, and as clients of the newer version do."""
    device = DEVICES[c.account.user]
    ok(Node(None, "%s.bundles:%s" % (LEGACY, device)).publish(
        c, "current", "<bundle xmlns='%s'><identityKey>%s</identityKey></bundle>" % (LEGACY, device),
        access_model="open", persist_items="true"))
    ok(Node(None, WANTED[1]).publish(
        c, "current", "<list xmlns='%s'><device id='%s'/></list>" % (LEGACY, device), access_model="open",
        persist_items="true"))
    ok(Node(None, OMEMO + ":bundles").publish(
        c, device, "<bundle xmlns='%s'><ik>%s</ik></bundle>" % (OMEMO, device), access_model="open"))
    ok(Node(None, WANTED[2]).publish(c, "current", "<devices xmlns='%s'><device id='%s'/></devices>" % (
        OMEMO, device), access_model="open"))


def events(c, people, *nodes):
    """{(who, node): the item}, when all that c hears of these people have come."""
    got, wanted = {}, {(p.bare, n) for p in people for n in nodes}
    while not wanted <= set(got):
        m = hears(c)
        for found in child(m, "event", EVENT):
            if len(found):
                got[m.get("from"), found.get("node")] = found[0]
    return got


def read(c, whose, node, id_=None):
    """The payload of the one item."""
    found = next(ok(Node(whose.bare, node).items(c, inside="<item id='%s'/>" % id_ if id_ else "")).iter(
        "{http://jabber.org/protocol/pubsub}items"))
    assert len(found) == 1
    return found[0][0]


def sees_avatar(c, whose, got):
    """The event has the hash, and it leads to the picture; so does the vCard."""
    picture, item = picture_of(whose), got[whose.bare, METADATA]
    id_ = hashlib.sha1(picture).hexdigest()
    assert item.get("id") == id_ and item[0][0].get("bytes") == str(len(picture))
    assert base64.b64decode(read(c, whose, DATA, id_).text) == picture
    card = ok(c.iq("get", "<vCard xmlns='vcard-temp'/>", to=whose.bare))[0]
    assert base64.b64decode(text(child(card, "PHOTO", "vcard-temp"), "BINVAL", "vcard-temp")) == picture


def sees_keys(c, whose, got):
    device = DEVICES[whose.account.user]
    for node in WANTED[1:]:
        assert got[whose.bare, node][0][0].get("id") == device == read(c, whose, node)[0].get("id")
    assert read(c, whose, "%s.bundles:%s" % (LEGACY, device))[0].text == device
    assert read(c, whose, OMEMO + ":bundles", device)[0].text == device


def come_again(c, at_ejabberd):
    """To somebody whose capabilities it does not know yet, ejabberd sends no last items."""
    for _ in range(1000):
        if at_ejabberd.domain in c.informed:
            break
        c.barrier()
    fence(c, at_ejabberd)
    c.unavailable()
    c.available(c.caps)


@pytest.mark.outside("starts another XMPP server")
def test_avatars_and_keys_of_contacts(people):
    romeo, *far = people
    contacts = [(romeo, far)] + [(c, [romeo]) for c in far]
    for c in people:
        publish_avatar(c)
        ok(Node(None, BOOKMARKS).publish(
            c, "orchard@conference.a.example", "<conference xmlns='%s' autojoin='true'/>" % BOOKMARKS,
            access_model="whitelist", persist_items="true"))
    for c in far:
        befriend(romeo, c)
    for c in people:
        Stage.appear(c, *WANTED)
    come_again(romeo, far[1])
    for c, others_ in contacts:                        # what was there before they came
        got = events(c, others_, METADATA)
        for o in others_:
            sees_avatar(c, o, got)
    for c in people:
        publish_keys(c)
    for c, others_ in contacts:                        # what comes while they are there
        got = events(c, others_, *WANTED[1:])
        for o in others_:
            sees_keys(c, o, got)
            assert Node(o.bare, BOOKMARKS).items(c).get("type") == "error"
        assert items(ok(Node(c.bare, BOOKMARKS).items(c)))[0][0] == "orchard@conference.a.example"
