"""The sender learns that retention has deleted a message which nobody has read (docs/chat/messages.md)."""

import time

import pytest

import mk
from mk import child, sim, to_str
from support.tombstones import UNARCHIVED, retracts, send

pytestmark = pytest.mark.simulated(only=True)
DAY = 86400


@pytest.fixture(autouse=True)
def same_date():
    """The tests share a clock, and certificates that last 30 days."""
    began = time.time()
    yield
    sim.set_clock(0, 0)
    sim.set_clock(0, began - time.time())


@pytest.fixture
def s(make_server):
    return make_server({"storage": {"default": "sqlite"},
                        "host_types": {"people": {"plugins": {"mam": {"retention": "10d"}, "inbox": {}}}}})


def wait(days):
    sim.skip(days * DAY)
    time.sleep(15)


def errors(s, connect, account):
    """Those that have waited for her."""
    with connect(account, server=s) as c:
        c.send("<presence/>")
        return [e for e in c.settle(c.bare) + c.settle(c.bare) if e.get("type") == "error"]


def ids(stanzas):
    return sorted(e.get("id") for e in stanzas)


def test_the_error_waits_for_the_sender_and_has_no_text(s, connect):
    ann, bob = s.account(), s.account()
    with connect(ann, server=s) as a:
        send(a, bob.jid, "archived")
        send(a, bob.jid, "unarchived", UNARCHIVED)
        send(a, bob.jid, "retracted")
        send(a, bob.jid, "retraction", retracts("retracted"))
        a.send("<message to='%s' id='receipt'><received xmlns='urn:xmpp:receipts' id='x'/></message>"
               % bob.jid)
        a.settle(bob.jid)
    wait(5)
    with connect(ann, server=s) as a:
        send(a, bob.jid, "young")
    wait(6)
    s.restart()
    got = errors(s, connect, ann)
    assert ids(got) == ["archived", "unarchived"]
    for e in got:
        assert e.get("from") == bob.jid and [mk.name(c) for c in e if mk.name(c) == "body"] == [], to_str(e)
        assert child(child(e, "error"), "service-unavailable") is not None
    wait(1)
    assert errors(s, connect, ann) == []
    assert connect(bob, server=s, presence="").expect("message").get("id") == "young"


def test_messages_that_were_delivered_read_or_purged_return_none(s, connect):
    ann = s.account()
    people = {how: s.account()
              for how in ("delivered", "answered", "marked", "used", "purged", "erased", "unread")}
    with connect(ann, server=s) as a:
        for how, account in people.items():
            send(a, account.jid, how)
        send(a, people["purged"].jid, "purged too", UNARCHIVED)
    with connect(people["delivered"], server=s, presence="") as c:
        c.expect("message")
        c.settle(c.bare)
    with connect(people["answered"], server=s) as c:
        send(c, ann.jid, "answer")
    with connect(people["marked"], server=s) as c:
        reset = "<reset xmlns='erlang-solutions.com:xmpp:inbox:0#conversation' jid='%s'/>" % ann.jid
        assert c.iq("set", reset).get("type") == "result"
    assert errors(s, connect, ann) == []
    s.ctl("offline", "purge", people["purged"].jid)
    s.ctl("mam", "purge", people["erased"].jid, "0")
    wait(8)
    connect(people["used"], server=s).close()
    wait(3)
    assert ids(errors(s, connect, ann)) == ["unread"]


def test_imported_messages_return_none(s, connect):
    ann, bob = s.account(), s.account()
    wait(1)
    with open(s.path("bob.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='%s'><offline-messages>"
                "<message xmlns='jabber:client' type='chat' id='imported' from='%s/a'><body>x</body>"
                "</message></offline-messages></user></host></server-data>" % (s.domain, bob.user, ann.jid))
    s.ctl("import", "--update", s.path("bob.xml"))
    with connect(ann, server=s) as a:
        send(a, bob.jid, "sent here", UNARCHIVED)
    assert s.command("offline count", user=bob.jid)["rows"][0]["messages"] == 2
    wait(11)
    assert s.command("offline count", user=bob.jid)["rows"][0]["messages"] == 0
    assert ids(errors(s, connect, ann)) == ["sent here"]


def test_the_errors_for_one_sender_are_limited(s, connect):
    ann, people = s.account(), [s.account() for _ in range(5)]
    with connect(ann, server=s) as a:
        for account in people:
            for _ in range(30):
                a.message(account.jid, "Hello")
            a.settle(account.jid)
    wait(11)
    assert s.command("offline count", user=ann.jid)["rows"][0]["messages"] == 100
    assert [s.command("offline count", user=p.jid)["rows"][0]["messages"] for p in people] == [0] * 5


def test_the_next_owner_of_the_senders_name_gets_none(s, connect):
    ann, bob = s.account(), s.account()
    with connect(ann, server=s) as a:
        send(a, bob.jid, "former owner", UNARCHIVED)
    s.ctl("account", "unregister", ann.jid)
    s.ctl("account", "register", ann.jid, ann.password)
    with connect(ann, server=s) as a:
        send(a, bob.jid, "new owner", UNARCHIVED)
    # This also writes both rows before the clock jumps.
    assert s.command("offline count", user=bob.jid)["rows"][0]["messages"] == 2
    wait(11)
    assert ids(errors(s, connect, ann)) == ["new owner"]
