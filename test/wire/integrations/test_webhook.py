"""The plugin webhook."""

import json
import pathlib
import urllib.parse

import pytest

import mk
from mk import child, inbox, name, text
from mk.api import Api
from mk.light import Light
from mk.muc import Room
from mk.nodes import Nodes

FORM, JSON = "application/x-www-form-urlencoded", "application/json"


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"muc": {"max_message": 2000}}}}})
    s.http = s.add_http()
    yield s.start()
    s.close()


@pytest.fixture
def alice(s, online):
    return online(s, 1)[0]


@pytest.fixture
def room(s, alice):
    room = Room("%s@conference.%s" % (alice.account.user, s.domain))
    room.create(alice, "alice", persistentroom=1, membersonly=1, moderatedroom=1)
    return room


def create(s, room, nick="CI"):
    return s.ctl_json("webhook", "create", room.jid, nick)[0]["url"].removeprefix("https://" + s.domain)


def post(s, path, body="hello", media="text/plain"):
    with Api(s.http) as api:
        return api("POST", path, body.encode() if isinstance(body, str) else body, Content_Type=media)[0]


def next_post(c):
    m = c.until(lambda e: name(e) == "message" and child(e, "body") is not None)
    return m.get("from"), text(m, "body")


def test_formats(s, room, alice):
    path = create(s, room)
    cases = [
        ("text/plain", "{<b>ä</b> &amp;\n\x1b\n", "{<b>ä</b> &amp;\n\ufffd"),
        (FORM, "a=b&text=1+%2B+1", "1 + 1"), (FORM, '{"text": "50%"}', "50%"),
        (FORM, urllib.parse.urlencode({"payload": json.dumps({"text": "a&b"})}), "a&b"),
        (JSON, {"text": "a < b &gt; <https://a.test/?a&amp;b|log> <http://b.test>", "username": "alice"},
         "a < b > log (https://a.test/?a&b) http://b.test"),
        (JSON, {"text": "summary", "blocks": [{"text": {"text": "A"}, "fields": [{"text": "B"}]}]}, "A\nB"),
        (JSON, {"attachments": [{"title": "Down", "fallback": "no", "fields": [{"title": "k", "value": "v"}]},
                                {"fallback": "yes"}]}, "Down\nk: v\nyes"),
        (JSON, {"attachments": [{"fields": [{"title": 404, "value": v} for v in (0, -0.1, False)]}]},
         "404: 0\n404: -0.1\n404: false"),
        (JSON, '{"blocks":[{"fields":[%s]}]}' % ",".join(["1e14"] * 40), "\n".join(["1" + "0" * 14] * 40))]
    for media, body, wanted in cases:
        assert post(s, path, body, media) == 200
        assert next_post(alice) == (room.at("CI"), wanted)
    archive = room.archive(alice)
    assert [text(m, "body") for m in archive.values()] == [c[2] for c in cases]
    assert room.moderate(alice, next(iter(archive))).get("type") == "result"


def test_a_long_message_in_slacks_format_is_cut(make_server, online):
    """Alertmanager and Grafana put a whole group of alerts into one message, and rely on Slack to cut it."""
    s = make_server({}, start=False)
    s.http = s.add_http()
    alice, room = online(s.start(), 1)[0], Room("alerts@conference." + s.domain)
    room.create(alice, "alice", persistentroom=1)
    path, alerts = create(s, room), {"attachments": [{"title": "Firing!", "text": "ä" * 9000}]}
    for media, body in (JSON, alerts), (FORM, urllib.parse.urlencode({"payload": json.dumps(alerts)})):
        assert post(s, path, body, media) == 200
        assert next_post(alice)[1] == "Firing!\n" + "ä" * 8182 + "\n[truncated]"


def test_refusals_post_nothing(s, room, alice):
    path = create(s, room)
    for media, body in ((JSON, "{"), (JSON, "[]"), (JSON, {"text": 1}), (FORM, "text=%zz"), (FORM, "a=b"),
                        ("text/plain", b"\xff"), ("text/plain", ""), ("image/png", "x")):
        assert post(s, path, body, media) == 400, body
    assert post(s, path, "x" * 2001) == post(s, path, "x" * 17000) == 413
    for wrong in path[:-1], path.rsplit("/", 1)[0], "/webhook/", "/webhook/YUBi/x", "/webhook/!/x":
        assert post(s, wrong) == 404
    forged = alice.iq("set", "<post xmlns='urn:meerkat:room-post:0' nick='CI'>x</post>", to=room.jid)
    assert forged.get("type") == "error" and room.archive(alice) == {}


def test_it_does_not_speak_as_an_occupant(s, room, alice):
    assert post(s, create(s, room, "alice")) == 200
    assert next_post(alice) == (room.jid, "hello")


def test_commands(s, room):
    path, other = create(s, room), create(s, room, "Other")
    rows = s.ctl_json("webhook", "list", room.jid)
    assert [r["name"] for r in rows] == ["CI", "Other"] and rows[0] in s.ctl_json("webhook", "list", s.domain)
    for words, said in ((("create", room.jid, "CI"), "already"), (("create", room.jid, "x" * 65), "nickname"),
                        (("create", "no" + room.jid, "CI"), "not a persistent room"),
                        (("revoke", room.jid, "None"), "no such webhook")):
        assert said in s.ctl("webhook", *words, check=False).stderr
    s.ctl("webhook", "revoke", room.jid, "CI")
    assert (post(s, path), post(s, other)) == (404, 200)


def test_after_a_restart_it_wakes_the_room_and_no_file_has_the_secret(s, room, alice, connect):
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    path = create(s, room)
    room.said(alice, "earlier")
    alice.close()
    s.stop()
    files = [f.read_bytes() for f in pathlib.Path(s.path()).rglob("*") if f.is_file()]
    s.start()
    assert not any(path.split("/")[-1].encode() in f for f in files)
    assert post(s, path) == 200
    alice = connect(alice.account, server=s, presence="")
    assert [text(m, "body") for m in room.join(alice, "alice").history] == ["earlier", "hello"]


def test_a_later_room_does_not_inherit_it(s, room, alice):
    first = create(s, room)
    room.configure(alice, persistentroom=0)
    room.configure(alice, persistentroom=1)
    second = create(s, room)
    room.destroy(alice)
    assert room.jid not in s.ctl("webhook", "list", s.domain).stdout
    assert post(s, first) == post(s, second) == 404


def test_a_light_room(s, alice, connect):
    bob = s.account()
    room = Light(s, s.account, connect).room(alice, bob)
    path = create(s, room)
    assert post(s, path) == 200
    for c in alice, connect(bob, server=s, presence=""):
        assert c.until(lambda e: text(e, "body") == "hello").get("from") == "%s/%s" % (room.jid, room.jid)
    assert inbox.words(alice) == ["hello"]
    assert room.set(alice, "destroy") is None and room.set(alice, "create") is None
    assert post(s, path) == 404


@pytest.mark.heavy
def test_each_node_takes_posts_and_they_share_the_rate(online):
    nodes = Nodes(2, {"host_types": {"people": {"plugins": {"webhook": {"rate": 2}}}}})
    try:
        for s in nodes:
            s.http = s.add_http()
        nodes.start().agree()
        (alice,), room = online(nodes[0], 1), Room("alerts@conference." + s.domain)
        room.create(alice, "alice", persistentroom=1)
        path = create(s, room)
        assert [post(s, path, s.name) for s in [*nodes] * 2] == [200, 200, 429, 429]
        assert [next_post(alice)[1] for _ in nodes] == ["a", "b"]
    finally:
        nodes.close()


def test_it_goes_with_its_domain(s):
    room = "alerts@conference.guest.test"
    s.ctl("domain", "add", "guest.test", "people")
    s.ctl("muc", "create", room, "owner@guest.test", "--force")
    path = urllib.parse.urlsplit(s.ctl_json("webhook", "create", room, "CI")[0]["url"]).path
    assert post(s, path) == 200
    s.ctl("domain", "remove", "guest.test")
    assert post(s, path) == 404
    s.ctl("domain", "add", "guest.test", "people")
    assert room not in s.ctl("webhook", "list", "guest.test").stdout
