"""Harmless deviations from the specifications, which both Prosody and ejabberd accept."""

import base64

import pytest

from mk import name, to_str
from mk.pubsub import PUBSUB, Node, items, ok, refused
from support import mam

EXTENSION = "<a xmlns='urn:a'/>"
PUBLISH = "<publish node='n'><item id='1'>%s</item></publish>" % EXTENSION
FORM = ("<x xmlns='jabber:x:data' type='submit'><field var='pubsub#access_model'><value>whitelist</value>"
        "</field></x>")


@pytest.mark.parametrize("from_", ["workstation", "meerkat.test", "other@meerkat.test"])
def test_from_of_the_stream_grants_nothing(account, connect, from_):
    a, c = account(), connect().start("direct", from_=from_)
    c.plain(a.user, a.password, restart=False)
    c.open(from_=from_)
    c.bind()
    assert c.jid.startswith(a.jid + "/")


@pytest.mark.parametrize("authzid, end", [("{}", ""), ("", "\n")])
def test_plain(account, connect, authzid, end):
    a, c = account(), connect().start()
    message = "\0".join((authzid.format(a.user), a.user, a.password))
    c.auth("PLAIN", base64.b64encode(message.encode()).decode() + end)
    assert name(c.recv()) == "success"


@pytest.mark.parametrize("is_online", [True, False])
@pytest.mark.parametrize("payload", ["<received xmlns='urn:xmpp:receipts' id='1'/>",
                                     "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>"])
def test_a_receipt_for_a_session_that_has_ended(account, connect, payload, is_online):
    a, b = connect(account()), connect(account(), presence="" if is_online else None)
    a.send("<message to='%s/gone' id='r'>%s</message>" % (b.bare, payload))
    a.message(b.bare, "next")
    assert not [e for e in a.settle(b.bare) if name(e) == "message"]
    if not is_online:
        b.available(wait=False)
    assert b.until(lambda e: name(e) == "message").get("id") == "r"


def test_an_empty_node_in_discovery(account, connect):
    c = connect(account())
    for to in c.bare, c.domain, "conference." + c.domain, "pubsub." + c.domain:
        for kind in "info", "items":
            query = "<query xmlns='http://jabber.org/protocol/disco#" + kind + "'%s/>"
            plain, empty = (to_str(ok(c.iq("get", query % node, to=to))[0]) for node in ("", " node=''"))
            assert plain == empty


def test_archive_queries(pair):
    a, b = pair
    a.message(b.jid, "x")
    b.expect("message")
    for payload in (mam.form().replace("submit", "form"), mam.form(start="20200101T00:00:00"),
                    "<set xmlns='%s'><max/></set>" % mam.RSM):
        assert mam.query(b, payload).bodies == ["x"]
    assert mam.query(b, mam.form(end="20200101T00:00:00")).bodies == []


def test_pubsub_requests(account, connect):
    c = connect(account())
    node = Node(c.bare, "n")
    ok(node.ask(c, "set", PUBLISH + EXTENSION + "<publish-options>%s</publish-options>" % FORM))
    assert node.config(c)["access_model"] == ["whitelist"]
    ok(node.ask(c, "set", PUBLISH + "<configure/>"))
    refused(node.ask(c, "set", PUBLISH + "<configure>%s</configure>" % FORM), "bad-request")
    ok(node.ask(c, "set", "<create node='m'/>" + EXTENSION))
    assert len(ok(node.items(c, inside="<item/>"))[0][0]) == 1
    assert len(ok(node.items(c, after=mam.rsm(index=0)))[0][0]) == 1
    assert items(ok(node.items(c, "max_items='0'"))) == []
    assert ok(node.ask(c, "set", PUBLISH.replace("'1'", "''"))).find(".//{%s}item" % PUBSUB).get("id")
    ok(node.subscribe(c, after=EXTENSION))


def test_extensions_in_blocking(account, connect):
    c = connect(account())
    ok(c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='a.test'/>%s</block>" % EXTENSION))
    refused(c.iq("set", "<unblock xmlns='urn:xmpp:blocking'>%s</unblock>" % EXTENSION), "bad-request")
    assert len(c.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>")[0]) == 1
