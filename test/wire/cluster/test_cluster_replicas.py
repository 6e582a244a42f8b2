"""Replicas on a backup node: acknowledged messages survive the loss of a node with its disk, and with
cluster.session_copies a session is resumed after its node has crashed (XEP-0198 5)."""

import contextlib
import shutil
import threading
import time

import pytest

from mk import NS, StreamClosed, child, database, name, text
from mk.light import Light
from mk.muc import Room, bodies
from mk.nodes import Nodes, where
from mk.process import freeze, thaw
from mk.sm import failed
from support.cluster_replicas import is_chat, resume, take


@pytest.fixture(scope="module")
def nodes():
    """Each reaches the database through one of nodes.proxies."""
    n = Nodes(3, {"cluster": {"session_copies": True},
                  "host_types": {"people": {"plugins": {"mam": {}, "muc": {"message_rate": 0}}}}})
    n.proxies = [database.Proxy(n.db) for _ in n]
    for s, proxy in zip(n, n.proxies):
        s.config["storage"]["backends"][database.KIND].update(n.db.settings_for(n.schema, host=proxy.host))
    n.start().agree()
    yield n
    n.close()
    for proxy in n.proxies:
        proxy.close()


@pytest.fixture
def third(nodes):
    """The node that a test may kill."""
    if not nodes[2].alive():
        nodes[2].start()
        nodes.meet()
        nodes.agree()
    return nodes[2]


@pytest.fixture
def phone(nodes, sm):
    """phone(k): a client of that node whose session can be resumed."""
    def make(k, account=None):
        c = sm(account or nodes[0].account(), server=nodes[k]).login(presence="")
        c.enable()
        return c
    return make


def metric(server, what):
    [value] = [line.split()[1] for line in server.ctl("metrics").stdout.splitlines()
               if line.startswith("meerkat_cluster_%s " % what)]
    return float(value)


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def until_copies(nodes, wanted):
    """Until the first two nodes have replicas of so many accounts."""
    until(lambda: wanted == sum(metric(s, "session_copies") for s in nodes[:2]))


def stanza_id(message):
    return child(message, "stanza-id", "urn:xmpp:sid:0").get("id")


def archive(c, room=None):
    """[(id, text)] of the client's own archive, or of a room's."""
    c.send("<iq type='set' id='archive' to='%s'><query xmlns='urn:xmpp:mam:2'/></iq>" % (
        room or c.account.jid))
    rows = []
    while (el := c.recv()).get("id") != "archive":
        if (result := child(el, "result", "urn:xmpp:mam:2")) is not None:
            rows.append((result.get("id"), result.findtext(".//{%s}body" % NS.CLIENT)))
    return rows


@contextlib.contextmanager
def database_away(nodes):
    """For the third node."""
    nodes.proxies[2].refuse = True
    nodes.proxies[2].cut()
    try:
        yield
    finally:
        nodes.proxies[2].refuse = False
    # The node tries the database again only after a pause, in which the next test could not log in.
    until(lambda: not nodes[2].alive() or nodes[2].request("account list", domain=nodes[2].domain)["ok"])


def test_a_session_of_a_stalled_node_is_resumed(nodes, third, phone, sm, connect):
    """Nobody sees the client leave, and it gets what its replica got meanwhile."""
    c, friend = phone(2), connect(nodes[0].account(), server=nodes[0], presence="")
    c.send("<presence to='%s'/>" % friend.jid)
    c.h(at_least=1)
    friend.until(lambda e: name(e) == "presence" and e.get("from") == str(c.jid))
    until_copies(nodes, 1)
    with nodes.lost(third):
        friend.message(c.jid, "meanwhile")
        friend.settle(c.account.jid)
    c.expect_closed()
    c = resume(sm, c, third, 1)
    assert take(c, "meanwhile") == ["meanwhile"]
    c.message(friend.jid, "still here")
    assert is_chat(friend.recv())
    c.close()
    until_copies(nodes, 0)


def test_a_session_goes_on_as_it_was(nodes, third, phone, sm, connect):
    """Counts, presence, carbons and its room are kept. What it had not acknowledged comes once, also after
    its old node is back. A session that had ended stays so."""
    friend = connect(nodes[0].account(), server=nodes[0], presence="")
    c, gone = phone(2), phone(2)
    gone.close()
    c.nick, friend.nick = "c", "friend"
    room = Room("cave@conference." + third.domain)
    room.create(friend)
    room.enter(c)
    room.settled(friend, c)
    assert c.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>").get("type") == "result"
    c.send("<presence to='%s'/>" % friend.jid)
    friend.until(lambda e: name(e) == "presence" and e.get("from") == str(c.jid))
    c.answers = False
    for body in ("seen", "unseen"):
        friend.message(c.jid, body)
    take(c, "unseen")
    c.handled -= 1
    h = c.h(at_least=7)                # two presences, four requests to the room, and one for carbons

    third.kill()
    friend.message(c.account.jid, "meanwhile")
    back = resume(sm, c, nodes[1], h)
    assert take(back, "meanwhile") == ["unseen", "meanwhile"]
    failed(sm(gone.account, server=nodes[1]).authenticate().resume_of(gone), "item-not-found")
    third.start()
    nodes.meet()
    nodes.agree()
    room.say(friend, "in the room")
    assert take(back, "in the room") == ["in the room"]
    assert bodies([friend.recv()]) == ["in the room"]
    connect(c.account, server=nodes[0]).message(friend.jid, "from the desk")
    assert is_chat(friend.recv())
    back.until(lambda e: e.find("{urn:xmpp:carbons:2}sent") is not None)
    back.close()
    friend.until(lambda e: (e.get("from"), e.get("type")) == (str(c.jid), "unavailable"))
    until_copies(nodes, 0)


def test_a_message_that_is_sent_again_keeps_its_id(nodes, third, phone, sm, connect):
    """The database is away for the node, so the room can't answer, and no later stanza counts as handled."""
    c, friend = phone(2), connect(nodes[0].account(), server=nodes[0], presence="")
    c.message(friend.jid, "first")
    take(friend, "first")
    h = c.h(at_least=1)
    room = next(r for r in ("hall%d@conference.%s" % (k, third.domain) for k in range(100))
                if where(third, r) == third.name)
    with database_away(nodes):
        c.message(room, "hello?", type_="groupchat")
        c.message(friend.jid, "twice", id_="again")
        first = friend.until(is_chat)
        third.kill()
    back = sm(c.account, server=nodes[1]).authenticate()
    # On a very slow machine the room has given up before the kill, and both messages count.
    if int(back.resume_of(c).get("h")) < h + 2:
        back.message(friend.jid, "twice", id_="again")
    back.message(friend.jid, "last")
    got = [first]
    while text(got[-1], "body") != "last":
        got.append(friend.until(is_chat))
    assert {stanza_id(m) for m in got if text(m, "body") == "twice"} == {stanza_id(first)}
    for client in (friend, back):
        assert [body for _, body in archive(client)].count("twice") == 1
    back.close()
    until_copies(nodes, 0)


def test_acknowledged_rows_survive_a_lost_disk(nodes, third, sm, connect):
    """The rows wait for the database, and the first backup node has lost its replicas in an upgrade."""
    alice = sm(nodes[0].account(), server=third).login(presence="")
    alice.enable(resume=False)
    bob, carol = (connect(nodes[0].account(), server=s, presence="") for s in (third, nodes[1]))
    for c in (bob, carol):
        alice.message(c.jid, "hello")
        take(c, "hello")
        assert len(archive(c)) == 1
    until(lambda: metric(nodes[0], "copies") == 0)
    with database_away(nodes):
        for c in (bob, carol):
            alice.message(c.jid, "precious")
        ids = [stanza_id(c.until(is_chat)) for c in (bob, carol)]
        alice.h(at_least=4)
        assert metric(nodes[0], "copies") == 2
        nodes[0].ctl("upgrade")
        until(lambda: metric(nodes[0], "copies") == 2)
        third.kill()
    shutil.rmtree(third.path("data", "journal"))
    alice, bob = (connect(c.account, server=nodes[1]) for c in (alice, bob))
    until(lambda: [body for _, body in archive(alice)].count("precious") == 2)
    until(lambda: len(archive(bob)) == 2)
    assert [archive(c)[1:] for c in (bob, carol)] == [[(id_, "precious")] for id_ in ids]


def test_an_upgraded_node_replicates_its_journal_again(nodes, third, phone):
    """The backup node discards the replicas of the old process."""
    c = phone(2)
    c.answers = False
    until(lambda: metric(nodes[0], "copies") == 0)
    c.message(c.jid, "not acknowledged")
    take(c, "not acknowledged")
    until(lambda: metric(nodes[0], "copies") == 1)
    third.ctl("upgrade")
    until(lambda: metric(third, "unreplicated_items") == metric(third, "replication_lag_seconds") == 0)
    until(lambda: metric(nodes[0], "copies") == 1)
    c.ack()
    until(lambda: metric(nodes[0], "copies") == 0)
    c.close()
    until_copies(nodes, 0)


def test_the_rows_of_a_room_wait_for_the_database(nodes, third, sm, connect):
    """The node is killed with rows that wait, and so is the database of the node that replays them."""
    owner = sm(nodes[0].account(), server=third).login(presence="")
    rooms = (Light(nodes[0], nodes[0].account, connect).room(owner) for _ in range(100))
    room = next(r for r in rooms if where(third, r.jid) == third.name)
    owner.enable(resume=False)
    room.say(owner, "hello")
    take(owner, "hello")
    h = owner.h(at_least=1)
    with database_away(nodes):
        room.say(owner, "precious")
        take(owner, "precious")
        owner.h(at_least=h + 1)
        for proxy in nodes.proxies[:2]:
            proxy.refuse = True
            proxy.cut()
        try:
            third.kill()
            until(lambda: any("messages wait until their tombstones" in s.log() for s in nodes[:2]))
        finally:
            for proxy in nodes.proxies[:2]:
                proxy.refuse = False
    until(lambda: all(s.ctl("account", "check", owner.account.jid, check=False).returncode == 0
                      for s in nodes[:2]))
    back = connect(owner.account, server=nodes[0])
    until(lambda: "precious" in [body for _, body in archive(back, room.jid)])


def test_a_client_that_is_ahead_of_its_replica_can_log_in(nodes, third, phone, sm):
    """As after a split. A stream error would make the client try to resume for ever."""
    c = phone(2)
    until_copies(nodes, 1)
    third.kill()
    failed(sm(c.account, server=nodes[1]).authenticate().resume_of(c, h=c.handled + 50), "item-not-found")
    until_copies(nodes, 0)


def test_an_upgrade_writes_withheld_output_once(nodes, third, phone, connect):
    """Large replicas are made with pauses, so output waits when the upgrade begins."""
    c, friend = phone(2), connect(nodes[0].account(), server=nodes[0])
    c.answers = False
    is_over, sent = threading.Event(), []

    def write():
        while not is_over.wait(0.02) and len(sent) < 400:
            sent.append("%d %s" % (len(sent), "x" * (20000 if len(sent) < 2 else 1)))
            friend.message(c.jid, sent[-1])

    writer = threading.Thread(target=write)
    writer.start()
    try:
        got = [text(c.until(is_chat), "body") for _ in range(3)]
        third.ctl("upgrade")
    finally:
        is_over.set()
        writer.join()
    friend.message(c.jid, "end")
    assert got + take(c, "end") == [*sent, "end"]
    c.ack()
    c.close()
    until_copies(nodes, 0)


@pytest.mark.heavy
def test_a_block_that_can_not_be_stored_stops_no_messages(nodes, third, connect):
    c, friend = (connect(nodes[0].account(), server=s, presence="") for s in (third, nodes[0]))
    friend.message(c.jid, "before")
    take(c, "before")
    with database_away(nodes):
        answer = c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='spam@example.org'/></block>")
        assert answer.get("type") == "error"
        friend.message(c.jid, "after")
        assert take(c, "after") == ["after"]


@pytest.mark.heavy
def test_a_stalled_backup_node_does_not_stop_acknowledgements(nodes, third, phone):
    """The metrics show the lag meanwhile, and that all is replicated afterwards."""
    c = phone(2)
    for s in nodes[:2]:
        freeze(s.pid)
    try:
        c.message(c.jid, "to myself")
        assert c.h(at_least=1) == 1
        assert metric(third, "replication_lag_seconds") > 1
    finally:
        for s in nodes[:2]:
            thaw(s.pid)
    until(lambda: metric(third, "replication_lag_seconds") == metric(third, "unreplicated_items") == 0)
    c.close()
    until_copies(nodes, 0)


def test_a_ledger_of_a_crash(nodes, third, phone, sm, connect):
    """Somebody writes without a pause: each client gets everything, once and in order. Before, the backup
    nodes were upgraded, and got the replicas again."""
    people = [phone(2) for _ in range(8)]
    for s in nodes[:2]:
        s.ctl("upgrade")
    until_copies(nodes, len(people))
    # Only a sender with stream management is promised anything about a message in flight.
    speaker = sm(nodes[0].account(), server=nodes[0]).login()
    speaker.enable(resume=False)
    killing = threading.Thread(target=third.kill)
    got = {c: [] for c in people}
    for count in range(200):
        for c in people:
            speaker.message(c.jid, str(count))
        if count == 50:
            for c in people:
                got[c] += take(c, "40")
            killing.start()
        time.sleep(0.001)
    killing.join()
    for k, c in enumerate(people):
        c.answers = False
        with pytest.raises((StreamClosed, OSError)):
            while True:
                got[c].append(text(c.until(is_chat), "body"))
        back = resume(sm, c, nodes[k % 2], 0)
        speaker.message(c.jid, "end")
        assert got[c] + take(back, "end") == [*map(str, range(200)), "end"]
        back.close()
    until_copies(nodes, 0)
