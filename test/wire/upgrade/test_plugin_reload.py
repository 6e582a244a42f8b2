"""`plugin reload` keeps what sessions and rooms have in the plugin, or says what it had to end."""

import os
import threading

import pytest

from mk import NS, child, messages, name, text
from mk.api import Api, basic
from mk.contacts import befriend
from mk.muc import Stage
from mk.server import BUILD
from model import ClusterStory, Story
from model.cluster import why_not_possible
from model.plugins import WITH_SESSIONS
from support.filter import judge  # noqa: F401

MODULES_TEST = os.path.join(BUILD, "modules-test")


def reload(s, *plugins):
    for plugin in plugins:
        assert s.ctl("plugin", "reload", plugin).stderr == ""


def bodies(c, n):
    """The next n messages, after which no other one comes."""
    got = [text(c.until(lambda e: name(e) == "message"), "body") for _ in range(n)]
    assert messages(c.settle(c.bare)) == []
    return got


def with_plugins(make_server, plugins, folder=MODULES_TEST):
    s = make_server({"host_types": {"people": {"plugins": plugins}}}, start=False)
    s.config["server"]["plugin_dirs"].append(str(folder))
    return s.start()


@pytest.mark.parametrize("plugin", ["carbons", "roster", "presence", "sm", "muc", "configuration"])
def test_clients_keep_what_they_have_enabled(make_server, connect, sm, plugin):
    s = make_server()
    stage = Stage(s, s.account, connect)
    room, friend, c = stage.room(), stage.owner, sm(s.account(), s).login()
    c.enable()
    befriend(c, friend)
    phone = connect(c.account, server=s)
    c.iq("set", "<enable xmlns='%s'/>" % NS.CARBONS)
    c.send("<presence><status>reading</status></presence>")
    room.join(c, "guest")
    room.settled(friend, c)
    if plugin == "configuration":
        s.config["host_types"]["people"]["plugins"]["sm"] = {"request_every": 3}
        s.write_config()
        s.ctl("reload")
    else:
        reload(s, plugin)
    assert [list(got) for got in room.settled(friend, c)] == [[], []]
    phone.message(friend.bare, "copied")
    c.until(lambda e: child(e, "sent", NS.CARBONS) is not None)
    phone.iq("set", "<query xmlns='%s'><item jid='new@%s'/></query>" % (NS.ROSTER, s.domain))
    c.until(lambda e: child(e, "query", NS.ROSTER) is not None)
    friend.send("<presence><status>busy</status></presence>")
    c.until(lambda e: text(e, "status") == "busy")
    tablet = connect(friend.account, server=s)
    tablet.available(wait=False)
    tablet.until(lambda e: e.get("from") == c.jid and text(e, "status") == "reading")
    c.kill()
    room.say(friend, "in the room")
    again = sm(c.account, s).authenticate()
    assert name(again.resume_of(c)) == "resumed"
    assert bodies(again, 1) == ["in the room"]


def use_everything(s, status):
    s.chat("ann/phone", "bob")
    s.say("bob/phone", "club")
    s.publish("bob/phone")
    s.presence("bob/phone", status)


def meet(s):
    s.befriend("ann/phone", "bob/phone")
    for device in "ann/laptop", "bob/phone", "bob/laptop":
        s.join(device, "club")
    s.csi("ann/laptop", "inactive")
    s.lose_connection("bob/laptop")
    use_everything(s, "before")


def test_every_shipped_plugin():
    """All that need no outside service. What a reload has lost is still missing at the end."""
    with Story() as s:
        server, = s.deployment.nodes()
        for device in "ann/phone", "ann/laptop", "bob/phone", "bob/laptop":
            s.login(device)
        meet(s)
        plugins = {row["plugin"] for row in server.ctl_json("plugin", "list") if row["state"] == "running"}
        assert len(plugins) > 50
        for plugin in sorted(plugins):
            s.chat("ann/phone", "bob")
            answer = server.request("plugin reload", name=plugin)
            assert "warning" not in answer and (answer["ok"] or "storage backend" in answer["error"])
            if plugin == "component":
                s.push_services[0].connect()
        use_everything(s, "after")
        s.subscribe("ann/phone", "cat")
        assert "still works while it stops" not in server.log()


@pytest.mark.skipif(bool(why_not_possible()), reason=why_not_possible() or "")
def test_proxied_sessions_and_replicas_in_a_cluster():
    with ClusterStory(session_copies=True) as s:
        for device, node in ("ann/phone", "a"), ("ann/laptop", "b"), ("bob/phone", "b"), ("bob/laptop", "c"):
            s.login(device, "bind2", True, node)
        meet(s)
        for plugin in WITH_SESSIONS:
            for node in s.deployment.nodes():
                s.chat("ann/phone", "bob")
                s.say("bob/phone", "club")
                reload(node, plugin)
        use_everything(s, "after")
        s.check()
        s.kill_node("b")


def test_no_message_misses_the_plugin(make_server, connect):
    s = make_server()
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    is_over, sent = threading.Event(), []

    def write():
        while not is_over.is_set():
            sent.append(str(len(sent)))
            a.message(b.bare, sent[-1])
            a.ping()
    writer = threading.Thread(target=write)
    writer.start()
    try:
        reload(s, *3 * ["message", "mam"])
    finally:
        is_over.set()
        writer.join()
    got = messages(b.settle(a.bare) + b.settle(b.bare))
    assert sent and [text(m, "body") for m in got if child(m, "stanza-id") is not None] == sent


@pytest.mark.parametrize("then", ["resume", "crash"])
def test_the_queue_of_a_detached_session_comes_once(make_server, connect, sm, then):
    s = make_server()
    a, b = (sm(s.account(), s).login(presence="") for _ in range(2))
    a.enable(), b.enable()
    b.kill()
    for k, word in enumerate("xy"):
        a.message(b.jid, word)
        a.settle(b.bare)
        a.h(2 * k + 1)
        reload(s, "sm")
    if then == "resume":
        again = sm(b.account, s).authenticate()
        assert name(again.resume_of(b)) == "resumed"
    else:
        s.restart(hard=True)
        again = connect(b.account, server=s)
        again.available(wait=False)
    assert bodies(again, 2) == ["x", "y"]


def test_it_is_refused_while_a_message_waits_in_another_plugin(make_server, connect, judge):  # noqa: F811
    s = with_plugins(make_server, {"filter": {"url": judge.url, "timeout": "1m"}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    a.message(b.bare, "wait")
    assert judge.waits.wait(30)
    refused = s.ctl("plugin", "reload", "mam", check=False)
    assert refused.returncode != 0 and "was not reloaded, because stanzas are waiting" in refused.stderr
    judge.go_on.set()
    assert child(b.expect("message"), "stanza-id") is not None
    reload(s, "mam")


def test_a_stalled_login_does_not_keep_the_server_paused(make_server, connect):
    s = make_server()
    c = connect(server=s)
    c.account = s.account()
    c.start()
    c.auth("SCRAM-SHA-1", b"n,,n=%s,r=0123456789abcdef" % c.account.user.encode())
    assert name(c.recv()) == "challenge"
    said = s.ctl("plugin", "reload", "scram").stderr
    assert "still works while it stops" not in s.log() and "sessions ended: 1" in said
    c.expect_stream_error("system-shutdown")


def test_a_reload_by_rest_does_not_wait_for_its_own_request(make_server, sm):
    s = make_server(start=False)
    api = s.add_http(admin_user="root", admin_password="geheim")
    c = sm(s.start().account(), s).login()
    c.enable()
    api = Api(api, basic("root", "geheim"))
    assert api("POST", "/api/v1/plugins/sm/reload")[0] in (200, 204)
    api.http.close()
    assert c.h() == 0


def take(c, what):
    """Gives the session a slot of the plugin `stateful`. Returns whether it had a packed one."""
    answer = c.iq("set", "<take xmlns='urn:test:stateful' what='%s'/>" % what, to=c.server.domain)
    assert answer.get("type") == "result"
    return len(answer) != 0


@pytest.mark.parametrize("what,sessions,rooms", [("plain", 1, 0), ("busy", 1, 0), ("unreadable", 1, 0),
                                                 ("room", 0, 1)])
def test_what_cannot_be_carried_over_ends_and_is_reported(make_server, connect, what, sessions, rooms):
    s = with_plugins(make_server, {"stateful": {}})
    account = s.account()
    c, other = (connect(account, server=s) for _ in range(2))
    take(c, what)
    said = s.ctl("plugin", "reload", "stateful").stderr
    assert "sessions ended: %d, rooms closed: %d" % (sessions, rooms) in said
    c.expect_stream_error("system-shutdown") if sessions else c.ping()
    other.ping()


def test_a_message_in_an_unreadable_slot_is_routed_again(make_server, connect):
    s = with_plugins(make_server, {"stateful": {}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    take(b, "unreadable")
    a.message(b.jid, "held in the slot")
    a.settle(b.bare)
    assert messages(b.barrier()) == []
    s.ctl("plugin", "reload", "stateful")
    again = connect(b.account, server=s)
    again.available(wait=False)
    assert bodies(again, 1) == ["held in the slot"]


@pytest.mark.parametrize("folder", ["", "abi-59"])
def test_a_slot_that_is_busy_for_a_moment_is_carried_over(make_server, connect, folder):
    s = with_plugins(make_server, {"stateful": {}}, os.path.join(MODULES_TEST, folder))
    c = connect(s.account(), server=s)
    assert not take(c, "late")
    reload(s, "stateful")
    assert take(c, "late")


def test_the_old_version_gets_the_slots_back_if_the_new_one_does_not_start(make_server, connect):
    s = with_plugins(make_server, {"stateful": {}})
    c = connect(s.account(), server=s)
    take(c, "one failed start")
    assert "still runs" in s.ctl("plugin", "reload", "stateful", check=False).stderr
    assert take(c, "two failed starts")
    assert "sessions ended: 1" in s.ctl("plugin", "reload", "stateful", check=False).stderr
    c.expect_stream_error("system-shutdown")


def test_rooms_close_if_their_service_gets_another_address(make_server, connect):
    s = make_server()
    stage = Stage(s, s.account, connect)
    stage.room()
    s.config["host_types"]["people"]["plugins"]["muc"]["host"] = "elsewhere.@HOST@"
    s.write_config()
    s.ctl("reload")
    assert "rooms closed: 1" in s.ctl("plugin", "reload", "muc").stderr
    stage.owner.until(lambda e: e.get("type") == "unavailable")


def test_a_stop_says_how_many_sessions_lose_state(make_server, connect):
    s = make_server()
    c, _ = (connect(s.account(), server=s) for _ in range(2))
    c.iq("set", "<enable xmlns='%s'/>" % NS.CARBONS)
    assert "until their next login: 1." in s.ctl("plugin", "stop", "carbons").stderr
    assert s.ctl("plugin", "stop", "time").stderr == ""
