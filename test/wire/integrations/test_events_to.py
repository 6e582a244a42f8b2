"""Events to a Redis stream, a RabbitMQ server, NATS and Amazon SNS (plugins events-*)."""

import hashlib
import contextlib
import json
import time
import urllib.parse

import mk
import pytest
from mk.aws import is_signed
from mk.hook import Hook
from mk.nats import Nats
from mk.rabbitmq import RabbitMQ
from mk.redis import Redis, RedisWithTls
from mk.sns import Sns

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


def test_redis_with_tls_and_a_policy_that_evicts(start, connect, tmp_path):
    redis = RedisWithTls(tmp_path)
    redis.cli("config", "set", "maxmemory-policy", "allkeys-random")
    s = start("events-redis", host="localhost", port=redis.port, tls=True, trusted=redis.certificate,
              certificate=redis.certificate, private_key=redis.key, tell=["sent"])
    say(connect(s.account(), server=s), s.account().jid, *WORDS)
    got = until(lambda: entries(redis), lambda e: len(e) == len(WORDS))
    assert texts([json.loads(e["event"]) for e in got]) == WORDS
    s.wait_log("Redis evicts keys.*allkeys-random")
    redis.close()


@pytest.mark.heavy
def test_an_event_that_is_too_large_for_redis_holds_nobody_up(make_server, connect):
    redis = Redis(settings=["--proto-max-bulk-len", "1mb"])
    s = make_server({"limits": {"stanza": "2MB"}, "host_types": {"people": {"plugins": {
        "events": {"tell": ["sent"]}, "events-redis": {"host": redis.path("socket")}}}}})
    say(connect(s.account(), server=s), s.account().jid, "before", '"' * 600000, "after")
    got = until(lambda: entries(redis), lambda e: len(e) == 2)
    assert texts([json.loads(e["event"]) for e in got]) == ["before", "after"]
    s.wait_log("an event is postponed")
    redis.close()


@pytest.mark.outside("starts RabbitMQ")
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


@pytest.mark.outside("starts nats-server")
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


def nats_texts(nats):
    return texts([json.loads(body) for _, _, body in nats.messages("meerkat-events")])


@pytest.mark.outside("starts nats-server")
def test_what_is_too_large_for_nats_is_given_up(start, connect, tmp_path):
    """One is too large for the stream. Others are around the server's limit, which counts the headers."""
    nats = Nats(config="max_payload: 4000")
    assert "error" not in nats.ask("$JS.API.STREAM.CREATE.meerkat-events", {
        "name": "meerkat-events", "subjects": ["meerkat.events.>"], "max_msg_size": 1000})
    s = start("events-nats", port=nats.port, tell=["sent"])
    say(connect(s.account(), server=s), s.account().jid, "x" * 2000,
        *("x" * n for n in range(3600, 4000, 20)), "after")
    assert until(lambda: nats_texts(nats), len) == ["after"]
    s.wait_log("an event was given up.*message size exceeds maximum")
    s.wait_log("an event was given up.*max_payload")
    assert "events have to wait" not in s.log()
    nats.close()


@pytest.mark.outside("starts nats-server")
@pytest.mark.heavy
def test_a_subject_that_nats_forbids_is_postponed(start, connect):
    nats = Nats(config="""no_auth_user: test
        authorization { users: [ { user: test },
            { user: chat, password: secret, permissions: { publish: { deny: "*.*.online" } } } ] }""")
    s = start("events-nats", port=nats.port, user="chat", password="secret", timeout="1s")
    alice, bob = connect(s.account(), server=s), s.account()

    def chat():
        say(alice, bob.jid, "hello")
        return s.log()
    until(chat, lambda log: "an event is postponed" in log)
    s.wait_log("an event is postponed.*Permissions Violation")
    assert nats_texts(nats) == ["hello"]
    nats.close()


@pytest.mark.outside("starts nats-server")
def test_a_missing_permission_for_the_stream_is_named(start, connect):
    nats = Nats(config="""authorization { users: [
        { user: chat, password: secret, permissions: { publish: "meerkat.>" } } ] }""")
    s = start("events-nats", port=nats.port, user="chat", password="secret", timeout="2s")
    connect(s.account(), server=s)
    s.wait_log("events have to wait")
    nats.close()
    assert "$JS.API.STREAM.INFO" in s.log()


def rotate(start, connect, file, plugin, **settings):
    """The server starts with a password that is refused, and then finds the right one in its file."""
    file.write_text("outdated")
    s = start(plugin, user="chat", password={"file": str(file)}, **settings)
    say(connect(s.account(), server=s), s.account().jid, "hello")
    s.wait_log("events have to wait")
    file.write_text("secret")


def test_redis_gets_a_new_password_from_the_same_file(start, connect, tmp_path):
    with contextlib.closing(Redis()) as redis:
        redis.cli("acl", "setuser", "chat", "on", ">secret", "~*", "+@all")
        rotate(start, connect, tmp_path / "password", "events-redis", host=redis.path("socket"))
        assert until(lambda: texts(json.loads(e["event"]) for e in entries(redis)), bool) == ["hello"]


@pytest.mark.outside("starts nats-server")
def test_nats_gets_a_new_password_from_the_same_file(start, connect, tmp_path):
    with contextlib.closing(Nats(config="""no_auth_user: test
            authorization { users: [ { user: test }, { user: chat, password: secret } ] }""")) as nats:
        rotate(start, connect, tmp_path / "password", "events-nats", port=nats.port)
        assert until(lambda: nats_texts(nats), bool) == ["hello"]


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


def test_sns_gets_a_new_secret_from_the_same_file(start, connect, topic, tmp_path):
    file = tmp_path / "secret"
    file.write_text("outdated")
    s = start("events-sns", region="eu-west-1", account="123456789012", key="an-id",
              secret={"file": str(file)}, chat="chats", url="http://127.0.0.1:%d/" % topic.server_port)
    file.write_text("renewed")
    alice, bob = connect(s.account(), server=s), s.account()
    say(alice, bob.jid, "while the old one is valid")
    assert is_signed(*topic.wait(len)[0], "outdated")
    topic.answer(403, "<Error><Code>SignatureDoesNotMatch</Code></Error>")
    say(alice, bob.jid, "after it was revoked")
    s.wait_log("its file has a new secret")
    topic.answer(200)
    assert is_signed(*topic.wait(lambda got: len(got) > 1)[1], "renewed")


@pytest.mark.parametrize("region, partition", [("cn-north-1", "aws-cn"), ("us-gov-west-1", "aws-us-gov")])
def test_sns_partitions_fifo_topics_and_reasons(start, connect, topic, region, partition):
    s = start("events-sns", region=region, account="123456789012", key="an-id", secret="a secret",
              chat="chats.fifo", url="http://127.0.0.1:%d/" % topic.server_port)
    a = s.account()
    topic.answer(400, "<Error><Code>InvalidParameter</Code><Message>Invalid parameter: TopicArn</Message>")
    say(connect(a, server=s), s.account().jid, "kept")
    s.wait_log("events have to wait.*InvalidParameter: Invalid parameter: TopicArn")
    topic.answer(200)
    form = dict(urllib.parse.parse_qsl(topic.wait(len)[0][1].decode()))
    assert form["TopicArn"] == "arn:%s:sns:%s:123456789012:chats.fifo" % (partition, region)
    assert form["MessageGroupId"] == hashlib.sha256(a.jid.encode()).hexdigest()
    assert "MessageDeduplicationId=%s" % form["MessageDeduplicationId"] in topic.tries[0][1].decode()


@pytest.mark.outside("starts moto")
@pytest.mark.heavy
def test_sns_as_moto_has_it(start, connect):
    """A FIFO topic in China, a message that is too long, and a topic that does not exist yet."""
    sns = Sns("cn-north-1")
    try:
        chats = sns.topic("chats.fifo")
        s = start("events-sns", region=sns.region, account=sns.account, key="an-id", secret="a secret",
                  chat="chats.fifo", presence="presence", url=sns.url)
        a = s.account()
        say(connect(a, server=s), s.account().jid, "one", '"' * 140000, "two")
        assert [m["message"] for m in until(chats, lambda m: len(m) == 2)] == ["one", "two"]
        s.wait_log("an event was given up.*Message too long")
        s.wait_log("an event is postponed.*NotFound")
        assert until(sns.topic("presence"), len) == [{"user_id": a.jid, "present": True}]
    finally:
        sns.close()
