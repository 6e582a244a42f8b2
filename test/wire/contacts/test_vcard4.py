"""XEP-0292: vCard 4 in PEP, and the same as vCard of XEP-0054."""

import pytest

import mk
from mk import child, name, text, to_str
from mk.contacts import subscribe
from mk.pubsub import OWNER, Node

NODE, FOUR = "urn:xmpp:vcard4", "urn:ietf:params:xml:ns:vcard-4.0"
PUBSUB, VCARD = "http://jabber.org/protocol/pubsub", "vcard-temp"


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "caps": {}, "pubsub": {}, "vcard": {}, "vcard4": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def c(s, connect):
    return connect(s.account(), server=s, presence="")


def ok(a):
    assert a.get("type") == "result", to_str(a)
    return a


def publish(c, content, access="open"):
    ok(c.iq("set", "<pubsub xmlns='%s'><publish node='%s'><item><vcard xmlns='%s'>%s</vcard></item></publish>"
            "<publish-options><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'>"
            "<value>%s#publish-options</value></field><field var='pubsub#access_model'><value>%s</value>"
            "</field></x></publish-options></pubsub>" % (PUBSUB, NODE, FOUR, content, PUBSUB, access)))


def old(c):
    return ok(c.iq("get", "<vCard xmlns='%s'/>" % VCARD))[0]


def test_from_the_old_to_the_new(s, c, connect):
    """3.1.1: another user retrieves it."""
    ok(c.iq("set", "<vCard xmlns='%s'><FN>Peter Saint-Andre</FN><JABBERID>stpeter@jabber.org</JABBERID>"
            "</vCard>" % VCARD))
    a = ok(connect(s.account(), server=s).iq(
        "get", "<pubsub xmlns='%s'><items node='%s'/></pubsub>" % (PUBSUB, NODE), to=c.bare))
    v = child(a[0][0][0], "vcard", FOUR)
    assert text(child(v, "fn"), "text") == "Peter Saint-Andre"
    assert text(child(v, "impp"), "uri") == "xmpp:stpeter@jabber.org"


def test_from_the_new_to_the_old(c):
    """3.1.2."""
    ok(c.iq("set", "<vCard xmlns='%s'><PHOTO><BINVAL>AAAA</BINVAL></PHOTO></vCard>" % VCARD))
    publish(c, "<fn><text>Juliet</text></fn><n><surname>Capulet</surname></n>")
    v = old(c)
    assert text(v, "FN") == "Juliet" and text(child(v, "N"), "FAMILY") == "Capulet"
    assert text(child(v, "PHOTO"), "BINVAL") == "AAAA"


def test_one_for_contacts_only(c):
    """Everybody can read the old one."""
    publish(c, "<fn><text>Juliet</text></fn>", access="presence")
    assert len(old(c)) == 0


PROFILE = ("<fn><text>Juliet</text></fn><n><surname>Capulet</surname></n><gender><sex>F</sex></gender>"
           "<tel><parameters><altid><text>1</text></altid></parameters><uri>tel:555-0100</uri></tel>")
PHOTO = "<PHOTO><BINVAL>AAAA</BINVAL></PHOTO>"


def new(c):
    item, = ok(Node(c.bare, NODE).items(c))[0][0]
    return item[0]


def put(c, content):
    ok(c.iq("set", "<vCard xmlns='%s'>%s</vCard>" % (VCARD, content)))


def names(vcard):
    return sorted(name(e) for e in vcard)


@pytest.mark.parametrize("access", ["open", "presence"])
def test_an_older_client_changes_only_what_it_has_edited(c, access):
    publish(c, PROFILE, access)
    before = to_str(new(c))
    read = "".join(to_str(e) for e in old(c))
    put(c, read + PHOTO + "<N><FAMILY/></N><ADR><HOME/></ADR>")
    assert to_str(new(c)) == before
    put(c, (read or "<FN>Juliet</FN>").replace("Juliet", "Giulietta") + "<NICKNAME>J</NICKNAME>")
    assert names(new(c)) == ["fn", "gender", "n", "nickname", "tel"] and "altid" in to_str(new(c))
    assert text(child(new(c), "fn"), "text") == "Giulietta"


def test_an_older_client_withdraws_a_number(c):
    publish(c, PROFILE)
    put(c, "".join(to_str(e) for e in old(c) if name(e) != "TEL"))
    assert names(new(c)) == ["fn", "gender", "n"]


def test_a_newer_client_keeps_what_only_the_older_one_knows(c):
    put(c, "<FN>J</FN><ORG><ORGNAME>Verona</ORGNAME><ORGUNIT>Balcony</ORGUNIT></ORG><MAILER>Nurse</MAILER>"
        "<TEL>555-0100</TEL>")
    publish(c, "<fn><text>Juliet</text></fn><org><text>Verona</text></org>")
    assert names(old(c)) == ["FN", "MAILER", "ORG"] and text(child(old(c), "ORG"), "ORGUNIT") == "Balcony"


@pytest.mark.parametrize("how", ["restricted", "retracted", "purge", "delete"])
def test_what_is_withdrawn_leaves_the_public_vcard(c, how):
    node = Node(c.bare, NODE)
    put(c, PHOTO)
    publish(c, PROFILE)
    assert names(old(c)) == ["FN", "N", "PHOTO", "TEL"]
    ok(node.configure(c, access_model="presence") if how == "restricted" else
       node.retract(c, node.items(c)[0][0][0].get("id")) if how == "retracted" else
       node.do(c, how, xmlns=OWNER))
    assert names(old(c)) == ["PHOTO"]
    if how == "restricted":
        ok(node.configure(c, access_model="open"))
        assert names(old(c)) == ["FN", "N", "PHOTO", "TEL"]


def test_a_number_is_withdrawn_from_a_restricted_vcard(c):
    publish(c, "<fn><text>Juliet</text></fn>", "presence")
    put(c, "<FN>Juliet</FN><TEL><NUMBER>555-0100</NUMBER></TEL>")
    publish(c, "<fn><text>Juliet</text></fn><email><text>j@example.org</text></email>", "presence")
    assert names(old(c)) == ["FN"]


def test_contacts_get_a_restricted_vcard_by_the_older_protocol(s, c, connect):
    """The owner does not: her client would store it again, for everybody to read."""
    def seen_by(asker):
        answer = asker.iq("get", "<vCard xmlns='%s'/>" % VCARD, to=c.bare)
        return names(answer[0]) if answer.get("type") == "result" else None
    friend, stranger = (connect(s.account(), server=s, presence="") for _ in range(2))
    subscribe(friend, c)
    publish(c, PROFILE, "presence")
    assert [seen_by(x) for x in (friend, stranger, c)] == [["FN", "N", "TEL"], None, []]
    put(c, PHOTO)
    assert [seen_by(x) for x in (friend, stranger, c)] == [["FN", "N", "PHOTO", "TEL"], ["PHOTO"], ["PHOTO"]]
    ok(c.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s' subscription='remove'/></query>"
            % friend.bare))
    assert seen_by(friend) == ["PHOTO"]
