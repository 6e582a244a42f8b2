"""A command that removes many things can show them first, and then changes nothing."""

import pytest

from mk.inbox import until
from mk.light import Light
from mk.muc import Room

# These end one thing, or nothing that is stored.
SINGLE = {
    "account resume", "admin code-remove", "admin password-remove", "admin revoke", "announce motd-remove",
    "api-token revoke", "auth-token revoke", "backups remove", "chat remove", "cluster forget",
    "group remove", "http logout", "invite own-revoke", "upload delete-file",
    "muc-light delete-message", "muc-light kick", "muc-light leave", "muc-light moderate",
    "muc kick", "muc leave", "push remove", "register welcome-remove", "roster remove", "session kick",
    "invite revoke", "region remove", "s2s unblock", "upload remove", "vcard remove", "webhook revoke"}


@pytest.fixture
def s(make_server):
    return make_server({"host_types": {"people": {"plugins": {"groups": {}, "login-bans": {}}}}})


def shown(s, *words):
    """The answer of a dry run, which a second one repeats."""
    # An event has a row until the webhook has taken it.
    until(lambda: "event_waiting" not in s.ctl(*words, "--dry-run").stdout)
    first = s.ctl_json(*words, "--dry-run")
    assert s.ctl_json(*words, "--dry-run") == first
    return first[0]


def test_each_command_that_deletes_many_things_has_a_dry_run(s):
    deleting = [c for c in s.command("commands")["rows"] if (c.get("rest") or "").startswith("DELETE ")]
    assert len(deleting) > 20
    assert {c["name"] for c in deleting if "dry-run" not in [a["name"] for a in c["args"]]} - SINGLE == set()


def test_accounts_and_domains(s, connect):
    c = connect(s.account(), server=s)
    s.ctl("roster", "add", c.bare, "friend@example.org")
    erased, removed = shown(s, "storage", "erase", c.bare), shown(s, "account", "unregister", c.bare)
    assert "roster 1" in erased["tables"] and "account_activity 1" not in erased["tables"]
    assert "roster 1" in removed["tables"] and "account_activity 1" in removed["tables"]
    assert list(c.roster()) == ["friend@example.org"]
    s.ctl("domain", "add", "new.test", "people")
    s.ctl("account", "register", "ann@new.test", "a long secret")
    assert "account_activity 1" in shown(s, "domain", "remove", "new.test")["tables"]
    assert s.ctl_json("domain", "info", "new.test")[0]["enabled"]
    s.ctl("domain", "disable", "new.test")
    assert "account_activity 1" in shown(s, "storage", "drop-domain", "new.test")["tables"]


def test_the_commands_of_plugins(s, connect):
    c = connect(s.account(), server=s, presence="")
    room = Room("doomed@conference." + s.domain)
    room.create(c, "ann")
    assert shown(s, "muc", "destroy", room.jid)["occupants"] == 1
    assert shown(s, "muc-light", "destroy", Light(s, s.account, connect).room(c).jid)["members"] == 1
    c.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='n'><item><x xmlns='urn:x'/>"
                "</item></publish></pubsub>")
    assert shown(s, "pubsub", "delete", c.bare, "n") == {"items": 1}
    s.ctl("group", "create", s.domain, "staff")
    s.ctl("group", "add", s.domain, "staff", c.bare)
    assert shown(s, "group", "delete", s.domain, "staff") == {"members": 1, "rooms": 0}
    s.ctl("login-bans", "add", "192.0.2.1")
    assert shown(s, "login-bans", "lift", "192.0.2.0/24") == {"lifted": 1}
    s.ctl("invite", "reset", c.bare)
    assert shown(s, "invite", "revoke-resets", s.domain) == {"username": c.account.user}
    broadcast, = s.ctl_json("announce", "broadcast", s.domain, "news", "Hello")
    until(lambda: s.ctl_json("announce", "broadcasts", s.domain)[0]["stopped"])
    assert shown(s, "announce", "broadcast-remove", s.domain) == broadcast
