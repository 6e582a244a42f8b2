"""A lookup that fails is not "no" or "empty": the request gets a temporary error, or the work waits.

One table at a time can't be read (test/plugins/weak.c), so that no earlier failure hides a guess."""

import contextlib
import pathlib

import pytest

import mk
from mk import child, name, push
from mk.backends import until
from mk.blocking import block
from mk.pubsub import Node, Stage, hears, items, ok

MOOD = "urn:example:mood"
WAIT = 60


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "push": {"retries": 0}, "component": {"secret": "shared"}, "amp": {}, "inbox": {}, "pubsub": {},
        "antispam": {"rtbl": ["lists.meerkat.test/spam"], "subscriber": "antispam@meerkat.test"}}}}})
    server.config["storage"] = {"default": "weak", "backends": {"weak": {}}}
    server.allow_weak()
    mk.component.listen(server)
    yield server.start()
    server.close()


@pytest.fixture
def stage(s, connect):
    return Stage(s, connect)


@contextlib.contextmanager
def unreadable(s, table):
    """It lasts until a read has failed. Yields a function that waits for that."""
    flag = pathlib.Path(s.path("data", "weak.unreadable." + table))
    flag.touch()

    def wait_for_failure():
        until(lambda: flag.stat().st_size, WAIT)
    try:
        yield wait_for_failure
        wait_for_failure()
    finally:
        flag.unlink()
        until(lambda: s.request("account check", jid="nobody@" + s.domain)["code"] == "not-found", WAIT)


def assert_temporary(answer):
    assert answer.get("type") == "error", mk.to_str(answer)
    assert child(answer, "error").get("type") == "wait", mk.to_str(answer)


AMP = ("<amp xmlns='http://jabber.org/protocol/amp'><rule condition='deliver' value='stored' action='drop'/>"
       "</amp>")
MESSAGE = "<message type='chat' id='q' to='{other}'><body>x</body>%s</message>"
GET = "<iq type='get' id='q' to='{%s}'><%s xmlns='%s'>%s</%s></iq>"


def get(to, xmlns, inner="", element="query"):
    return GET % (to, element, xmlns, inner, element)


@pytest.mark.parametrize("table, stanza", [
    ("antispam_rtbl", MESSAGE % ""),
    ("antispam_known", MESSAGE % ""),
    ("antispam_rtbl", "<presence type='subscribe' id='q' to='{other}'/>"),
    ("roster", MESSAGE % AMP),
    ("roster", get("other", "jabber:iq:last")),
    ("roster", get("other", mk.NS.DISCO_INFO)),
    ("vcard", get("other", "vcard-temp", element="vCard")),
    ("privacy_lists", get("own", "jabber:iq:privacy")),
    ("pubsub_node", get("own", "http://jabber.org/protocol/pubsub", "<items node='n'/>", "pubsub")),
], ids=lambda value: value.lstrip("<").split()[0])
def test_a_stanza_gets_a_temporary_error(s, stage, table, stanza):
    ann, bob = stage.person(), s.account()
    with unreadable(s, table):
        ann.send(stanza.format(own=ann.bare, other=bob.jid))
        assert_temporary(ann.until(lambda e: e.get("id") == "q"))


def test_a_block_list_that_memory_lacks_gets_a_temporary_error(s, stage):
    ann = stage.person()
    block(ann, "spam@example.org")
    with unreadable(s, "privacy_lists"):
        assert_temporary(ann.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>"))


def test_no_message_goes_to_somebody_who_may_be_blocked(s, stage):
    ann, bob = stage.person(), stage.person()
    ok(ann.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % bob.bare))
    s.ctl("plugin", "reload", "blocking")          # it forgets the lists
    bob.message(bob.jid, "This loads his own.")
    bob.settle(bob.bare)
    with unreadable(s, "privacy_lists"):
        id_ = ann.message(bob.jid, "x")
        assert_temporary(ann.until(lambda e: e.get("id") == id_))


def test_a_roster_follows_its_group_after_a_failure(s, stage):
    ann, bob = stage.person(), stage.person()
    s.ctl("group", "create", s.domain, "team")
    s.ctl("group", "add", s.domain, "team", ann.bare)
    with unreadable(s, "roster_version"):
        s.request("group add", domain=s.domain, group="team", jid=bob.bare)
    s.ctl("group", "add", s.domain, "team", bob.bare)
    ann.until(lambda e: name(e) == "presence" and e.get("from") == bob.jid)


def test_a_command_sends_no_message_to_a_name_that_may_be_free(s):
    with unreadable(s, "account"):
        assert "does not answer" in s.ctl("message", "send", "free@" + s.domain, "x", check=False).stderr


def test_a_removal_fails_if_the_contacts_cannot_be_told(s):
    ann, bob = s.account().jid, s.account().jid
    s.ctl("roster", "subscription", ann, bob, "both")
    with unreadable(s, "roster"):
        assert not s.request("account unregister", jid=ann)["ok"]
    s.ctl("account", "unregister", ann)
    until(lambda: "both" not in s.ctl("roster", "list", bob).stdout, WAIT)


def test_events_wait_for_the_subscribers_and_keep_their_order(s, stage):
    ann, bob = stage.person(), stage.person()
    node = stage.node(ann)
    ok(node.subscribe(bob))
    with unreadable(s, "pubsub_subscription"):
        ok(node.publish(ann, "1"))
    ok(node.publish(ann, "2"))
    assert [items(hears(bob))[0][0] for _ in range(2)] == ["1", "2"]


def test_a_personal_event_waits_for_the_roster(s, stage, connect):
    ann, bob = connect(s.account(), server=s), s.account()
    s.ctl("roster", "subscription", ann.bare, bob.jid, "both")
    bob = stage.client(bob, MOOD)
    with unreadable(s, "roster"):
        ok(Node(ann.bare, MOOD).publish(ann, "1"))
        ann.barrier()                  # her account does not wait
    assert items(hears(bob))[0][0] == "1"


@pytest.mark.parametrize("table", ["pubsub_node", "pubsub_item"])
def test_a_new_client_gets_the_last_item(s, stage, table):
    ann = stage.person()
    ok(Node(ann.bare, MOOD).publish(ann, "1"))
    ann.settle(ann.bare)
    with unreadable(s, table):
        stage.announce(ann, MOOD)
    assert items(hears(ann))[0][0] == "1"


def test_a_new_subscriber_gets_the_last_item(s, stage):
    ann, bob = stage.person(), stage.person()
    node = stage.node(ann, send_last_published_item="on_sub")
    ok(node.publish(ann, "1"))
    with unreadable(s, "pubsub_item"):
        bob.send("<iq type='set' id='q' to='%s'><pubsub xmlns='http://jabber.org/protocol/pubsub'>"
                 "<subscribe node='%s' jid='%s'/></pubsub></iq>" % (node.at, node.node, bob.bare))
    assert items(hears(bob))[0][0] == "1"


def test_a_node_is_not_deleted_without_telling_its_subscribers(s, stage):
    ann = stage.person()
    node = stage.node(ann, notify_delete="1")
    with unreadable(s, "pubsub_subscription"):
        assert_temporary(node.do(ann, "delete", xmlns=mk.pubsub.OWNER))
    ok(node.items(ann))


def test_a_plugin_stops_while_its_work_waits(s, stage):
    ann = stage.person()
    node = stage.node(ann)
    with unreadable(s, "pubsub_subscription"):
        ok(node.publish(ann, "1"))
        node.items(ann)
        s.ctl("plugin", "reload", "pubsub")
    s.wait_log("some subscribers were not notified.*" + node.node)
    assert "still works while it stops" not in s.log()


@pytest.mark.parametrize("table", ["push_device", "pubsub_node", "inbox_entry"])
def test_a_notification_waits_for_the_devices_and_for_what_is_muted(s, stage, table):
    ann, bob = stage.person(), stage.person()
    stage.friends(ann, bob)
    with contextlib.closing(push.start_app(s)) as app:
        push.enable(bob, table)
        bob.close()
        ann.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable")
        with unreadable(s, table) as wait_for_failure:
            ann.message(bob.bare, "x")
            wait_for_failure()
            ann.settle(bob.bare)
            app.has_nothing(ann)
        assert push.node(app.published()) == table
    mk.component.wait_until_gone(s)


def test_a_notification_for_known_devices_does_not_wait_for_names(s, stage):
    ann, bob = stage.person(), stage.person()
    stage.friends(ann, bob)
    with contextlib.closing(push.start_app(s)) as app:
        push.enable(bob, inner="<details xmlns='urn:xmpp:webpush:0'/>")
        bob.close()
        ann.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable")
        ann.message(bob.bare, "x")
        app.published()
        with unreadable(s, "push_device"):
            ann.message(bob.bare, "y")
            assert push.node(app.published()) == "n"
    mk.component.wait_until_gone(s)
