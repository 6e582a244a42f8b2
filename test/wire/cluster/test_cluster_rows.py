"""Rows wait for the database on the node that made them. Whoever erases or exports them may be on another."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import mk
from mk import child, database, inbox, name
from mk.nodes import Nodes, where

pytestmark = mk.without("events", why="an event's row is written at once, ahead of the rows that wait")


@pytest.fixture(scope="module")
def nodes():
    """The second one reaches the database through nodes.proxy."""
    n = Nodes(2, {"storage": {"append_wait": "1s"},
                  "host_types": {"people": {"plugins": {"mam": {}, "inbox": {}, "last": {}}}}})
    n.proxy = database.Proxy(n.db)
    n[1].config["storage"]["backends"][database.KIND].update(n.db.settings_for(n.schema, host=n.proxy.host))
    n.start().agree()
    yield n
    n.close()
    n.proxy.close()


def say(sender, recipient, words):
    sender.message(recipient.jid, words)
    return recipient.until(lambda e: name(e) == "message")


def user_at(server, domain, prefix="away"):
    """A name whose messages that node stores while it is away."""
    return next(u for u in ("%s%d" % (prefix, k) for k in range(100))
                if where(server, u + "@" + domain) == server.name)


def archive_is_empty(c):
    answer = c.iq("get", "<metadata xmlns='urn:xmpp:mam:2'/>")
    return len(child(answer, "metadata", "urn:xmpp:mam:2")) == 0


def test_an_account_that_is_removed_leaves_no_message(nodes, connect):
    account = nodes[0].account()
    alice, bob = connect(account, server=nodes[1]), connect(nodes[0].account(), server=nodes[1])
    say(alice, bob, "a secret")
    nodes[0].ctl("account", "unregister", account.jid)
    nodes[0].ctl("account", "register", account.jid, account.password)
    assert not archive_is_empty(bob)
    assert archive_is_empty(connect(account, server=nodes[1]))


def test_a_domain_that_is_removed_leaves_no_message(nodes, connect):
    domain = "short.meerkat.test"
    nodes[0].ctl("domain", "add", domain, "people")
    away = nodes[0].account(user_at(nodes[1], domain), domain)
    bob = connect(nodes[0].account(), server=nodes[1])
    bob.message(away.jid, "a secret")
    bob.settle(away.jid)
    nodes[0].ctl("domain", "remove", domain)
    nodes[0].ctl("domain", "add", domain, "people")
    assert "a secret" not in nodes[1].ctl("storage", "export", away.jid).stdout


def test_an_export_has_the_last_message(nodes, connect, tmp_path):
    alice, bob = (connect(nodes[0].account(), server=nodes[1]) for _ in range(2))
    say(alice, bob, "just now")
    assert "just now" in nodes[0].ctl("storage", "export", alice.bare).stdout
    say(alice, bob, "and now")
    nodes[0].ctl("account", "export", tmp_path / "alice.xml", alice.bare)
    assert "and now" in (tmp_path / "alice.xml").read_text()


def test_no_node_stores_for_an_account_that_is_removed(nodes, connect):
    """Plugins of the other node have just looked the account up, and remember it."""
    away = nodes[0].account(user_at(nodes[1], nodes[0].domain))
    bob = connect(nodes[0].account(), server=nodes[1])
    bob.message(away.jid, "before")
    bob.settle(away.jid)
    nodes[0].ctl("account", "unregister", away.jid)
    bob.message(away.jid, "after")
    bob.settle(away.jid)
    assert nodes[1].ctl("storage", "export", away.jid).stdout == "nothing is stored\n"


def test_a_backup_has_the_last_message(nodes, connect, make_server, tmp_path):
    alice, bob = (connect(nodes[0].account(), server=nodes[1]) for _ in range(2))
    say(alice, bob, "just now")
    nodes[0].ctl("backup", tmp_path / "backup")
    other = make_server({"host_types": nodes[0].config["host_types"]})
    other.ctl("restore", tmp_path / "backup", "--force")
    assert "just now" in other.ctl("storage", "export", alice.bare).stdout


def test_a_write_that_is_repeated_after_another_node_has_merged_it_counts_once(nodes, connect):
    """The database commits the inbox's row, but its answer does not reach the second node."""
    away = nodes[0].account(user_at(nodes[1], nodes[0].domain, "unread"))
    bob = connect(nodes[0].account(), server=nodes[1])

    def lose_answer(data):
        nodes.proxy.refuse |= b"counted once" in data
        return "cut after" if b"counted once" in data else None

    bob.message(away.jid, "hello")
    bob.settle(away.jid)
    nodes[0].ctl("storage", "export", away.jid)
    nodes.proxy.when_sent = lose_answer
    try:
        bob.message(away.jid, "counted once")
        inbox.until(lambda: nodes.proxy.refuse)
        alice = connect(away, server=nodes[0])
        assert inbox.one(alice).unread == 2
    finally:
        nodes.proxy.when_sent, nodes.proxy.refuse = lambda data: None, False
    inbox.until(lambda: nodes[0].ctl("storage", "export", away.jid, check=False).returncode == 0)
    assert inbox.one(alice).unread == 2


def test_a_node_that_can_not_write_its_rows_is_not_passed_over(nodes, connect, tmp_path):
    """Accounts are still exported, as that may be their way out of a database that takes nothing."""
    alice, bob = (connect(nodes[0].account(), server=nodes[1]) for _ in range(2))
    say(bob, alice, "hello")           # antispam asks the database about strangers
    say(alice, bob, "written")
    assert "written" in nodes[0].ctl("storage", "export", alice.bare).stdout
    nodes.proxy.refuse = True
    nodes.proxy.cut()
    try:
        say(alice, bob, "waiting")
        commands = [("storage", "export", alice.bare), ("backup", tmp_path / "backup"),
                    ("storage", "erase", nodes[0].account().jid),
                    ("account", "export", tmp_path / "alice.xml", alice.bare)]
        with ThreadPoolExecutor(len(commands)) as pool:
            export, backup, erasure, accounts = pool.map(lambda c: nodes[0].ctl(*c, check=False), commands)
    finally:
        nodes.proxy.refuse = False
    assert erasure.returncode != 0
    for p in export, backup:
        assert p.returncode != 0 and "storage does not accept the rows that wait" in p.stderr, p
    assert accounts.returncode == 1 and "left out: storage has not accepted them" in accounts.stdout
    assert "written" in (tmp_path / "alice.xml.incomplete").read_text()


def test_a_crash_does_not_restore_the_messages_of_an_account_that_another_node_removed(connect, sm):
    """Bob has not acknowledged the message, so it is in the journal of the second node."""
    n = Nodes(2, {"host_types": {"people": {"plugins": {"mam": {}}}}})
    try:
        n.start().agree()
        account = n[0].account(user_at(n[1], n[0].domain))
        alice, bob = connect(account, server=n[1]), sm(n[0].account(), server=n[1]).login(presence="")
        bob.enable()
        bob.answers = False
        say(alice, bob, "a secret")
        n[0].ctl("account", "unregister", account.jid)
        n[0].ctl("account", "register", account.jid, account.password)
        n[1].restart(hard=True)
        n.meet()
        assert archive_is_empty(connect(account, server=n[1]))
        assert "a secret" not in n[0].ctl("storage", "export", account.jid).stdout
    finally:
        n.close()
