"""Each item of a paged list comes once, also if times are equal and the list grows between its pages."""

import itertools

import pytest

import mk
from mk import child, inbox, text
from mk.api import Api, basic
from mk.graphql import GraphQL
from mk.light import Light
from mk.pubsub import Node, ok
from support import mam

ITEMS = "<query xmlns='http://jabber.org/protocol/disco#items'%s>%%s</query>"
PUBSUB = "<pubsub xmlns='http://jabber.org/protocol/pubsub%s'><%s node='feed'/>%%s</pubsub>"


@pytest.fixture
def s(make_server):
    server = make_server({"host_types": {"people": {"plugins": {
        "client-api": {}, "search": {}, "inbox": {}, "muc": {"rooms_per_page": 3}}}}}, start=False)
    server.http = server.add_http()
    return server.start()


def check(lists, write):
    """Each list is a function from a cursor to the items of a page and the next cursor."""
    def pages(read):
        cursor = None
        for _ in range(50):
            items, cursor = read(cursor)
            yield items
            if cursor is None:
                return
        raise AssertionError("the list does not end")

    whole = {name: sum(pages(read), []) for name, read in lists.items()}
    seen = {name: [] for name in lists}
    for k, parts in enumerate(itertools.zip_longest(*map(pages, lists.values()), fillvalue=[])):
        for name, part in zip(lists, parts):
            seen[name] += part
        if k < 4:  # or a list that grows at its end would never end
            write()
    for name, items in seen.items():
        assert len(set(items)) == len(items) and set(items) >= set(whole[name]), name
    return {name: len(items) for name, items in whole.items()}


def test_pages_by_time(s, connect):
    a, b = (connect(s.account(), server=s) for _ in range(2))
    login = b.bare, b.account.password
    ids = itertools.count()

    def burst():
        a.send("".join("<message type='chat' id='m%d' to='%s'><body>x</body></message>" % (next(ids), b.jid)
                       for _ in range(10)))
        for _ in range(10):
            b.expect("message")

    def result(rows):
        return [m["id"] for m in rows], rows[0]["timestamp"] if rows else None

    def rest(before):
        return result(api("GET", "/api/messages?limit=3&before=%d" % (before or 0))[1])

    def graphql(before):
        return result(g.data("query L($b: DateTime) { stanza { getLastMessages(limit: 3, before: $b) { "
                             "stanzas { id: stanza_id timestamp } } } }",
                             b=before)["stanza"]["getLastMessages"]["stanzas"])

    for _ in range(3):
        burst()
    with Api(s.http, basic(*login)) as api, GraphQL(s.http, login) as g:
        assert check({"rest": rest, "graphql": graphql}, burst) == {"rest": 30, "graphql": 30}


def test_pages_by_cursor(s, connect):
    light = Light(s, s.account, connect)
    me, owner = light.people(2)
    service, rooms = "pubsub." + s.domain, "conference." + s.domain
    feed = Node(service, "feed")
    ok(feed.create(owner, max_items=50))
    names = iter("mdtgqazbn")

    def write():
        name = next(names)
        c = connect(s.account(name + "-user"), server=s, presence="")
        c.iq("set", "<vCard xmlns='vcard-temp'><NICKNAME>Twin</NICKNAME></vCard>")
        c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s.test'><report "
             "xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block>" % name)
        c.message(me.jid, name)
        me.expect("message")
        light.room(owner)
        s.command("muc create", room=name + "@" + rooms, owner=c.bare)
        ok(Node(service, name).create(c))
        ok(feed.publish(owner, name))
        ok(feed.subscribe(c))

    def command(name, key, **args):
        def read(after):
            answer = s.command(name, limit=2, **args, **({"after": after} if after else {}))
            return [row[key] for row in answer.get("rows", [])], answer.get("next")
        return read

    def last(answer):
        return answer.findtext(".//{%s}last" % mam.RSM)

    def request(payload, to, key, type_="get"):
        def read(after):
            answer = ok(owner.iq(type_, payload % mam.rsm(2, after), to=to))
            return [e.get(key) for e in answer[0].iter() if e.get(key)], last(answer)
        return read

    def archive(after):
        page = mam.query(me, mam.rsm(2, after))
        return page.ids, None if page.complete else page.last

    def conversations(after):
        me.send("<iq type='set' id='i'><inbox xmlns='%s'>%s</inbox></iq>" % (inbox.INBOX, mam.rsm(2, after)))
        found = []
        while mk.name(e := me.recv()) != "iq":
            found.append(e.findtext(".//{jabber:client}body"))
        return found, last(e)

    for _ in range(5):
        write()
    lists = {name: command(name, key, domain=s.domain) for name, key in (
        ("account list", "jid"), ("session list", "jid"), ("presence list", "jid"), ("muc list", "room"),
        ("muc-light list", "room"), ("blocking reports", "about"))}
    lists.update(
        messages=command("mam messages", "id", address=me.bare), archive=archive, inbox=conversations,
        rooms=request(ITEMS % "", rooms, "jid"), light=request(ITEMS % "", "muclight." + s.domain, "jid"),
        nodes=request(ITEMS % "", service, "node"), names=request(ITEMS % " node='feed'", service, "name"),
        items=request(PUBSUB % ("", "items"), service, "id"),
        subscriptions=request(PUBSUB % ("#owner", "subscriptions"), service, "jid"),
        people=request("<query xmlns='jabber:iq:search'><nick>Twin</nick>%s</query>", "vjud." + s.domain,
                       "jid", "set"))
    counts = check(lists, write)
    assert min(counts.values()) >= 5, counts

    # Clients that do not page learn that there is more.
    listed = owner.iq("get", ITEMS % "" % "", to=rooms)
    assert len(mk.children(listed[0], "item")) == 3 and last(listed)
    assert len(s.command("muc list", domain=s.domain)["rows"]) > 5
    newest = ok(feed.items(owner, "max_items='2'"))[0]
    assert text(child(newest, "set"), "first") == child(newest, "items")[0].get("id")
