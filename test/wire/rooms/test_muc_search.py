"""XEP-0433: channel search, and its predecessor Muclumbus."""

import contextlib
import os

import pytest

from mk import child, children, name, text
from mk.muc import Room, error, fields, submit
from mk.nodes import Nodes, where

BASE = "urn:xmpp:channel-search:0"
SEARCH, MUCLUMBUS = BASE + ":search", "https://xmlns.zombofant.net/muclumbus/search/1.0"
RSM = "http://jabber.org/protocol/rsm"
SERVICE = "conference.meerkat.test"
BY_ADDRESS = "{%s:order}address" % BASE


def search(c, page="", to=SERVICE, **values):
    return c.iq("get", "<search xmlns='%s'><set xmlns='%s'>%s</set>%s</search>" % (
        SEARCH, RSM, page, submit(BASE + ":search-params", values)), to=to)


def found(answer):
    """{address: {element: text}}, in order."""
    assert answer.get("type") == "result", error(answer)
    return {item.get("address"): {name(e): e.text for e in item} for item in children(answer[0], "item")}


def paging(answer, element):
    return text(child(answer[0], "set", RSM), element)


@pytest.fixture
def word():
    """One that no other test's room has."""
    return os.urandom(8).hex()


@pytest.mark.parametrize("persistent", "01")
def test_a_room_is_found_while_it_is_public(muc, word, persistent):
    room, guest = muc.populated("guest", publicroom="1", persistentroom=persistent, lang="de",
                                roomname="Küche " + word, roomdesc="Борщ")
    assert found(search(guest, q="KÜCH борщ " + word)) == {room.jid: {
        "name": "Küche " + word, "description": "Борщ", "language": "de", "nusers": "2", "is-open": "true",
        "service-type": "xep-0045", "anonymity-mode": "muc_semianonymous"}}
    for values in ({"q": word + " absent"}, {"sinname": "0"}, {"min_users": "3"}, {"types": "xep-0369"},
                   {"q": word + " борщ", "sindescription": "false"}, {"q": room.jid, "sinaddress": "0"}):
        assert found(search(guest, **{"q": word, **values})) == {}
    room.leave(guest)
    room.configure(muc.owner, membersonly="1", whois="anyone")
    item = found(search(guest, q=room.jid))[room.jid]
    assert (item["nusers"], item["anonymity-mode"]) == ("1", "{%s:anonymity}none" % BASE)
    assert "is-open" not in item
    room.configure(muc.owner, publicroom="0")
    assert found(search(muc.owner, q=word)) == {}


def test_a_locked_room_is_not_found(muc, word):
    muc.address(word).join(muc.owner)
    assert found(search(muc.owner, q=word)) == {}


def test_order_and_pages(muc, word):
    rooms = [muc.room(word + str(k), publicroom="1", persistentroom=str(k % 2)) for k in range(4)]
    a, b, c, d = (room.jid for room in rooms)
    guest = muc.person()
    rooms[2].join(guest)
    rooms[1].leave(muc.owner)
    assert list(found(search(guest, q=word, key=BY_ADDRESS))) == [a, b, c, d]
    first = search(guest, "<max>2</max>", q=word)
    assert (list(found(first)), paging(first, "count")) == ([c, a], "4")
    last = paging(first, "last")
    for page, expected in [("<max>0</max>", []), ("<max>1</max><before/>", [b]), ("<index>2</index>", [d, b]),
                           ("<before>%s</before>" % last, [c]), ("<index>9</index>", [])]:
        assert list(found(search(guest, page, q=word))) == expected
    rooms[0].destroy(muc.owner)
    assert list(found(search(guest, "<after>%s</after>" % last, q=word))) == [d, b]
    assert error(search(guest, "<after>x</after>", q=word))[1] == "item-not-found"


@pytest.mark.parametrize("xmlns", [SEARCH, MUCLUMBUS])
def test_the_form_is_sent_back_with_keywords(muc, word, xmlns):
    """As Gajim does, which also needs <max/> in the result."""
    room, c = muc.room(word, publicroom="1"), muc.owner
    assert xmlns in c.disco(SERVICE)
    form = fields(c.iq("get", "<search xmlns='%s'/>" % xmlns, to=SERVICE)[0][0])
    form_type, = form.pop("FORM_TYPE")
    answer = c.iq("get", "<search xmlns='%s'>%s</search>" % (xmlns, submit(form_type, {**form, "q": word})),
                  to=SERVICE)
    assert answer[0].tag == "{%s}result" % xmlns
    assert (list(found(answer)), paging(answer, "max")) == ([room.jid], "50")


def test_errors(muc):
    for values, expected, detail in [
            ({}, ("cancel", "bad-request"), "no-search-conditions"),
            ({"q": " "}, ("modify", "bad-request"), "invalid-search-terms"),
            ({"q": "a " * 17}, ("modify", "bad-request"), "invalid-search-terms"),
            ({"q": "a", "all": "1"}, ("modify", "bad-request"), "conflicting-fields"),
            ({"q": "a", "key": "age"}, ("modify", "feature-not-implemented"), "invalid-sort-key")]:
        answer = search(muc.owner, **values)
        assert error(answer) == expected
        assert child(child(answer, "error"), detail, BASE + ":error") is not None
    assert error(search(muc.owner, q="a", min_users="many"))[1] == "bad-request"


def test_many_stored_rooms_isolation_and_the_rate(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"isolation": {}, "muc": {"search_rate": 1}}}}})
    c, other = connect(s.account(), server=s), connect(s.account(domain=s.other), server=s)
    rooms = ["r%03d@%s" % (k, SERVICE) for k in range(203)]
    for jid in rooms:
        Room(jid).create(c, "owner", publicroom="1", persistentroom="1")
    answer = search(c, "<before/>", all="1")
    assert (list(found(answer)), paging(answer, "count")) == (rooms[-50:], "203")
    assert error(search(c, all="1")) == ("wait", "resource-constraint")
    assert error(search(other, all="1"))[1] == "service-unavailable"
    assert found(search(other, to="conference." + s.other, all="1")) == {}


def test_rooms_of_all_nodes_are_found(connect):
    with contextlib.closing(Nodes(2).start()) as nodes:
        nodes.agree()
        c = connect(nodes[0].account(), server=nodes[0])
        names, rooms = ("r%d@%s" % (k, SERVICE) for k in range(1000)), []
        for node, persistent in ("a0", "a1", "b0", "b1"):
            rooms.append(next(jid for jid in names if where(nodes[0], jid) == node))
            Room(rooms[-1]).create(c, "owner", publicroom="1", persistentroom=persistent)
        assert list(found(search(c, all="1", min_users="1"))) == sorted(rooms)
        c.close()
