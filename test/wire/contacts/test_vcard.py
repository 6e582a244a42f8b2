"""XEP-0054 and XEP-0153: vCards, and the hashes of their pictures in presence."""

import base64
import hashlib

import pytest

import mk
from mk import child, fence, name, text, to_str

VCARD, UPDATE = "vcard-temp", "vcard-temp:x:update"
PNG = b"\x89PNG\r\n\x1a\n picture"
HASH = hashlib.sha1(PNG).hexdigest()
PHOTO = "<PHOTO><TYPE>image/png</TYPE><BINVAL>\n%s\n</BINVAL></PHOTO>" % base64.b64encode(PNG).decode()
JULIET = "<FN>Juliet Capulet</FN><N><GIVEN>Juliet</GIVEN><FAMILY>Capulet</FAMILY></N>"


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"vcard": {}}}}}).start()
    yield s
    s.close()


def get(c, to=None):
    return c.iq("get", "<vCard xmlns='%s'/>" % VCARD, to=to)


def put(c, content, to=None):
    return c.iq("set", "<vCard xmlns='%s'>%s</vCard>" % (VCARD, content), to=to)


def condition(a):
    assert a.get("type") == "error", to_str(a)
    return name(child(a, "error")[0])


def befriend(a, b):
    """b gets a's presence."""
    b.send("<presence type='subscribe' to='%s'/>" % a.bare)
    a.until(lambda e: name(e) == "presence" and e.get("type") == "subscribe")
    a.send("<presence type='subscribed' to='%s'/>" % b.bare)
    b.until(lambda e: name(e) == "presence" and e.get("from") == a.jid)


def photo(presence):
    """None: no <x/>; "": an empty <photo/>; else the hash."""
    x = child(presence, "x", UPDATE)
    p = child(x, "photo", UPDATE) if x is not None else None
    return None if p is None else p.text or ""


def presence_of(c):
    return lambda e: name(e) == "presence" and e.get("from") == c.jid and e.get("type") is None


def test_publish_and_retrieve(s, connect):
    """0054 3.1 to 3.3."""
    a, b = connect(s.account(), server=s), connect(s.account(), server=s)
    r = get(a)
    assert r.get("type") == "result" and len(child(r, "vCard", VCARD)) == 0
    r = put(a, JULIET)
    assert r.get("type") == "result" and len(r) == 0
    for r in get(a), get(a, a.bare), get(b, a.bare):
        assert text(child(r, "vCard", VCARD), "FN") == "Juliet Capulet"
    put(a, "<FN>Juliet</FN>")
    assert len(get(b, a.bare)[0]) == 1, "the new one replaces the whole"


def test_no_vcard_and_no_user(s, connect):
    """0054 3.3: the same answer."""
    c = connect(s.account(), server=s)
    assert condition(get(c, s.account().jid)) == "service-unavailable"
    assert condition(get(c, "nobody@" + s.domain)) == "service-unavailable"


def test_of_the_server(s, connect):
    """An administrator writes it."""
    c = connect(s.account(), server=s)
    assert condition(get(c, s.domain)) == "service-unavailable"
    s.ctl("vcard", "set", s.domain, "<vCard xmlns='%s'><FN>Verona</FN>%s</vCard>" % (VCARD, PHOTO))
    assert text(get(c, s.domain)[0], "FN") == "Verona"
    assert "Verona" in s.ctl("vcard", "get", s.domain).stdout
    assert condition(put(c, JULIET, to=s.domain)) != "internal-server-error"
    s.ctl("vcard", "remove", s.domain)
    assert condition(get(c, s.domain)) == "service-unavailable"


def test_somebody_elses(s, connect):
    """0054 3.2."""
    assert condition(put(connect(s.account(), server=s), JULIET, to=s.account().jid)) == "forbidden"


def test_support(s, connect):
    assert VCARD in connect(s.account(), server=s).disco()


def test_the_server_adds_the_hash(s, connect):
    """0398 4: to presence without one, with an empty <x/>, and to a room's; an empty <photo/> stays."""
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    befriend(a, b)
    put(a, JULIET + PHOTO)
    b.until(lambda e: presence_of(a)(e) and photo(e) == HASH)
    for said, told in (("", HASH), ("<x xmlns='%s'/>" % UPDATE, HASH),
                       ("<x xmlns='%s'><photo/></x>" % UPDATE, ""),
                       ("<x xmlns='%s'><photo>01b87fcd</photo></x>" % UPDATE, "01b87fcd")):
        a.available(said)
        assert photo(b.until(presence_of(a))) == told
    a.send("<presence to='%s'/>" % b.jid)
    assert photo(b.until(presence_of(a))) == HASH
    # One who logs in later reads it from storage.
    again = connect(a.account, server=s, presence="")
    assert photo(b.until(presence_of(again))) == HASH


def test_contacts_hear_of_a_new_picture(s, connect):
    """0153 3.1: at once, without the client's help; and also that it is gone."""
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    befriend(a, b)
    a.available("<status>reading</status>")
    b.until(presence_of(a))
    put(a, PHOTO)
    p = b.until(presence_of(a))
    assert photo(p) == HASH and text(p, "status") == "reading"
    put(a, JULIET + PHOTO)
    put(a, JULIET)
    assert photo(b.until(presence_of(a))) == ""
    fence(a, b)


def test_without_a_picture_presence_stays(s, connect):
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    befriend(a, b)
    a.available("<status>here</status>")
    assert [name(e) for e in b.until(presence_of(a))] == ["status"]


def test_hashes_can_be_off(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"vcard": {"hashes": False}}}}})
    a = connect(s.account(), server=s)
    put(a, PHOTO)
    a.send("<presence/>")
    assert len(a.until(presence_of(a))) == 0


def test_commands(s, connect):
    account = s.account()
    s.ctl("vcard", "set", account.jid, "<vCard xmlns='vcard-temp'><FN>Romeo</FN></vCard>")
    c = connect(account, server=s)
    assert text(get(c)[0], "FN") == "Romeo"
    assert "<FN>Romeo</FN>" in s.ctl("vcard", "get", account.jid).stdout
    s.ctl("vcard", "remove", account.jid)
    assert len(get(c)[0]) == 0
    assert "has no vCard" in s.ctl("vcard", "get", account.jid, check=False).stderr
    assert "vcard-temp" in s.ctl("vcard", "set", account.jid, "<x/>", check=False).stderr


def test_nothing_is_left_of_an_account(s, connect):
    account = s.account()
    put(connect(account, server=s, presence=""), JULIET + PHOTO)
    tables = [r["table"] for r in s.ctl_json("storage", "export", account.jid)]
    assert "vcard" in tables and "vcard_person" in tables
    s.ctl("account", "unregister", account.jid)
    assert s.ctl_json("storage", "export", account.jid) == []
