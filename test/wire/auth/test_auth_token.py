"""MongooseIM's tokens (its mod_auth_token): the query, SASL X-OAUTH, and provision tokens."""

import base64
import time

import pytest

from mk import AuthFailed, child, name, text
from support.auth_token import SECRET, login, provision

TOKEN = "erlang-solutions.com:xmpp:token-auth:0"


@pytest.fixture
def s(make_server):
    return make_server({"host_types": {"people": {"plugins": {"vcard": {}, "auth-token": {
        "provision_secret": SECRET}}}}})


def tokens(c):
    """{"access": ..., "refresh": ...}"""
    answer = c.iq("get", "<query xmlns='%s'/>" % TOKEN, to=c.account.jid)
    items = child(answer, "items", TOKEN)
    return {kind: text(items, kind + "_token", TOKEN) for kind in ("access", "refresh")}


def refused(connect, s, token):
    with pytest.raises(AuthFailed) as e:
        login(connect, s, token)
    assert name(e.value.element[0]) == "not-authorized"


def fields(token):
    return base64.b64decode(token).split(b"\0")


def test_access_and_refresh(s, connect):
    first = connect(s.account(), server=s)
    t = tokens(first)
    for kind in t:
        parts = fields(t[kind])
        assert parts[:2] == [kind.encode(), first.account.jid.encode()]
        assert int(parts[2]) - 62167219200 > time.time()
        assert len(parts) == {"access": 4, "refresh": 5}[kind] and len(parts[-1]) == 96
    c, said = login(connect, s, t["access"])
    assert not said and c.jid.startswith(first.account.jid + "/")
    # A refresh token brings an access token.
    _, said = login(connect, s, t["refresh"])
    assert fields(said)[0] == b"access"
    login(connect, s, said)


def test_what_is_no_token(s, connect):
    c = connect(s.account(), server=s)
    right = base64.b64decode(tokens(c)["access"])
    other = s.account()
    for wrong in (b"", b"x", right[:-1], right[:-1] + b"z", right.replace(b"access", b"refresh"),
                  right.replace(c.account.jid.encode(), other.jid.encode()), b"\0" * 200):
        refused(connect, s, base64.b64encode(wrong).decode() or "=")


def test_tokens_end(s, connect):
    """By a command, by a new password, and with the account."""
    c = connect(s.account(), server=s)
    jid = c.account.jid
    ends = (("auth-token", "revoke", jid), ("account", "password", jid, "new"),
            ("account", "unregister", jid))
    for words in ends:
        t = s.ctl_json("auth-token", "request", jid)
        t = t[0] if isinstance(t, list) else t
        login(connect, s, t["access"])
        s.ctl(*words)
        for kind in ("access", "refresh"):
            refused(connect, s, t[kind])
    s.account(c.account.user)
    refused(connect, s, t["refresh"])


def test_a_provision_token_does_not_bring_back_a_removed_name(s, connect):
    jid = "removed@" + s.domain
    login(connect, s, provision(jid))
    s.command("account unregister", jid=jid)
    refused(connect, s, provision(jid))
    s.command("account register", jid=jid, password="a long secret")
    login(connect, s, provision(jid))


@pytest.mark.workaround("auth-token.replace-vcard")
def test_provision_tokens_make_accounts(s, connect):
    jid = "provided@" + s.domain
    for wrong in (provision(jid, "guessed"), provision(jid, expiry=0),
                  provision("x@elsewhere.example")):
        refused(connect, s, wrong)
    assert s.ctl("account", "list", s.domain).stdout.count("provided") == 0
    c, _ = login(connect, s, provision(jid))
    assert c.jid.startswith(jid + "/")
    assert s.ctl("account", "list", s.domain).stdout.count("provided") == 1
    vcard = child(c.iq("get", "<vCard xmlns='vcard-temp'/>"), "vCard", "vcard-temp")
    assert text(vcard, "FN", "vcard-temp") == "Alice"
    login(connect, s, provision(jid))
    known = s.account().jid
    for compatibility, full_names in ("none", []), ("mongooseim", ["Alice"]):
        s.config["host_types"]["people"]["compatibility"] = compatibility
        s.write_config()
        s.ctl("reload")
        answer = login(connect, s, provision(known))[0].iq("get", "<vCard xmlns='vcard-temp'/>")
        assert [e.text for e in answer.iter("{vcard-temp}FN")] == full_names
