"""meerkatctl import of MongooseIM's data from Riak. The tests fill the stand-in as 6.1 would."""

import os

import pytest

from mk import Account, certs, name, riak, text, to_str
from mk.muc import Room
from support.convert import ROOMS, keys
from support.convert_remote import convert, mam_id, refusal, stanza
from support.mam import query

DOMAIN = "meerkat.test"
JULIET, ROMEO, GARDEN = "juliet@" + DOMAIN, "romeo@" + DOMAIN, Room("garden@conference." + DOMAIN)
MANY = 250                             # more than two parts of a list of keys


def term(x):
    """Erlang's external format, without its first byte. A str is an atom."""
    if isinstance(x, str):
        return b"w" + bytes([len(x)]) + x.encode()
    if isinstance(x, bytes):
        return b"m" + len(x).to_bytes(4, "big") + x
    if isinstance(x, int):
        return b"a" + bytes([x])
    inside = b"".join(map(term, x))
    if isinstance(x, tuple):
        return b"h" + bytes([len(x)]) + inside
    return b"l" + len(x).to_bytes(4, "big") + inside + b"j" if x else b"j"


def contact(user, subscription, ask, message=b""):
    us, jid = (b"juliet", DOMAIN.encode()), (user, b"example.net", b"")
    return b"\x83" + term(("roster", (*us, jid), us, jid, user.title(), subscription, ask, [b"Verona"],
                           message, []))


def rule(user):
    jid = (user, b"example.net", b"")
    return b"\x83" + term([("listitem", "jid", jid, "deny", 1, "true", *["false"] * 4)])


def fill(add):
    iterations, salt, server_key, stored_key = keys("wherefore")
    add("users", DOMAIN, "juliet", {"created": b"1", "scram": ("==MULTI_SCRAM==,%s,===SHA1===%s|%s|%s" % (
        iterations, salt, stored_key, server_key)).encode()})
    add("users", DOMAIN, "romeo", {"password": b"rosaline"})
    add("users", DOMAIN, "deleted", None)
    add("rosters", DOMAIN, "juliet", {"nurse@example.net": contact(b"nurse", "both", "none"),
                                      "paris@example.net": contact(b"paris", "none", "in", b"Marry me"),
                                      "torn@example.net": b"\x83h"})
    add("vcard", "vcard_" + DOMAIN, "juliet", b"<vCard xmlns='vcard-temp'><FN>Juliet C.</FN></vCard>")
    for k in range(MANY):
        add("private", DOMAIN, "juliet/urn:example:a/%d" % k, b"<x xmlns='urn:example:a/%d'>n%d</x>" % (k, k))
    add("private", DOMAIN, "deleted/urn:example:a", b"<x xmlns='urn:example:a'/>")
    add("last", DOMAIN, "romeo", b"Banished", {"timestamp_int": "1700000000"})
    for k, expire in enumerate((99999999999, 1700000001000000, 99999999999)):
        at = 1700000000000000 + k
        add("offline", "people", "juliet@%d@7" % at,
            b"<message type='chat' to='%s'><body>waits %d</body></message>" % (JULIET.encode(), k),
            {"user_bin": "juliet", "timestamp_int": str(at), "expire_int": str(expire)},
            {"from": ROMEO + "/r"})
    add("privacy_lists", "people", JULIET + "/blocking", rule(b"tybalt"))
    add("privacy_lists", "people", JULIET + "/other", rule(b"nurse"))
    add("privacy_defaults", "people", JULIET, b"blocking")
    for k, (owner, peer, source, sender, kind, packet) in enumerate((
            (JULIET, ROMEO, JULIET + "/desk", JULIET, "pm", stanza("archived")),
            (GARDEN.jid, "Ro/meo", GARDEN.at("Ro/meo"), ROMEO, "muc", stanza("in the garden", "groupchat")))):
        add("mam_yz", "mam_2023_46", "%s/%s/%d" % (owner, peer, mam_id(k)), {
            "msg_id": b"%d" % mam_id(k), "source_jid": source.encode(), "msg_owner_jid": sender.encode(),
            "mam_type": kind.encode(), "packet": packet.encode()})


def check_import(url, make_server, connect):
    assert sorted(convert(url).stderr.splitlines()) == ["left out: 1 " + why for why in (
        "contacts in a form that is not known", "records that belong to no account",
        "texts that came with subscription requests", "waiting messages that have expired")]
    s = make_server(ROOMS)
    s.ctl("muc", "create", GARDEN.jid, JULIET, "--force")
    s.ctl("import", url)
    assert "Banished" in s.ctl("account", "export", "-").stdout
    connect(Account("romeo", DOMAIN, "rosaline"), server=s)
    a = connect(Account("juliet", DOMAIN, "wherefore"), server=s)
    assert list(a.roster()) == ["nurse@example.net"]
    for request, wanted in (("<vCard xmlns='vcard-temp'/>", "Juliet C."),
                            ("<query xmlns='jabber:iq:private'><x xmlns='urn:example:a/249'/></query>",
                             "n249"),
                            ("<blocklist xmlns='urn:xmpp:blocking'/>", "tybalt@example.net")):
        assert wanted in to_str(a.iq("get", request))
    assert convert(url).stdout.count("urn:example:a/") == MANY
    assert [(r.body, r.message.get("to")) for r in query(a).results] == [("archived", ROMEO)]
    a.nick = "Ju"
    assert [(text(m, "body"), m.get("from")) for m in GARDEN.archive(a).values()] == [
        ("in the garden", GARDEN.at("Ro/meo"))]
    a.send("<presence/>")
    waiting = [a.until(lambda e: name(e) == "message") for _ in range(2)]
    assert [(text(m, "body"), m.get("from")) for m in waiting] == [
        ("waits 0", ROMEO + "/r"), ("waits 2", ROMEO + "/r")]


@pytest.fixture
def db():
    with riak.Riak(hosts=2) as cluster:
        yield cluster


def test_all_kinds_of_data_arrive(db, make_server, connect):
    fill(db.add)
    db.nodes[0].stop()
    check_import("riak://" + db.host, make_server, connect)


def test_other_bucket_types_and_siblings(db):
    assert "has none of MongooseIM's bucket types" in refusal("riak://" + db.host)
    assert "has no bucket type typo" in refusal("riak://%s?vcard_type=typo" % db.host)
    for modified in 1, 3, 2:
        db.add("cards", "vcard_" + DOMAIN, "juliet",
               b"<vCard xmlns='vcard-temp'><FN>v%d</FN></vCard>" % modified, modified=modified)
    p = convert("riak://%s?vcard_type=cards" % db.host)
    assert "<FN>v3</FN>" in p.stdout and p.stdout.count("<FN>") == 1
    assert "left out: 2 older siblings" in p.stderr and "set the option users_type" in p.stderr


@pytest.mark.parametrize("failing", [riak.LIST_BUCKETS, riak.LIST_KEYS, riak.FETCH])
def test_a_failed_request_fails_the_import(db, failing):
    fill(db.add)

    def before(node, code, fields):
        if code == failing:
            raise riak.Refusal("insufficient_vnodes_available")
    db.before = before
    assert "insufficient_vnodes_available" in refusal("riak://" + db.host)


def test_tls_and_login(tmp_path):
    chain, key = (os.path.join(certs.make(str(tmp_path), "127.0.0.1"), f)
                  for f in ("fullchain.pem", "privkey.pem"))
    with riak.Riak(certificate=(chain, key), users={"chat": "rose"}) as db:
        fill(db.add)
        url = "riak://chat@%s?root_certificate=%s" % (db.host, chain)
        assert "Juliet C." in convert(url, MEERKAT_IMPORT_PASSWORD="rose").stdout
        assert "Authentication failed" in refusal(url, MEERKAT_IMPORT_PASSWORD="thistle")
        assert "only together" in refusal("riak://chat@" + db.host, MEERKAT_IMPORT_PASSWORD="rose")
