"""docs/security/spam.md: block lists that other servers publish by PubSub (RTBL)."""

import hashlib

import pytest

import mk
from mk import child, messages, name, settled, text
from mk.blocking import condition
from mk.component import Component, listen

PUBSUB = "http://jabber.org/protocol/pubsub"
EVENT = PUBSUB + "#event"
MUC = "http://jabber.org/protocol/muc"
RSM = "http://jabber.org/protocol/rsm"
SUBSCRIBER = "antispam@%s" % mk.server.DOMAIN


def digest(address):
    return hashlib.sha256(address.encode()).hexdigest()


class Source(Component):
    """A service that publishes lists: {node: ids}. page: how many items an answer has."""

    lists, page = {}, None

    def answer_one(self):
        """Answers the next request: its kind."""
        q = self.until(lambda e: name(e) == "iq")
        self.is_(q, "iq", **{"from": SUBSCRIBER, "to": self.domain})
        what = child(q, "pubsub", PUBSUB)[0]
        ids = self.lists.get(what.get("node"))
        if ids is None:
            self.reply(q, "error", "<error type='cancel'><item-not-found xmlns='%s'/></error>" %
                       mk.NS.STANZAS)
        elif name(what) == "subscribe":
            assert what.get("jid") == SUBSCRIBER
            self.reply(q, "result", "")
        else:
            self.reply(q, "result", self.items(what.get("node"), ids, child(q, "pubsub")))
        return name(what)

    def items(self, node, ids, pubsub):
        after = text(child(pubsub, "set", RSM), "after")
        at = ids.index(after) + 1 if after else 0
        part = ids[at:at + self.page] if self.page else ids
        rsm = "<set xmlns='%s'><first>%s</first><last>%s</last></set>" % (
            RSM, part[0], part[-1]) if self.page and part else ""
        return "<pubsub xmlns='%s'><items node='%s'>%s</items>%s</pubsub>" % (
            PUBSUB, node, "".join("<item id='%s'/>" % i for i in part), rsm)

    def reply(self, q, type_, payload):
        self.send("<iq type='%s' id='%s' from='%s' to='%s'>%s</iq>" % (
            type_, q.get("id"), self.domain, q.get("from"), payload))

    def tell(self, payload, from_=None):
        self.send("<message from='%s' to='%s'><event xmlns='%s'>%s</event></message>" % (
            from_ or self.domain, SUBSCRIBER, EVENT, payload))


@pytest.fixture
def house(make_server, connect):
    """house(lists=["a/spam"], ...): a server with two services that may publish, and two users."""
    made = []

    def make(lists, **settings):
        hosts = ["%s.%s" % (x, mk.server.DOMAIN) for x in "ab"]
        s = make_server({"host_types": {"people": {"plugins": {
            "antispam": dict(settings, subscriber=SUBSCRIBER, rtbl=[
                x.replace("/", ".%s/" % mk.server.DOMAIN) for x in lists]),
            "component": {"secret": "x", "components": {h: {} for h in hosts}}}}}}, start=False)
        listen(s)
        s.start()
        for h in hosts:
            made.append(Source(s, s.component_port, h))
            made[-1].login("x")
        people = [connect(s.account(), server=s, presence="") for _ in range(2)]
        return s, made[-2:], people
    yield make
    for c in made:
        c.kill()


def read(s, *sources, pages=1):
    """The server reads the lists of the sources."""
    s.ctl("antispam", "read", s.domain)
    for source in sources:
        assert [source.answer_one() for _ in range(1 + pages)] == ["subscribe"] + ["items"] * pages


def until_read(s, **items):
    """Until the lists have so many items."""
    while True:
        rows = {r["list"].split(".")[0]: r["items"] for r in s.ctl_json("antispam", "lists", s.domain)
                if r["read"] != "never"}
        if rows == items:
            return


def is_let_in(a, b):
    a.message(b.bare, "Buy!")
    got_a, got_b = settled(a, b)
    errors = [condition(m) for m in messages(got_a) if m.get("type") == "error"]
    assert errors == ([] if messages(got_b) else ["policy-violation"])
    return not errors


@pytest.mark.parametrize("entry", ["address", "domain", "digest of the address",
                                   "digest of the domain"])
def test_who_is_listed(house, entry):
    s, (source, _), (a, b) = house(["a/spam"])
    what = a.bare if "address" in entry else s.domain
    source.lists = {"spam": [digest(what) if "digest" in entry else what]}
    assert is_let_in(a, b)
    read(s, source)
    until_read(s, a=1)
    assert not is_let_in(a, b)
    # Whom the user writes to may answer.
    b.message(a.bare, "Who are you?")
    b.settle(a.bare)
    assert is_let_in(a, b)


def test_several_sources(house):
    """What fewer than the threshold say does not count."""
    s, (one, two), (a, b) = house(["a/spam", "b/spam"], rtbl_threshold=2)
    one.lists, two.lists = {"spam": [digest(a.bare)]}, {"spam": ["x.lit"]}
    read(s, one, two)
    until_read(s, a=1, b=1)
    assert is_let_in(a, b)
    two.tell("<items node='spam'><item id='%s'/></items>" % digest(a.bare))
    until_read(s, a=1, b=2)
    assert not is_let_in(a, b)
    one.tell("<items node='spam'><retract id='%s'/></items>" % digest(a.bare))
    until_read(s, a=0, b=2)
    assert is_let_in(a, b)


def test_a_list_that_is_read_again(house):
    """In pages; what is gone is gone, and a list that can't be read stays as it is."""
    s, (source, _), (a, b) = house(["a/spam"])
    source.page, source.lists = 2, {"spam": [digest(a.bare), "1.lit", "2.lit"]}
    read(s, source, pages=3)
    until_read(s, a=3)
    source.lists = {}
    s.ctl("antispam", "read", s.domain)
    assert [source.answer_one() for _ in range(2)] == ["subscribe", "items"]
    assert not is_let_in(a, b)
    source.lists = {"spam": ["1.lit"]}
    read(s, source, pages=2)
    until_read(s, a=1)
    assert is_let_in(a, b)


def test_only_the_service_changes_its_list(house):
    s, (source, other), (a, b) = house(["a/spam"])
    source.lists = {"spam": ["1.lit"]}
    read(s, source)
    until_read(s, a=1)
    event = "<event xmlns='%s'><items node='spam'><item id='%s'/></items></event>" % (EVENT, b.bare)
    a.send("<message to='%s'>%s</message>" % (SUBSCRIBER, event))
    other.tell("<items node='spam'><item id='%s'/></items>" % b.bare)
    source.tell("<items node='spam'><item id='2.lit'/></items>")
    until_read(s, a=2)
    assert is_let_in(b, a)


def enters(client, room, nick):
    client.send("<presence to='%s/%s'><x xmlns='%s'/></presence>" % (room, nick, MUC))
    p = client.until(lambda e: name(e) == "presence" and e.get("from") == "%s/%s" % (room, nick))
    return None if p.get("type") is None else condition(p)


def speaks(client, room):
    """None, or the error that a message gets."""
    id_ = client.message(room, "Hello", "groupchat")
    m = client.until(lambda e: name(e) == "message" and e.get("id") == id_)
    return None if m.get("type") == "groupchat" else condition(m)


def soon(ask, answer):
    """A change has reached the rooms when they give this answer."""
    for _ in range(100):
        if ask() == answer:
            return True
    return False


def test_rooms_ask_the_lists(house):
    """Who is on a list neither enters nor speaks, where the setting says so."""
    asks, free = ["%s@conference.%s" % (x, mk.server.DOMAIN) for x in ("asks", "free")]
    s, (source, _), (a, b) = house(["a/spam"], rooms=[asks])
    for room in asks, free:
        assert enters(a, room, "owner") is None
        a.iq("set", "<query xmlns='%s#owner'><x xmlns='jabber:x:data' type='submit'/></query>" % MUC, to=room)
        assert enters(b, room, "b") is None
        assert speaks(b, room) is None
    source.lists = {"spam": [digest(b.bare), digest(a.bare)]}
    read(s, source)
    until_read(s, a=2)
    assert soon(lambda: speaks(b, asks), "forbidden")
    assert speaks(b, free) is None
    assert speaks(a, asks) is None                     # the room's own people
    b.send("<presence to='%s/b' type='unavailable'/>" % asks)
    b.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable")
    assert enters(b, asks, "b") == "forbidden"
    source.tell("<items node='spam'><retract id='%s'/></items>" % digest(b.bare))
    until_read(s, a=1)
    assert soon(lambda: enters(b, asks, "b"), None)
    assert speaks(b, asks) is None


def test_rooms_keep_out_who_is_blocked(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"antispam": {
        "rooms": "all", "blocked": ["tybalt@" + mk.server.DOMAIN]}}}}})
    room = "asks@conference." + mk.server.DOMAIN
    a, b = (connect(s.account(x), server=s, presence="") for x in ("romeo", "tybalt"))
    assert enters(a, room, "r") is None
    assert enters(b, room, "t") == "forbidden"
    assert enters(b, "new@conference." + mk.server.DOMAIN, "t") == "forbidden"


@pytest.mark.parametrize("wrong, key", [
    ({"rtbl": ["x.lit"]}, "rtbl"), ({"rtbl": ["X.lit/spam"]}, "rtbl"),
    ({"rtbl": ["x.lit/spam"], "rtbl_threshold": 2}, "rtbl_threshold"),
    ({"rtbl": ["x.lit/spam"], "subscriber": "x.lit"}, "subscriber"),
    ({"rtbl": ["x.lit/spam"]}, "subscriber"), ({"rooms": ["a@b/c"]}, "rooms")])
def test_settings(make_server, wrong, key):
    s = make_server({"host_types": {"people": {"plugins": {"antispam": wrong}}}}, start=False)
    s.write_config()
    p = s.ctl("check-config", s.path("meerkat.yml"), check=False)
    assert p.returncode != 0 and key in p.stderr + p.stdout
