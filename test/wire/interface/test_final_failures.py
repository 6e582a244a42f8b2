"""Only a listed, definite answer deletes something, or reaches an app as final."""

import contextlib
import itertools
import time

import pytest

import mk
import mk.component
from mk import child, name, push, text
from mk.light import Light, users
from mk.muc import Room
from mk.pubsub import Node, ok
from support import outside
from support.leavers import PASSWORD, Person, minutes_pass, serving, suspended

pytestmark = pytest.mark.simulated(only=True)
# RFC 6120 8.3.3, and one that it does not have.
CONDITIONS = """bad-request conflict feature-not-implemented forbidden gone internal-server-error
    item-not-found jid-malformed not-acceptable not-allowed not-authorized policy-violation
    recipient-unavailable redirect registration-required remote-server-not-found remote-server-timeout
    resource-constraint service-unavailable subscription-required undefined-condition unexpected-request
    payment-required""".split()
FINAL = {"item-not-found", "gone", "forbidden"}


@pytest.fixture(scope="module")
def s():
    with contextlib.closing(mk.Server({"host_types": {"people": {"plugins": {
            "push": {"retries": 0, "max_errors": 1000}, "component": {"secret": "shared"}}}}})) as server:
        mk.component.listen(server)
        yield server.start()


def has_device(s, jid):
    return any(row["node"] == "n" for row in s.ctl_json("push", "list", jid))


def test_each_answer_of_a_push_service(s, connect):
    app, sender, wrong = push.start_app(s), connect(s.account(), server=s), []
    for type_, condition in *itertools.product(("cancel", "modify", "auth", "wait"), CONDITIONS), (
            "empty", None), ("silent", None):
        with connect(s.account(), server=s) as c:
            push.enable(c)
        sender.message(c.bare, "a")
        if condition:
            app.refuses(type_, condition)
        elif type_ == "empty":
            app.answer_to(app.until(lambda e: name(e) == "iq"), "error", "<error type='cancel'/>")
        time.sleep(70 if type_ == "silent" else 0.2)
        if has_device(s, c.bare) == (condition in FINAL and type_ != "wait"):
            wrong.append((type_, condition))
    app.kill()
    assert wrong == []


def error_types(c, address):
    """Of a query and of a join."""
    query = c.iq("get", "<query xmlns='%s'/>" % mk.NS.DISCO_INFO, to=address)
    c.send("<presence to='%s/nick' id='join'/>" % address)
    return {child(e, "error").get("type") for e in (query, c.until(lambda e: e.get("id") == "join"))}


@pytest.mark.parametrize("plugin, address", [("muc", "a@conference.here.test"), ("s2s", "a@there.test")])
def test_a_stopped_plugin_of_a_federated_server(network, connect, plugin, address):
    s = network.server("here.test", plugins={"muc": {}}, allow=["there.test"]).start()
    c = connect(s.account("romeo"), server=s, presence="")
    s.ctl("plugin", "stop", plugin)
    assert error_types(c, address) == {"wait"}


def test_only_a_service_that_has_existed_may_return(make_server, connect):
    s = make_server()
    account = s.account()
    assert error_types(connect(account, server=s), "a@never." + s.domain) == {"cancel"}
    s.stop()
    del s.config["host_types"]["people"]["plugins"]["muc"]
    for _ in range(2):
        c = connect(account, server=s.start())
        assert error_types(c, "a@conference." + s.domain) == {"wait"}
        assert error_types(c, "a@never.conference." + s.domain) == {"cancel"}
        s.stop()


def test_each_plugin_is_stopped_for_a_while(s, connect):
    owner, member = (connect(s.account(), server=s, presence="") for _ in range(2))
    room, node = Room("club@conference." + s.domain), Node("pubsub." + s.domain, "news")
    room.create(owner, "owner", persistentroom=1, membersonly=1)
    room.affiliation(owner, member.bare, "member")
    light = Light(s, s.account, connect).room(owner, member)
    ok(node.create(owner))
    ok(node.subscribe(member))
    push.enable(member)
    s.ctl("roster", "add", owner.bare, member.bare, "--subscription", "both")
    owner.close()
    member.close()
    services = {"muc": room.jid, "muc-light": light.jid, "pubsub": node.at, "upload": "upload." + s.domain}
    stopped, accepted = set(), set()
    for plugin in s.config["host_types"]["people"]["plugins"]:
        with connect(owner.account, server=s, presence="") as c:
            if s.ctl("plugin", "stop", plugin, check=False).returncode != 0:
                continue               # another plugin needs it
            stopped.add(plugin)
            if plugin in services:
                assert error_types(c, services[plugin]) == {"wait"}, plugin
            node.publish(c, plugin)
            sent = c.message(member.bare, plugin)
            time.sleep(2)
            s.ctl("plugin", "start", plugin)
            if not any(e.get("id") == sent for e in c.barrier()):
                accepted.add(plugin)
    assert len(stopped) > 30 and {"muc", "muc-light"} <= stopped

    owner, member = connect(owner.account, server=s), connect(member.account, server=s)
    assert has_device(s, member.bare) and room.jids(owner, "member") == [member.bare]
    assert member.bare in users(light.get(owner, "affiliations"))
    assert owner.roster()[member.bare].get("subscription") == "both"
    member.send("<presence/>")
    time.sleep(5)
    assert accepted - {text(e, "body") for e in member.barrier()} == set()
    ok(node.publish(owner, "afterwards"))
    member.until(lambda e: e.get("from") == node.at and "afterwards" in mk.to_str(e))


class Belongings:
    """What an outage must not take from a person."""

    def __init__(self, s, person):
        self.s, self.person, self.friend = s, person, Person(s, "friend")
        self.room, self.node = Room("club@conference." + s.domain), Node(self.friend.jid, "news")
        self.saved_login = person.save_login()
        s.ctl("roster", "subscription", self.friend.jid, person.jid, "both")
        with self.friend.connect().session as friend, person.connect().session as c:
            self.room.create(friend, "owner", persistentroom=1, membersonly=1)
            ok(self.room.affiliation(friend, person.jid, "member"))
            ok(self.node.create(friend))
            ok(self.node.subscribe(c))
            push.enable(c)

    def devices(self):
        return {row["node"] for row in self.s.ctl_json("push", "list", self.person.jid)}

    def write(self, word):
        """Returns whether the message was accepted."""
        with self.friend.connect().session as friend:
            ok(self.node.publish(friend, word))
            sent = friend.message(self.person.jid, word)
            time.sleep(30)
            errors = [child(e, "error").get("type") for e in friend.barrier() if e.get("id") == sent]
        assert errors in ([], ["wait"])
        return not errors

    def check(self, word, was_accepted):
        assert suspended(self.s) == {} and self.saved_login()
        with self.friend.connect().session as friend, self.person.connect().session as c:
            assert self.room.jids(friend, "member") == [c.bare]
            assert c.roster()[friend.bare].get("subscription") == "both"
            assert "subscribed" in mk.to_str(self.node.do(c, "subscriptions", type_="get"))
            c.send("<presence/>")
            time.sleep(5)
            assert word in [text(e, "body") for e in c.barrier()] or not was_accepted


def answer_to_login(person):
    with person.client() as c:
        c.start().auth("PLAIN", ("\0%s\0%s" % (person.user, person.password)).encode())
        answer = c.recv()
        return name(answer if name(answer) == "success" else answer[0])


@pytest.mark.parametrize("kind", [
    pytest.param(kind, id=kind.__name__, marks=[] if kind is outside.HttpUsers else [pytest.mark.heavy])
    for kind in outside.KINDS])
def test_each_outside_service_fails_for_a_while(kind, tmp_path):
    def prepare(server):               # some sources claim every name
        server.start().account("friend", password=PASSWORD)
        server.stop()
        server.config["host_types"]["people"]["auth"] += service.auth

    with kind(tmp_path) as service, serving(["internal"], prepare, **service.plugins) as s:
        if s.backend_of("rooms") == "memory":
            pytest.skip("the memory backend keeps nothing")
        if not service.auth:
            s.account(service.user, password=PASSWORD)
        person = Person(s, service.user, service.password)
        hers = Belongings(s, person)
        service.prepare(person)
        devices = hers.devices()
        for fault in outside.FAULTS:
            service.set(fault)
            s.restart()                # no cache knows her
            minutes_pass(2)
            assert answer_to_login(person) == ("temporary-auth-failure" if service.auth else "success"), fault
            was_accepted = hers.write(fault)
            service.set(None)
            minutes_pass(2)
            assert hers.devices() == devices, fault
            hers.check(fault, was_accepted)
            service.check(person, fault)
