"""The plugin app-push, with stand-ins for APNs, FCM and MongoosePush on loopback."""

import itertools
import os
import re
import time
import types

import pytest

import mk
import mk.muc
from mk import certs, child, nodes, text, to_str
from mk.light import Light
from mk.push_services import GOAWAY, SILENCE, Answer, Apns, Fcm, MongoosePush, enable
from mk.sm import SmClient

pytestmark = pytest.mark.skipif(not os.path.exists(os.path.join(mk.server.BUILD, "modules", "app-push.so")),
                                reason="built without libcurl")

APP, BY_CERTIFICATE, RELAYED, RELAYED_V2 = "org.example.chat", "org.example.old", "relayed.v3", "relayed.v2"
DOC_TOPIC, DOC_TOKEN = "some_apns_topic", "your_pns_device_token"      # as in MongooseIM's tutorial
CALL = "urn:xmpp:jingle-message:0"
PUBSUB = "http://jabber.org/protocol/pubsub"
_tokens = itertools.count(1)


@pytest.fixture(scope="module")
def services(tmp_path_factory):
    folder = tmp_path_factory.mktemp("services")
    made = types.SimpleNamespace(apns=Apns(folder / "apns", APP, BY_CERTIFICATE, DOC_TOPIC),
                                 sandbox=Apns(folder / "sandbox", BY_CERTIFICATE), fcm=Fcm(folder / "fcm"),
                                 relay=MongoosePush(folder / "relay"))
    yield made
    for service in vars(made).values():
        service.close()


def config(settings, **push):
    return {"host_types": {"people": {"plugins": {"push": push, "app-push": settings}}}}


def all_apps(services, **more):
    return dict(more, apns={APP: services.apns.settings(), DOC_TOPIC: services.apns.settings(),
                            BY_CERTIFICATE: services.apns.certificate_settings()},
                fcm={APP: services.fcm.settings()},
                mongoosepush={RELAYED: services.relay.settings(), RELAYED_V2: services.relay.settings("v2")})


@pytest.fixture(scope="module")
def private(services):
    """`push` has its defaults."""
    s = mk.Server(config(all_apps(services), max_errors=2)).start()
    yield s
    s.close()


@pytest.fixture(scope="module")
def telling(services):
    """Sender and text leave the server, as with MongooseIM."""
    s = mk.Server(config(all_apps(services, calls="jmi"), sender=True, body=True)).start()
    yield s
    s.close()


@pytest.fixture
def phone(connect):
    """phone(server, **fields): an account whose app has enabled push and is gone. It has `token`."""
    def make(s, account=None, node="phone", jid="pubsub.meerkat.test", **fields):
        account = account or s.account()
        fields = {"service": "apns", "device_id": "%064x" % next(_tokens), **fields}
        c = connect(account, server=s, presence="")
        a = c.iq("set", enable(fields, jid, node))
        assert a.get("type") == "result", to_str(a)
        c.close()
        return types.SimpleNamespace(account=account, jid=account.jid, token=fields["device_id"])
    return make


@pytest.fixture
def romeo(connect):
    return lambda s: connect(s.account(), server=s, presence="")


def why(s, p, pattern=""):
    """The text of `push why`, once it has the pattern."""
    end = time.monotonic() + mk.client.TIMEOUT
    while not re.search(pattern, told := s.command("push why", user=p.jid)["text"]):
        assert time.monotonic() < end, told
        time.sleep(0.05)
    return told


def probe(s, p):
    return [(row["result"], row["detail"]) for row in s.command("push test", user=p.jid)["rows"]]


def devices(s, p):
    return [row["errors"] for row in s.command("push list", user=p.jid).get("rows", [])]


def count(s, name):
    return sum(map(float, re.findall(r"^meerkat_app_push_%s_total\S* (\S+)" % name,
                                     s.ctl("metrics").stdout, re.M)))


def ring(c, p, action="propose", sid="call-1"):
    media = "<description xmlns='urn:xmpp:jingle:apps:rtp:1' media='audio'/>" * (action == "propose")
    c.send("<message to='%s' type='chat'><%s xmlns='%s' id='%s'>%s</%s>"
           "<store xmlns='urn:xmpp:hints'/></message>" % (p.jid, action, CALL, sid, media, action))


# ---- what arrives --------------------------------------------------------------------------

@pytest.mark.parametrize("way", ["apns", "fcm", "mongoosepush"])
def test_an_app_for_mongooseim_is_notified(services, make_server, connect, romeo, way):
    """It first makes a node at the real pubsub service, as it would with MongooseIM's."""
    service = {"apns": services.apns, "fcm": services.fcm, "mongoosepush": services.relay}[way]
    s = make_server(config({way: {DOC_TOPIC: service.settings()}}))
    c = connect(s.account(), server=s, presence="")
    for payload, to in (
            ("<pubsub xmlns='%s'><create node='iphone' type='push'/><configure>%s</configure></pubsub>" % (
                PUBSUB, mk.muc.submit(PUBSUB + "#node_config", {
                    "pubsub#access_model": "whitelist", "pubsub#publish_model": "publishers"})), "pubsub"),
            ("<pubsub xmlns='%s#owner'><affiliations node='iphone'><affiliation jid='meerkat.test' "
             "affiliation='publish-only'/></affiliations></pubsub>" % PUBSUB, "pubsub"),
            (enable({"service": "fcm" if way == "fcm" else "apns", "device_id": DOC_TOKEN, "silent": "false",
                     "topic": DOC_TOPIC, "priority": "high"}, node="iphone"), None)):
        a = c.iq("set", payload, to=to and "pubsub.meerkat.test")
        assert a.get("type") == "result", to_str(a)
    c.close()
    sender = romeo(s)
    sender.message(c.bare, "a secret")
    r = service.take(DOC_TOKEN)
    assert b"New message" in r.body
    assert b"secret" not in r.body and sender.account.user.encode() not in r.body
    assert c.account.user not in str(r.headers) + r.body.decode()


def test_apple_alert(services, telling, phone, romeo):
    p, c = phone(telling, sound="ping.aiff", click_action="REPLY", mutable_content="true", priority="normal",
                 time_to_live="600"), romeo(telling)
    c.message(p.jid, "Wherefore?")
    r = services.apns.take(p.token)
    assert r.json == {"aps": {"alert": {"title": c.bare, "body": "Wherefore?"}, "badge": 1,
                              "sound": "ping.aiff", "category": "REPLY", "mutable-content": 1}}
    assert [r.headers["apns-" + h] for h in ("topic", "push-type", "priority")] == [APP, "alert", "5"]
    assert 500 < int(r.headers["apns-expiration"]) - time.time() <= 600


def test_names_and_a_badge_for_all_chats(services, make_server, phone, romeo, connect):
    s = make_server(config(all_apps(services), names=True, count="total"))
    p, known, carded, nameless = phone(s), romeo(s), romeo(s), romeo(s)
    silent = phone(s, p.account, "tablet", silent="true")
    for c, card in (known, "Not this"), (carded, "Mercutio" + "é" * 200):
        c.iq("set", "<vCard xmlns='vcard-temp'><FN>%s</FN></vCard>" % card)
    own = connect(p.account, server=s)
    own.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s' name='Romeo'/></query>" % known.bare)
    own.close()

    def shown():
        aps, data = services.apns.take(p.token).json["aps"], services.apns.take(silent.token).json
        return aps["badge"], aps["alert"].get("title"), data.get("sender-name"), data.get("group-name")
    for badge, (c, name) in enumerate([(known, "Romeo"), (carded, "Mercutio" + "é" * 60), (nameless, None),
                                       (known, "Romeo")], 1):
        c.message(p.jid, "hi")
        assert shown() == (badge, name, name, None)
    room = Light(s, s.account, connect).room(known, p, config="<roomname>Verona</roomname>")
    assert shown() == (4, "Verona", None, "Verona")
    room.say(known, "hi")
    assert shown() == (5, "Romeo (Verona)", "Romeo", "Verona")


def test_apple_background(services, telling, phone, romeo):
    p, c = phone(telling, silent="true", priority="high", jid="push.meerkat.test"), romeo(telling)
    c.message(p.jid, "hi")
    r = services.apns.take(p.token)
    assert r.json == {"aps": {"content-available": 1}, "message-count": 1, "last-message-sender": c.bare,
                      "last-message-body": "hi"}
    assert r.headers["apns-push-type"] == "background"


def test_apple_by_certificate_has_its_own_connection(services, private, phone):
    by_token, by_certificate = phone(private), phone(private, topic=BY_CERTIFICATE)
    for p in by_token, by_certificate:
        assert probe(private, p)[0][0] == "sent"
    first, second = (services.apns.take(p.token) for p in (by_token, by_certificate))
    assert "authorization" not in second.headers and first.connection is not second.connection


def test_the_mode_dev_goes_to_the_sandbox(services, make_server, phone, tmp_path):
    both = tmp_path / "authorities.pem"
    both.write_text(open(services.apns.cafile).read() + open(services.sandbox.cafile).read())
    s = make_server(config({"apns": {BY_CERTIFICATE: dict(
        services.sandbox.certificate_settings(), url=services.apns.url, sandbox_url=services.sandbox.url,
        ca_file=str(both))}}))
    p = phone(s, mode="dev")
    assert probe(s, p)[0][0] == "sent"
    assert services.sandbox.take(p.token).json["aps"]["alert"] == {"body": "Test notification"}


def test_google(services, telling, phone, romeo):
    c = romeo(telling)
    loud = phone(telling, service="fcm", sound="default", click_action=".Chat", priority="high",
                 time_to_live="99999999", mutable_content="true")
    silent = phone(telling, service="fcm", silent="true", topic="any", time_to_live="60")
    for p in loud, silent:
        c.message(p.jid, "hi")
    alert, data = (services.fcm.take(p.token).json["message"] for p in (loud, silent))
    assert 0 < int(data["apns"]["headers"].pop("apns-expiration")) - time.time() <= 60
    assert int(alert["apns"]["headers"].pop("apns-expiration")) - time.time() > 2419000
    assert alert.pop("apns") == {
        "headers": {"apns-push-type": "alert", "apns-priority": "10"},
        "payload": {"aps": {"badge": 1, "sound": "default", "category": ".Chat", "mutable-content": 1}}}
    assert data.pop("apns") == {"headers": {"apns-push-type": "background", "apns-priority": "5"},
                                "payload": {"aps": {"content-available": 1}}}
    assert alert == {
        "token": loud.token, "notification": {"title": c.bare, "body": "hi"},
        "android": {"priority": "HIGH", "ttl": "2419200s",
                    "notification": {"tag": c.bare, "sound": "default", "click_action": ".Chat"}}}
    assert data == {
        "token": silent.token, "android": {"ttl": "60s"},
        "data": {"message-count": "1", "last-message-sender": c.bare, "last-message-body": "hi"}}


@pytest.mark.parametrize("topic,version", [(RELAYED, "v3"), (RELAYED_V2, "v2")])
def test_mongoosepush(services, telling, phone, romeo, topic, version):
    p, c = phone(telling, topic=topic, mode="dev", mutable_content="true", time_to_live="60", priority="high",
                 sound="s", click_action="a", tags="other-pool"), romeo(telling)
    c.message(p.jid, "hi")
    r = services.relay.take(p.token)
    assert r.path == "/%s/notification/%s" % (version, p.token)
    assert r.json == {
        "service": "apns", "mode": "dev", "topic": topic, "priority": "high", "time_to_live": 60,
        "mutable_content": True,
        "alert": {"title": c.bare, "tag": c.bare, "body": "hi", "badge": 1, "sound": "s",
                  "click_action": "a"}}


@pytest.fixture(scope="module")
def moved(services):
    """As `meerkatctl import config` sets it up for the apps of a MongooseIM."""
    settings = config({"mongoosepush": {"apps": dict(services.relay.settings(), any_topic=True)}},
                      sender=True, body=True, when="account", count="unread", calls="hints")
    settings["host_types"]["people"]["plugins"]["pubsub"] = {"push_nodes": "yes"}
    settings["host_types"]["people"]["compatibility"] = "mongooseim"
    settings["host_types"]["people"]["plugins"].update(
        dict.fromkeys(("mam", "offline"), mk.off("MongooseIM notifies of messages that it does not store")))
    s = mk.Server(settings).start()
    yield s
    s.close()


@pytest.mark.workaround("message.notify-unstored")
def test_a_mongoosepush_for_any_topic(services, moved, phone, romeo):
    p = phone(moved, topic="org.example.unnamed")
    romeo(moved).message(p.jid, "hi")
    assert services.relay.take(p.token).json["topic"] == "org.example.unnamed"


def test_a_request_without_a_namespace(moved, romeo):
    assert child(child(romeo(moved).iq("set", "<enable/>"), "error"), "bad-request") is not None


@pytest.mark.workaround("app-push.mongoosepush")
def test_the_count_of_unread_messages(services, moved, phone, romeo):
    p, one, other = phone(moved, service="fcm", silent="true"), romeo(moved), romeo(moved)
    for c, unread in (one, 1), (one, 2), (other, 1), (one, 3):
        c.message(p.jid, "hi")
        assert services.relay.take(p.token).json["data"]["message-count"] == unread


@pytest.mark.parametrize("ending", ["close", "kill"])
@pytest.mark.workaround("push.all-devices")
def test_unacknowledged_messages_wake_the_device_of_an_earlier_session(services, moved, phone, romeo, ending):
    p = phone(moved)
    with SmClient(moved, p.account) as c:
        c.login(presence="")
        c.enable()
        c.answers = False
        romeo(moved).message(p.jid, "unseen")
        c.until(mk.client.is_message)
        getattr(c, ending)()
    assert services.relay.take(p.token).json["alert"]["body"] == "unseen"


def test_push_nodes(services, moved, romeo):
    """XEP-0357 §7"""
    owner, other, token = romeo(moved), romeo(moved), "%064x" % next(_tokens)
    alert = {"message-count": "7", "last-message-sender": "Nurse", "last-message-body": "Anon!"}

    def ask(c, request, xmlns=PUBSUB):
        a = c.iq("set", "<pubsub xmlns='%s'>%s</pubsub>" % (xmlns, request), to="pubsub.meerkat.test")
        return "result" if a.get("type") == "result" else mk.name(child(a, "error")[0])

    def publish(c, fields, node="push", **options):
        return ask(c, "<publish node='%s'><item><notification xmlns='urn:xmpp:push:0'>%s</notification>"
                      "</item></publish><publish-options>%s</publish-options>" % (
                          node, mk.muc.submit("urn:xmpp:push:summary", fields), mk.muc.submit(
                              PUBSUB + "#publish-options", {"service": "fcm", "device_id": token} | options)))

    assert ask(owner, "<create node='push' type='push'/>") == ask(owner, "<create node='flat'/>") == "result"
    assert publish(owner, alert, "flat") == "conflict"
    assert publish(other, alert) == "forbidden"
    assert publish(owner, {"own": "key"}) == publish(owner, alert, device_id="..") == "bad-request"
    assert publish(owner, alert) == "result"
    assert services.relay.take(token).json["alert"] == {
        "title": "Nurse", "tag": "Nurse", "badge": 7, "body": "Anon!"}
    ask(owner, "<affiliations node='push'><affiliation jid='%s' affiliation='publish-only'/></affiliations>"
        % other.bare, PUBSUB + "#owner")
    assert publish(other, {"own": "key"}, silent="true") == "result"
    assert services.relay.take(token).json["data"] == {"own": "key"}
    services.relay.scripts[token] += map(MongoosePush.error, ("unregistered", "unspecified"))
    assert [publish(owner, alert) for _ in range(2)] == ["not-acceptable", "service-unavailable"]


def test_calls_by_hints(services, moved, phone, romeo):
    c, p = romeo(moved), phone(moved, silent="true")
    c.send("<message to='%s' type='chat'><propose xmlns='%s' id='unhinted'/></message>" % (p.jid, CALL))
    for action in "propose", "retract":
        ring(c, p, action)
        assert services.relay.take(p.token).json["data"] == {
            "message-sender": c.bare, "jingle-message": action, "jingle-session-id": "call-1"}


@pytest.fixture(scope="module")
def patient(services):
    s = mk.Server(config(all_apps(services), body=True, when="account", detached="own")).start()
    yield s
    s.close()


@pytest.mark.parametrize("ending", ["expiry", "kick", "kick while connected", "restart"])
def test_other_devices_wait_for_the_end_of_a_session(services, patient, phone, romeo, ending):
    def told(token):
        return services.apns.take(token).json["aps"]["alert"]["body"]

    other, own, sender = phone(patient), "%064x" % next(_tokens), romeo(patient)
    with SmClient(patient, other.account) as c:
        c.login(presence="")
        c.iq("set", enable({"service": "apns", "device_id": own}, node="own"))
        c.enable(max=1 if ending == "expiry" else 300)
        c.answers = False
        sender.message(other.jid, "before")
        c.until(mk.client.is_message)
        if ending == "kick while connected":
            patient.command("session kick", jid=c.jid)
        c.kill()
    assert told(own) == "before"
    sender.message(other.jid, "after")
    assert told(own) == "after"
    if ending == "kick":
        assert not services.apns.requests[other.token]
        patient.command("session kick", jid=c.jid)
    elif ending == "restart":
        sender.close()
        patient.restart()
    assert {told(other.token), told(other.token)} == {"before", "after"}


def test_calls_as_data(services, telling, phone, romeo):
    c, alerts = romeo(telling), phone(telling)
    voip = phone(telling, alerts.account, node="voip", topic=APP + ".voip")
    relayed = phone(telling, alerts.account, node="relayed", topic=RELAYED + ".voip")
    android = phone(telling, alerts.account, node="android", service="fcm")
    c.message(alerts.jid, "before")
    assert services.apns.take(alerts.token).json["aps"]["alert"]["body"] == "before"
    services.fcm.take(android.token)
    ring(c, alerts)
    data = {"type": "jmi", "jmi-sid": "call-1", "jmi-from": c.jid}
    r = services.apns.take(voip.token)
    assert (r.json, r.headers["apns-push-type"], r.headers["apns-expiration"]) == (data, "voip", "0")
    assert services.relay.take(relayed.token).json["data"] == data
    assert services.fcm.take(android.token).json["message"] == {
        "token": android.token, "data": data,
        "android": {"priority": "HIGH", "ttl": "30s", "collapse_key": "jmi-call-1"},
        "apns": {"headers": {"apns-push-type": "background", "apns-priority": "5", "apns-expiration": "0"},
                 "payload": {"aps": {"content-available": 1}}}}
    ring(c, alerts, "retract")
    c.message(alerts.jid, "after")
    assert services.apns.take(alerts.token).json["aps"]["alert"]["body"] == "after"
    assert services.fcm.take(android.token).json["message"]["notification"]["body"] == "after"
    assert not services.apns.requests[voip.token]


def test_calls_by_default_do_not_name_the_caller(services, private, phone, romeo):
    alerts = phone(private)
    voip = phone(private, alerts.account, node="voip", topic=APP + ".voip")
    ring(romeo(private), alerts)
    assert services.apns.take(voip.token).json == {"type": "jmi", "jmi-sid": "call-1"}
    assert services.apns.take(alerts.token).json["aps"]["alert"] == {"body": "New message"}


@pytest.mark.parametrize("priority", [{}, {"priority": "normal"}])
def test_a_call_has_high_priority(services, private, moved, phone, romeo, priority):
    """Android holds back other data while the phone dozes, and a call lasts 30 seconds."""
    direct, relayed = (phone(s, service="fcm", silent="true", **priority) for s in (private, moved))
    ring(romeo(private), direct)
    ring(romeo(moved), relayed)
    assert services.fcm.take(direct.token).json["message"]["android"] == {"priority": "HIGH", "ttl": "30s"}
    assert services.relay.take(relayed.token).json["priority"] == "high"


@pytest.mark.parametrize("silent", ["true", "false"])
def test_a_long_text_is_cut_at_a_character(services, telling, phone, romeo, silent):
    c, body, before = romeo(telling), "😀\"é" * 2000, count(telling, "cut")
    for service, fields, limit in ((services.apns, {}, 4096), (services.fcm, {"service": "fcm"}, 4096),
                                   (services.relay, {"topic": RELAYED}, 3968)):
        p = phone(telling, silent=silent, **fields)
        c.message(p.jid, body)
        r = service.take(p.token)
        kept = re.search(r'body":"((?:[^"\\]|\\.)*)"', r.body.decode()).group(1).replace('\\"', '"')
        assert limit - 4 < len(r.body) <= limit and body.startswith(kept)
    assert count(telling, "cut") == before + 3


# ---- what an app may say -------------------------------------------------------------------

def test_a_token_stays_one_segment_of_the_path(services, private, phone):
    token = "../../x?y=%2f#z\\"
    for service, topic in (services.apns, APP), (services.relay, RELAYED):
        assert probe(private, phone(private, device_id=token, topic=topic))[0][0] == "sent"
        assert service.take(token).path.endswith("/..%2F..%2Fx%3Fy%3D%252f%23z%5C")


@pytest.mark.parametrize("fields,told", [
    ({"topic": "org.other.app"}, "no app with that topic"), ({"topic": APP + "x"}, "no app with that topic"),
    ({"topic": APP + "\napns-priority: 1"}, "no app with that topic"), ({"service": "wns"}, "apns or fcm"),
    ({"device_id": ".."}, "device_id"), ({"device_id": ""}, "device_id"),
    ({"device_id": "a\nb"}, "device_id"), ({"device_id": "a" * 513}, "device_id"),
    ({"mode": "test"}, "prod or dev"),
    ({"time_to_live": "-1"}, "seconds"), ({"sound": "s" * 129}, "128 bytes")])
def test_wrong_options_are_refused(private, connect, fields, told):
    c = connect(private.account(), server=private)
    error = child(c.iq("set", enable({"service": "apns", "device_id": "ab", **fields})), "error")
    assert child(error, "bad-request") is not None and told in text(error, "text")
    assert devices(private, c.account) == []


# ---- errors of the services ----------------------------------------------------------------

def result_of(reason):
    gone = "Unregistered ExpiredToken UNREGISTERED unregistered"
    rejected = ("BadDeviceToken DeviceTokenNotForTopic Forbidden PayloadTooLarge INVALID_ARGUMENT "
                "SENDER_ID_MISMATCH invalid_request payload_too_large")
    return "gone" if reason in gone.split() else "rejected" if reason in rejected.split() else "failed"


@pytest.mark.parametrize("way", ["apns", "fcm", "v3", "v2"])
def test_only_a_device_that_is_gone_is_removed(services, private, phone, way):
    """Each documented error. There are more than max_errors of the others."""
    service, fields, error, reasons = {
        "apns": (services.apns, {}, Apns.error, Apns.STATUS),
        "fcm": (services.fcm, {"service": "fcm"}, Fcm.error, Fcm.STATUS),
        "v3": (services.relay, {"topic": RELAYED}, MongoosePush.error, MongoosePush.V3),
        "v2": (services.relay, {"topic": RELAYED_V2}, MongoosePush.error_v2,
               [*Apns.STATUS, *Fcm.STATUS])}[way]
    p = phone(private, **fields)
    for reason in reasons:
        service.scripts[p.token] = [error(reason)]
        (result, detail), = probe(private, p)
        assert (result, detail.split()[-1]) == (result_of(reason), reason)
        assert devices(private, p) == ([] if result == "gone" else [0]), reason
        if result == "gone":
            assert re.search("Device phone was removed .*%s" % reason, why(private, p))
        if result == "gone" or (way, reason) == ("fcm", "QUOTA_EXCEEDED"):     # that holds the user back
            p = phone(private, **fields)
    for answer in (Answer(404), Answer(410), Answer(502, "<html>"),
                   Answer(404, {"error": {"status": "NOT_FOUND"}})):
        service.scripts[p.token] = [answer]
        assert probe(private, p)[0][0] == "failed" and devices(private, p) == [0]


def test_a_device_that_was_enabled_after_it_was_gone_stays_for_now(services, private, phone):
    p = phone(private)
    services.apns.scripts[p.token] = [Apns.error("Unregistered", int(time.time() - 60) * 1000)] * 2
    probe(private, p)
    assert devices(private, p) == [1]
    probe(private, p)
    assert devices(private, p) == []


def test_an_outage_is_retried_and_shown(services, private, phone, romeo):
    p, c, before = phone(private), romeo(private), count(private, "failed")
    services.apns.scripts[p.token] = [Apns.error("TooManyRequests")._replace(retry_after=3)]
    c.message(p.jid, "hi")
    first = services.apns.take(p.token)
    why(private, p, "(?s)way:  apns %s, alerts.*last: .*(TooManyRequests|sent)" % APP)
    assert services.apns.take(p.token).time - first.time >= 3
    why(private, p, "notified of new messages\n  last: .* sent: apns")
    assert count(private, "failed") == before + 1


@pytest.mark.parametrize("error, seconds", [("QUOTA_EXCEEDED", 60), ("UNAVAILABLE", 10)])
def test_google_gets_the_pause_that_its_manual_asks_for(make_server, phone, romeo, tmp_path, error, seconds):
    """Also without Retry-After. Other users go on."""
    fcm = Fcm(tmp_path)
    s = make_server(config({"fcm": {APP: fcm.settings()}}))
    p, other = phone(s, service="fcm"), phone(s, service="fcm")
    fcm.scripts[p.token] = [Fcm.error(error)]
    romeo(s).message(p.jid, "hi")
    first = fcm.take(p.token)
    why(s, p, error)
    assert probe(s, other)[0][0] == "sent"
    assert seconds <= fcm.take(p.token, timeout=90).time - first.time < seconds + 10
    fcm.close()


def test_googles_pauses_do_not_make_a_call_ring_late(make_server, phone, romeo, tmp_path):
    fcm = Fcm(tmp_path)
    s = make_server(config({"fcm": {APP: fcm.settings()}}))
    p = phone(s, service="fcm")
    fcm.scripts[p.token] = [Fcm.error("UNAVAILABLE")] * 2
    ring(romeo(s), p)
    for _ in range(2):
        fcm.take(p.token)
    why(s, p, "given up")
    fcm.close()


def test_a_burst_after_a_pause_uses_few_connections(make_server, phone, romeo, tmp_path):
    """Apple allows a new connection one stream until a request has succeeded."""
    apns = Apns(tmp_path, APP)
    apns.answer_delay, apns.refuses_every = 0.1, 0
    s = make_server(config({"apns": {APP: apns.settings()}}))
    accounts = [s.account() for _ in range(6)]
    phones = [phone(s, account, node=str(k)) for account in accounts for k in range(5)]
    romeo(s).send("".join("<message to='%s' type='chat'><body>hi</body></message>" % a.jid for a in accounts))
    for p in phones:
        apns.take(p.token)
    assert len(apns.connections) <= 8 and count(s, "failed") == 0
    apns.close()


@pytest.mark.simulated(only=True)
def test_a_burst_for_one_user_delays_no_other(make_server, phone, romeo, tmp_path):
    apns = Apns(tmp_path, APP)
    apns.answer_delay = 0.5
    s = make_server(config({"apns": {APP: apns.settings()}}))
    busy, quiet, c = phone(s), phone(s), romeo(s)
    for n in range(300):
        c.message(busy.jid, str(n))
    c.iq("get", "<ping xmlns='urn:xmpp:ping'/>")
    apns.take(busy.token)
    began = time.monotonic()
    c.message(quiet.jid, "hi")
    assert apns.take(quiet.token).time - began < 2
    assert len(apns.requests[busy.token]) < 100
    apns.close()


@pytest.mark.simulated(only=True)
def test_the_last_badge_of_a_burst_is_the_newest(make_server, phone, romeo, tmp_path):
    """The service refuses some streams, and fails once. Neither repetition may follow a later message."""
    apns = Apns(tmp_path, APP)
    apns.refuses_every = 7
    changes = config({"apns": {APP: apns.settings()}}, sender=True, body=True, count="total")
    changes["host_types"]["people"]["plugins"]["inbox"] = {}
    s = make_server(changes)
    p, texts = phone(s), [str(n) for n in range(40)]
    apns.scripts[p.token] = [Answer(500, {"reason": "InternalServerError"})]
    romeo(s).send("".join("<message to='%s' type='chat'><body>%s</body></message>" % (p.jid, words)
                          for words in texts))
    time.sleep(30)
    got = [request.json["aps"] for request in apns.requests[p.token]]
    assert [aps["alert"]["body"] for aps in got] == texts
    assert got[-1]["badge"] == len(texts)
    apns.close()


@pytest.mark.simulated(only=True)
def test_of_a_long_queue_the_newest_notifications_stay(make_server, phone, romeo, tmp_path):
    apns = Apns(tmp_path, APP)
    s = make_server(config({"apns": {APP: apns.settings()}, "timeout": "1m"}, sender=True, body=True))
    p, c = phone(s), romeo(s)
    apns.scripts[p.token] = [SILENCE]
    for n in range(1010):
        c.message(p.jid, str(n))
    assert apns.take(p.token).json["aps"]["alert"]["body"] == "0"
    assert apns.take(p.token, timeout=90).json["aps"]["alert"]["body"] == "11"
    s.stop()
    apns.close()


def test_a_burst_to_a_mongoosepush_does_not_replace_connections(make_server, phone, romeo, tmp_path):
    """A proxy in front of it allows a new connection one stream."""
    relay = MongoosePush(tmp_path)
    relay.first_streams, relay.answer_delay, relay.refuses_every = 1, 1, 0
    s = make_server(config({"mongoosepush": {RELAYED: relay.settings()}}))
    accounts = [s.account() for _ in range(20)]
    phones = [phone(s, account, node=str(k), topic=RELAYED) for account in accounts for k in range(5)]
    romeo(s).send("".join("<message to='%s' type='chat'><body>hi</body></message>" % a.jid for a in accounts))
    for p in phones:
        relay.take(p.token)
    assert len(relay.connections) <= 70 and count(s, "failed") == 0
    relay.close()


def test_check_shows_a_failure_until_a_notification_is_taken(services, private, phone):
    p = phone(private, service="fcm")
    services.fcm.scripts[p.token] = [Fcm.error("INTERNAL")]
    for fails in True, False:
        private.ctl("push", "test", p.jid, check=False)
        assert ("500 INTERNAL" in private.ctl("check", "--local", check=False).stdout) == fails


def test_goaway_loses_no_notification(services, private, phone, romeo):
    p = phone(private)
    services.apns.scripts[p.token] = [GOAWAY]
    romeo(private).message(p.jid, "hi")
    assert services.apns.take(p.token).connection is not services.apns.take(p.token).connection
    why(private, p, "sent: apns")


def test_apples_token_is_kept_renewed_once_and_replaced(make_server, phone, tmp_path):
    apns = Apns(tmp_path, APP)
    s = make_server(config({"apns": {APP: apns.settings()}}))
    p = phone(s)

    def login():
        assert probe(s, p)[0][0] == "sent"
        return apns.take(p.token).headers["authorization"]

    def expire():
        apns.scripts[p.token] = [Apns.error("ExpiredProviderToken")]
        probe(s, p)
        apns.take(p.token)
    first = login()
    s.ctl("reload")
    assert login() == first
    expire()
    second = login()
    expire()
    assert login() == second != first
    apns.change_key()
    assert probe(s, p) == [("failed", "apns %s: status 403 InvalidProviderToken" % APP)]
    s.wait_log("did not take a notification")
    apns.write_key()
    s.ctl("reload")
    login()
    apns.close()
    assert probe(s, p)[0][0] == "failed" and devices(s, p) == [0]


@pytest.mark.parametrize("kind", ["settings", "certificate_settings"])
def test_new_credentials_get_a_new_connection(make_server, phone, tmp_path, kind):
    """Apple answers another key on an old connection with UnrelatedKeyIdInToken."""
    apns = Apns(tmp_path, APP)
    s = make_server(config({"apns": {APP: getattr(apns, kind)()}}))
    p = phone(s)

    def connection():
        s.ctl("reload")
        assert probe(s, p)[0][0] == "sent"
        return apns.take(p.token).connection
    first = connection()
    assert connection() is first
    apns.change_key()
    apns.write_key()
    apns.context.load_verify_locations(os.path.join(certs.make(apns.certificate, "renewed"), "fullchain.pem"))
    assert connection() is not first
    apns.close()


def test_googles_token_is_shared_and_renewed(make_server, phone, romeo, tmp_path):
    fcm = Fcm(tmp_path)
    s = make_server(config({"fcm": {APP: fcm.settings()}}))
    phones, c = [phone(s, service="fcm") for _ in range(4)], romeo(s)
    fcm.scripts["oauth"] = [Answer(400, {"error": "invalid_grant", "error_description": "revoked"})]
    assert probe(s, phones[0]) == [
        ("failed", "fcm %s: no access token: status 400 invalid_grant revoked" % APP)]
    for p in phones:
        c.message(p.jid, "hi")
    assert len({fcm.take(p.token).headers["authorization"] for p in phones}) == 1
    fcm.logins.clear()
    c.message(phones[0].jid, "hi")
    fcm.take(phones[0].token)
    assert len(fcm.requests["oauth"]) == 3
    fcm.close()


def test_requests_share_a_connection_and_a_silent_service_delays_nothing(services, make_server, phone, romeo):
    s = make_server(config(all_apps(services, max_requests=4, timeout="1m")))
    c, other, android = romeo(s), romeo(s), phone(s, service="fcm")
    phones = [phone(s) for _ in range(5)]
    assert probe(s, phones[0])[0][0] == "sent"
    connection = services.apns.take(phones[0].token).connection
    for p in phones[:4]:
        services.apns.scripts[p.token] = [SILENCE]
        c.message(p.jid, "hi")
    assert {services.apns.take(p.token).connection for p in phones[:4]} == {connection}
    for to in phones[4].jid, android.jid, other.jid:
        c.message(to, "goes on")
    other.until(lambda e: text(e, "body") == "goes on")
    services.fcm.take(android.token)


# ---- with the rest of the server -----------------------------------------------------------

def test_why_tells_that_the_app_is_connected(private, connect):
    c = connect(private.account(), server=private, presence="")
    assert "has no device" in why(private, c.account)
    assert "has no device" in private.ctl("push", "test", c.bare, check=False).stderr
    c.iq("set", enable({"service": "apns", "device_id": "ab"}))
    assert "a connected client sees the messages" in why(private, c.account)


def test_a_blocked_sender_wakes_nobody(services, telling, phone, romeo, connect):
    p, tybalt, friend = phone(telling), romeo(telling), romeo(telling)
    with connect(p.account, server=telling) as c:
        c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % tybalt.bare)
        tybalt.message(p.jid, "blocked")
        tybalt.until(lambda e: e.get("type") == "error")
    friend.message(p.jid, "welcome")
    assert services.apns.take(p.token).json["aps"]["alert"]["body"] == "welcome"


def test_the_next_owner_of_a_name_inherits_nothing(services, private, phone):
    p = phone(private)
    gone = phone(private, p.account, node="old")
    services.apns.scripts[gone.token] = [Apns.error("Unregistered")]
    probe(private, p)
    assert "was removed" in why(private, p)
    private.ctl("account", "unregister", p.jid)
    private.account(p.account.user)
    assert why(private, p) == "%s has no device. An app adds one by <enable/>.\n" % p.jid


@pytest.mark.parametrize("host", ["pubsub", "push"])
def test_wrong_settings_remove_no_device(services, make_server, phone, host):
    s = make_server(config(all_apps(services)))
    p = phone(s, jid=host + ".meerkat.test")
    settings = s.config["host_types"]["people"]["plugins"]["app-push"]
    settings["hosts"] = ["apps.example.test"]
    s.write_config()
    s.ctl("reload")
    (result, detail), = probe(s, p)
    assert result == "failed" and "app-push" in detail and devices(s, p) == [0]
    p = phone(s, jid="apps.example.test", topic=DOC_TOPIC)
    assert probe(s, p)[0][0] == "sent"
    del settings["apns"][DOC_TOPIC]
    s.write_config()
    s.ctl("reload")
    assert probe(s, p) == [("failed", "this server has no app with that topic")] and devices(s, p) == [0]


@pytest.mark.parametrize("more_workers", [0, 1])
def test_a_waiting_notification_survives_an_upgrade(services, make_server, phone, romeo, more_workers):
    s = make_server(config(all_apps(services)))
    waiting, under_way, c = phone(s, topic=RELAYED), phone(s), romeo(s)
    services.relay.scripts[waiting.token] = [MongoosePush.error("too_many_requests")._replace(retry_after=3)]
    services.apns.scripts[under_way.token] = [SILENCE]
    for p, service in (waiting, services.relay), (under_way, services.apns):
        c.message(p.jid, "hi")
        service.take(p.token)
    s.config["server"]["workers"] += more_workers
    s.write_config()
    s.ctl("upgrade")
    services.relay.take(waiting.token)
    services.apns.take(under_way.token)


def test_the_plugin_stops_while_a_request_is_under_way(services, make_server, phone, romeo):
    s = make_server(config(all_apps(services)))
    p = phone(s)
    services.apns.scripts[p.token] = [SILENCE]
    romeo(s).message(p.jid, "hi")
    services.apns.take(p.token)
    s.ctl("plugin", "stop", "app-push", "people")
    why(s, p, "app-push is not running")
    s.ctl("plugin", "start", "app-push", "people")
    services.apns.take(p.token, timeout=90)


def test_an_imported_device_is_notified_and_removed(services, private, romeo, tmp_path):
    """An import is no sign of life, so a time before it counts."""
    (tmp_path / "accounts.xml").write_text(
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='meerkat.test'><user name='moved' password='secret'>%s"
        "</user></host></server-data>" % enable({"service": "apns", "device_id": "0123"}))
    private.ctl("import", tmp_path / "accounts.xml")
    p = types.SimpleNamespace(jid="moved@meerkat.test")
    services.apns.scripts["0123"] = [Apns.error("Unregistered", 1000)]
    romeo(private).message(p.jid, "hi")
    why(private, p, "Device phone was removed")


def test_devices_come_back_from_a_backup(services, make_server, phone, tmp_path):
    s = make_server(config(all_apps(services)))
    p = phone(s)
    s.ctl("backup", tmp_path / "backup")
    new = make_server(config(all_apps(services)))
    new.ctl("restore", tmp_path / "backup")
    assert probe(new, p)[0][0] == "sent"


@pytest.mark.parametrize("way,change,told", [
    ("apns", {"key_id": None}, "needs key_file, key_id and team_id"),
    ("apns", {"key_file": "/nonexistent/key.p8"}, "can't be read"),
    ("apns", {"key_file": __file__}, "is not a signing key"),
    ("apns", {"url": "http://127.0.0.1:1"}, "must begin with https://"),
    ("apns", {"key_id": None, "team_id": None, "certificate_file": __file__}, "is not a certificate"),
    ("fcm", {"key_file": __file__}, "is not JSON")])
def test_wrong_settings_are_named(services, make_server, way, change, told):
    entry = {k: v for k, v in {**getattr(services, way).settings(), **change}.items() if v is not None}
    s = make_server(config({way: {APP: entry}}), start=False)
    s.write_config()
    checked = s.ctl("check-config", s.path("meerkat.yml"), check=False)
    assert checked.returncode != 0 and told in checked.stdout + checked.stderr


def test_in_a_cluster(services, phone, romeo, connect):
    cluster = nodes.Nodes(2, config(all_apps(services))).start()
    try:
        p = phone(cluster[0])
        connect(p.account, server=cluster[0])  # keeps the home, which has the last results, in one place
        for s in cluster:
            romeo(s).message(p.jid, "hi")
            services.apns.take(p.token)
            why(s, p, "sent: apns")
        services.apns.scripts[p.token] = [Apns.error("Unregistered")]
        assert probe(cluster[1], p)[0][0] == "gone"
        assert "was removed" in why(cluster[0], p)
    finally:
        cluster.close()


def test_a_call_that_a_rule_chooses(services, make_server, phone, romeo):
    s = make_server(config(all_apps(services, calls="jmi"), sender=True, rules={"a": {"action": "jingle"}}))
    p, c = phone(s, topic=RELAYED + ".voip"), romeo(s)
    c.send("<message type='chat' to='%s'><propose xmlns='%s' id='c'/><store xmlns='urn:xmpp:hints'/>"
           "</message>" % (p.jid, CALL))
    assert services.relay.take(p.token).json["data"] == {"type": "jmi", "jmi-sid": "c", "jmi-from": c.jid}
