"""Addresses are compared prepared, never as typed (RFC 7622): domains by IDNA2008, in stream
headers, stanzas, settings and commands, and what an older version stored."""

import os
import sqlite3

import pytest

import mk
from mk import NS, certs, name, text, to_str
from mk.http import Http
from mk.muc import Room
from mk.ws import WsClient

SHARP, ACE, FORMER = "straße.test", "xn--strae-oqa.test", "strasse.test"
MAM = "urn:xmpp:mam:2"


def sharp_server(make_server, domain=SHARP, **more):
    """A server of the domain, whose certificate names it as DNS does. Its folder is that of
    more["folder"], if that is given."""
    s = make_server(start=False, **more)
    folder = s.path("certs-sharp")
    if not os.path.exists(folder):
        certs.make(folder, ACE)
    s.cafile = os.path.join(folder, "fullchain.pem")
    s.config["domains"][domain] = {"type": "people", "certificate": folder}
    s.config["host_types"]["people"]["plugins"]["mam"] = {}
    return s.start()


def login(connect, s, account, to=SHARP, resource=None):
    """Through TLS, with the certificate checked against the name in DNS."""
    c = connect(server=s)
    c.domain, c.account = to, account
    c.connect()
    c.open()
    c.starttls(sni=ACE)
    c.scram()
    c.bind(resource)
    return c


@pytest.mark.parametrize("to", [SHARP, "Straße.Test", "STRASSE.TEST", SHARP + ".", ACE, ACE.upper()])
def test_one_domain_in_all_spellings(make_server, connect, to):
    """RFC 7622 3.2.1; RFC 5891 4.1: sharp s is a letter of its own."""
    s = sharp_server(make_server)
    anna = s.account("anna", SHARP)
    if to == "STRASSE.TEST":
        with pytest.raises(mk.StreamError) as e:
            login(connect, s, anna, to)
        assert e.value.condition == "host-unknown"
        return
    c = login(connect, s, anna, to, "phone")
    assert c.jid == "anna@straße.test/phone"
    assert c.header["from"] == SHARP
    # To oneself, and to a contact's address in another spelling.
    c.available()
    c.message("Anna@" + ACE, "a note")
    assert text(c.until(lambda e: name(e) == "message"), "body") == "a note"


def test_commands_take_any_spelling(make_server):
    s = sharp_server(make_server)
    s.ctl("account", "register", "Anna@" + ACE.upper() + ".", "geheim")
    assert "anna@" + SHARP in s.ctl("account", "list", "Straße.TEST").stdout


def test_bind_and_registration_name_the_server_in_any_spelling(make_server, connect):
    """RFC 6120 7.6, XEP-0077 3.1: profanity repeats the domain as its user typed it."""
    s = make_server({"host_types": {"people": {"plugins": {"register": {"registration": True}}}}})
    for to in "Meerkat.Test", "meerkat.test.", "MEERKAT.TEST":
        c = connect(server=s).start()
        a = c.iq("get", "<query xmlns='jabber:iq:register'/>", to=to)
        assert a.get("type") == "result", to_str(a)
        c.account = s.account()
        c.scram()
        a = c.iq("set", "<bind xmlns='%s'/>" % NS.BIND, to=to)
        assert a.get("type") == "result", to_str(a)


def test_settings_take_any_spelling(make_server, connect):
    s = make_server(start=False)
    s.config["host_types"]["people"]["plugins"]["muc"] = {
        "host": "Räume.@HOST@", "admins": ["Chief@Meerkat.TEST."], "create": "admins"}
    s.start()
    chief, other = (connect(s.account(u), server=s, presence="") for u in ("chief", "other"))
    room = Room("yard@räume.meerkat.test")
    room.refused(other, "other")
    assert room.join(chief, "chief").nicks == []


def test_http_hosts_and_origins_take_any_spelling(make_server):
    """A browser says A-labels, an operator writes what is read."""
    s = make_server(start=False)
    s.add_websocket(origins=["https://Web.Straße.test"])
    s.config["domains"][SHARP] = "people"
    s.config["listeners"][-1]["public_url"] = "https://chat.example"
    s.start()
    for host in ACE, ACE.upper(), "Meerkat.test", "meerkat.test.":
        with Http(s.ws_port) as h:
            a = h.get("/.well-known/host-meta", host=host)
            assert a.status == 200 and b"wss://chat.example" in a.body, (host, a.body)
    for origin, ok in ("https://web." + ACE, True), ("https://web." + FORMER, False):
        with WsClient(s) as c:
            c.origin = origin
            if ok:
                c.connect()
            else:
                with pytest.raises(AssertionError, match="403"):
                    c.connect()


# ---- what was stored when only IDNA2003 was known -----------------------------------------------

def plain(connect, s, account, to):
    """Over the listener without TLS."""
    c = connect(server=s, domain=to)
    c.account = account
    c.connect(s.port_plain)
    c.open()
    c.scram()
    c.bind()
    return c.available()


def fill(connect, s, domain):
    """anna with a contact, an archive and a room; ben, who is the contact."""
    anna, ben = s.account("anna", domain), s.account("ben", domain)
    a, b = plain(connect, s, anna, domain), plain(connect, s, ben, domain)
    a.iq("set", "<query xmlns='%s'><item jid='ben@%s' name='Ben'/></query>" % (NS.ROSTER, domain))
    a.message("ben@" + domain, "kept")
    b.until(lambda e: name(e) == "message")
    room = Room("yard@conference." + a.bare.split("@")[1])
    room.join(a, "anna")
    a.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' "
         "type='submit'><field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig"
         "</value></field><field var='muc#roomconfig_persistentroom'><value>1</value></field>"
         "<field var='muc#roomconfig_roomname'><value>Yard</value></field></x></query>",
         to=room.jid)
    a.close()
    b.close()
    return anna, ben


def check(connect, s, anna, to):
    """All of it is there for who knows the domain as "straße.test"."""
    c = plain(connect, s, anna, to)
    assert [i.get("name") for i in c.roster().values()] == ["Ben"]
    c.send("<iq type='set' id='m'><query xmlns='%s'/></iq>" % MAM)
    got = c.until(lambda e: name(e) == "message")
    assert "kept" in to_str(got)
    c.answer("m")
    a = c.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>",
             to="yard@conference." + to)
    assert "Yard" in to_str(a), to_str(a)
    # A contact's address in today's spelling is that contact.
    for called in "Benno", "Ben":
        c.iq("set", "<query xmlns='%s'><item jid='ben@%s' name='%s'/></query>" % (
            NS.ROSTER, to, called))
        assert [i.get("name") for i in c.roster().values()] == [called]
    c.close()


def test_a_domain_goes_on_with_the_data_of_its_former_name(make_server, connect):
    """Versions of before IDNA2008 served "straße.test" and stored "strasse.test"."""
    s = sharp_server(make_server, FORMER)
    anna, _ = fill(connect, s, FORMER)
    s.stop()
    s.config["domains"][SHARP] = s.config["domains"].pop(FORMER)
    s.start()
    for to in SHARP, ACE, FORMER:
        check(connect, s, anna, to)
        login(connect, s, anna, to).close()
    # A reload finds nothing changed, and ends nobody's session.
    c = login(connect, s, anna)
    s.write_config()
    s.ctl("reload")
    c.ping()
    s.restart()
    check(connect, s, anna, SHARP)


def test_a_domain_added_at_run_time_goes_on_too(make_server, connect):
    """Its row does not tell how it was typed."""
    if os.environ.get("MEERKAT_TEST_STORAGE", "sqlite") != "sqlite":
        pytest.skip("the row is changed by the sqlite3 module")
    s = make_server({"host_types": {"people": {"plugins": {"mam": {}}}}})
    s.ctl("domain", "add", FORMER, "people")
    anna, _ = fill(connect, s, FORMER)
    # Added today, it is one domain, and "straße.test" would be another.
    with pytest.raises(mk.StreamError):
        connect(server=s, domain=SHARP).connect(s.port_plain).open()
    s.stop()
    file = [os.path.join(d, f) for d, _, fs in os.walk(s.path("data")) for f in fs
            if f.endswith((".db", ".sqlite"))]
    for path in file:
        db = sqlite3.connect(path)
        if db.execute("select 1 from sqlite_master where name = 'domain'").fetchone():
            db.execute("update domain set enabled = 1 where domain = ?", (FORMER,))
        db.commit()
        db.close()
    s.start()
    for to in SHARP, ACE, FORMER:
        check(connect, s, anna, to)


# ---- nicknames -------------------------------------------------------------------------------

@pytest.mark.parametrize("nick", ["محمد", "محمد2", "أحمد 😀", "דנה (QA)", "Max מקס"])
def test_nicknames_may_mix_directions(pair, nick):
    """RFC 7622 3.4.1, RFC 8265 4.2.2: there is no rule on directions."""
    a, _ = pair
    assert Room("n%d@conference.meerkat.test" % len(nick.encode())).join(a, nick).nicks == []
