"""Imported accounts log in by the strongest mechanism that is offered, with no setting."""

import pytest

from mk import NS, Account, AuthFailed, child, database
from mk.nodes import Nodes
from support.portable import HEAD, scram

DOMAIN = "second.test"
ALL = {"SHA-1", "SHA-256", "SHA-512"}
ANN, BO = Account("ann", DOMAIN, "secret"), Account("bo", DOMAIN, "secret")


def bring(server, path, **hashes):
    """An account for each name, with keys of that hash, or with none."""
    path.write_text("%s<host jid='%s'>%s</host></server-data>" % (HEAD, DOMAIN, "".join(
        "<user name='%s'>%s</user>" % (user, scram("secret", hash_=h) if h else "")
        for user, h in hashes.items())))
    return server.ctl("import", path)


@pytest.fixture
def offer(connect):
    def offer(server, domain=DOMAIN):
        c = connect(server=server)
        c.account, c.domain = Account("nobody", domain, ""), domain
        c.start()
        names = [{e.text for e in child(c.features, *feature) if e.tag.endswith("}mechanism")}
                 for feature in (("mechanisms", NS.SASL), ("authentication", NS.SASL2))]
        c.close()
        assert names[0] == names[1]
        return {n[len("SCRAM-"):].replace("-PLUS", "") for n in names[0] if n.startswith("SCRAM-")}
    return offer


def without_keys(server):
    return {r["hash"]: r["accounts_without_keys"] for r in server.ctl_json("account", "scram-keys", DOMAIN)}


@pytest.mark.parametrize("hash_, name", [("sha1", "SHA-1"), ("sha256", "SHA-256")])
def test_only_what_all_can_use_is_offered(make_server, connect, offer, tmp_path, hash_, name):
    server = make_server()
    native = server.account(domain=DOMAIN)
    assert "no longer offers SCRAM-" in bring(server, tmp_path / "a.xml", ann=hash_).stderr
    assert (offer(server), offer(server, server.domain)) == ({name}, ALL)
    connect(ANN, server=server, mechanism="SCRAM-" + name)
    server.stop()
    server.start()
    assert offer(server) == {name}
    connect(native, server=server, mechanism="SCRAM-" + name)


def test_an_account_without_a_password_changes_nothing(make_server, offer, tmp_path):
    server = make_server()
    bring(server, tmp_path / "a.xml", ann=None)
    assert offer(server) == ALL
    assert set(without_keys(server).values()) == {0}


def test_accounts_without_a_common_hash_use_plain(make_server, connect, offer, tmp_path):
    server = make_server()
    bring(server, tmp_path / "a.xml", ann="sha1", bo="sha256")
    assert offer(server) == set()
    for account in ANN, BO:
        connect(account, server=server, mechanism="PLAIN")


def test_all_nodes_offer_the_same(offer, tmp_path):
    db = database.of(database.KIND)
    nodes = Nodes(2, {}, db=db)
    try:
        nodes.start().agree()
        a, b = nodes.servers
        bring(a, tmp_path / "a.xml", ann="sha1")
        assert offer(b) == {"SHA-1"}
        b.ctl("account", "password", ANN.jid, "secret")
        without_keys(b)
        assert offer(a) == ALL
    finally:
        nodes.close()
        db.close()


def test_keys_are_added_and_the_offer_returns(make_server, connect, offer, tmp_path):
    server = make_server()
    bring(server, tmp_path / "a.xml", ann="sha1", bo="sha1")
    with pytest.raises(AuthFailed):
        connect(Account("bo", DOMAIN, "wrong"), server=server, mechanism="PLAIN")
    connect(ANN, server=server, mechanism="PLAIN")
    assert without_keys(server) == {"SHA-1": 0, "SHA-256": 1, "SHA-512": 1}
    assert offer(server) == {"SHA-1"}
    server.ctl("account", "password", BO.jid, "secret")
    assert set(without_keys(server).values()) == {0}
    assert offer(server) == ALL
    for name in ALL:
        connect(ANN, server=server, mechanism="SCRAM-" + name)
