"""A full journal takes no message, so nobody may acknowledge one, or delete its other copy."""

import threading
import time

import pytest

from mk import NS, name, text
from mk.federation import DIALBACK
from support.filter import judge  # noqa: F401
from support.tombstones import delivered_at_login, forgetful

SMALL = {"segment": "64KB", "max": "256KB"}
TEXT = "y" * 4000            # longer than any room that the filling leaves


def is_refusal(e):
    return e.get("type") == "error" and any(name(x) == "resource-constraint" for x in e.iter())


def flood(sm, server, account, keeper, count):
    """Returns how many of the messages are refused."""
    sender = sm(account, server).login()
    sender.enable()
    for _ in range(count):
        sender.message(keeper.bare, "x" * 2000)
    return sum(map(is_refusal, sender.settle(keeper.bare)))


def fill_alone(sm, server):
    """Returns the client whose unacknowledged messages take all that the journal gives to one sender."""
    keeper = forgetful(sm, server)
    for _ in range(2):       # the journal may still move records in between
        assert flood(sm, server, keeper.account, keeper, 200)
        time.sleep(1)
    return keeper


def fill(sm, server):
    """Others then take the rest."""
    keeper = fill_alone(sm, server)
    for _ in range(2):
        assert any(flood(sm, server, server.account(), keeper, 4) == 4 for _ in range(60))
        time.sleep(1)
    return keeper


def small_server(make_server, **plugins):
    server = make_server({"host_types": {"people": {"plugins": plugins}}}, start=False)
    server.config["storage"]["journal"] = SMALL
    return server.start()


def test_one_sender_leaves_room_for_others(make_server, sm, connect):
    server = small_server(make_server)
    ann, bob = forgetful(sm, server), connect(server.account(), server=server, presence="")
    fill_alone(sm, server)
    ann.message(bob.bare, TEXT)
    assert not any(map(is_refusal, ann.settle(bob.bare)))
    assert text(bob.until(lambda e: name(e) == "message"), "body") == TEXT


@pytest.mark.parametrize("end", ["crash", "room"])
def test_a_stored_message_waits_for_room(make_server, sm, connect, end):
    server = small_server(make_server)
    ann, bob = connect(server.account(), server=server), server.account()
    ann.message(bob.jid, TEXT)
    ann.settle(bob.jid)
    server.restart()
    keeper = fill(sm, server)
    phone = forgetful(sm, server, bob)
    time.sleep(2)
    if end == "crash":
        server.restart(hard=True)
        server.ctl("account", "unregister", keeper.bare)
        assert TEXT in delivered_at_login(connect, server, bob)
        return
    connect(server.account(), server=server).message(bob.jid, "new")
    assert text(phone.until(lambda e: name(e) == "message"), "body") == "new"
    server.ctl("account", "unregister", keeper.bare)
    time.sleep(70)
    assert text(phone.until(lambda e: name(e) == "message"), "body") == TEXT


def test_a_stored_message_that_no_journal_file_holds_is_delivered(make_server, sm, connect):
    server = small_server(make_server)
    ann, bob = connect(server.account(), server=server), server.account()
    ann.message(bob.jid, "y" * 70000)
    ann.settle(bob.jid)
    assert len(text(forgetful(sm, server, bob).until(lambda e: name(e) == "message"), "body")) == 70000


def test_a_held_message_outlasts_a_crash(make_server, sm, connect):
    server = small_server(make_server, antispam={"messages": "hold"})
    ann, bob = connect(server.account(), server=server), forgetful(sm, server)
    ann.message(bob.bare, TEXT)
    ann.settle(bob.bare)
    server.restart()
    bob, keeper = forgetful(sm, server, bob.account), fill(sm, server)
    bob.send("<presence to='%s' type='subscribe'/>" % ann.bare)
    time.sleep(2)
    server.restart(hard=True)
    server.ctl("account", "unregister", keeper.bare)
    time.sleep(70)
    phone = connect(bob.account, server=server, presence="")
    phone.message(ann.bare, "Yes?")
    phone.until(lambda e: name(e) == "message" and text(e, "body") == TEXT)


def test_a_command_is_refused(make_server, sm):
    server = small_server(make_server)
    ann, bob = server.account(), forgetful(sm, server)
    fill(sm, server)
    result = server.ctl("message", "write", ann.jid, bob.bare, TEXT, check=False)
    assert result.returncode == 1 and "resource-constraint" in result.stderr


def test_another_server_gets_an_error(network, sm):
    here, there = "capulet.example", "montague.example"
    server, other = network.server(here), network.play(there)
    network.know(server, there, other.place)
    server.config["storage"]["journal"] = SMALL
    juliet = forgetful(sm, server.start())
    fill(sm, server)
    c = other.connect(server, certificate=network.certificate(there))
    c.send("<db:result from='%s' to='%s'>key</db:result>" % (there, here))
    c.expect("result", DIALBACK, type="valid")
    c.send("<enable xmlns='%s'/>" % NS.SM)
    c.expect("enabled", NS.SM)
    c.send("<message type='chat' from='romeo@%s' to='%s'><body>%s</body></message><r xmlns='%s'/>" % (
        there, juliet.bare, TEXT, NS.SM))
    c.expect("a", NS.SM, h="1")
    back = other.accept(features="<dialback xmlns='urn:xmpp:features:dialback'><errors/></dialback>")
    back.expect("result", DIALBACK)
    back.send("<db:result from='%s' to='%s' type='valid'/>" % (there, here))
    assert is_refusal(back.recv())
    assert not [e for e in juliet.settle(juliet.bare) if name(e) == "message"]


@pytest.mark.parametrize("reason", ["full journal", "spam"])
def test_the_error_comes_before_the_acknowledgement(make_server, sm, judge, reason):  # noqa: F811
    """Also if the next stanza makes the account wait."""
    server = small_server(make_server, filter={"url": judge.url, "timeout": "60s", "blocked": "error"})
    ann, bob = forgetful(sm, server), server.account()
    stanza = "<message type='chat' to='%s'><body>%%s</body></message>" % bob.jid
    ann.send(stanza % ("spam" if reason == "spam" else "y" * 70000) + "<r xmlns='%s'/>" % NS.SM
             + stanza % "wait")
    assert judge.waits.wait(10)
    threading.Timer(1, judge.go_on.set).start()

    def covers_it(e):       # her presence was the first stanza
        return name(e) == "a" and int(e.get("h")) >= 2
    assert name(ann.until(lambda e: e.get("type") == "error" or covers_it(e))) == "message"
    ann.until(covers_it)


def test_a_refusal_without_a_record_outlasts_a_crash(make_server, sm, connect):
    """The messages fit into the journal, but not all of their errors, which Ann never acknowledges."""
    server = small_server(make_server)
    ann, bob = forgetful(sm, server), connect(server.account(), server=server)
    ann.answers = False
    bob.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % ann.bare)
    ann.send("".join("<message type='chat' id='%d-%s' to='%s'><body>Hi</body></message>"
                     % (k, "i" * 900, bob.bare) for k in range(400)))
    errors = [ann.until(lambda e: e.get("type") == "error") for _ in range(400)]
    refused = {e.get("id") for e in errors if not is_refusal(e)}
    assert 0 < len(refused) < 400
    server.restart(hard=True)
    phone = connect(ann.account, server=server, presence="")
    while refused:
        refused.discard(phone.until(lambda e: e.get("type") == "error").get("id"))
