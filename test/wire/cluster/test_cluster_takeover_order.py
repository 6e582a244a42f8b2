"""Messages keep their order at the moment when a lost node is taken over."""

import contextlib
import time

import pytest

from mk import database, text
from mk.nodes import Nodes, where
from mk.process import freeze, thaw
from mk.split import Machines
from support.mam import query

pytestmark = pytest.mark.simulated(only=True)


@pytest.fixture
def site(sm):
    with contextlib.ExitStack() as stack:
        machines = stack.enter_context(contextlib.closing(Machines(3)))
        nodes = Nodes(3, {"storage": {"append_wait": "0"}}, database.shared("pgsql"), detector=True)
        stack.callback(nodes.close)
        nodes.way_to_database = stack.enter_context(contextlib.closing(database.Proxy(nodes.db)))
        nodes[2].config["storage"]["backends"]["pgsql"].update(
            nodes.db.settings_for(nodes.schema, host=nodes.way_to_database.host))
        machines.start(nodes)
        nodes.agree()

        def login(k, account=None):
            with machines.inside(k):
                c = sm(account or nodes[0].account(), server=nodes[k]).login()
            c.enable()
            c.send("<presence/>")
            return c
        yield nodes, machines, login


def write(c, to, numbers):
    before = c.h()
    for k in numbers:
        c.message(to, str(k))
    c.h(at_least=before + len(numbers))


def read(c, count):
    return [int(text(c.until(lambda e: text(e, "body")), "body")) for _ in range(count)]


def until_taken_over(node, jid):
    while where(node, jid) == "c":
        time.sleep(0.005)


def test_the_recipient_was_on_the_lost_node(site):
    """The first messages come from the replay of its journal, and the next from the sender's node."""
    nodes, _, login = site
    alice, bob = login(0), login(2)
    write(alice, bob.bare, range(5))
    time.sleep(1)
    nodes[2].kill()
    write(alice, bob.bare, range(5, 10))
    until_taken_over(nodes[1], bob.bare)
    bob = login(1, bob.account)
    write(alice, bob.bare, range(10, 15))
    assert read(bob, 15) == list(range(15))


def test_the_sender_was_on_the_lost_node(site):
    """Its backup node has the first messages, but the recipient's node has not got them."""
    nodes, machines, login = site
    alice, bob = login(2), login(1)
    time.sleep(1)
    machines.way(2, 1, False)
    write(alice, bob.bare, range(5))
    nodes[2].kill()
    until_taken_over(nodes[1], alice.bare)
    write(login(1, alice.account), bob.bare, range(5, 10))
    assert read(bob, 10) == list(range(10))


def stop_writing(nodes):
    """From now on, only the journal of node c has its rows."""
    time.sleep(1)
    nodes.way_to_database.alter = lambda data, sends: b""


def replay_late(nodes, jid):
    """Node b reroutes its stanzas for the lost node before node a replays that one's journal."""
    until_taken_over(nodes[1], jid)
    freeze(nodes[0].pid)
    time.sleep(0.4)
    thaw(nodes[0].pid)
    time.sleep(2)
    assert "replaying the journal" in nodes[0].log()


def test_the_archives_of_the_lost_nodes_groups(site):
    nodes, _, login = site
    alice = login(1)
    names = ("room%d@muclight.%s" % (n, nodes[0].domain) for n in range(100))
    rooms = [room for room in names if where(nodes[0], room) == "c"][:6]
    for room in rooms:
        nodes[0].ctl("muc-light", "create", room, alice.bare)

    def say(body):
        for room in rooms:
            alice.message(room, body, type_="groupchat")

    say("0")
    read(alice, len(rooms))
    stop_writing(nodes)
    say("1")
    read(alice, len(rooms))
    time.sleep(0.3)
    nodes[2].kill()
    say("2")
    replay_late(nodes, rooms[0])
    assert [list(filter(None, query(alice, to=room).bodies)) for room in rooms] == [list("012")] * len(rooms)


def test_the_archives_of_the_lost_nodes_accounts(site):
    """An answer also stays behind its question."""
    nodes, _, login = site
    alice, others = login(1), [login(2) for _ in range(6)]

    def ask_and_answer(question, answer):
        for c in others:
            alice.message(c.bare, question)
            read(c, 1)
            write(c, alice.bare, [answer])
            read(alice, 1)

    ask_and_answer("0", 1)
    stop_writing(nodes)
    ask_and_answer("2", 3)
    time.sleep(0.3)
    nodes[2].kill()
    for c in others:
        alice.message(c.bare, "4")
    replay_late(nodes, others[0].bare)
    assert [query(login(1, c.account)).bodies for c in others] == [list("01234")] * len(others)
