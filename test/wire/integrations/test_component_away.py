"""A component that is configured but not connected keeps its address."""

import pytest

from mk import child, name
from mk.component import Component, listen, wait_until_gone

HERE = "here.test"
COMPONENTS = {"irc." + HERE: {}, "gateway.example": {}, "hall.@HOST@": {},
              "other.@HOST@": {"host_type": "bots"}}


def condition(c, to):
    sent = c.message("juliet@" + to, "hello")
    return name(child(c.until(lambda e: e.get("id") == sent), "error")[0])


@pytest.fixture
def s(network):
    """With s2s, which knows no place for any domain."""
    s = network.server(HERE, plugins={"component": {"secret": "shared", "components": dict(COMPONENTS)}})
    listen(s)
    return s.start()


def test_stanzas_do_not_go_to_other_servers(s, connect):
    c = connect(s.account(), server=s)
    for host in "irc." + HERE, "gateway.example", "hall." + HERE:
        assert condition(c, host) == "service-unavailable"
        component = Component(s, s.component_port, host).login("shared")
        sent = c.message("juliet@" + host, "hello")
        component.until(lambda e: e.get("id") == sent)
        component.close()
        wait_until_gone(s)
        assert condition(c, host) == "service-unavailable"
    assert s.ctl_json("s2s", "list") == []
    for host in "hall.example", "other." + HERE:
        assert condition(c, host) == "remote-server-not-found"


def test_its_rooms_are_refused_only_temporarily(s, connect):
    c = connect(s.account(), server=s)
    c.send("<iq type='get' id='ask' to='room@gateway.example'>"
           "<query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
           "<presence id='enter' to='room@gateway.example/me'/>")
    assert [child(c.until(lambda e: e.get("id") in ("ask", "enter")), "error").get("type")
            for _ in range(2)] == ["wait", "wait"]


def test_a_reload_changes_the_names(s, connect):
    c = connect(s.account(), server=s)
    assert condition(c, "new.example") == "remote-server-not-found"
    s.config["host_types"]["people"]["plugins"]["component"]["components"] = {"new.example": {}}
    s.write_config()
    s.ctl("reload")
    assert condition(c, "new.example") == "service-unavailable"
    assert condition(c, "gateway.example") == "remote-server-not-found"


def test_domain_add_warns(s):
    for host in "gateway.example", "hall." + HERE:
        assert "is the address of a service" in s.ctl("domain", "add", host, "people").stderr
