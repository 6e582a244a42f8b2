"""events-rabbitmq while no broker can be reached, and (heavy) with what a real RabbitMQ refuses.

test_events_to.py has the test of delivery across a crash of the broker.
"""

import json
import re
import socket
import subprocess
import time

import pytest

from mk.backends import until
from mk.client import TIMEOUT
from mk.rabbitmq import RabbitMQ

WAITING = "events have to wait.*"


@pytest.fixture
def serve(make_server):
    """serve(settings): a server that is not started. Without `port`, nothing listens at the broker's."""
    def make(**settings):
        s = make_server({"host_types": {"people": {"plugins": {
            "events": {"tell": ["online", "sent"]}}}}}, start=False)
        s.rabbitmq = {"host": "127.0.0.1", "port": s.new_port(), **settings}
        s.config["host_types"]["people"]["plugins"]["events-rabbitmq"] = s.rabbitmq
        return s
    return make


@pytest.mark.parametrize("settings", [{"port": 0}, {"timeout": "2m"}, {"durable": "perhaps"}], ids=str)
def test_settings_out_of_range_are_refused(serve, settings):
    s = serve(**settings)
    s.write_config()
    p = subprocess.run([s.build + "/meerkatd", "--check", "-c", s.path("meerkat.yml")], capture_output=True,
                       text=True, timeout=60)
    assert p.returncode != 0 and next(iter(settings)) in p.stderr


def test_users_chat_while_the_broker_is_away(serve, connect):
    s = serve().start()
    alice, bob = (connect(s.account(), server=s) for _ in range(2))
    s.wait_log(WAITING + "socket")
    alice.message(bob.jid, "all the same")
    assert bob.expect("message").findtext("{*}body") == "all the same"


def test_an_event_waits_across_a_restart(serve, connect):
    """Nobody logs in after the restart, so the event that waits then was stored before."""
    s = serve()
    s.config["storage"] = {"default": "sqlite"}
    connect(s.start().account(), server=s).close()
    s.wait_log(WAITING)
    s.restart()
    s.wait_log(WAITING)
    assert "events were refused" not in s.log()


def test_a_host_that_does_not_answer_is_tried_again(serve, connect):
    """The port accepts connections and says nothing. AMQP 0-9-1 4.2.2 has the header."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(TIMEOUT)
        s = serve(port=silent.getsockname()[1], timeout="200ms").start()
        connect(s.account(), server=s)
        for _ in range(2):
            with silent.accept()[0] as c:
                c.settimeout(TIMEOUT)
                assert c.makefile("rb").read() == b"AMQP\0\0\x09\x01"
        s.wait_log(WAITING + "timed out")


def test_with_tls_nothing_is_sent_in_clear_text(serve, connect):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT)
        s = serve(port=listener.getsockname()[1], tls=True)
        s.rabbitmq["trusted"] = s.cafile
        connect(s.start().account(), server=s)
        with listener.accept()[0] as c:
            c.settimeout(TIMEOUT)
            assert c.recv(2, socket.MSG_WAITALL) == b"\x16\x03", "a TLS handshake record"
    s.wait_log(WAITING)


def test_a_file_without_certificates_is_named_in_the_log(serve, connect, tmp_path):
    (tmp_path / "trusted.pem").write_text("no certificate")
    s = serve(tls=True, trusted=str(tmp_path / "trusted.pem")).start()
    connect(s.account(), server=s)
    s.wait_log(WAITING + "the file with trusted certificates can't be read")


# ---- with a RabbitMQ -------------------------------------------------------------------------------

@pytest.fixture(scope="module")
def rabbit():
    r = RabbitMQ("max_message_size = 100000\n")
    yield r
    r.close()


@pytest.fixture
def channel(rabbit):
    with rabbit.connect() as connection:
        yield connection.channel()


def listen(channel, exchange, **arguments):
    """A queue that gets all messages of a new exchange."""
    channel.exchange_declare(exchange, "topic")
    queue = channel.queue_declare("", arguments=arguments).method.queue
    channel.queue_bind(queue, exchange, "#")
    return queue


def failures(s):
    return sum(map(int, re.findall(r"(?m)^meerkat_events_failed_total\S* +(\d+)", s.ctl("metrics").stdout)))


def take(channel, queue):
    """Properties and body of the next message."""
    method, properties, body = next(channel.consume(queue, inactivity_timeout=60))
    assert method, "nothing was published"
    channel.basic_ack(method.delivery_tag)
    return properties, json.loads(body)


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
@pytest.mark.parametrize("wrong, reason, right", [
    ({"password": "wrong"}, "ACCESS_REFUSED", {"password": "guest"}),
    ({"virtual_host": "none"}, "NOT_ALLOWED", {"virtual_host": "/"})], ids=["password", "virtual_host"])
def test_events_wait_until_a_wrong_setting_is_corrected(
        rabbit, channel, serve, connect, wrong, reason, right):
    queue = listen(channel, reason)
    s = serve(port=rabbit.port, presence=reason, chat="", groupchat="", **wrong).start()
    alice = connect(s.account(), server=s)
    s.wait_log(WAITING + reason)
    s.rabbitmq.update(right)
    s.restart()
    properties, event = take(channel, queue)
    assert event["user_id"] == str(alice.jid) and properties.message_id.startswith(event["id"])
    assert (properties.content_type, properties.delivery_mode) == ("application/json", 2)


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_a_new_password_in_the_same_file_is_used(rabbit, channel, serve, connect, tmp_path):
    queue, file = listen(channel, "rotated"), tmp_path / "password"
    file.write_text("outdated")
    s = serve(port=rabbit.port, presence="rotated", chat="", groupchat="", password={"file": str(file)})
    alice = connect(s.start().account(), server=s)
    s.wait_log(WAITING + "ACCESS_REFUSED")
    file.write_text("guest")
    assert take(channel, queue)[1]["user_id"] == str(alice.jid)


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_an_address_that_is_too_long_for_a_key_holds_nobody_up(rabbit, channel, serve, connect):
    queue = listen(channel, "long")
    s = serve(port=rabbit.port, presence="long").start()
    connect(s.account("x" * 300, password="secret"), server=s)
    alice = connect(s.account(), server=s)
    assert take(channel, queue)[1]["user_id"] == str(alice.jid)
    s.wait_log("events were refused, or too old")


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_an_event_that_a_full_queue_refuses_comes_later(rabbit, channel, serve, connect):
    queue = listen(channel, "full", **{"x-max-length": 1, "x-overflow": "reject-publish"})
    s = serve(port=rabbit.port, presence="full").start()
    clients = [connect(s.account(), server=s) for _ in range(2)]
    s.wait_log(WAITING + "the server refused a message")
    assert {take(channel, queue)[1]["user_id"] for _ in clients} == {str(c.jid) for c in clients}


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_an_exchange_that_was_deleted_is_made_again(rabbit, channel, serve, connect):
    queue, other = listen(channel, "deleted"), listen(channel, "kept")
    s = serve(port=rabbit.port, presence="deleted", chat="kept").start()
    alice = connect(s.account(), server=s)
    take(channel, queue)
    channel.cancel()
    channel.exchange_delete("deleted")
    connect(alice.account, server=s).message(alice.jid, "behind the event of the login")
    assert take(channel, other)[1]["message"] == "behind the event of the login"
    channel.exchange_declare("deleted", passive=True)


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_a_message_that_is_too_large_is_given_up(rabbit, channel, serve, connect):
    queue = listen(channel, "large")
    s = serve(port=rabbit.port, presence="", chat="large").start()
    alice = connect(s.account(), server=s)
    for body in "x" * 150000, "after":
        alice.message(alice.jid, body)
    assert take(channel, queue)[1]["message"] == "after"
    s.wait_log("an event was given up.*larger than configured max size")


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_a_routing_key_that_is_forbidden_is_postponed(rabbit, channel, serve, connect):
    queue = listen(channel, "guarded")
    rabbit.control("set_topic_permissions", "guest", "guarded", "^alice", ".*")
    s = serve(port=rabbit.port, presence="guarded").start()
    connect(s.account("mallory"), server=s)
    s.wait_log(WAITING + "ACCESS_REFUSED")
    alice = connect(s.account("alice"), server=s)
    assert take(channel, queue)[1]["user_id"] == str(alice.jid)
    s.wait_log("an event is postponed.*mallory")


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_a_memory_alarm_makes_no_copies(rabbit, channel, serve, connect):
    queue = listen(channel, "alarm")
    s = serve(port=rabbit.port, presence="", chat="alarm", timeout="1s")
    alice = connect(s.start().account(), server=s)
    words = ["%d %s" % (n, "x" * 5000) for n in range(60)]     # more than the sockets' buffers hold
    rabbit.control("set_vm_memory_high_watermark", "0")
    try:
        for body in words:
            alice.message(alice.jid, body)
        s.wait_log(WAITING + "the server has blocked publishers: low on memory")
        deadline = time.monotonic() + 60
        while failures(s) < 3:
            assert time.monotonic() < deadline
            time.sleep(0.2)
    finally:
        rabbit.control("set_vm_memory_high_watermark", "0.4")
    alice.message(alice.jid, "last")
    assert [take(channel, queue)[1]["message"] for _ in range(len(words) + 1)] == words + ["last"]


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
@pytest.mark.parametrize("durable", [False, True])
def test_check_warns_of_exchanges_that_a_restart_deletes(rabbit, serve, durable):
    s = serve(port=rabbit.port, durable=durable, presence=str(durable), chat="", groupchat="").start()
    assert ("are not durable" in s.ctl("check", check=False).stdout) != durable


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
@pytest.mark.parametrize("kind, durable", [("topic", False), ("fanout", True)])
def test_an_existing_exchange_is_used_as_it_is(rabbit, channel, serve, connect, kind, durable):
    name = "existing-" + kind
    channel.exchange_declare(name, kind, durable=durable)
    queue = channel.queue_declare("").method.queue
    channel.queue_bind(queue, name, "#")
    s = serve(port=rabbit.port, presence=name, chat="", groupchat="").start()
    alice = connect(s.account(), server=s)
    until(lambda: failures(s) or channel.queue_declare(queue, passive=True).method.message_count)
    assert not failures(s) and take(channel, queue)[1]["user_id"] == str(alice.jid)
    assert ("are not durable" in s.ctl("check", check=False).stdout) != durable


@pytest.mark.outside("starts RabbitMQ")
@pytest.mark.heavy
def test_a_new_exchange_is_durable_and_keeps_its_bindings(rabbit, serve, connect):
    s = serve(port=rabbit.port, presence="lasting", chat="", groupchat="").start()
    s.ctl("check", check=False)            # makes the exchange
    with rabbit.connect() as connection:
        channel = connection.channel()
        channel.queue_declare("lasting", durable=True)
        channel.queue_bind("lasting", "lasting", "#")
    rabbit.stop()
    rabbit.start()
    alice = connect(s.account(), server=s)
    with rabbit.connect() as connection:
        assert take(connection.channel(), "lasting")[1]["user_id"] == str(alice.jid)
