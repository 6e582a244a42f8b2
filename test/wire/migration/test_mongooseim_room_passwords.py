"""`password_url` of the plugin muc: a web service checks passwords, as with MongooseIM's http_auth_pool."""

import http.server
import threading
import urllib.parse

import pytest

import mk
from mk import child, name, text
from mk.muc import Room, Stage, error
from mk.server import STRANGE

GOOD = "tea &pass=ü"
UNCLEAR = {"empty": (200, "{}"), "text": (200, '{"code": "0"}'), "html": (200, "<p>"),
           "failure": (500, '{"code": 0}')}


class Check(http.server.BaseHTTPRequestHandler):
    asked = []

    def do_GET(self):
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        self.asked.append(query)
        if query["pass"] == "hang up":
            return
        status, body = {GOOD: (200, '{"code": 0}'), **UNCLEAR}.get(
            query["pass"], (200, '{"code": 7, "msg": "<too old>"}'))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *args):
        pass


@pytest.fixture(scope="module")
def house():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Check) as web:
        threading.Thread(target=web.serve_forever, args=(0.05,), daemon=True).start()
        muc = {"password_url": "http://127.0.0.1:%d/check" % web.server_port, "is_protected": True,
               "is_locked": False, "password_timeout": "1m"}
        usual = {"plugins": {"muc": muc, "http-client": {}}}
        s = mk.Server({"host_types": {"people": usual,
                                      "strangers": {"compatibility": "mongooseim", **usual}}}).start()
        yield s
        s.close()
        web.shutdown()


@pytest.fixture
def stage(house, connect):
    Check.asked.clear()
    return Stage(house, house.account, lambda *a, **kw: connect(*a, **{"server": house, **kw}))


@pytest.fixture
def room(stage):
    room = stage.address()
    room.join(stage.owner, password=GOOD)
    return room


def test_the_service_decides_who_enters(stage, room):
    anna = stage.person("anna")
    assert error(room.refused(anna)) == ("auth", "not-authorized")
    refusal = room.refused(anna, password="old")
    assert error(refusal) == ("auth", "not-authorized")
    assert text(child(refusal, "error"), "text") == "7 <too old>"
    room.join(anna, password=GOOD)
    assert Check.asked[1:] == [{"from": anna.jid, "to": room.jid, "pass": p} for p in ("old", GOOD)]


def test_a_refused_creator_leaves_no_room(stage):
    room = stage.address()
    assert error(room.refused(stage.person("anna"), password="old")) == ("auth", "not-authorized")
    assert 201 in room.join(stage.owner, password=GOOD).codes


def test_an_unclear_answer_lets_nobody_in(stage, room):
    anna = stage.person("anna")
    for password in UNCLEAR:
        assert error(room.refused(anna, password=password)) == ("cancel", "service-unavailable")
    assert "pass=" not in stage.server.log()


@pytest.mark.workaround("muc.password-retry")
def test_with_compatibility_the_service_is_asked_again_right_after_a_failure(stage):
    room = Room("again@conference." + STRANGE)
    assert error(room.refused(stage.owner, password="hang up")) == ("cancel", "service-unavailable")
    room.join(stage.owner, password=GOOD)


def test_the_owner_switches_protection_without_a_password(stage, room):
    room.configure(stage.owner, passwordprotectedroom="0")
    room.join(stage.person("anna"), password="old")
    room.configure(stage.owner, passwordprotectedroom="1")
    assert error(room.refused(stage.person("ben"), password="old")) == ("auth", "not-authorized")


def test_a_form_that_switches_protection_on_can_be_sent_twice(stage, room):
    """Another password would stop the members' notifications."""
    room.configure(stage.owner, passwordprotectedroom="0")
    room.configure(stage.owner, passwordprotectedroom="1", roomsecret="")
    first = room.config(stage.owner)
    room.configure(stage.owner, passwordprotectedroom="1", roomsecret="")
    assert room.config(stage.owner) == first
    room.configure(stage.owner, roomsecret="")
    assert "muc_unsecured" in room.disco(stage.owner)[1]


def test_an_invitation_has_no_password(stage, room):
    anna = stage.person("anna")
    stage.owner.send("<message to='%s'><x xmlns='http://jabber.org/protocol/muc#user'><invite to='%s'/></x>"
                     "</message>" % (room.jid, anna.bare))
    names = {name(e) for e in anna.expect("message").iter()}
    assert "invite" in names and "password" not in names


@pytest.mark.heavy
def test_attempts_are_limited(stage, room):
    anna = stage.person("anna")
    assert any(error(room.refused(anna, password="old"))[1] == "resource-constraint" for _ in range(200))
    room.join(stage.person("ben"), password=GOOD)


@pytest.mark.parametrize("muc", [{"is_protected": True}, {"password_url": "ftp://auth.test/check"}])
def test_unsafe_settings_are_refused(make_server, muc):
    with pytest.raises(AssertionError, match="password_url"):
        make_server({"host_types": {"people": {"plugins": {"muc": muc}}}}).start()
