"""A clock that is wrong during one run of the server hides no message, then or later.

Boards without a battery start with their clock behind; another machine's was ahead until
somebody put it right. Archives, cursors and clients go on from the last id they know, so
each new id must follow the highest one that was stored (XEP-0313 3.1, 4.1).
"""

import calendar
import time

import pytest

from mk import child, name
from support.clock import FAKETIME, run
from support.mam import form, query
from support.offline import leave, rest

pytestmark = [pytest.mark.real_time("uses libfaketime"),
              pytest.mark.skipif(FAKETIME is None, reason="needs libfaketime")]
BEHIND_OR_AHEAD = ["-3d", "-20y", "+40d"]


@pytest.fixture(params=[True, False], ids=["mam", "no-mam"])
def lasting(request, make_server):
    plugins = {"mam": {}} if request.param else {}
    s = make_server({"host_types": {"people": {"plugins": plugins}}})
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    s.has_archive = request.param
    return s


def seconds(stamp):
    return calendar.timegm(time.strptime(stamp[:19], "%Y-%m-%dT%H:%M:%S"))


def waiting(connect, server, account):
    c = connect(account, server=server, presence="")
    got = rest(c)
    c.close()
    return got


@pytest.mark.parametrize("clock", BEHIND_OR_AHEAD)
def test_what_waits_is_delivered_in_order(lasting, connect, clock):
    s, sender, juliet, eva = lasting, lasting.account(), lasting.account(), lasting.account()
    for when, id_ in (None, "one"), (clock, "two"), (None, "three"):
        run(s, when)
        romeo = connect(sender, server=s)
        leave(romeo, juliet, id_=id_)
        leave(romeo, eva, id_=id_)
        romeo.close()
        # juliet comes each time; eva only at the end
        assert [m.get("id") for m in waiting(connect, s, juliet)] == [id_]
    got = waiting(connect, s, eva)
    assert [m.get("id") for m in got] == ["one", "two", "three"]
    stamp = child(got[-1], "delay", "urn:xmpp:delay").get("stamp")
    assert abs(seconds(stamp) - time.time()) < 120
    if not s.has_archive:
        return
    c = connect(eva, server=s)
    assert [r.message.get("id") for r in query(c).results] == ["one", "two", "three"]
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1))
    found = query(c, form(end=now)).results
    assert found[-1].message.get("id") == "three"
    assert abs(seconds(found[-1].stamp) - time.time()) < 120


@pytest.mark.parametrize("clock", BEHIND_OR_AHEAD)
def test_a_room_remembers_in_order(make_server, connect, clock):
    s = make_server({"host_types": {"people": {"plugins": {"mam": {}}}}})
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    owner, room = s.account(), "clock@conference." + s.domain
    for when, id_ in (None, "one"), (clock, "two"), (None, "three"):
        run(s, when)
        c = connect(owner, server=s)
        c.send("<presence to='%s/nick'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % room)
        c.until(lambda e: name(e) == "message" and child(e, "subject") is not None or
                name(e) == "presence" and "110" in str([x.get("code") for x in e.iter()]))
        if when is None and id_ == "one":
            c.send("<iq type='set' id='own' to='%s'><query xmlns='http://jabber.org/protocol/muc#owner'>"
                   "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>"
                   "http://jabber.org/protocol/muc#roomconfig</value></field><field "
                   "var='muc#roomconfig_persistentroom'><value>1</value></field></x></query></iq>" % room)
            assert c.until(lambda e: e.get("id") == "own").get("type") == "result"
        c.send("<message type='groupchat' id='%s' to='%s'><body>x</body></message>" % (id_, room))
        c.until(lambda e: name(e) == "message" and e.get("id") == id_)
        c.close()
    s.stop()
    run(s, None)
    c = connect(owner, server=s)
    c.send("<presence to='%s/nick'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % room)
    got = []
    while got[-1:] != ["three"]:
        got.append(c.until(lambda e: name(e) == "message" and child(e, "body") is not None).get("id"))
    assert got == ["one", "two", "three"]
