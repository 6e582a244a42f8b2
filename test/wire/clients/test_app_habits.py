"""What real apps were seen to need (test/apps), as conversations."""

import time

import pytest

import mk
from mk import NS, child, name
from mk.bosh import BoshClient
from mk.http import Http
from mk.muc import codes
from mk.pubsub import Node, items, ok, refused
from mk.push import enable
from support.mam import form, query, rsm
from support.upload import upload

BOOKMARKS = "urn:xmpp:bookmarks:1"


def with_plugins(make_server, **plugins):
    return make_server({"host_types": {"people": {"plugins": plugins}}})


def tell(sender, reader, texts):
    for text in texts:
        sender.message(reader.bare, text, "chat")
        reader.until(lambda e, text=text: mk.text(e, "body") == text)
    return list(texts)


def backwards(c, first, **fields):
    """The bodies of the page `first`, and of all before it."""
    page, bodies = first, first.bodies
    while not page.complete:
        page = query(c, form(**fields) + rsm(2, before=page.first))
        bodies = page.bodies + bodies
    return bodies


@pytest.fixture
def two_seconds(server, online):
    """A client whose archive has "abc" in one second and "defgh" in the next, and that second's start."""
    anna, ben = online(server, 2)
    for texts in "abc", "defgh":
        time.sleep(1.05 - time.time() % 1)
        tell(ben, anna, texts)
    return anna, query(anna).results[3].stamp[:19]


@pytest.mark.workaround("mam.whole-seconds")
def test_dino_pages_back_from_the_middle_of_a_second(two_seconds):
    anna, _ = two_seconds
    last = query(anna, rsm(2, before=""))
    assert backwards(anna, last, end=last.results[0].stamp[:19] + "Z") == list("abcdefgh")


@pytest.mark.simulated(only=True)
def test_adjoining_ranges_of_time_have_each_message_once(two_seconds):
    anna, second = two_seconds
    end, last = second + "Z", query(anna).last
    assert backwards(anna, query(anna, form(end=end) + rsm(2, before="")), end=end) == list("abc")
    assert query(anna, form(start=end)).bodies == list("defgh")
    assert query(anna, form(end=second + ".000Z") + rsm(before=last)).bodies == list("abc")


@pytest.mark.workaround("mam.one-page")
def test_kaidan_gets_the_largest_page(make_server, online, connect):
    s = with_plugins(make_server, mam={"page": 2, "max_page": 4})
    phone, ben = online(s, 2)
    tell(ben, phone, "abcde")
    for software, expected in ("Kaidan", "abcd"), ("Other", "ab"):
        c = connect(server=s).start()
        c.account = phone.account
        c.sasl2(inline="<bind xmlns='urn:xmpp:bind:0'/>",
                user_agent="<user-agent><software>%s</software></user-agent>" % software)
        assert query(c).bodies == list(expected) and query(c, rsm(1)).bodies == ["a"]


@pytest.mark.workaround("mds.gajim")
@pytest.mark.parametrize("resource, is_offered", [("gajim.8XFHK329", False), ("phone", True), ("g", True)])
def test_only_gajim_has_to_publish_what_it_has_read(account, connect, resource, is_offered):
    c = connect(account(), resource=resource)
    info = child(c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=c.bare), "query")
    assert ("urn:xmpp:mds:server-assist:0" in [e.get("var") for e in info]) == is_offered


@pytest.mark.workaround("pubsub.first-bookmark")
def test_a_new_account_has_an_empty_list_of_bookmarks(server, online):
    anna, ben = online(server, 2)
    node = Node(anna.bare, BOOKMARKS)
    assert node.items(ben).get("type") == "error"
    assert not items(ok(node.items(anna)))
    assert node.items(ben).get("type") == "error"
    assert node.publish(anna, "a@rooms.test", "<conference xmlns='%s'/>" % BOOKMARKS, persist_items="true",
                        max_items="max", send_last_published_item="never",
                        access_model="whitelist").get("type") == "result"


@pytest.mark.parametrize("by", ["publish", "create", "configure"])
def test_the_empty_list_of_bookmarks_gives_way_to_the_first_node_of_an_app(server, online, by):
    anna, = online(server, 1)
    node, item = Node(anna.bare, BOOKMARKS), "<conference xmlns='%s'/>" % BOOKMARKS
    ok(node.items(anna))
    if by != "publish":
        ok(getattr(node, by)(anna, max_items="128"))
        assert node.create(anna).get("type") == "error"
    ok(node.publish(anna, "a@rooms.test", item, max_items="128"))
    assert node.create(anna).get("type") == "error"
    assert node.publish(anna, "b@rooms.test", item, max_items="64").get("type") == "error"
    assert len(items(ok(node.items(anna)))) == 1


@pytest.mark.workaround("muc.first-settings")
@pytest.mark.parametrize("by", ["owner", "operator"])
@pytest.mark.parametrize("field", ["roomname", "roomdesc"])
def test_dino_learns_the_first_name_of_its_room(muc, by, field):
    room = muc.address()
    room.join(muc.owner)
    if by == "owner":
        room.configure(muc.owner, **{field: "Garden"})
    else:
        muc.server.ctl("muc", "config", room.jid, field + "=Garden")
    assert any(name(e) == "message" and 104 in codes(e) for e in room.got(muc.owner))


@pytest.mark.workaround("muc.first-settings")
def test_dino_learns_that_its_new_room_has_become_private(muc):
    room = muc.address()
    room.join(muc.owner)
    room.configure(muc.owner, membersonly=1, whois="anyone")
    assert any(name(e) == "message" and 104 in codes(e) for e in room.got(muc.owner))


def test_conversations_joins_again_while_it_changes_its_nickname(muc):
    """At its first login, it follows a group's invitation before it knows the user's name."""
    room, ben = muc.room(), muc.person()
    room.join(ben, "ben")
    ben.send("<presence to='%s'/>" % room.at("Ben"))
    room.send_join(ben, "ben")
    own = [(e.get("from"), e.get("type")) for e in room.got(ben) if name(e) == "presence" and 110 in codes(e)]
    assert own == [(room.at("ben"), "unavailable"), (room.at("Ben"), None),
                   (room.at("Ben"), "unavailable"), (room.at("ben"), None)]


@pytest.mark.workaround("http.dino-downloads")
def test_only_dinos_download_ends_its_connection(make_server, online):
    s, content = make_server(start=False), b"x" * 79557
    s.http = s.add_http()
    path = upload(s, online(s.start(), 1)[0], content)
    with Http(s.http) as h:
        assert h.get(path, User_Agent="Gajim/2.1").body == content
        assert h.get(path, method="HEAD", User_Agent="Dino/0.5 libsoup/3.6.5").status == 200
        assert h.get(path, User_Agent="Dino/0.5 libsoup/3.6.5").body == content
        h.expect_end()


@pytest.mark.parametrize("holds_a_request", [False, True])
def test_a_page_that_was_left_gives_way_to_the_next(make_server, holds_a_request):
    s = make_server({"host_types": {"people": {"max_resources": 2, "plugins": {"bosh": {}}}}}, start=False)
    s.bosh_port = s.add_http(unsafe_plain_without_tls=True)
    anna = s.start().account()
    stays = BoshClient(s, anna).login()
    stays.post()
    for _ in range(3):
        page = BoshClient(s, anna).login()
        if holds_a_request:
            page.post()
            time.sleep(.2)
        page.kill()
        time.sleep(1 if holds_a_request else 4)
    stays.ping()
    assert len(s.command("session info", jid=anna.jid)["rows"]) == 2
    stays.close()


def test_a_new_password_locks_the_lost_phone_out(make_server, connect):
    s = make_server()
    anna = s.account()
    tablet, lost, asleep = (connect(anna, server=s) for _ in range(3))
    for node, c in ("tablet", tablet), ("lost", lost), ("asleep", asleep):
        enable(c, node)
    asleep.close()
    assert tablet.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>river stone "
                     "88</password></query>" % anna.user, to=anna.domain).get("type") == "result"
    tablet.ping()
    nodes = {row["node"] for row in s.command("push list", user=anna.jid)["rows"]}
    assert nodes == {"tablet"}
    with pytest.raises(mk.StreamError, match="not-authorized"):
        lost.recv()


def test_a_user_is_told_if_a_new_password_has_ended_all_her_notifications(make_server, connect):
    """One of them may be her own app's, from a session with another resource."""
    s = with_plugins(make_server, inbox={})
    earlier = connect(s.account(), server=s)
    enable(earlier, "phone")
    earlier.close()
    c = connect(earlier.account, server=s)
    c.send("<iq type='set' id='change'><query xmlns='jabber:iq:register'><username>%s</username><password>"
           "river stone 88</password></query></iq>" % c.account.user)
    notice = c.until(lambda e: name(e) == "message")
    assert "turn them on again" in mk.text(notice, "body") and notice.get("type") == "headline"
    c.ping()
    assert not query(c).results
    box = c.iq("set", "<inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/>")
    assert mk.text(child(box, "fin"), "count") == "0"


@pytest.mark.simulated(only=True)
def test_an_older_account_gets_no_list_at_which_dino_would_close_its_groups(make_server, connect):
    s = make_server()
    asked, silent = s.account(), s.account()
    Node(asked.jid, BOOKMARKS).items(connect(asked, server=s))
    mk.sim.skip(8 * 86400)
    assert not items(ok(Node(asked.jid, BOOKMARKS).items(connect(asked, server=s))))
    refused(Node(silent.jid, BOOKMARKS).items(connect(silent, server=s)), "item-not-found")
