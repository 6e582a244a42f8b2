"""Words of the administrators to all users: those online, all accounts, a message of the day."""

import time

import pytest

import mk
from mk import name, text
from mk.backends import until

DOMAIN = "meerkat.test"


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"announce": {}}}}}).start()
    yield s
    s.close()


def heard(c):
    return text(c.until(lambda e: name(e) == "message"), "body")


def messages(c):
    """All that came before an answer."""
    got = []
    c.send("<iq type='get' id='last'><query xmlns='jabber:iq:roster'/></iq>")
    c.until(lambda e: got.append(e) or e.get("id") == "last")
    return [text(e, "body") for e in got if name(e) == "message"]


def test_who_is_online_gets_it_at_each_client(s, connect):
    a = s.account()
    one, two = (connect(a, server=s, presence="") for _ in range(2))
    foreign = connect(s.account(domain=mk.server.OTHER), server=s, presence="")
    silent = connect(s.account(), server=s)
    s.ctl("announce", "online", DOMAIN, "Eight & nine", "--subject", "Hours")
    for c in one, two:
        m = c.until(lambda e: name(e) == "message")
        assert (text(m, "subject"), text(m, "body"), m.get("to")) == ("Hours", "Eight & nine", c.jid)
    s.ctl("announce", "online", DOMAIN, "again")
    assert heard(one) == heard(two) == "again"
    assert messages(foreign) == messages(silent) == []


def test_who_is_offline_gets_it_later(s, connect):
    away, here = s.account(), connect(s.account(), server=s, presence="")
    s.ctl("announce", "all", DOMAIN, "Our address changes.")
    assert heard(here) == "Our address changes."
    assert heard(connect(away, server=s, presence="")) == "Our address changes."


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("command, seconds", [("all", 3), ("online", 3.5)])
def test_the_rate_holds_for_the_node_however_many_workers_it_has(make_server, connect, command, seconds):
    """`all` sends a second's messages at once."""
    s = make_server({"server": {"workers": 16},
                     "host_types": {"people": {"plugins": {"announce": {"rate": 5}}}}})
    people = [connect(s.account(), server=s, presence="") for _ in range(20)]
    began = time.monotonic()
    s.ctl("announce", command, DOMAIN, "Hello")
    assert [heard(c) for c in people] == ["Hello"] * 20
    assert seconds < time.monotonic() - began < 4.5


def test_a_restart_does_not_drop_an_announcement_to_all(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"announce": {"rate": 1}}}}})
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    people = [s.account() for _ in range(4)]
    s.ctl("announce", "all", DOMAIN, "Our address changes.", "--subject", "News")
    s.restart()
    for account in people:
        m = connect(account, server=s, presence="").until(lambda e: name(e) == "message")
        assert (text(m, "subject"), text(m, "body")) == ("News", "Our address changes.")
    until(lambda: not s.ctl_json("announce", "broadcasts", DOMAIN))


def test_each_user_gets_the_message_of_the_day_once(s, connect):
    here = connect(s.account(), server=s, presence="")
    late = s.account()
    assert "no message of the day" in s.ctl("announce", "motd", DOMAIN, check=False).stderr
    s.ctl("announce", "motd-set", DOMAIN, "first")
    assert heard(here) == "first"
    assert heard(connect(late, server=s, presence="")) == "first"
    again = connect(late, server=s, presence="")
    s.ctl("announce", "motd-set", DOMAIN, "corrected", "--quietly")
    assert s.ctl_json("announce", "motd", DOMAIN)[0]["text"] == "corrected"
    assert heard(connect(s.account(), server=s, presence="")) == "corrected"
    s.ctl("announce", "motd-set", DOMAIN, "second")
    assert {heard(here), heard(again)} == {"second"}
    s.ctl("announce", "motd-remove", DOMAIN)
    assert messages(connect(s.account(), server=s, presence="")) == []


def test_it_is_not_forgotten_by_a_restart(s, connect):
    s.ctl("announce", "motd-set", DOMAIN, "kept")
    s.restart()
    assert heard(connect(s.account(), server=s, presence="")) == "kept"
    s.ctl("announce", "motd-remove", DOMAIN)
