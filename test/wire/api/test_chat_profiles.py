"""Names, pictures and the app's own data, by HTTP and by XMPP."""

import base64
import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

import mk
from mk.api import Api, basic
from mk.dqlite import eventually
from support import upload
from support.chat import ROOT, App, Group, changes, listen

PUBSUB, NICK = "http://jabber.org/protocol/pubsub", "http://jabber.org/protocol/nick"
FOUR = "urn:xmpp:vcard4"
URL = "https://example.org/a.png?v=1&s=2"
BYTES = "<PHOTO><TYPE>image/png</TYPE><BINVAL>%s</BINVAL></PHOTO>" % base64.b64encode(b"\x89PNG" * 9).decode()
DATA = "<query xmlns='jabber:iq:private'><data xmlns='urn:meerkat:profile:0'>%s</data></query>"


def site(**plugins: Any) -> Iterator[Any]:
    with contextlib.closing(listen(mk.Server(changes(**plugins)))) as server:
        yield server.start()


@pytest.fixture(scope="module")
def s() -> Iterator[Any]:
    yield from site(upload={"url": "https://@HOST@:5281", "keep": "1d"})


@pytest.fixture(scope="module")
def strict() -> Iterator[Any]:
    yield from site(vcard={"name_change": False}, isolation={})


def put(s: Any, jid: str, body: Any, who: str = basic(*ROOT)) -> tuple[int, Any]:
    with Api(s.http, who) as api:
        return api("PUT", "/api/v1/accounts/" + jid, body)


def named(s: Any, name: str, account: Any = None, **more: Any) -> App:
    app = App(s, account)
    assert put(s, app.jid, {"name": name, **more})[0] == 200
    return app


def shown(row: Any) -> tuple[str | None, str | None]:
    return row["name"], row["picture"]


def store(client: Any, fields: str) -> None:
    assert client.iq("set", "<vCard xmlns='vcard-temp'>%s</vCard>" % fields).get("type") == "result"


def vcard(client: Any, of: App) -> list[tuple[str, str]]:
    card = mk.child(client.iq("get", "<vCard xmlns='vcard-temp'/>", of.jid), "vCard")
    return sorted((mk.name(e), "".join(e.itertext())) for e in card)


def publish(client: Any, node: str, payload: str, access: str = "open") -> None:
    assert client.iq("set", f"""<pubsub xmlns='{PUBSUB}'><publish node='{node}'>
        <item id='current'>{payload}</item></publish></pubsub>""").get("type") == "result"
    assert client.iq("set", f"""<pubsub xmlns='{PUBSUB}#owner'><configure node='{node}'>
        <x xmlns='jabber:x:data' type='submit'>
        <field var='FORM_TYPE'><value>{PUBSUB}#node_config</value></field>
        <field var='pubsub#access_model'><value>{access}</value></field></x>
        </configure></pubsub>""").get("type") == "result"


def published(client: Any, node: str) -> list[str]:
    return sorted(client.iq("get", f"<pubsub xmlns='{PUBSUB}'><items node='{node}'/></pubsub>").itertext())


def views(reader: App, person: App, group: Group) -> list[tuple[str | None, str | None]]:
    """By the single route, the list of chats and the list of members."""
    members = {row["jid"]: row for row in reader.ok("GET", "/light-rooms/%s/members" % group.jid)["items"]}
    return [shown(row) for row in (reader.ok("GET", "/profiles/" + person.jid), reader.chats()[person.jid],
                                   members[person.jid])]


def acquainted(s: Any, reader: App, person: App) -> Group:
    person.send(reader, "hello")
    eventually(lambda: person.jid in reader.chats())
    return Group(s, reader, person)


# ---- the backend ----

def test_the_backend_creates_and_updates_a_user_in_one_call(s: Any) -> None:
    jid = "carol@" + s.domain
    first = {"name": "Carol <&>", "picture": URL, "data": {"plan": "pro"}}
    assert put(s, jid.upper(), first) == (200, {"jid": jid, "created": True})
    assert put(s, jid, {"name": "Carol"}) == (200, {"jid": jid, "created": False})
    assert s.command("vcard profile", user=jid)["rows"] == [first | {"jid": jid, "name": "Carol"}]
    for password in "", " ", "carol":
        assert s.request("account check", jid=jid, password=password)["code"] == "auth"
    alice = App(s)
    assert put(s, alice.jid, {})[1]["created"] is False and alice("GET", "/profile")[0] == 200


def test_nobody_else_gets_such_an_account(s: Any) -> None:
    jid, stranger = "dora@" + s.domain, App(s)
    assert put(s, jid, {})[1]["created"]
    with Api(s.http, stranger.who) as api:
        assert api("PUT", "/api/v1/accounts/%s/password" % jid, {"password": "a long secret"})[0] == 403
    with s.client(stranger.account).start() as c:
        assert c.iq("set", "<query xmlns='jabber:iq:register'><username>dora</username>"
                           "<password>a long secret</password></query>").get("type") == "error"
    assert not s.request("account check", jid=jid, password="a long secret")["ok"]


def test_only_a_token_for_accounts_creates_one(s: Any) -> None:
    def bearer(commands: str) -> str:
        return "Bearer " + s.request("api-token create", name=commands, commands=commands)["rows"][0]["token"]

    jid, alice = "erin@" + s.domain, App(s)
    for who in bearer("chat"), bearer("vcard"), bearer("muc-light"), alice.who:
        assert put(s, jid, {}, who)[0] == 403
    assert put(s, alice.jid, {}, alice.who)[0] == 403
    assert put(s, jid, {}, bearer("account put"))[1]["created"]


@pytest.mark.parametrize("body, code", [
    ({"name": "a\nb"}, "invalid"), ({"name": "a\x01"}, "invalid"), ({"name": "ä" * 129}, "limit"),
    ({"picture": "javascript:alert(1)"}, "invalid"), ({"picture": "/a.png"}, "invalid"),
    ({"picture": 'https://example.org/"x'}, "invalid"), ({"picture": URL + "x" * 1024}, "limit"),
    ({"data": [1]}, "invalid"), ({"data": {"a": "x" * 4089}}, "limit")])
def test_a_bad_profile_changes_nothing(s: Any, body: Any, code: str) -> None:
    jid, alice = "never@" + s.domain, App(s)
    body = {"name": "Fine", "data": {}} | body
    assert put(s, jid, body)[1]["code"] == alice("PATCH", "/profile", body)[1]["code"] == code
    assert s.request("account check", jid=jid)["code"] == "not-found"
    assert alice.ok("GET", "/profile") == {"jid": alice.jid, "name": None, "picture": None, "data": None}


def test_requests_at_the_same_time_all_hold(s: Any) -> None:
    parts = [{"name": "Fay"}, {"picture": URL}, {"data": {"a": 1}}]
    with ThreadPoolExecutor(3) as pool:
        for k in range(10):
            jid = "fay%d@%s" % (k, s.domain)
            answers = list(pool.map(lambda part: put(s, jid, part), parts))
            assert sorted(answer.get("created") for _, answer in answers) == [False, False, True], answers
            assert s.command("vcard profile", user=jid)["rows"] == [
                {"jid": jid} | parts[0] | parts[1] | parts[2]]


# ---- a user ----

def test_a_profile_is_the_vcard_and_private_data(s: Any, connect: Any) -> None:
    alice, bob = App(s), App(s)
    phone, other = connect(alice.account, server=s), connect(bob.account, server=s)
    store(phone, "<FN>Al</FN><BDAY>2000-01-01</BDAY>" + BYTES)
    assert phone.iq("set", DATA % '{"a": 1}').get("type") == "result"
    assert alice.ok("PATCH", "/profile", {"name": "Alice"}) == {
        "jid": alice.jid, "name": "Alice", "picture": None, "data": {"a": 1}}
    assert "iVBOR" in dict(vcard(other, alice))["PHOTO"]
    alice.ok("PATCH", "/profile", {"picture": URL, "data": {"secret": "ü"}})
    assert vcard(other, alice) == [("BDAY", "2000-01-01"), ("FN", "Alice"), ("PHOTO", URL)]
    assert "".join(phone.iq("get", DATA % "").itertext()) == '{"secret":"ü"}'
    assert bob.ok("GET", "/profiles/" + alice.jid) == {"jid": alice.jid, "name": "Alice", "picture": URL}
    as_alice = App(s, alice.account, bob.who)
    assert [as_alice(*request)[0] for request in [
        ("GET", "/profile"), ("PATCH", "/profile", {"name": "x"}), ("GET", "/profiles/" + bob.jid),
        ("POST", "/profile/picture", {"filename": "a", "size": 1})]] == [403] * 4
    assert shown(alice.ok("PATCH", "/profile", {"name": "", "picture": ""})) == (None, None)
    assert vcard(other, alice) == [("BDAY", "2000-01-01")]


def test_all_routes_show_the_same_of_any_vcard(s: Any, connect: Any) -> None:
    alice, bob = App(s), App(s)
    group, phone = acquainted(s, bob, alice), connect(alice.account, server=s)
    link = "<PHOTO><EXTVAL>%s</EXTVAL></PHOTO>"
    for fields, expected in [
            ("", (None, None)), ("<FN>Al</FN>" + link % " https://a.test/ ", ("Al", "https://a.test/")),
            ("<FN> A\nl </FN>" + BYTES, ("A l", None)), ("<FN/><FN>李小龙</FN>" + BYTES, ("李小龙", None)),
            ("<FN>%s</FN>" % ("ä" * 200) + link % "javascript:alert(1)", ("ä" * 128, None)),
            (BYTES.replace("</PHOTO>", "<EXTVAL>https://a.test/</EXTVAL></PHOTO>"), (None, None))]:
        store(phone, fields)
        assert views(bob, alice, group) + [shown(alice.ok("GET", "/profile"))] == [expected] * 4


def test_a_block_hides_a_profile_like_a_missing_account(s: Any) -> None:
    alice, bob = named(s, "Alice", picture=URL), named(s, "Bob")
    group = acquainted(s, bob, alice)
    alice.ok("PUT", "/blocks/" + bob.jid)
    assert views(bob, alice, group) == [shown(bob.ok("GET", "/profiles/nobody@" + s.domain))] * 3
    assert views(bob, alice, group)[0] == (None, None)
    alice.ok("DELETE", "/blocks/" + bob.jid)
    assert views(bob, alice, group) == [("Alice", URL)] * 3
    assert shown(bob.ok("GET", "/profiles/" + bob.jid)) == ("Bob", None)
    assert [bob("GET", "/profiles/" + jid)[0] for jid in (s.domain, alice.jid + "%2Fphone")] == [400, 400]


def test_isolated_domains_see_no_names(strict: Any) -> None:
    alice, far = named(strict, "Alice"), named(strict, "Far", strict.account(domain=strict.other))
    rows = alice.ok("GET", "/light-rooms/%s/members" % Group(strict, alice, far).jid)["items"]
    assert {row["jid"]: row["name"] for row in rows} == {alice.jid: "Alice", far.jid: None}
    assert shown(alice.ok("GET", "/profiles/" + far.jid)) == (None, None)


def test_only_a_member_has_a_group_s_title_in_her_list(s: Any) -> None:
    alice, bob = App(s), App(s)
    group = Group(s, alice, bob)
    alice.ok("PATCH", "/light-rooms/" + group.jid, {"name": "Tea"})
    alice.send(group, "hello")
    eventually(lambda: group.jid in bob.chats())
    assert shown(bob.chats()[group.jid]) == ("Tea", None)
    bob.ok("DELETE", "/light-rooms/" + group.jid)
    alice.ok("PATCH", "/light-rooms/" + group.jid, {"name": "Without Bob"})
    assert alice.chats()[group.jid]["name"] == "Without Bob" and "Without" not in str(bob.chats())


def test_long_lists_have_all_names(s: Any) -> None:
    alice, people = App(s), {"many%d@%s" % (k, s.domain): str(k) * 80 for k in range(120)}
    for jid, name in people.items():
        assert s.request("account put", jid=jid, name=name, picture=URL + "x" * 990)["ok"]
        s.command("chat send", user=jid, text="x" * 300, **{"with": alice.jid})
    room = alice.ok("POST", "/light-rooms", {"members": list(people), "name": "Tea"})["room"]
    members = alice.ok("GET", "/light-rooms/%s/members" % room)["items"]
    assert {row["jid"]: row["name"] for row in members} == people | {alice.jid: None}
    eventually(lambda: room in alice.chats())
    first = alice.ok("GET", "/chats")
    rows = first["items"] + alice.ok("GET", "/chats?after=" + first["next"])["items"]
    assert len(first["items"]) < 100
    assert sorted((row["chat"], row["name"]) for row in rows) == sorted((people | {room: "Tea"}).items())


def test_a_picture_does_not_expire_and_outlasts_a_message(s: Any, connect: Any) -> None:
    alice, bob = App(s), App(s)
    slot = alice.ok("POST", "/profile/picture", {"filename": "me.png", "size": 5, "type": "image/png"})
    assert upload.put(s, slot["put"].partition(":5281")[2], b"12345").status == 201
    id_ = alice.send(bob, "me", files=[{"url": slot["get"]}])
    alice.entry(bob, id_)
    alice.ok("DELETE", "/chats/%s/messages/%s" % (bob.jid, id_))
    eventually(lambda: bob.texts(alice) == [None])
    assert [row["expires"] for row in s.command("upload files", user=alice.jid)["rows"]] == [None]
    assert alice("POST", "/profile/picture", {"filename": "me.png", "size": 2 << 20})[1]["code"] == "limit"
    assert alice("POST", "/profile/picture", {"filename": "", "size": 1})[0] == 400


# ---- names that only the backend changes ----

def test_a_fixed_name_holds_by_http(strict: Any) -> None:
    alice = named(strict, "Alice")
    assert [alice("PATCH", "/profile", {"name": name, "picture": URL})[0] for name in ("Doctor", "")] == [
        403, 403]
    assert shown(alice.ok("PATCH", "/profile", {"name": "Alice", "picture": URL})) == ("Alice", URL)
    alice.ok("DELETE", "/vcard")
    assert shown(alice.ok("GET", "/profile")) == ("Alice", None)


@pytest.mark.parametrize("name", ["Alice", ""])
def test_a_fixed_name_holds_in_the_vcard_and_the_nickname(strict: Any, connect: Any, name: str) -> None:
    alice = named(strict, name)
    phone, kept = connect(alice.account, server=strict), [name] if name else []
    store(phone, "<FN>Doctor</FN><NICKNAME>Doctor</NICKNAME><N><GIVEN>Doctor</GIVEN></N><URL>x</URL>")
    assert vcard(phone, alice) == [("FN", text) for text in kept] + [("URL", "x")]
    publish(phone, NICK, "<nick xmlns='%s'>Doctor</nick>" % NICK)
    assert published(phone, NICK) == kept
    put(strict, alice.jid, {"name": "Alicia"})
    assert published(phone, NICK) == ["Alicia" for _ in kept] and published(phone, FOUR) == ["Alicia", "x"]


@pytest.mark.parametrize("access", ["open", "whitelist"])
def test_a_fixed_name_holds_in_the_vcard_4(strict: Any, connect: Any, access: str) -> None:
    alice = named(strict, "Alice")
    phone = connect(alice.account, server=strict)
    for names in ["Doctor"], ["Alice", "Doctor"], []:
        publish(phone, FOUR, "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'>%s<note><text>n</text></note>"
                "</vcard>" % "".join("<fn><text>%s</text></fn>" % name for name in names), access)
        assert published(phone, FOUR) == ["Alice", "n"]
        assert vcard(phone, alice) == [("DESC", "n")] * (access == "open") + [("FN", "Alice")]
    assert phone.iq("set", f"<pubsub xmlns='{PUBSUB}#owner'><delete node='{FOUR}'/></pubsub>").get(
        "type") == "result"
    assert vcard(phone, alice) == [("FN", "Alice")]


@pytest.mark.parametrize("field", ["name", "picture", "data"])
def test_null_removes_a_field(s: Any, field: str) -> None:
    fields = {"name": "Alice", "picture": URL, "data": {"pinned": ["bob@example.org"]}}
    alice = App(s)
    assert alice.ok("PATCH", "/profile", fields) == {"jid": alice.jid, **fields}
    assert alice.ok("PATCH", "/profile", {field: None}) == {"jid": alice.jid, **fields, field: None}
    assert put(s, alice.jid, fields)[0] == put(s, alice.jid, {field: None})[0] == 200
    assert alice.ok("GET", "/profile") == {"jid": alice.jid, **fields, field: None}
