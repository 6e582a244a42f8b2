"""XEP-0220: Server Dialback, by its examples. The other server is played by the tests."""

import pytest

from mk import NS, child, name, text
from mk.federation import DIALBACK, SERVER, Played, dialback_key

CAPULET, MONTAGUE = "capulet.example", "montague.example"
# Keys of the examples, made of these secrets and stream ids.
SECRETS = {CAPULET: "s3cr3tf0rd14lb4ck", MONTAGUE: "d14lb4ck43v3r"}
KEY = "b4835385f37fe2895af6c196b59097b16862406db80559900d96bf6fa7d23df3"
OTHER_KEY = "225cc5aa6a071133249d25fef42ae516fc7a86c523aa1c6980a7f73e784c972d"


@pytest.fixture
def play(network, connect):
    """play(domain): a Meerkat that has it, a user there, and the other server."""
    played = []

    def play(domain, known=False, **settings):
        other = MONTAGUE if domain == CAPULET else CAPULET
        s = network.server(domain, secret=SECRETS[domain], **settings)
        p = Played(other, network.certificate(other, known=known))
        played.append(p)
        network.know(s, other, p.place)
        s.start()
        return s, connect(s.account("user"), server=s, presence=""), p
    yield play
    for p in played:
        p.close()


def result(c, type_, from_=MONTAGUE, to=CAPULET, more=""):
    c.send("<db:result from='%s' to='%s' type='%s'>%s</db:result>" % (from_, to, type_, more))


NOT_FOUND = "<error type='cancel'><item-not-found xmlns='%s'/></error>" % NS.STANZAS


# ---- 2.1.1: Initiating Server -----------------------------------------------------------

def asked(c):
    e = c.expect("result", DIALBACK, from_=CAPULET, to=MONTAGUE)
    assert "".join(e.itertext()).strip() == KEY
    assert e.get("type") is None


def test_the_key_is_believed(play):
    """Examples 1 and 2: nothing is sent before the answer, then everything, in order."""
    _, user, montague = play(CAPULET)
    for k in range(3):
        user.message("romeo@" + MONTAGUE, str(k))
    c = montague.accept()
    asked(c)
    result(c, "valid")
    for k in range(3):
        m = c.expect("message", SERVER, from_=user.jid, to="romeo@" + MONTAGUE)
        assert text(m, "body") == str(k)


@pytest.mark.parametrize("type_, more, condition", [
    ("invalid", "", "internal-server-error"), ("error", NOT_FOUND, "remote-server-timeout")])
def test_the_key_is_not_believed(play, type_, more, condition):
    """Examples 3 and 4: what waited goes back to its senders."""
    s, user, montague = play(CAPULET)
    sent = user.message("romeo@" + MONTAGUE, "hello")
    c = montague.accept()
    asked(c)
    result(c, type_, more=more)
    e = user.until(lambda e: e.get("id") == sent)
    assert e.get("from") == "romeo@" + MONTAGUE
    assert child(child(e, "error"), condition, NS.STANZAS) is not None
    assert "Dialback: the server" in s.ctl("s2s", "why", MONTAGUE).stdout


def invite(s, user):
    """A stanza from another domain of the server: a room's. Returns that."""
    rooms = "conference." + CAPULET
    user.send("<presence to='hall@%s/user'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % rooms)
    user.until(lambda e: name(e) == "message" and child(e, "subject") is not None)
    user.send("<message to='hall@%s'><x xmlns='http://jabber.org/protocol/muc#user'>"
              "<invite to='romeo@%s'/></x></message>" % (rooms, MONTAGUE))
    return rooms


@pytest.mark.parametrize("is_full", [False, True])
def test_a_second_domain_uses_the_stream(play, is_full):
    """2.6.1: multiplexing of sender domains; 2.5: if the server takes no more on this stream, by a
    new one."""
    s, user, montague = play(CAPULET)
    user.message("romeo@" + MONTAGUE, "hello")
    c = montague.accept()
    asked(c)
    result(c, "valid")
    c.expect("message", SERVER)
    rooms = invite(s, user)
    e = c.expect("result", DIALBACK, from_=rooms, to=MONTAGUE)
    assert "".join(e.itertext()).strip() == dialback_key(SECRETS[CAPULET], MONTAGUE, rooms, "D60000229F")
    if is_full:
        result(c, "error", to=rooms, more=NOT_FOUND.replace("item-not-found", "resource-constraint"))
        first, c = c, montague.accept(id_="other")
        c.expect("result", DIALBACK, from_=rooms, to=MONTAGUE)
    result(c, "valid", to=rooms)
    c.expect("message", SERVER, from_="hall@" + rooms)
    if is_full:
        user.message("romeo@" + MONTAGUE, "still here")
        first.expect("message", SERVER, from_=user.jid)


# ---- 2.1.2, 2.2.1: Receiving Server -----------------------------------------------------

def show_key(montague, s):
    """montague.example wants to write to capulet.example, which asks it about the key."""
    c = montague.connect(s)
    assert child(c.features, "dialback", "urn:xmpp:features:dialback") is not None
    assert child(c.features, "mechanisms") is None
    c.send("<db:result from='%s' to='%s'>%s</db:result>" % (MONTAGUE, CAPULET, OTHER_KEY))
    asking = montague.accept()
    e = asking.expect("verify", DIALBACK, from_=CAPULET, to=MONTAGUE, id=c.header["id"])
    assert "".join(e.itertext()).strip() == OTHER_KEY
    return c, asking


def verified(asking, id_, type_, more=""):
    asking.send("<db:verify from='%s' to='%s' id='%s' type='%s'>%s</db:verify>" % (
        MONTAGUE, CAPULET, id_, type_, more))


def test_a_key_is_confirmed(play):
    """Examples 5, 6 and 10."""
    s, user, montague = play(CAPULET)
    c, asking = show_key(montague, s)
    verified(asking, c.header["id"], "valid")
    c.expect("result", DIALBACK, from_=CAPULET, to=MONTAGUE, type="valid")
    c.send("<message from='romeo@%s' to='%s'><body>hello</body></message>" % (MONTAGUE, user.jid))
    assert text(user.until(lambda e: name(e) == "message"), "body") == "hello"


def test_a_key_is_denied(play):
    """Examples 7 and 11: the stream ends, as it speaks for nobody else."""
    s, _, montague = play(CAPULET)
    c, asking = show_key(montague, s)
    verified(asking, c.header["id"], "invalid")
    c.expect("result", DIALBACK, from_=CAPULET, to=MONTAGUE, type="invalid")
    c.expect_stream_error("not-authorized")


def test_nobody_can_tell_about_a_key(play):
    """Example 8: an error, and the stream goes on (2.5)."""
    s, _, montague = play(CAPULET)
    c, asking = show_key(montague, s)
    verified(asking, c.header["id"], "error", NOT_FOUND)
    e = c.expect("result", DIALBACK, from_=CAPULET, to=MONTAGUE, type="error")
    assert child(child(e, "error"), "remote-server-not-found", NS.STANZAS) is not None
    c.send("<db:verify from='%s' to='%s' id='x'>x</db:verify>" % (MONTAGUE, CAPULET))
    c.expect("verify", DIALBACK, type="invalid")


def test_a_domain_that_is_not_here(play):
    """Examples 9 and 12."""
    s, _, montague = play(CAPULET)
    c = montague.connect(s)
    c.send("<db:result from='%s' to='verona.example'>%s</db:result>" % (MONTAGUE, OTHER_KEY))
    e = c.expect("result", DIALBACK, from_="verona.example", to=MONTAGUE, type="error")
    assert child(child(e, "error", SERVER), "item-not-found", NS.STANZAS) is not None


def test_a_known_certificate_needs_no_dialback(play, network):
    """1.2: "dialback without dialing back"."""
    s, user, montague = play(CAPULET)
    c = montague.connect(s, certificate=network.certificate(MONTAGUE))
    c.send("<db:result from='%s' to='%s'>%s</db:result>" % (MONTAGUE, CAPULET, OTHER_KEY))
    c.expect("result", DIALBACK, from_=CAPULET, to=MONTAGUE, type="valid")
    c.send("<message from='romeo@%s' to='%s'><body>hello</body></message>" % (MONTAGUE, user.jid))
    assert text(user.until(lambda e: name(e) == "message"), "body") == "hello"


# ---- 2.2.2: Authoritative Server --------------------------------------------------------

@pytest.mark.parametrize("to, key, type_", [
    (MONTAGUE, OTHER_KEY, "valid"), (MONTAGUE, KEY, "invalid"), ("verona.example", OTHER_KEY, "error")])
def test_another_server_asks_about_a_key(play, to, key, type_):
    """Examples 13 to 16, by somebody who has proved nothing."""
    s, _, capulet = play(MONTAGUE)
    c = capulet.connect(s)
    c.send("<db:verify from='%s' id='417GAF25' to='%s'>\n  %s\n</db:verify>" % (CAPULET, to, key))
    e = c.expect("verify", DIALBACK, from_=to, to=CAPULET, id="417GAF25", type=type_)
    if type_ == "error":
        assert child(child(e, "error"), "item-not-found", NS.STANZAS) is not None


# ---- policies ---------------------------------------------------------------------------

def test_a_certificate_is_required(play):
    """2.5: not-authorized; and this server does not write to one that has none."""
    s, user, montague = play(CAPULET, require="certificate")
    c = montague.connect(s)
    c.send("<db:result from='%s' to='%s'>%s</db:result>" % (MONTAGUE, CAPULET, OTHER_KEY))
    e = c.expect("result", DIALBACK, type="error")
    assert child(child(e, "error"), "not-authorized", NS.STANZAS) is not None
    sent = user.message("romeo@" + MONTAGUE, "hello")
    montague.accept().expect_closed()
    e = user.until(lambda e: e.get("id") == sent)
    assert child(child(e, "error"), "remote-server-timeout") is not None
    assert "the certificate is self-signed" in s.ctl("s2s", "why", MONTAGUE).stdout


def test_without_tls(play):
    """2.5: policy-violation, unless a setting for this domain says otherwise."""
    s, _, montague = play(CAPULET)
    c = montague.connect(s, tls=False)
    assert child(child(c.features, "starttls"), "required") is not None
    c.send("<db:result from='%s' to='%s'>%s</db:result>" % (MONTAGUE, CAPULET, OTHER_KEY))
    e = c.expect("result", DIALBACK, type="error")
    assert child(child(e, "error"), "policy-violation", NS.STANZAS) is not None


def test_without_tls_where_a_setting_allows_it(play, network):
    s, user, montague = play(CAPULET)
    s.s2s["domains"][MONTAGUE]["require"] = "none"
    s.write_config()
    s.ctl("reload")
    user.message("romeo@" + MONTAGUE, "hello")
    c = montague.accept(tls=False)
    asked(c)
    result(c, "valid")
    c.expect("message", SERVER, from_=user.jid)
