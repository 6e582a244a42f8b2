"""XEP-0355: entities that users let answer for them (client mode), played by its examples."""

import contextlib
import glob
import itertools
import sqlite3
import time

import pytest

import mk
from mk import NS, child, children, fence, name, text
from mk.client import TIMEOUT
from mk.component import DELEGATION, Component, answer, forwarded, listen, wait_until_gone

PUBSUB_NS, COMMANDS = "http://jabber.org/protocol/pubsub", "http://jabber.org/protocol/commands"
FORM, INFO = "jabber:x:data", "http://jabber.org/protocol/disco#info"
PLUGINS = {"adhoc": {}, "component": {"secret": "x", "users_delegate": [PUBSUB_NS, "jabber:iq:roster"]}}
numbers = itertools.count(1)
MOOD = ("<pubsub xmlns='%s'><publish node='http://jabber.org/protocol/mood'><item/></publish></pubsub>"
        % PUBSUB_NS)


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": PLUGINS}}})
    listen(server)
    yield server.start()
    server.close()


@pytest.fixture
def entity(s):
    c = Component(s, s.component_port, "pubsub%d.montaigu.lit" % next(numbers)).login("x")
    yield c
    c.kill()


@pytest.fixture
def juliet(s, connect):
    return connect(s.account(), server=s, presence="")


def ask(c, user, *namespaces):
    """Example 12."""
    c.send("<iq from='%s' to='%s' type='get' id='delegation1'><query xmlns='%s' to='%s'>%s</query></iq>" % (
        c.domain, c.server.domain, DELEGATION, user,
        "".join("<delegate namespace='%s'/>" % n for n in namespaces)))
    return c.until(lambda e: e.get("id") == "delegation1")


def fields(e):
    return {f.get("var"): f for f in children(child(e, "x", FORM), "field")}


def submit(c, form, **answers):
    """Example 14; answers: by the last word of their namespaces."""
    c.send("<message to='%s' id='f1'><x xmlns='%s' type='submit'><field var='FORM_TYPE'><value/></field>%s"
           "</x></message>" % (c.server.domain, FORM, "".join(
               "<field var='%s'><value>%s</value></field>" % (
                   var, text(f, "value") if var == "challenge" else answers.get(var.split("/")[-1], 0))
               for var, f in fields(form).items() if var != "FORM_TYPE")))


def allow(entity, juliet, *namespaces):
    assert ask(entity, juliet.account.jid, *namespaces).get("type") == "result"
    form = juliet.until(lambda e: child(e, "x", FORM) is not None)
    submit(juliet, form, pubsub=1)
    return form, told(entity, juliet)


def told(entity, juliet):
    """Example 15: what it may answer now."""
    e = entity.until(lambda e: name(e) == "message" and child(e, "delegation", DELEGATION) is not None)
    d = child(e, "delegation", DELEGATION)
    assert (e.get("from"), d.get("to")) == (juliet.server.domain, juliet.account.jid)
    return [x.get("namespace") for x in d]


def test_examples_12_to_15(s, entity, juliet, connect):
    """And what is forwarded then (5.2)."""
    form, granted = allow(entity, juliet, PUBSUB_NS, "jabber:iq:roster", "urn:x")
    assert entity.domain in text(form, "body") and form.get("from") == s.domain
    assert set(fields(form)) == {"FORM_TYPE", "challenge", PUBSUB_NS, "jabber:iq:roster"}
    assert text(fields(form)[PUBSUB_NS], "value") == "0"
    assert granted == [PUBSUB_NS]
    romeo = connect(s.account(), server=s)
    bare = juliet.account.jid
    for c, to in (juliet, None), (juliet, s.domain), (juliet, bare), (romeo, bare):
        c.send("<iq id='pep1' type='set'%s>%s</iq>" % (" to='%s'" % to if to else "", MOOD))
        q, iq = forwarded(entity)
        assert (iq.get("from"), iq.get("to")) == (c.jid, to)
        answer(entity, q, "<pubsub xmlns='%s'/>" % PUBSUB_NS, to=c.jid, id="pep1", type="result")
        assert child(c.expect("iq", type="result", id="pep1"), "pubsub") is not None
    # In all other cases it is not forwarded: what others ask the server, and what was not allowed.
    romeo.iq("get", "<pubsub xmlns='%s'/>" % PUBSUB_NS, to=s.domain)
    assert juliet.iq("get", "<query xmlns='jabber:iq:roster'/>").get("type") == "result"
    entity.send("<iq type='get' id='own' from='%s' to='%s'>%s</iq>" % (entity.domain, bare, MOOD))
    assert entity.expect("iq", id="own").get("type") == "error"


def test_service_discovery(entity, juliet):
    """7.2: what the entity can do is what the account can do."""
    allow(entity, juliet, PUBSUB_NS)
    q = entity.until(lambda e: child(e, "query", INFO) is not None)
    node = child(q, "query").get("node")
    assert node == "%s:bare:%s" % (DELEGATION, PUBSUB_NS)
    entity.send("<iq type='result' id='%s' from='%s' to='%s'><query xmlns='%s' node='%s'><feature "
                "var='%s#x'/></query></iq>" % (
                    q.get("id"), entity.domain, q.get("from"), INFO, node, PUBSUB_NS))
    entity.send("<iq type='get' id='i1' from='%s' to='%s'><query xmlns='%s'/></iq>" % (
        entity.domain, entity.server.domain, INFO))
    entity.until(lambda e: e.get("id") == "i1")
    info = child(juliet.iq("get", "<query xmlns='%s'/>" % INFO, to=juliet.account.jid), "query", INFO)
    assert [f.get("var") for f in children(info, "feature") if f.get("var").startswith(PUBSUB_NS)] == [
        PUBSUB_NS + "#x"]


def test_users_take_it_back(s, entity, juliet):
    """6: by a command; it holds after the server has started anew, too."""
    allow(entity, juliet, PUBSUB_NS)
    s.ctl("upgrade")
    entity.expect_stream_error("system-shutdown")
    c = Component(s, s.component_port, entity.domain).login("x")
    juliet.send("<iq id='pep1' type='set'>%s</iq>" % MOOD)
    forwarded(c)
    run = "<command xmlns='%s' node='%s#configure'" % (COMMANDS, DELEGATION)
    a = child(juliet.iq("set", run + " action='execute'/>", to=s.domain), "command", COMMANDS)
    assert text(fields(a)[entity.domain], "value") == PUBSUB_NS
    a = child(juliet.iq("set", run + " sessionid='%s' action='complete'><x xmlns='%s' type='submit'>"
                        "<field var='%s'/></x></command>" % (a.get("sessionid"), FORM, entity.domain),
                        to=s.domain), "command", COMMANDS)
    assert a.get("status") == "completed"
    assert told(c, juliet) == []
    juliet.send("<iq id='pep2' type='get'><pubsub xmlns='%s'><items node='x'/></pubsub></iq>" % PUBSUB_NS)
    juliet.until(lambda e: e.get("id") == "pep2")
    c.kill()


def test_storage_fails_while_they_are_read(make_server, connect):
    """What users have allowed holds as soon as storage answers again."""
    s = make_server({"host_types": {"people": {"plugins": PLUGINS}}}, start=False)
    if s.config["storage"]["default"] != "sqlite":
        pytest.skip("takes a table away")
    listen(s)
    juliet = connect(s.start().account(), server=s, presence="")
    with Component(s, s.component_port, "pubsub.montaigu.lit").login("x") as c:
        allow(c, juliet, PUBSUB_NS)
    (path,) = glob.glob(s.path("data", "*.db"))
    wait_until_gone(s)
    with contextlib.closing(sqlite3.connect(path, timeout=10)) as db:
        db.execute("alter table delegation rename to away")
        s.ctl("plugin", "reload", "component")
        s.wait_log("no such table: delegation")
        db.execute("alter table away rename to delegation")
    with Component(s, s.component_port, "pubsub.montaigu.lit").login("x") as c:
        deadline = time.monotonic() + TIMEOUT
        while True:
            juliet.send("<iq id='pep1' type='set'>%s</iq>" % MOOD)
            juliet.message(c.domain, "That was all.")
            e = c.until(lambda e: name(e) == "iq" or child(e, "body") is not None)
            if child(e, "delegation", DELEGATION) is not None:
                break
            assert time.monotonic() < deadline
            time.sleep(0.1)


def test_who_may_not_ask(s, entity, juliet, connect):
    """8: also not for the namespace of delegations; and nobody asks twice, or hears of a refusal."""
    def condition(e):
        return child(child(e, "error"), None, NS.STANZAS).tag.partition("}")[2]
    bare = juliet.account.jid
    assert condition(ask(entity, bare, PUBSUB_NS, DELEGATION)) == "forbidden"
    assert condition(ask(entity, bare, "urn:x")) == "forbidden"
    assert condition(ask(entity, "juliet@montague.lit", PUBSUB_NS)) == "item-not-found"
    romeo = connect(s.account(), server=s)
    query = "<query xmlns='%s' to='%s'><delegate namespace='%s'/></query>" % (DELEGATION, bare, PUBSUB_NS)
    assert condition(romeo.iq("get", query, to=s.domain)) == "forbidden"
    assert ask(entity, bare, PUBSUB_NS).get("type") == "result"
    form = juliet.until(lambda e: child(e, "x", FORM) is not None)
    submit(romeo, form, pubsub=1)              # not asked
    assert condition(romeo.until(lambda e: e.get("id") == "f1")) == "item-not-found"
    submit(juliet, form)
    assert ask(entity, bare, PUBSUB_NS).get("type") == "result"
    fence(juliet, romeo)
    entity.send("<message from='%s' to='%s'><body>end</body></message>" % (entity.domain, juliet.jid))
    assert text(juliet.until(lambda e: name(e) == "message"), "body") == "end"
    submit(juliet, form, pubsub=1)             # too late
    assert condition(juliet.until(lambda e: e.get("id") == "f1")) == "item-not-found"
