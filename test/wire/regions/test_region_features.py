"""Regions: features that involve two accounts, or an account and a service, work across them.

The model-based test covers chat, presence, rooms, blocking, archives and push (test/model, --regions)."""

import pytest

from mk import child, children, component, name, text
from mk.blocking import block
from mk.client import is_message
from mk.contacts import befriend
from mk.dqlite import eventually
from mk.light import Light
from mk.pubsub import Node, Stage, event, hears, ok
from mk.regions import Regions
from mk.server import DOMAIN

GATEWAY = "gateway." + DOMAIN
MOOD = "http://jabber.org/protocol/mood"
SMART = "esl:xmpp:smart-markers:0"


@pytest.fixture(scope="module")
def regions():
    settings = {"secret": "shared", "components": {GATEWAY: {"roster": "both"}}}
    with Regions(2, {"host_types": {"people": {"plugins": {"component": settings}}}},
                 prepare=component.listen) as made:
        yield made


@pytest.fixture
def person(regions, connect):
    return lambda region: connect(regions[region].account(), server=regions[region], presence="")


def test_a_client_gets_the_last_pep_item_of_a_contact_in_another_region(regions, person, connect):
    ann, bob = person("eu"), person("us")
    befriend(ann, bob)
    ok(Node(ann.bare, MOOD).publish(ann, "first"))
    later = Stage(regions["us"], connect).client(bob.account, MOOD)
    assert event(hears(later))[0].get("id") == "first"
    ok(Node(ann.bare, MOOD).publish(ann, "second"))
    assert event(hears(later))[0].get("id") == "second"


def test_there_is_one_pubsub_service(regions, person, connect):
    ann, bob = person("eu"), person("us")
    node = Stage(regions["us"], connect).node(bob)
    ok(node.subscribe(ann))
    ok(node.subscribe(bob))
    ok(node.publish(bob, "news"))
    assert [node.next(c)[0].get("id") for c in (ann, bob)] == ["news"] * 2


def test_an_operators_subscription_changes_the_rosters_in_both_regions(regions, person):
    ann, bob = person("eu"), person("us")
    regions["eu"].ctl("roster", "subscription", ann.bare, bob.bare, "both")
    for me, other in (ann, bob), (bob, ann):
        me.until(lambda e: name(e) == "presence" and e.get("from") == other.jid)
        assert me.roster()[other.bare].get("subscription") == "both"


def test_a_block_list_in_another_region_keeps_its_owner_out_of_a_room(regions, person, connect):
    ann, bob, cat = person("eu"), person("us"), person("us")
    block(bob, ann.bare)
    room = Light(regions["eu"], None, connect).room(ann)
    room.set(ann, "affiliations", "".join(
        "<user affiliation='member'>%s</user>" % c.bare for c in (bob, cat)))
    members = regions["eu"].command("muc-light affiliation", room=room.jid)["rows"]
    assert {row["jid"] for row in members} == {ann.bare, cat.bare}


def mark(client, to, id_, type_="chat"):
    client.send("<message to='%s' type='%s'><displayed xmlns='urn:xmpp:chat-markers:0' id='%s'/></message>"
                % (to, type_, id_))


def markers(client, peer):
    answer = client.iq("get", "<query xmlns='%s' peer='%s'/>" % (SMART, peer))
    return {m.get("from"): m.get("id") for m in children(child(answer, "query", SMART), "marker")}


def test_markers_of_a_contact_and_of_a_room_are_read_from_their_region(regions, person, connect):
    ann, bob = person("eu"), person("us")
    room = Light(regions["eu"], None, connect).room(ann, bob)
    for me, other in (ann, bob), (bob, ann):
        mark(me, other.bare, "to " + other.bare)
        mark(me, room.jid, "by " + me.bare, "groupchat")
    for me, other in (ann, bob), (bob, ann):
        eventually(lambda: markers(me, other.bare) == {
            me.bare: "to " + other.bare, other.bare: "to " + me.bare})
        eventually(lambda: markers(me, room.jid) == {c.bare: "by " + c.bare for c in (ann, bob)})


def test_a_component_gets_the_answer_from_another_region(regions, person):
    """The component of the same name in the user's region does not get it."""
    ann = person("eu")
    eu, us = (component.Component(regions[r], regions[r].component_port, GATEWAY) for r in ("eu", "us"))
    with eu.login("shared"), us.login("shared"):
        request = "<iq type='get' id='2.%s' from='%s' to='%s'><query xmlns='urn:example:q'/></iq>"
        us.send(request % ("server", GATEWAY, "nobody@" + DOMAIN))
        assert us.until(lambda e: name(e) == "iq").get("id") == "2.server"
        us.send(request % ("client", GATEWAY, ann.jid))
        asked = ann.until(lambda e: child(e, "query", "urn:example:q") is not None)
        ann.send("<iq type='result' id='%s' to='%s'/>" % (asked.get("id"), GATEWAY))
        answer = us.until(lambda e: name(e) == "iq")
        assert (answer.get("id"), answer.get("type")) == ("2.client", "result")
    component.wait_until_gone(regions["us"])


def test_a_placed_component_serves_all_regions_and_keeps_its_rights(regions, person):
    ann = person("eu")
    regions["eu"].ctl("region", "place", GATEWAY, "us")
    with component.Component(regions["us"], regions["us"].component_port, GATEWAY).login("shared") as c:
        ann.message("x@" + GATEWAY, "there")
        assert c.until(lambda e: text(e, "body") == "there").get("from") == ann.jid
        c.say("x@" + GATEWAY, ann.jid, "back")
        assert text(ann.until(is_message), "body") == "back"

        def add_contact(user):
            c.send("<iq type='set' id='r' from='%s' to='%s'><query xmlns='jabber:iq:roster'>"
                   "<item jid='x@%s'/></query></iq>" % (GATEWAY, user, GATEWAY))
            return c.until(lambda e: e.get("id") == "r")
        assert add_contact(ann.bare).get("type") == "result"
        assert "x@" + GATEWAY in ann.roster()
        assert child(child(add_contact("nobody@" + DOMAIN), "error"), "item-not-found") is not None


def test_a_client_cannot_pose_as_a_region(person):
    ann, bob = person("eu"), person("us")
    call = ("<call xmlns='urn:meerkat:region-message:0' plugin='roster' type='people' name='other-side' "
            "version='1'><bytes>M3hAeS50ZXN0</bytes></call>")          # "3x@y.test"
    assert ann.iq("set", call, to=bob.bare).get("type") == "error"
    assert ann.iq("set", call, to="2@region.invalid").get("type") == "error"
    assert bob.roster() == {}


def test_another_server_may_connect_to_any_region(network, connect):
    """By dialback, and it answers the domain's own request for capabilities in the wrong region."""
    there = network.server("b.test")
    certificate = network.certificate("a.test", known=False)

    def prepare(s):
        s.domain, s.cafile, s.s2s_port = "a.test", certificate + "/fullchain.pem", s.new_port()
        s.config["domains"] = {"a.test": {"type": "people", "certificate": certificate}}
        s.config["host_types"] = {"people": s.config["host_types"]["people"]}
        s.s2s = s.config["host_types"]["people"]["plugins"]["s2s"] = {
            "trusted": network.trusted, "domains": {}}
        s.config["listeners"].append({"kind": "s2s", "address": "127.0.0.1", "port": s.s2s_port,
                                      "tls": "starttls"})
        network.know(s, "b.test", "%s:%d" % (there.s2s_host, there.s2s_port))

    with Regions(2, prepare=prepare) as two:
        network.know(there, "a.test", "127.0.0.1:%d" % two["eu"].s2s_port)
        juliet = connect(there.start().account(), server=there, presence="")
        romeo = connect(two["us"].account(), server=two["us"], presence="")
        befriend(romeo, juliet)
        Stage.appear(juliet, MOOD)
        ok(Node(romeo.bare, MOOD).publish(romeo, "glad"))
        assert event(hears(juliet))[0].get("id") == "glad"
