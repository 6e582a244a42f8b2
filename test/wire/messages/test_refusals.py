"""The error for an acknowledged message waits for its sender. Across regions: test_region_queue.py."""

import contextlib

import pytest

import mk
from mk import child, name
from mk.component import Component, listen
from mk.muc import Room, error
from mk.nodes import Nodes, until_sees, where
from mk.sm import SmClient, stamp

MARK = "<refusal xmlns='urn:meerkat:refusal'/>"
RULES = {"no": {"direction": "to-account", "text": ["forbidden"], "action": "bounce"}}
CONFIG = {"host_types": {"people": {"plugins": {"firewall": {"rules": RULES}}}}}


@pytest.fixture(scope="module")
def s():
    s = mk.Server(CONFIG)
    s.config["host_types"]["people"]["plugins"]["component"] = {
        "secret": "shared", "components": {"irc.meerkat.test": {}}}
    listen(s)
    with contextlib.closing(s.start()):
        yield s


@pytest.fixture
def sender():
    """A client that acknowledges nothing, as if its errors were lost with the connection."""
    with contextlib.ExitStack() as stack:
        def make(server, account=None):
            c = SmClient(server, account or server.account())
            stack.callback(c.kill)
            c.login()
            c.enable(resume=False)
            c.answers = False
            return c
        yield make


def be_refused(c, to, id_, type_="chat"):
    c.message(to, "forbidden", type_, id_)
    answer = c.until(lambda e: e.get("id") == id_)
    assert [name(e) for e in answer] == ["error"]


def errors_at_login(connect, server, account, wanted=0):
    c = connect(account, server=server)
    c.send("<presence/>")
    got = [c.until(lambda e: name(e) == "message") for _ in range(wanted)] + mk.messages(c.settle(c.bare))
    c.close()
    for e in got:
        assert e.get("type") == "error" and child(e, "refusal") is None and stamp(e), mk.to_str(e)
    return [(e.get("id"), error(e)[1]) for e in got]


@pytest.mark.parametrize("end", ["close", "stop", "crash"])
def test_an_unread_error_waits_for_the_next_login(s, sender, connect, end):
    alice, bob = sender(s), connect(s.account(), server=s, presence="")
    room = Room("%s@conference.%s" % (end, s.domain))
    room.create(bob, "bob")
    be_refused(alice, bob.jid, "read")
    alice.ack()
    be_refused(alice, bob.jid, "guard")
    be_refused(alice, room.jid, "room", "groupchat")
    alice.send("<message to='%s' type='groupchat' id='state'>"
               "<active xmlns='http://jabber.org/protocol/chatstates'/></message>" % room.jid)
    alice.h(4)
    if end == "close":
        alice.close()
    else:
        s.restart(hard=end == "crash")
    assert errors_at_login(connect, s, alice.account, 2) == [
        ("guard", "policy-violation"), ("room", "not-acceptable")]
    assert errors_at_login(connect, s, alice.account) == []


def test_another_client_gets_it_at_once(s, sender, connect):
    alice = sender(s)
    laptop = connect(alice.account, server=s, presence="")
    be_refused(alice, s.account().jid, "m1")
    alice.close()
    assert error(laptop.until(lambda e: e.get("id") == "m1"))[1] == "policy-violation"


def test_errors_of_others_do_not_wait(s, connect):
    """RFC 6121 8.5.3.2.1, even if they have the server's own mark."""
    alice, mallory = s.account(), connect(s.account(), server=s)
    forged = "<message %s to='%s/gone' type='error' id='x'><error type='cancel'/>%s</message>"
    mallory.send(forged % ("", alice.jid, MARK * 2))
    mallory.settle(alice.jid)
    with Component(s, s.component_port, "irc.meerkat.test") as irc:
        irc.login("shared")
        irc.send(forged % ("from='irc.meerkat.test'", alice.jid, MARK))
        irc.send("<iq type='get' id='p' from='irc.meerkat.test' to='%s'><ping xmlns='urn:xmpp:ping'/></iq>"
                 % alice.jid)
        irc.until(lambda e: e.get("id") == "p")
    assert errors_at_login(connect, s, alice) == []


def test_an_error_from_another_node_survives_the_loss_of_the_senders(sender, connect):
    with contextlib.closing(Nodes(3, CONFIG)) as nodes:
        a, b, _ = nodes.start()
        alice, bob = sender(a), connect(b.account(), server=b, presence="")
        assert (where(a, alice.bare), where(a, bob.bare)) == (a.name, b.name)
        be_refused(alice, bob.jid, "m1")
        alice.message(bob.jid, "fine")
        alice.h(2)
        a.kill()
        until_sees(b, **{a.name: "unreachable"})
        again = connect(alice.account, server=b)
        again.send("<presence/>")
        assert error(again.until(lambda e: e.get("id") == "m1"))[1] == "policy-violation"
