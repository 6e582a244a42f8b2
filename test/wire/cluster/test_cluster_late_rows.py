"""Paging with <after/> skips no message, although rows are written late (cluster/FAILOVER.md)."""

import contextlib
import os
import time

import pytest

from mk import NS, child, database, name, text
from mk.light import Light
from mk.muc import Room
from mk.nodes import Nodes, until_home, where
from support.mam import MAM, SID, ask, form, query, rsm


@pytest.fixture(scope="module")
def nodes():
    """Node b reaches the database through nodes.proxy."""
    plugins = {"mam": {"search": True}, "muc": {"message_rate": 0}, "muc-light": {}}
    n = Nodes(2, {"host_types": {"people": {"plugins": plugins}}})
    n.proxy = database.Proxy(n.db)
    n[1].config["storage"]["backends"][database.KIND].update(n.db.settings_for(n.schema, host=n.proxy.host))
    n.start().agree()
    yield n
    n.close()
    n.proxy.close()


@contextlib.contextmanager
def database_away_for_b(nodes):
    nodes.proxy.refuse = True
    nodes.proxy.cut()
    try:
        yield
    finally:
        nodes.proxy.refuse = False


def name_at(nodes, node, domain):
    """A name whose default owner is that node."""
    names = ("late" + os.urandom(4).hex() for _ in range(1000))
    return next(x for x in names if where(nodes[0], "%s@%s" % (x, domain)) == node)


def got(c, body):
    """The id under which it is delivered."""
    message = c.until(lambda e: name(e) == "message" and text(e, "body") == body)
    return child(message, "stanza-id", SID).get("id")


def say(sender, recipient, body):
    sender.message(recipient.jid, body)
    return got(recipient, body)


def until_written(nodes, account):
    """An export waits for the rows of all nodes, and fails while one of them is backing off."""
    deadline = time.monotonic() + 60
    while nodes[0].ctl("storage", "export", account.jid, check=False).returncode != 0:
        assert time.monotonic() < deadline
        time.sleep(0.05)


def store(nodes, sender, account, body):
    sender.message(account.jid, body)
    sender.settle(account.jid)
    until_written(nodes, account)


class Reader:
    """Reads on from its last id, one message a page."""

    def __init__(self, client, to=None):
        self.client, self.to, self.ids, self.bodies = client, to, [], []
        self.last, self.may_repeat = None, False

    def read_until(self, *bodies):
        deadline = time.monotonic() + 60
        while True:
            page = query(self.client, rsm(1, after=self.last), to=self.to)
            self.last = page.last or self.last
            if page.last in self.ids:
                assert self.may_repeat, self.bodies + page.bodies
            else:
                self.ids += page.ids
                self.bodies += page.bodies
            if page.complete and set(bodies) <= set(self.bodies):
                return self
            assert time.monotonic() < deadline, self.bodies
            if page.complete:
                time.sleep(0.02)


def ends(metadata):
    return [e.get("id") for e in metadata]


def check_order(c, ids, to=None):
    """All ways to read the archive agree on this order."""
    assert query(c, to=to).ids == ids
    for k, id_ in enumerate(ids):
        page = query(c, rsm(1, index=k), to=to)
        assert (page.ids, page.index) == ([id_], "%d" % k)
        page = query(c, rsm(2, before=id_), to=to)
        assert page.ids == ids[max(0, k - 2):k] and page.complete == (k <= 2)
        assert k == 0 or page.index == "%d" % max(0, k - 2)
        assert query(c, form(after_id=id_), to=to).ids == ids[k + 1:]
        assert query(c, form(after_id=id_) + rsm(0), to=to).count == len(ids) - k - 1
        assert query(c, form(before_id=id_), to=to).ids == ids[:k]
    assert query(c, rsm(2, before=""), to=to).ids == ids[-2:]
    assert query(c, form(ids=sorted(ids)), to=to).ids == ids
    assert ends(ask(c, to=to, type_="get", tag="metadata")[1][0]) == [ids[0], ids[-1]]


def bind2(connect, server, account):
    """A client, and the ends of its archive."""
    c = connect(server=server)
    c.account = account
    c.start()
    success = c.sasl2("PLAIN", inline="<bind xmlns='%s'/>" % NS.BIND2)
    c.jid = text(success, "authorization-identifier", NS.SASL2)
    c.expect("features", NS.STREAM)
    return c, ends(child(child(success, "bound", NS.BIND2), "metadata", MAM))


def moved_rows(nodes, user):
    return int(nodes.db.sql("SELECT count(*) FROM archive_moved WHERE \"user\" = '%s'" % user,
                            schema=nodes.schema))


def test_the_database_is_away_for_the_node_that_stores_a_message(nodes, connect):
    """Bob logs in on the other node, and pages past the id. Then retraction and removal follow."""
    account = nodes[0].account(name_at(nodes, "b", nodes[0].domain))
    alice, carol = (connect(nodes[0].account(), server=nodes[0], presence="") for _ in range(2))
    store(nodes, alice, account, "first")
    with database_away_for_b(nodes):
        alice.message(account.jid, "late words", id_="late")
        alice.settle(account.jid)
        bob = connect(account, server=nodes[0])
        until_home(nodes[0], account.jid, "a")
        say(carol, bob, "newer words")
        reader = Reader(bob).read_until("newer words")
    reader.read_until("first", "late words")
    assert reader.bodies[-1] == "late words"
    check_order(bob, reader.ids)
    assert reader.ids[-1] == query(alice).ids[-1]
    assert query(bob, form(words="words")).bodies == ["newer words", "late words"]
    assert query(bob, form(with_=alice.bare) + rsm(after=reader.ids[-2])).bodies[-1] == "late words"
    assert query(bob, form(with_=carol.bare) + rsm(after=reader.ids[-2])).bodies in ([], ["newer words"])
    bound = bind2(connect, nodes[0], account)[1]
    ids = query(bob).ids
    assert bound == [ids[0], ids[-1]]

    alice.send("<message to='%s' type='chat' id='r'><retract xmlns='urn:xmpp:message-retract:1' id='late'/>"
               "<body>retracted</body></message>" % bob.jid)
    got(bob, "retracted")
    page = query(bob)
    assert page.ids[:-1] == ids and "late words" not in page.bodies
    assert moved_rows(nodes, account.user) != 0
    assert "archive_moved" in nodes[0].ctl("storage", "export", account.jid).stdout
    nodes[0].ctl("account", "unregister", account.jid)
    assert moved_rows(nodes, account.user) == 0


def test_bind_2_finds_a_waiting_message_that_later_ones_have_passed(nodes, connect):
    """One message is stored while a node is lost, and Bob's client gets a later one."""
    account, alice = nodes[0].account(), connect(nodes[0].account(), server=nodes[0])
    with nodes.lost(nodes[1]):
        alice.message(account.jid, "waiting")
        alice.settle(account.jid)
        bob = connect(account, server=nodes[0])
        last = say(alice, bob, "delivered")
        bob.close()
        bob, (_, end) = bind2(connect, nodes[0], account)
        page = query(bob, rsm(after=last))
        assert (page.bodies, page.ids) == (["waiting"], [end])
        assert query(bob, rsm(after=end)).ids == []
    nodes.meet()
    nodes.agree()
    nodes[0].ctl("mam", "purge", account.jid, "0")
    assert moved_rows(nodes, account.user) == 0


def test_a_node_stalls_with_a_message_that_waits(nodes, connect):
    """The other node stores a later one meanwhile, which is delivered and read."""
    account = nodes[0].account(name_at(nodes, "b", nodes[0].domain))
    alice = connect(nodes[0].account(), server=nodes[0])
    store(nodes, alice, account, "first")
    with database_away_for_b(nodes):
        alice.message(account.jid, "late")
        alice.settle(account.jid)
        with nodes.lost(nodes[1]):
            nodes.proxy.refuse = False         # b needs the database to rejoin
            alice.message(account.jid, "newer")
            alice.settle(account.jid)
            bob = connect(account, server=nodes[0])
            bob.available(wait=False)
            seen = [text(bob.until(lambda e: name(e) == "message"), "body")]
            while seen[-1] != "newer":
                seen.append(text(bob.until(lambda e: name(e) == "message"), "body"))
            seen += [text(e, "body") for e in bob.settle(bob.bare) if name(e) == "message"]
            bob.close()
            reader = Reader(connect(account, server=nodes[0])).read_until("newer")
    nodes.meet()
    until_written(nodes, account)
    reader.read_until("first", "late")
    check_order(reader.client, reader.ids)
    if "late" not in seen:
        reader.client.available(wait=False)
        got(reader.client, "late")
    nodes.agree()


def test_a_node_is_killed_with_rows_that_wait(nodes, connect, sm):
    """For an account and both kinds of room. Messages come from b's journal or from its backup node."""
    domain = nodes[0].domain
    alice, bob = (sm(nodes[0].account(), server=nodes[1]).login(presence="") for _ in range(2))
    alice.enable()
    room = Room("%s@conference.%s" % (name_at(nodes, "b", "conference." + domain), domain))
    alice.nick = "alice"
    room.create(alice, persistentroom=1)
    light = Light(nodes[0], nodes[0].account, connect)
    lights = (light.room(alice) for _ in range(100))
    light = next(r for r in lights if where(nodes[0], r.jid) == "b")

    def say_everywhere(alice, bob, body):
        room.say(alice, body)
        in_room = got(alice, body)
        light.say(alice, body)
        return {room.jid: in_room, light.jid: got(alice, body), None: say(alice, bob, body)}

    say(bob, alice, "hello")
    say_everywhere(alice, bob, "first")
    for to in None, room.jid, light.jid:
        query(alice, to=to)
    with database_away_for_b(nodes):
        say_everywhere(alice, bob, "late 1")
        live = say_everywhere(alice, bob, "late 2")
        alice.h()
        nodes[1].kill()
    alice, bob = (connect(c.account, server=nodes[0], presence="") for c in (alice, bob))
    alice.nick = "alice"
    room.enter(alice)
    say_everywhere(alice, bob, "newer")
    readers = [Reader(c, to).read_until("newer")
               for c, to in ((alice, None), (bob, None), (alice, room.jid), (alice, light.jid))]
    nodes[1].start()
    nodes.meet()
    # Nobody keeps the light room open, so it may return to b, which does not know what was read.
    readers[-1].may_repeat = True
    for reader in readers:
        reader.read_until("late 1", "late 2")
        said = [body for body in reader.bodies if body and body != "hello"]
        assert sorted(said) == ["first", "late 1", "late 2", "newer"]
        assert said.index("late 1") < said.index("late 2")
        assert live[reader.to] in reader.ids
        if not reader.may_repeat:
            check_order(reader.client, reader.ids, reader.to)
        # Another device got "late 2" before the crash, and nothing since.
        device = connect(reader.client.account, server=nodes[0])
        assert query(device, rsm(after=live[reader.to]), to=reader.to).bodies.count("newer") == 1
    nodes.agree()


def until_metric(server, metric, at_least):
    deadline = time.monotonic() + 60
    while sum_of(server, metric) < at_least:
        assert time.monotonic() < deadline, metric
        time.sleep(0.05)


def sum_of(server, metric):
    lines = server.ctl("metrics").stdout.splitlines()
    return sum(float(x.split()[-1]) for x in lines if x.startswith((metric + " ", metric + "{")))


def test_a_replayed_message_waits_although_its_row_was_written(nodes, connect, sm):
    """The lost node archived it as delivered. Its recipient comes only after the failover."""
    alice, bob = (sm(nodes[0].account(), server=nodes[1]).login(presence="") for _ in range(2))
    for c in alice, bob:
        c.enable()
    bob.answers = False
    before = alice.h()
    say(alice, bob, "unacknowledged")
    alice.h(at_least=before + 1)
    until_written(nodes, bob.account)
    until_metric(nodes[0], "meerkat_cluster_copies", 1)
    stored = sum_of(nodes[0], "meerkat_offline_stored_total")
    nodes[1].kill()
    try:
        until_metric(nodes[0], "meerkat_offline_stored_total", stored + 1)
        got(connect(bob.account, server=nodes[0], presence=""), "unacknowledged")
    finally:
        nodes[1].start()
        nodes.meet()
        nodes.agree()
