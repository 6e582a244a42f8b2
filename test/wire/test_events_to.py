"""Events to a Redis stream, a RabbitMQ server, NATS and Amazon SNS (plugins events-*)."""

import json
import time
import urllib.parse

import mk
import pytest
from mk.aws import is_signed
from mk.hook import Hook
from mk.nats import Nats
from mk.rabbitmq import RabbitMQ
from mk.redis import Redis

WORDS = [str(n) for n in range(40)]


@pytest.fixture
def start():
    servers = []

    def begin(plugin, **settings):
        s = mk.Server({"host_types": {"people": {"plugins": {
            "events": {"tell": settings.pop("tell", ["online", "sent", "received"])}, plugin: settings}}}})
        servers.append(s)
        return s.start()
    yield begin
    for s in servers:
        s.close()


def say(client, to, *words):
    for w in words:
        client.send("<message type='chat' to='%s'><body>%s</body></message>" % (to, w))


def until(read, is_there):
    deadline = time.monotonic() + 60
    while not is_there(got := read()):
        assert time.monotonic() < deadline, got
        time.sleep(0.05)
    return got


def texts(events, kind="sent"):
    return list(dict.fromkeys(e["message"] for e in events if e["event"] == kind))


def entries(redis):
    """What the stream has: dicts with id, user and event."""
    lines = redis.cli("xrange", "meerkat:events", "-", "+").splitlines()
    return [dict(zip(lines[k + 1:k + 7:2], lines[k + 2:k + 7:2])) for k in range(0, len(lines), 7)]


def test_a_redis_stream_has_all_in_order_also_after_it_was_away(start, connect):
    redis = Redis()
    s = start("events-redis", host=redis.path("socket"), timeout="1s")
    a, b = s.account(), s.account()
    alice = connect(a, server=s, presence="")
    say(alice, b.jid, *WORDS[:20])

    def events():
        return [json.loads(e["event"]) for e in entries(redis)]
    until(events, lambda e: len(texts(e)) == 20)
    redis.stop(redis.crashes)
    say(alice, b.jid, *WORDS[20:])
    s.wait_log('msg="?events have to wait')
    redis.start()
    got = until(events, lambda e: len(texts(e)) == 40)
    assert texts(got) == WORDS
    assert got[0]["event"] == "online" and got[0]["user_id"] == str(alice.jid)
    first = entries(redis)[0]
    assert first["user"] == a.jid and first["id"].startswith(got[0]["id"] + "-")


def test_redis_says_why_events_have_to_wait(start, connect):
    redis = Redis()
    redis.cli("set", "meerkat:events", "no stream")
    s = start("events-redis", host=redis.path("socket"))
    connect(s.account(), server=s, presence="")
    s.wait_log("events have to wait.*WRONGTYPE")
    redis.cli("del", "meerkat:events")
    until(lambda: entries(redis), len)


@pytest.mark.heavy
def test_rabbitmq_confirms_all_also_after_it_was_away(start, connect):
    """With the exchanges and routing keys of MongooseIM."""
    rabbit = RabbitMQ()
    try:
        s = start("events-rabbitmq", port=rabbit.port, timeout="2s", durable="yes")
        a, b = s.account(), s.account()
        channel = listen(rabbit, "all")
        alice = connect(a, server=s, presence="")
        say(alice, b.jid, *WORDS[:20])
        got = take(channel, "all", 41)
        assert [json.loads(m)["message"] for key, m in got if key == a.jid + ".chat_msg_sent"] == WORDS[:20]
        assert {key for key, _ in got} == {a.jid, a.jid + ".chat_msg_sent", b.jid + ".chat_msg_recv"}
        assert [json.loads(m)["user_id"] for key, m in got if key == a.jid] == [str(alice.jid)]

        rabbit.stop(rabbit.crashes)
        say(alice, b.jid, *WORDS[20:])
        s.wait_log('msg="?events have to wait')
        rabbit.start()
        got = take(listen(rabbit, "all"), "all", 40)
        assert texts([json.loads(m) for _, m in got]) == WORDS[20:]
    finally:
        rabbit.close()


def listen(rabbit, queue):
    """A queue that outlives the server, and gets all."""
    channel = rabbit.connect().channel()
    channel.queue_declare(queue, durable=True)
    for exchange in ("presence", "chat_msg", "groupchat_msg"):
        channel.exchange_declare(exchange, "topic", durable=True)
        channel.queue_bind(queue, exchange, "#")
    return channel


def take(channel, queue, count):
    got = []
    for method, _, body in channel.consume(queue, auto_ack=True, inactivity_timeout=60):
        assert method, got
        got.append((method.routing_key, body.decode()))
        if len(got) == count:
            channel.cancel()
            return got


def test_nats_confirms_all_in_order_also_after_it_was_away(start, connect):
    nats = Nats()
    s = start("events-nats", port=nats.port, timeout="2s")
    a, b = s.account(), s.account()
    alice = connect(a, server=s, presence="")
    say(alice, b.jid, *WORDS[:20])

    def events():
        return [json.loads(body) for _, _, body in nats.messages("meerkat-events")]
    until(events, lambda e: len(texts(e)) == 20)
    nats.stop(nats.crashes)
    say(alice, b.jid, *WORDS[20:])
    s.wait_log('msg="?events have to wait')
    nats.start()
    got = until(events, lambda e: len(texts(e)) == 40)
    assert [e["message"] for e in got if e["event"] == "sent"] == WORDS     # none twice
    subject, headers, _ = nats.messages("meerkat-events")[0]
    assert subject == "meerkat.events.online"
    assert "Meerkat-User: %s\r\n" % a.jid in headers and "Nats-Msg-Id: " + got[0]["id"] in headers


@pytest.fixture
def topic():
    h = Hook()
    yield h
    h.shutdown()
    h.server_close()


def test_sns_gets_signed_requests_and_what_it_refuses_is_given_up(start, connect, topic):
    s = start("events-sns", region="eu-west-1", account="123456789012", key="an-id", secret="a secret",
              chat="chats", url="http://127.0.0.1:%d/" % topic.server_port)
    a, b = s.account(), s.account()
    alice = connect(a, server=s, presence="")
    topic.status, topic.content = 400, b"<Error><Code>InvalidParameter</Code></Error>"
    say(alice, b.jid, "too odd")
    s.wait_log("events were refused, or too old")
    topic.content = b"<Error><Code>Throttling</Code></Error>"
    say(alice, b.jid, "one &amp; two")
    s.wait_log("events have to wait.*the answer is 400")
    topic.status = 200
    headers, body = topic.wait(lambda g: len(g) > 0)[0]
    assert is_signed(headers, body, "a secret") and not is_signed(headers, body, "another")
    form = dict(urllib.parse.parse_qsl(body.decode()))
    assert form["Action"] == "Publish" and form["TopicArn"] == "arn:aws:sns:eu-west-1:123456789012:chats"
    assert json.loads(form["Message"]) == {
        "from_user_id": a.jid, "to_user_id": b.jid, "message": "one & two"}
    assert len(topic.got) == 1         # the topic of presence is not set
