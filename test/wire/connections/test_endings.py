"""A session ends while its last stanzas wait for storage (test/plugins/weak.c)."""

import concurrent.futures
import contextlib
import pathlib
import time

import pytest

import mk
from mk import name, text
from mk.backends import metric
from mk.blocking import block
from mk.component import Component, listen
from mk.muc import Room, error
from mk.sm import SmClient

pytestmark = pytest.mark.simulated(only=True)
END = "</stream:stream>"


@pytest.fixture
def s(make_server):
    s = make_server({"host_types": {"people": {"plugins": {
        "component": {"secret": "shared", "components": {"irc.meerkat.test": {}}}}}}}, start=False)
    s.config["storage"] = {"default": "weak", "backends": {"weak": {}}}
    s.config["host_types"]["people"]["mechanisms"] = ["SCRAM-SHA-1", "ANONYMOUS"]
    s.config["host_types"]["people"]["plugins"]["anonymous"] = {}
    s.allow_weak()
    listen(s)
    return s.start()


@contextlib.contextmanager
def storage(s, *faults):
    flags = [pathlib.Path(s.path("data", "weak." + fault)) for fault in faults]
    for flag in flags:
        flag.touch()
    try:
        yield
    finally:
        for flag in flags:
            flag.unlink()


def hanging(s):
    return storage(s, "stuck", "silent")


def ctl_meanwhile(s, command):
    return concurrent.futures.ThreadPoolExecutor(1).submit(s.ctl, command)


class Scene:
    """Bob and a script are in a room."""

    def __init__(self, s, connect, script=None):
        self.bob = connect(s.account(), server=s, presence="")
        self.room = Room("alerts@conference." + s.domain)
        self.script = script or connect(s.account(), "script", server=s, presence="")
        self.room.create(self.bob, "bob")
        self.room.join(self.script, "script")
        time.sleep(1)
        self.bob.barrier()

    def write(self, end=""):
        """The alert waits behind the request's job."""
        self.script.send("<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>Alerts</FN></vCard></iq>"
                         "<message to='%s' type='groupchat' id='alert'><body>alert</body></message>%s"
                         % (self.room.jid, end))

    def leave(self):
        self.write()
        self.script.hang_up()
        time.sleep(1)

    def seen(self, timeout=mk.client.TIMEOUT):
        """The room's messages up to the script's departure."""
        got = []
        while (e := self.bob.until(self.room.is_mine, timeout)).get("type") != "unavailable":
            got += [text(e, "body")] * (name(e) == "message")
        return got


@pytest.fixture
def scene(s, connect):
    return Scene(s, connect)


def test_the_answers_come_before_the_end_tag(scene):
    scene.write()
    assert [e.get("type") for e in scene.script.close() if e.get("id") == "v"] == ["result"]
    assert scene.seen() == ["alert"]


def test_messages_for_a_session_that_waits_are_stored(s, scene, connect):
    """The message is in the account's queue before the end of the session."""
    scene.bob.message(scene.script.jid, "first")
    scene.script.until(lambda e: name(e) == "message")
    with hanging(s):
        scene.write()
        time.sleep(1)
        scene.bob.message(scene.script.jid, "second")
        time.sleep(1)
        scene.script.hang_up()
        time.sleep(1)
    assert scene.seen() == ["alert"]
    again = connect(scene.script.account, server=s, presence="")
    assert text(again.until(lambda e: name(e) == "message"), "body") == "second"


def test_hanging_storage_keeps_neither_stream_nor_session(s, scene, connect):
    with hanging(s):
        began = time.monotonic()
        scene.write()
        scene.script.close()
        assert time.monotonic() - began < 6
        assert scene.seen(timeout=32) == []
    s.wait_log("a session ends before its last stanzas are handled")
    again = connect(scene.script.account, server=s, presence="")
    assert error(again.until(lambda e: e.get("id") == "alert"))[1] == "not-acceptable"


@pytest.mark.parametrize("can_resume", [False, True])
def test_input_beyond_a_full_queue_does_not_keep_the_connection(s, connect, can_resume):
    with SmClient(s, s.account()) as script:
        script.login().enable(resume=can_resume)
        script.answers = False
        scene = Scene(s, connect, script)
        with hanging(s):
            scene.write("<message to='a@b'/>" * 1200)
            time.sleep(1)
            before = metric(s, "streams_open")
            script.reset()
            scene.bob.message(script.jid, "a write finds that it has left")
            time.sleep(10)
            assert metric(s, "streams_open") == before - can_resume
            time.sleep(300)
            assert metric(s, "streams_open") == before - 1
            assert ("a departed client's input is dropped" in s.log()) != can_resume


def test_hanging_storage_delays_a_replacing_login_only_briefly(s, scene):
    with mk.Client(s, scene.script.account) as successor:
        successor.start().scram()
        with hanging(s):
            scene.write()
            began = time.monotonic()
            successor.send("<iq type='set' id='b'><bind xmlns='%s'><resource>script</resource></bind></iq>"
                           % mk.NS.BIND)
            scene.script.expect_stream_error("conflict")
            assert time.monotonic() - began < 6
        assert successor.answer("b").get("type") == "result"


@pytest.mark.parametrize("has_left", [False, True])
def test_an_end_by_force_does_not_wait(s, scene, has_left):
    with hanging(s):
        scene.leave() if has_left else scene.write(END)
        time.sleep(1)
        s.ctl("session", "kick", scene.script.jid)
        assert scene.seen(timeout=1) == []


def test_the_next_login_waits_for_the_only_place(make_server, connect):
    s = make_server({"host_types": {"people": {"max_resources": 1}}})
    scene = Scene(s, connect)
    with mk.Client(s, scene.script.account) as successor:
        successor.start().scram()
        scene.write(END)
        scene.script.hang_up()
        successor.bind("other")
    assert scene.seen() == ["alert"]


def test_a_session_that_was_closed_is_not_resumed_while_it_waits(s, connect):
    with SmClient(s, s.account()) as script, SmClient(s, script.account) as again:
        script.login().enable()
        scene = Scene(s, connect, script)
        again.authenticate()
        with hanging(s):
            scene.write(END)
            script.hang_up()
            time.sleep(1)
            again.send("<resume xmlns='%s' h='0' previd='%s'/>" % (mk.NS.SM, script.id))
            again.expect("failed", mk.NS.SM)
        assert scene.seen() == ["alert"]


def test_a_guests_last_stanzas_take_effect_before_its_data_is_erased(s, connect):
    with mk.Client(s) as guest:
        guest.start().auth("ANONYMOUS")
        guest.sasl_result()
        guest.bind()
        scene = Scene(s, connect, guest)
        scene.leave()
        assert scene.seen() == ["alert"]
        time.sleep(1)
        assert "Alerts" not in mk.to_str(scene.bob.iq("get", "<vCard xmlns='vcard-temp'/>", to=guest.bare))


def test_a_components_last_stanzas_take_effect(s, scene):
    with Component(s, s.component_port, "irc.meerkat.test") as irc:
        irc.login("shared")
        irc.send((
            "<message {0} to='{2}' type='chat'><body>see the room</body></message>"
            "<presence {0} to='{1}/joe'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
            "<message {0} to='{1}' type='groupchat'><body>alert</body></message>"
            "<presence {0} to='{1}/joe' type='unavailable'/>"
        ).format("from='joe@irc.meerkat.test/x'", scene.room.jid, scene.bob.bare) + END)
        irc.hang_up()
        assert scene.seen() == ["alert"]


@pytest.mark.parametrize("end", ["", END])
def test_an_upgrade_waits_for_it(s, scene, end):
    with hanging(s):
        scene.write(end) if end else scene.leave()
        upgrade = ctl_meanwhile(s, "upgrade")
        time.sleep(1)
    assert upgrade.result().returncode == 0
    assert scene.seen() == ["alert"]


def test_a_stop_waits_for_it(s, scene):
    with hanging(s):
        scene.leave()
        stop = ctl_meanwhile(s, "stop")
        time.sleep(1)
    assert text(scene.bob.until(lambda e: name(e) == "message"), "body") == "alert"
    stop.result()


@pytest.mark.parametrize("is_managed", [False, True])
@pytest.mark.parametrize("to", ["account", "room"])
@pytest.mark.parametrize("failing", ["away", "unreadable.privacy_lists"])
def test_the_error_of_an_outage_waits_for_a_sender_who_has_left(s, connect, is_managed, to, failing):
    """After the restart, nobody's rules are in memory."""
    alice, bob = s.account(), s.account()
    for account in alice, bob:
        block(connect(account, server=s), "spam.example")
    s.restart()
    with SmClient(s, alice) as script:
        script.start().scram()
        with storage(s, failing):
            script.bind()
            if is_managed:
                script.enable(resume=False)
            with hanging(s):
                script.message(bob.jid if to == "account" else "alerts@conference." + s.domain, "alert",
                               "chat" if to == "account" else "groupchat", "alert")
                script.hang_up()
                time.sleep(1)
            time.sleep(10)
    time.sleep(30)
    again = connect(alice, server=s, presence="")
    assert error(again.until(lambda e: e.get("id") == "alert")) == ("wait", "internal-server-error")


@pytest.mark.parametrize("tls", ["direct", None])
def test_a_password_change_needs_the_tls_that_its_client_had(s, connect, tls):
    account = s.account()
    c = mk.Client(s, account)
    c.start(tls) if tls else c.connect(s.port_plain).open()
    c.scram()
    c.bind()
    with hanging(s):
        c.send("<iq type='set' id='v'><vCard xmlns='vcard-temp'><FN>Alerts</FN></vCard></iq>"
               "<iq type='set' id='p'><query xmlns='jabber:iq:register'><username>%s</username>"
               "<password>the next secret</password></query></iq>" % account.user)
        c.hang_up()
        time.sleep(1)
    time.sleep(5)
    connect(mk.Account(account.user, account.domain, "the next secret") if tls else account, server=s).ping()
