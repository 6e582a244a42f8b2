"""Messages keep their order if a client of a lost node logs in again at the moment of the takeover."""

import contextlib
import time

import pytest

from mk import database, text
from mk.nodes import Nodes, where
from mk.split import Machines

pytestmark = pytest.mark.simulated(only=True)


@pytest.fixture
def site(sm):
    with contextlib.ExitStack() as stack:
        machines = stack.enter_context(contextlib.closing(Machines(3)))
        nodes = stack.enter_context(contextlib.closing(Nodes(3, db=database.shared("pgsql"), detector=True)))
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


def until_taken_over(node, account):
    while where(node, account.jid) == "c":
        time.sleep(0.005)


def test_the_recipient_was_on_the_lost_node(site):
    """The first messages come from the replay of its journal, and the next from the sender's node."""
    nodes, _, login = site
    alice, bob = login(0), login(2)
    write(alice, bob.bare, range(5))
    time.sleep(1)
    nodes[2].kill()
    write(alice, bob.bare, range(5, 10))
    until_taken_over(nodes[1], bob.account)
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
    until_taken_over(nodes[1], alice.account)
    write(login(1, alice.account), bob.bare, range(5, 10))
    assert read(bob, 10) == list(range(10))
