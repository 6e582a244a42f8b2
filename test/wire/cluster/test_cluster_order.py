"""Messages keep their order (RFC 6120 10.1) when the way to their recipient changes. In each test, the first
one is stuck on a node that is not the recipient's home, and the second one could go straight there."""

import os

import pytest

from mk.nodes import until_home, where
import support.cluster_order
from support.cluster_chat import body
from support.cluster_plugins import ask, nodes_with_plugin, tell

# Fixtures that other files use too.
sender = support.cluster_order.sender
stall = support.cluster_order.stall


@pytest.fixture(scope="module")
def nodes():
    yield from nodes_with_plugin(workers=1)


def home_of(nodes, user):
    return where(nodes[0], "%s@%s" % (user, nodes[0].domain))


def registered_at(nodes, node, count=1):
    """Names of accounts that are at home there while nobody is logged in."""
    nodes.agree()                      # a node may have rejoined just now
    names = ("order%s" % os.urandom(4).hex() for _ in range(1000))
    found = (x for x in names if home_of(nodes, x) == node)
    return [next(found) for _ in range(count)]


def until_at(nodes, user, node):
    for s in nodes.servers:
        until_home(s, user.jid, node)


def say(sender, user, text):
    sender.message(user.jid, text)
    sender.ping()


@pytest.mark.parametrize("home", ["a", "c"])
def test_the_recipient_logs_in(nodes, sender, stall, connect, home):
    user = nodes[0].account(*registered_at(nodes, "b"))
    go_on = stall(nodes[1])
    say(sender, user, "1")
    c = connect(user, server=nodes["abc".index(home)], presence="")
    until_at(nodes, user, home)
    say(sender, user, "2")
    ask(sender, "say", to=home)
    go_on()
    assert [body(c), body(c)] == ["1", "2"]


def test_the_recipients_node_is_back(nodes, sender, stall, connect):
    user = nodes[0].account(*registered_at(nodes, "b"))
    connect(user, server=nodes[2], presence="")
    until_at(nodes, user, "c")
    go_on = stall(nodes[1])
    with nodes.lost(nodes[2]):
        say(sender, user, "1")
    c = connect(user, server=nodes[2], presence="")
    until_at(nodes, user, "c")
    say(sender, user, "2")
    ask(sender, "say", to="c")
    go_on()
    assert [body(c), body(c)] == ["1", "2"]


def test_the_first_one_was_passed_on(nodes, sender, stall, connect):
    """b has taken it, and given it to c, where it is stuck."""
    names = registered_at(nodes, "c", 30)
    b_goes_on = stall(nodes[1])
    with nodes.lost(nodes[2]):
        user = nodes[0].account(next(x for x in names if home_of(nodes, x) == "b"))
        say(sender, user, "1")
    nodes.meet()
    until_at(nodes, user, "c")
    c_goes_on = stall(nodes[2])
    b_goes_on()
    ask(sender, "say", to="b")
    c = connect(user, server=nodes[0], presence="")
    say(sender, user, "2")
    c_goes_on()
    assert [body(c), body(c)] == ["1", "2"]


def test_a_node_that_stays_stuck_holds_nothing_up_for_ever(nodes, sender, stall, connect):
    """After 15 s the second one goes on, and is counted. The first one still comes."""
    user = nodes[0].account(*registered_at(nodes, "b"))
    go_on = stall(nodes[1])
    say(sender, user, "1")
    c = connect(user, server=nodes[2], presence="")
    until_at(nodes, user, "c")
    say(sender, user, "2")
    assert body(c, timeout=60) == "2"
    assert "meerkat_cluster_unordered_total 1\n" in nodes[0].ctl("metrics").stdout
    go_on()
    assert body(c) == "1"


def test_what_an_account_sends_to_itself_goes_to_its_home(nodes, sender, connect):
    user = nodes[0].account()
    c = connect(user, server=nodes[1], presence="")
    until_at(nodes, user, "b")
    tell(sender, "itself", "1", about=user.jid)
    say(sender, user, "2")
    assert [body(c), body(c)] == ["1", "2"]
