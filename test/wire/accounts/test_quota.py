"""Quotas of accounts (meerkat/quota.h), and `meerkatctl account usage`."""

import os

import pytest

from mk import child, name
from mk.api import Api, basic
from mk.light import LIGHT, Light
from mk.muc import Room
from mk.nodes import Nodes
from mk.server import BUILD

PUBSUB = "http://jabber.org/protocol/pubsub"


def with_plugins(plugins):
    return {"server": {"jobs": 8,
                       "plugin_dirs": [os.path.join(BUILD, d) for d in ("modules", "modules-test")]},
            "host_types": {"people": {"plugins": plugins}}}


def usage(s, jid):
    return {(r["plugin"], r["quota"]): (r["count"], r["max_count"], r["bytes"], r["max_bytes"])
            for r in s.ctl_json("account", "usage", jid)}


def outcome(answer):
    """None for a result, else the condition and the text."""
    if answer.get("type") == "result":
        return None
    e = child(answer, "error")
    return name(e[0]), next(c.text for c in e if name(c) == "text")


def note_xml(jid, words):
    return "<note xmlns='urn:example:notes' for='%s'>%s</note>" % (jid, words)


def note(c, words):
    return outcome(c.iq("set", note_xml(c.bare, words), to=c.server.domain))


def at_once(requests):
    """Sends all (client, to, payload) before it reads an answer; returns how many succeeded."""
    for k, (c, to, payload) in enumerate(requests):
        c.send("<iq type='set' id='q%d' to='%s'>%s</iq>" % (k, to, payload))
    return sum(c.until(lambda e: name(e) == "iq" and e.get("id", "").startswith("q")).get("type") == "result"
               for c, _, _ in requests)


def test_count_and_bytes_over_restart_reload_and_removal(make_server, connect):
    s = make_server(with_plugins({"notes": {"max_notes": 3, "max_bytes": "1KB"}}))
    refused = ("resource-constraint",
               "Quota exceeded: the limit for notes is 3 in number and 1 KB in total size")
    a = s.account()
    c = connect(a, server=s)
    assert [note(c, "x" * n) for n in (1000, 25, 24)] == [None, refused, None]
    assert [note(c, ""), note(c, "")] == [None, refused]
    assert usage(s, a.jid)["notes", "notes"] == (3, 3, 1024, 1024)
    assert note(connect(s.account(), server=s), "another account") is None
    metric, = [line for line in s.ctl("metrics").stdout.splitlines()
               if line.startswith("meerkat_quota_refusals")]
    assert metric == 'meerkat_quota_refusals_total{plugin="notes",quota="notes"} 2'

    s.restart(hard=True)
    c = connect(a, server=s)
    assert note(c, "") == refused

    # Over a limit that was lowered, what adds no bytes is still accepted.
    s.config["host_types"]["people"]["plugins"]["notes"] = {"max_notes": 0, "max_bytes": 10}
    s.write_config()
    s.ctl("reload")
    assert note(c, "") is None
    assert note(c, "x") == ("resource-constraint", "Quota exceeded: the limit for notes is 10 bytes")
    assert usage(s, a.jid)["notes", "notes"] == (4, None, 1024, 10)

    s.ctl("account", "unregister", a.jid)
    assert "no such account" in s.ctl("account", "usage", a.jid, check=False).stderr
    a = s.account(a.user)
    assert usage(s, a.jid)["notes", "notes"] == (0, None, 0, 10)
    assert note(connect(a, server=s), "x") is None


def test_concurrent_requests_fill_the_quota_exactly(make_server, connect):
    s = make_server(with_plugins({"notes": {"max_notes": 5}, "muc-light": {"rooms_per_user": 3},
                                  "pubsub": {"create": "anybody", "max_nodes": 3}}))
    clients = [connect(s.account(), server=s) for _ in range(8)]
    for target in (c.bare for c in clients[:3]):
        assert at_once([(c, s.domain, note_xml(target, "x")) for c in clients * 2]) == 5
        assert usage(s, target)["notes", "notes"][0] == 5
    light = Light(s, s.account, connect)
    create = "<query xmlns='%s#create'/>" % LIGHT
    assert at_once([(clients[0], light.address().jid, create) for _ in range(30)]) == 3
    assert usage(s, clients[0].bare)["muc-light", "rooms"][:2] == (3, 3)
    for c, request in zip(clients, ("<create node='c%d'/>",
                                    "<publish node='p%d'><item><x xmlns='x'/></item></publish>")):
        assert at_once([(c, "pubsub." + s.domain, "<pubsub xmlns='%s'>%s</pubsub>" % (PUBSUB, request % k))
                        for k in range(30)]) == 3
        assert usage(s, c.bare)["pubsub", "service_nodes"][:2] == (3, 3)


def test_nodes_of_a_cluster_together_stay_within_it(connect):
    nodes = Nodes(2, with_plugins({"notes": {"max_notes": 3}}))
    try:
        nodes.start().agree()
        clients = [connect(s.account(), server=s) for s in nodes.servers * 3]
        for c in clients:
            stored = at_once([(other, c.server.domain, note_xml(c.bare, "x")) for other in clients * 2])
            assert stored <= 3
            # Rivals for the last place may both be refused. Then the place is still free.
            assert [note(c, "x") is None for _ in range(4)] == [True] * (3 - stored) + [False] * (1 + stored)
            assert [usage(s, c.bare)["notes", "notes"][0] for s in nodes] == [3, 3]
    finally:
        nodes.close()


def test_an_invalid_declaration_stops_the_plugin(make_server):
    s = make_server(with_plugins({}))
    s.config["host_types"]["people"]["plugins"]["notes"] = {"count_setting": "max_bytes"}
    s.write_config()
    assert s.ctl("reload", check=False).returncode != 0
    s.wait_log("count_setting is not an MK_CONF_INT setting of the plugin")


def publish(c, node, size):
    return outcome(c.iq("set", "<pubsub xmlns='%s'><publish node='%s'><item id='one'>"
                        "<x xmlns='urn:x'>%s</x></item></publish></pubsub>" % (PUBSUB, node, "x" * size)))


def store(c, element):
    return outcome(c.iq("set", "<query xmlns='jabber:iq:private'><%s xmlns='urn:x'/></query>" % element))


@pytest.fixture
def small(make_server):
    return make_server(with_plugins({
        "private": {"max_elements": 1}, "pubsub": {"max_nodes": 1, "quota": "2KB"}, "invite": {"per_user": 1},
        "muc-light": {"rooms_per_user": 1}, "upload": {"quota": "1MB", "per_day": 0},
        "blocking": {"max_items": 2}, "push": {},
        "antispam": {}, "mam": {"quota_messages": 500, "quota": "1MB"},
        "offline": {}, "adhoc": {}, "http-api": {"accounts": True}}), start=False)


def test_shipped_plugins_refuse_with_one_text(small, connect):
    s = small.start()
    c = connect(s.account(), server=s)

    def exceeded(condition, limit):
        return condition, "Quota exceeded: the limit for " + limit

    assert [store(c, e) for e in "aab"] == [
        None, None, exceeded("resource-constraint", "private elements is 1")]
    block = "<block xmlns='urn:xmpp:blocking'>%s</block>" % "".join("<item jid='%s'/>" % d for d in "abc")
    assert outcome(c.iq("set", block)) == exceeded(
        "resource-constraint", "items of block and privacy lists is 2")
    assert outcome(Room("r@conference." + s.domain).refused(c, "n" * 129)) == (
        "not-acceptable", "The nickname is too long: the limit is 128 bytes.")
    assert publish(c, "a", 100) is None
    assert publish(c, "a", 3000) == exceeded("resource-constraint", "published items is 2 KB")
    assert publish(c, "b", 1) == exceeded("not-allowed", "nodes is 1")
    light = Light(s, s.account, connect)
    assert [outcome(light.address().ask(c, "set", "create")) for _ in range(2)] == [
        None, exceeded("bad-request", "rooms is 1")]
    slot = c.iq("get", "<request xmlns='urn:xmpp:http:upload:0' filename='a' size='2000000'/>",
                to="upload." + s.domain)
    assert outcome(slot) == exceeded("resource-constraint",
                                     "uploaded files is 100000 in number and 1 MB in total size")
    s.ctl("invite", "create", s.domain, "--inviter", c.bare)
    assert "the limit for open invitations is 1" in s.ctl(
        "invite", "create", s.domain, "--inviter", c.bare, check=False).stderr


def test_the_command_shows_what_each_plugin_has_stored(small, connect):
    port = small.add_http(trusted=["127.0.0.1"])
    s = small.start()
    c, away = connect(s.account(), server=s), s.account()
    assert {used or 0 for count, _, size, _ in usage(s, c.bare).values() for used in (count, size)} == {0}
    assert store(c, "a") is None and publish(c, "a", 100) is None
    for payload in ("<query xmlns='jabber:iq:roster'><item jid='a@b.test'/></query>",
                    "<block xmlns='urn:xmpp:blocking'><item jid='x.test'/><item jid='y.test'/></block>",
                    "<enable xmlns='urn:xmpp:push:0' jid='push.b.test' node='n'/>"):
        assert outcome(c.iq("set", payload)) is None
    s.ctl("invite", "create", s.domain, "--inviter", c.bare)
    s.ctl("muc", "create", "mine@conference." + s.domain, c.bare)
    c.message(away.jid, "for later")
    c.settle(away.jid)
    c.iq("set", "<query xmlns='urn:xmpp:mam:2'/>")

    got = usage(s, c.bare)
    assert {key: value[:2] for key, value in got.items() if value[0]} == {
        ("blocking", "items"): (2, 2), ("invite", "invitations"): (1, 1), ("mam", "archive"): (1, 500),
        ("muc", "rooms"): (1, 1000), ("private", "elements"): (1, 1), ("pubsub", "nodes"): (1, 1),
        ("push", "devices"): (1, 20), ("roster", "contacts"): (1, 1000),
        ("inbox", "conversations"): (1, 10000)}
    assert 100 < got["pubsub", "items"][2] < 200 and got["pubsub", "items"][3] == 2048
    assert got["upload", "files"] == (0, 100000, 0, 1 << 20)
    assert got["upload", "files_per_day"] == (0, 2000, 0, None)
    assert 50 < got["mam", "archive"][2] < 1000 and got["mam", "archive"][3] == 1 << 20
    assert usage(s, away.jid)["offline", "waiting"][0] == 1
    table = s.ctl("account", "usage", c.bare).stdout.splitlines()
    assert table[0].split() == ["plugin", "quota", "count", "max_count", "bytes", "max_bytes"]
    assert len(table) == len(got) + 1

    with Api(port, basic(c.bare, c.account.password)) as api:
        rows = s.ctl_json("account", "usage", c.bare)
        assert api("GET", "/api/v1/accounts/%s/usage" % c.bare) == (200, {"items": rows})
        assert api("GET", "/api/v1/accounts/%s/usage" % away.jid)[0] == 403


def test_items_published_without_a_limit_count_when_it_is_back(make_server, connect):
    s = make_server(with_plugins({"pubsub": {"quota": "2KB"}}))
    c = connect(s.account(), server=s)

    def set_quota(quota):
        s.config["host_types"]["people"]["plugins"]["pubsub"]["quota"] = quota
        s.write_config()
        s.ctl("reload")

    assert publish(c, "a", 10) is None
    set_quota(0)
    assert publish(c, "b", 5000) is None
    set_quota("2KB")
    assert publish(c, "c", 10)[0] == "resource-constraint"


def test_invitations_of_the_domain_are_not_limited(make_server):
    s = make_server(with_plugins({"invite": {"per_user": 0}, "adhoc": {}}))
    s.ctl("invite", "create", s.domain)
    assert s.ctl("invite", "create", s.domain, "--inviter", s.account().jid, check=False).returncode != 0
