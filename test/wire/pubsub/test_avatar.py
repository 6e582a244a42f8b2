"""XEP-0398: one picture in PEP (XEP-0084) and in the vCard (XEP-0054, XEP-0153)."""

import base64
import hashlib

import pytest

import mk
from mk import child, name, text, to_str
from mk.pubsub import OWNER, Node, items

DATA, METADATA = "urn:xmpp:avatar:data", "urn:xmpp:avatar:metadata"
PUBSUB, VCARD = "http://jabber.org/protocol/pubsub", "vcard-temp"
PNG, JPEG = b"\x89PNG\r\n\x1a\n one", b"\xff\xd8\xff\xe0 another"


def b64(data):
    return base64.b64encode(data).decode()


def sha1(data):
    return hashlib.sha1(data).hexdigest()


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "caps": {}, "pubsub": {}, "vcard": {}, "avatar": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def c(s, connect):
    return connect(s.account(), server=s, presence="")


def ok(a):
    assert a.get("type") == "result", to_str(a)
    return a


def publish(c, node, id_, payload, access="open"):
    ok(c.iq("set", "<pubsub xmlns='%s'><publish node='%s'><item id='%s'>%s</item></publish><publish-options>"
            "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>%s"
            "#publish-options</value></field><field var='pubsub#access_model'><value>%s</value></field></x>"
            "</publish-options></pubsub>" % (PUBSUB, node, id_, payload, PUBSUB, access)))


def publish_picture(c, data, access="open", id_=None):
    id_ = id_ or sha1(data)
    publish(c, DATA, id_, "<data xmlns='%s'>%s</data>" % (DATA, b64(data)), access)
    publish(c, METADATA, id_, "<metadata xmlns='%s'><info bytes='%d' id='%s' type='image/png'/></metadata>"
            % (METADATA, len(data), id_), access)


def last_item(c, node):
    a = ok(c.iq("get", "<pubsub xmlns='%s'><items node='%s' max_items='1'/></pubsub>" % (PUBSUB, node)))
    return a[0][0][0]


def photo(c):
    """(type, data) of the vCard's."""
    p = child(ok(c.iq("get", "<vCard xmlns='%s'/>" % VCARD))[0], "PHOTO", VCARD)
    return None if p is None else (text(p, "TYPE"), base64.b64decode(text(p, "BINVAL")))


def put_vcard(c, content):
    ok(c.iq("set", "<vCard xmlns='%s'>%s</vCard>" % (VCARD, content)))


def photo_of(data):
    return "<PHOTO><TYPE>image/x</TYPE><BINVAL>%s</BINVAL></PHOTO>" % b64(data)


def test_from_pep_to_the_vcard(c):
    """3.1: what else is in the vCard stays, and presence has the hash (4)."""
    put_vcard(c, "<FN>Juliet</FN>")
    publish_picture(c, PNG)
    assert photo(c) == ("image/png", PNG)
    assert text(c.iq("get", "<vCard xmlns='%s'/>" % VCARD)[0], "FN") == "Juliet"
    p = c.until(lambda e: name(e) == "presence" and child(e, "x", "vcard-temp:x:update") is not None)
    assert text(child(p, "x", "vcard-temp:x:update"), "photo") == sha1(PNG)


def test_from_the_vcard_to_pep(c):
    """3.2: the data first, with its hash as id; the type is that of the data."""
    put_vcard(c, photo_of(JPEG))
    item = last_item(c, DATA)
    assert item.get("id") == sha1(JPEG) and base64.b64decode(item[0].text) == JPEG
    item = last_item(c, METADATA)
    info = child(item[0], "info", METADATA)
    assert item.get("id") == sha1(JPEG) == info.get("id")
    assert info.get("type") == "image/jpeg" and info.get("bytes") == str(len(JPEG))


def test_a_picture_goes(c):
    publish_picture(c, PNG)
    publish(c, METADATA, "none", "<metadata xmlns='%s'/>" % METADATA)
    assert photo(c) is None
    put_vcard(c, photo_of(JPEG))
    put_vcard(c, "<FN>Juliet</FN>")
    assert len(last_item(c, METADATA)[0]) == 0


@pytest.mark.parametrize("access", ["open", "presence"])
def test_empty_metadata_deletes_the_data(c, access):
    publish_picture(c, JPEG, access)
    publish_picture(c, PNG, access)
    publish(c, METADATA, "none", "<metadata xmlns='%s'/>" % METADATA, access)
    assert items(ok(Node(c.bare, DATA).items(c))) == []
    publish_picture(c, PNG, access)
    assert last_item(c, DATA).get("id") == sha1(PNG)


def test_a_picture_for_contacts_only(c):
    """Section 7.1."""
    publish_picture(c, PNG, access="presence")
    assert photo(c) is None
    # ... and a client that knows nothing of it does not remove it.
    put_vcard(c, "<FN>Juliet</FN>")
    assert last_item(c, METADATA).get("id") == sha1(PNG)


def test_a_wrong_hash(c):
    """3.1: the picture is not copied."""
    publish_picture(c, PNG, id_="0" * 40)
    assert photo(c) is None


def test_support(c):
    """Section 2."""
    assert "urn:xmpp:pep-vcard-conversion:0" in c.disco(c.bare)


WITHDRAWALS = {
    "restricted": lambda c, node: node.configure(c, access_model="presence"),
    "retracted": lambda c, node: node.retract(c, sha1(PNG)),
    "purged": lambda c, node: node.do(c, "purge", xmlns=OWNER),
    "deleted": lambda c, node: node.do(c, "delete", xmlns=OWNER),
}


@pytest.mark.parametrize("node", [DATA, METADATA])
@pytest.mark.parametrize("how", WITHDRAWALS)
def test_a_withdrawn_picture_leaves_the_vcard(c, node, how):
    put_vcard(c, "<FN>Juliet</FN>")
    publish_picture(c, PNG)
    ok(WITHDRAWALS[how](c, Node(c.bare, node)))
    assert [name(e) for e in c.iq("get", "<vCard xmlns='%s'/>" % VCARD)[0]] == ["FN"]
    if how == "restricted":
        assert last_item(c, METADATA).get("id") == last_item(c, DATA).get("id") == sha1(PNG)
        ok(Node(c.bare, node).configure(c, access_model="open"))
        assert photo(c) == ("image/png", PNG)


def test_a_picture_that_cannot_be_copied_replaces_the_old_one(c):
    publish_picture(c, PNG)
    publish(c, METADATA, sha1(JPEG), "<metadata xmlns='%s'><info bytes='9' id='%s' type='image/jpeg' "
            "url='https://example.org/a.jpg'/></metadata>" % (METADATA, sha1(JPEG)))
    assert photo(c) is None and last_item(c, METADATA).get("id") == sha1(JPEG)


def test_an_older_client_makes_its_picture_public(c):
    publish_picture(c, PNG, access="presence")
    put_vcard(c, photo_of(JPEG))
    assert photo(c)[1] == JPEG and last_item(c, METADATA).get("id") == sha1(JPEG)
    publish_picture(c, JPEG, access="presence")
    assert photo(c)[1] == JPEG
    publish_picture(c, PNG, access="presence")
    assert photo(c) is None


def test_a_picture_that_leaves_the_vcard_leaves_no_data(c):
    put_vcard(c, photo_of(JPEG))
    put_vcard(c, "")
    assert items(ok(Node(c.bare, DATA).items(c))) == []


@pytest.mark.parametrize("data, type_", [
    (b"BM bitmap", "image/x"), (b"RIFF....WEBPVP8 ", "image/webp"), (b"RIFF....AVI ", "image/x"),
    (PNG + bytes(170000), "image/png")], ids=["bitmap", "webp", "riff", "large"])
def test_types_and_sizes(c, data, type_):
    """3.2."""
    put_vcard(c, photo_of(data))
    info = last_item(c, METADATA)[0][0]
    assert (info.get("type"), info.get("bytes")) == (type_, str(len(data)))
    assert base64.b64decode(last_item(c, DATA)[0].text) == data


def test_pep_shows_no_replaced_picture_when_the_quota_is_used_up(start_plugin, online):
    c, = online(start_plugin("pubsub", quota="4KB"), 1)
    put_vcard(c, photo_of(PNG))
    put_vcard(c, photo_of(JPEG + bytes(5000)))
    assert photo(c)[1].startswith(JPEG) and len(last_item(c, METADATA)[0]) == 0
