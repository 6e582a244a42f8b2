"""Restarts and lost nodes, mostly while the database is down: each message comes once, and in order."""

import contextlib
import threading
import time

import pytest

from mk import NS, child, database, text
from mk.light import Light
from mk.nodes import Nodes, where

pytestmark = pytest.mark.simulated(only=True)


class Site:
    """count 1: a single server."""

    def __init__(self, count, sm):
        self.sm, self.nodes = sm, Nodes(count, db=database.shared("pgsql"), detector=True)
        self.proxy = database.Proxy(self.nodes.db)
        for s in self.nodes.servers:
            s.config["storage"]["backends"]["pgsql"].update(
                self.nodes.db.settings_for(self.nodes.schema, host=self.proxy.host))
        if count == 1:
            del self.nodes[0].config["cluster"]
            self.nodes[0].start()
        else:
            self.nodes.start().agree()

    def close(self):
        self.proxy.refuse = False
        self.nodes.close()
        self.proxy.close()

    def user(self, k):
        """A client whose home is that node. Its password is in the cache of each node."""
        c = self.login(k, self.nodes[0].account())
        for s in self.nodes.servers:
            self.sm(c.account, server=s).authenticate().kill()
        return c, c.account

    def login(self, k, account):
        c = self.sm(account, server=self.nodes[k]).login()
        c.enable()
        c.send("<presence/>")
        return c

    @contextlib.contextmanager
    def outage(self):
        time.sleep(1)
        self.proxy.refuse = True
        self.proxy.cut()
        yield
        self.proxy.refuse = False


@pytest.fixture
def make_site(sm):
    with contextlib.ExitStack() as stack:
        yield lambda count: stack.enter_context(contextlib.closing(Site(count, sm)))


def write(c, to, numbers):
    before = c.h()
    for k in numbers:
        c.message(to.jid, str(k))
    c.h(at_least=before + len(numbers))


def read(c, count):
    return [int(text(c.until(lambda e: text(e, "body")), "body")) for _ in range(count)]


def rest_of(c):
    """What comes until all replays have ended."""
    time.sleep(15)
    c.message(c.jid, "-1", more="<no-store xmlns='urn:xmpp:hints'/>")
    return list(iter(lambda: read(c, 1)[0], -1))


def archive_of(c, page=""):
    c.send("<iq type='set' id='archive'><query xmlns='urn:xmpp:mam:2'>%s</query></iq>" % page)
    got = []
    while (e := c.recv()).get("id") != "archive":
        got += [int(body.text) for body in e.iterfind(".//{%s}body" % NS.CLIENT)]
    return sorted(got)


@pytest.mark.parametrize("cause", ["outage", "second device"])
@pytest.mark.parametrize("end", ["stop", "kill"])
@pytest.mark.parametrize("count", [1, 3])
def test_only_what_no_client_has_acknowledged_comes_again(make_site, count, end, cause):
    site = make_site(count)
    (sender, ann), (phone, bob) = site.user(0), site.user(-1)
    if cause == "second device":
        site.login(-1, bob).h()
        time.sleep(1)
    with site.outage() if cause == "outage" else contextlib.nullcontext():
        write(sender, bob, range(5))
        assert read(phone, 5) == list(range(5))
        phone.ack()
        write(sender, bob, [5])
        if end == "kill":
            time.sleep(2)
        getattr(site.nodes[-1], end)()
        time.sleep(5)
    site.nodes[-1].start()
    time.sleep(8)
    phone = site.login(-1, bob)
    assert rest_of(phone) == [5]
    assert archive_of(phone) == archive_of(site.login(0, ann)) == list(range(6))


@pytest.mark.parametrize("pause", [0, 5])
@pytest.mark.parametrize("node", [0, 1])
def test_the_user_of_a_lost_node_gets_her_messages_in_order_during_the_outage(make_site, node, pause):
    site = make_site(3)
    (sender, _), (_, bob) = site.user(0), site.user(2)
    with site.outage():
        write(sender, bob, range(5))
        time.sleep(1)
        site.nodes[2].kill()
        write(sender, bob, range(5, 10))
        while where(site.nodes[node], bob.jid) == "c":
            time.sleep(0.02)
        write(sender, bob, range(10, 15))
        time.sleep(pause)
        phone = site.login(node, bob)
        for k in range(15, 30):
            write(sender, bob, [k])
            time.sleep(0.2)
        assert read(phone, 30) == list(range(30))
        phone.ack()
    assert rest_of(phone) == []
    assert archive_of(phone) == archive_of(sender) == list(range(30))


@pytest.mark.parametrize("crashes", [False, True])
def test_messages_are_stored_if_she_does_not_return_during_the_outage(make_site, crashes):
    site = make_site(3)
    (sender, _), (_, bob) = site.user(0), site.user(2)
    with site.outage():
        write(sender, bob, range(5))
        site.nodes[2].kill()
        time.sleep(6)
        write(sender, bob, range(5, 10))
        time.sleep(3)
        for s in site.nodes.servers[:2] * crashes:
            s.kill()
    if crashes:
        site.nodes.start()
    time.sleep(15)
    assert rest_of(site.login(1, bob)) == list(range(10))


@pytest.mark.parametrize("pause", [0, pytest.param(0.5, marks=pytest.mark.heavy), 2])
def test_she_logs_in_at_her_node_as_soon_as_it_has_returned(make_site, pause):
    """That node is her default owner again, while another one is still storing her messages."""
    site = make_site(3)
    a, _, c = site.nodes
    (sender, _), (author, _) = site.user(0), site.user(1)
    bob = next(x for x in iter(a.account, None) if where(a, x.jid) == "c")
    phone = site.login(2, bob)
    rooms = (Light(a, a.account, None).room(author, phone) for _ in range(99))
    room = next(room for room in rooms if where(a, room.jid) == "c")
    sent, is_over = [], threading.Event()

    def talk():
        while not is_over.wait(0.1):
            sender.message(bob.jid, str(len(sent)))
            room.say(author, str(1000 + len(sent)))
            sent.append(len(sent))
    talking = threading.Thread(target=talk, daemon=True)
    with site.outage():
        talking.start()
        time.sleep(1)
        c.kill()
        time.sleep(9)
    time.sleep(pause)
    c.start()
    phone = site.login(2, bob)
    time.sleep(4)
    is_over.set()
    talking.join()
    got = rest_of(phone)
    assert [k for k in got if k < 1000] == sent
    # A room that can't be loaded refuses messages.
    in_room = [k for k in got if k >= 1000]
    assert in_room == sorted(set(in_room)) and in_room[-1] == 1000 + sent[-1]


def test_paging_from_a_message_that_came_live_during_the_outage_skips_nothing(make_site):
    """Her archive's preferences can't be read, so its row is written only after those of newer messages."""
    site = make_site(3)
    (sender, _), (phone, bob) = site.user(0), site.user(0)
    time.sleep(1)
    site.nodes[0].ctl("plugin", "reload", "mam")
    with site.outage():
        write(sender, bob, [0])
        first = child(phone.until(lambda e: text(e, "body")), "stanza-id", NS.SID).get("id")
    for k in range(1, 30):
        write(sender, bob, [k])
        time.sleep(0.1)
    time.sleep(15)
    after = "<set xmlns='http://jabber.org/protocol/rsm'><max>50</max><after>%s</after></set>" % first
    assert archive_of(site.login(0, bob), after) == list(range(1, 30))


@pytest.mark.parametrize("has_database", [True, False])
def test_a_rooms_archive_is_read_only_after_the_replay_of_its_last_messages(make_site, has_database):
    """A client that has read to the end goes on from live messages, so it would never get those."""
    site = make_site(3)
    a, _, c = site.nodes
    (sender, _), (reader, _) = site.user(0), site.user(0)
    light = Light(a, a.account, None)
    rooms = (light.room(sender, reader) for _ in range(99))
    room = next(room for room in rooms if where(a, room.jid) == "c")
    time.sleep(1)
    with contextlib.nullcontext() if has_database else site.outage():
        sender.message(room.jid, "1", type_="groupchat")
        assert read(reader, 1) == [1]
        time.sleep(0.1)
        c.kill()
        while where(a, room.jid) == "c":
            time.sleep(0.005)
        time.sleep(0 if has_database else 2)
    while True:
        reader.send("<iq type='set' id='archive' to='%s'><query xmlns='urn:xmpp:mam:2'/></iq>" % room.jid)
        got = []
        while (e := reader.recv()).get("id") != "archive":
            got += [b.text for b in e.iterfind("{urn:xmpp:mam:2}result//{%s}body" % NS.CLIENT) if b.text]
        if e.get("type") == "result":
            break
        time.sleep(0.01)
    assert got == ["1"]


@pytest.mark.parametrize("hint", ["", "<no-permanent-store xmlns='urn:xmpp:hints'/>"])
def test_a_message_to_a_mistyped_name_returns_after_the_outage(make_site, hint):
    site = make_site(3)
    sender, _ = site.user(0)
    nobody = "nobody@" + site.nodes[0].domain
    sender.message(nobody, "before")
    sender.until(lambda e: e.get("type") == "error")
    with site.outage():
        sent = sender.message(nobody, "during", more=hint)
        time.sleep(10)
    error = sender.until(lambda e: e.get("id") == sent)
    assert child(child(error, "error"), "service-unavailable") is not None
