"""The way of a stanza between regions: order, cuts, crashes, limits, and presence afterwards."""

import contextlib
import time

import pytest

from mk import NS, child, name, sim, text
from mk.contacts import subscribe
from mk.light import Light
from mk.muc import Room, codes
from mk.nodes import where
from mk.process import freeze
from mk.regions import Regions
from mk.sm import SmClient, stamp
from mk.split import Machines
from mk.traffic import Traffic, Verdict

WAIT = 90


@pytest.fixture(scope="module")
def shared():
    with Regions(2, settings={"presence_grace": "2s"}) as regions:
        yield regions


@pytest.fixture
def regions(shared):
    yield shared
    shared.heal()
    for region in ("eu", "us"):
        shared.revive(region)
    shared.until_linked()


@pytest.fixture
def person():
    with contextlib.ExitStack() as stack:
        def make(server, account=None, resource=None):
            client = SmClient(server, account or server.account())
            stack.callback(client.kill)
            client.login(resource)
            client.roster()
            client.nick = client.account.user
            return client.available()
        yield make


@pytest.fixture
def traffic():
    with contextlib.ExitStack() as stack:
        def make(regions, a, b, rate=50):
            t = Traffic(*((regions.nodes_of(r), regions[r].account()) for r in (a, b)), rate)
            stack.callback(t.close)
            return t.start()
        yield make


def until(condition):
    deadline = time.monotonic() + WAIT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.03)


def assert_exactly_once(flows):
    for t in flows:
        t.stop_sending()
    assert [t.finish() for t in flows] == [Verdict()] * len(flows), repr(flows)


def metric(server, wanted):
    lines = server.ctl("metrics").stdout.splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith("meerkat_region_" + wanted))


def condition(el):
    assert el.get("type") == "error"
    return name(child(el, "error")[0])


def cut(regions):
    regions.cut("eu", "us")
    regions.until_cut("eu", "us")


def next_presence(client, sender):
    return client.until(lambda e: name(e) == "presence" and e.get("from") == sender, WAIT)


def next_message(client):
    return client.until(lambda e: name(e) == "message" and text(e, "body"), WAIT)


def contacts(regions, person):
    alice, bob = person(regions["eu"]), person(regions["us"])
    subscribe(alice, bob)
    subscribe(bob, alice)
    return alice, bob


def room_of(regions, owner, guest):
    """In the primary region."""
    room = Room("%s@conference.%s" % (owner.nick, regions["eu"].domain))
    room.create(owner)
    room.join(guest)
    next_presence(owner, room.at(guest.nick))
    return room


# ---- while the link is up ---------------------------------------------------------------


def test_stanzas_of_all_kinds_keep_their_order(regions, person):
    alice, bob = person(regions["eu"]), person(regions["us"])
    kinds = ("<message to='%s' id='s%d' type='chat'><body>hi</body></message>",
             "<presence to='%s' id='s%d'/>",
             "<iq to='%s' id='s%d' type='get'><query xmlns='mk:test'/></iq>",
             "<message to='%s' id='s%d'><active xmlns='http://jabber.org/protocol/chatstates'/></message>")
    alice.send("".join(kinds[k % 4] % (bob.jid, k) for k in range(40)))
    got = [bob.until(lambda e: e.get("from") == alice.jid, WAIT) for _ in range(40)]
    assert [e.get("id") for e in got] == ["s%d" % k for k in range(40)]
    assert not any(a.startswith("meerkat") for e in got for a in e.attrib)


def test_a_client_can_not_write_to_the_queue(regions, person):
    alice = person(regions["eu"])
    for local in ("2@", "1@", "9@", "x@", ""):
        alice.message(local + "region.invalid", "hi", more="<queued xmlns='meerkat:region'>AAAA</queued>")
        assert condition(alice.until(lambda e: name(e) == "message")) == "remote-server-not-found"


# ---- a cut -----------------------------------------------------------------------------


def test_a_request_gets_one_answer_which_is_an_error_at_a_cut(regions, person):
    alice, bob = person(regions["eu"]), person(regions["us"])
    alice.send("<iq type='get' id='early' to='%s'><query xmlns='mk:test'/></iq>" % bob.jid)
    bob.until(lambda e: e.get("id") == "early", WAIT)
    cut(regions)
    assert condition(alice.answer("early", WAIT)) == "remote-server-timeout"
    assert condition(alice.iq("get", "<ping xmlns='%s'/>" % NS.PING, to=bob.jid)) == "remote-server-timeout"
    alice.message(bob.jid, "secret", more="<no-store xmlns='urn:xmpp:hints'/>")
    assert condition(alice.until(lambda e: name(e) == "message")) == "remote-server-timeout"
    bob.send("<iq type='result' id='early' to='%s'/>" % alice.jid)
    bob.message(alice.jid, "after the answer")
    regions.heal()
    first = alice.until(lambda e: e.get("from") == bob.jid, WAIT)
    assert text(first, "body") == "after the answer"


def test_presence_is_corrected_and_a_room_catches_up(regions, person):
    alice, bob = contacts(regions, person)
    room = room_of(regions, alice, bob)
    carol = person(regions["eu"])
    cut(regions)
    assert next_presence(alice, bob.jid).get("type") == "unavailable"
    assert next_presence(bob, alice.jid).get("type") == "unavailable"
    bob.available("<status>changed</status>")
    room.join(carol)
    room.say(carol, "from carol")
    next_message(alice)
    room.say(bob, "from bob")
    bob.barrier()
    regions.heal()
    got = {}
    while len(got) < 4:
        e = bob.until(lambda e: e.get("from") in (alice.jid, room.at(carol.nick), room.at(bob.nick)), WAIT)
        got[name(e), e.get("from")] = e
    assert got["presence", alice.jid].get("type") is None
    assert text(got["message", room.at(carol.nick)], "body") == "from carol"
    assert text(got["message", room.at(bob.nick)], "body") == "from bob"
    assert [kind for kind, sender in got if sender == room.at(carol.nick)] == ["presence", "message"]
    assert text(next_presence(alice, bob.jid), "status") == "changed"


@pytest.mark.heavy
def test_what_was_acknowledged_survives_a_cut_and_crashes_on_both_sides(regions, person, traffic):
    flows = [traffic(regions, "eu", "us"), traffic(regions, "us", "eu")]
    alice, bob = person(regions["eu"]), person(regions["us"])
    for t in flows:
        t.until_sent(20)
    cut(regions)
    alice.enable()
    alice.send("<presence type='subscribe' to='%s'/>" % bob.bare)
    alice.message(bob.bare, "late")
    alice.h(2)
    # Long enough for rows in the table, besides the records in the journal.
    flows[0].until_sent(150)
    for region in ("eu", "us"):
        regions.kill(region)
        regions.revive(region)
    for t in flows:
        t.until_sent(20)
    bob = person(regions["us"], bob.account)
    regions.heal()
    assert bob.until(lambda e: e.get("type") == "subscribe", WAIT).get("from") == alice.bare
    assert stamp(next_message(bob)) is not None
    assert_exactly_once(flows)
    assert all(t.delayed for t in flows)


def test_messages_whose_acknowledgement_was_lost_are_not_delivered_again(regions, traffic):
    try:
        t = traffic(regions, "eu", "us")
        until(lambda: len(t.arrived) > 20)
        # What the relay has read during the silence passes at once; the acknowledgements get the delay.
        regions.cut("eu", "us", how="silence")
        held = len(t.sent)
        until(lambda: held + 20 in t.acknowledged)
        regions.delay(15)
        regions.heal()
        until(lambda: held in t.arrived)
        regions.kill("us")
        regions.cut("eu", "us")
        regions.delay(0)
        regions.heal()
        regions.revive("us")
        until(lambda: metric(regions["us"], "repeated_total") > 0)
        assert_exactly_once([t])
    finally:
        regions.delay(0)


@pytest.mark.heavy
def test_a_full_queue_refuses_messages_and_keeps_the_others(person):
    with Regions(2, settings={"queue": "64KB"}) as regions:
        alice, bob = person(regions["eu"]), person(regions["us"])
        cut(regions)
        for k in range(10):
            alice.message(bob.bare, "x" * 10000, id_="m%d" % k)
        errors = [alice.until(lambda e: name(e) == "message", WAIT) for _ in range(4)]
        assert [(e.get("id"), condition(e)) for e in errors] == [
            ("m%d" % k, "resource-constraint") for k in range(6, 10)]
        regions.heal()
        assert [next_message(bob).get("id") for _ in range(6)] == ["m%d" % k for k in range(6)]
        until(lambda: metric(regions["eu"], "sent_total") >= 6)
        alice.message(bob.bare, "x" * 10000, id_="again")
        assert next_message(bob).get("id") == "again"


# ---- crashes ---------------------------------------------------------------------------


@pytest.mark.heavy
def test_sessions_and_rooms_that_a_crash_took_are_shown_as_gone(person):
    with Regions(2) as regions:
        alice, bob = contacts(regions, person)
        room = room_of(regions, alice, bob)
        stranger = person(regions["us"])
        stranger.send("<presence to='%s'/>" % alice.jid)
        next_presence(alice, stranger.jid)
        time.sleep(1.1)             # presence as recent as the healing is trusted
        regions.kill("us")
        regions.revive("us")
        gone = {alice.until(lambda e: e.get("type") == "unavailable", WAIT).get("from") for _ in range(3)}
        assert gone == {bob.jid, stranger.jid, room.at(bob.nick)}
        bob = person(regions["us"], bob.account)
        room.join(bob)
        regions.kill("eu")
        regions.revive("eu")
        assert {110, 333} <= set(codes(next_presence(bob, room.at(bob.nick))))


@pytest.mark.heavy
def test_occupants_leave_after_a_long_cut(person):
    with Regions(2, settings={"presence_grace": "1s", "room_grace": "2s"}) as regions:
        alice, bob = person(regions["eu"]), person(regions["us"])
        room = room_of(regions, alice, bob)
        cut(regions)
        assert 333 in codes(next_presence(alice, room.at(bob.nick)))
        assert {110, 333} <= set(codes(next_presence(bob, room.at(bob.nick))))


def flap(regions):
    regions.cut("eu", "us")
    time.sleep(0.3)
    regions.heal()


def crash(region):
    return lambda regions: (regions.kill(region), regions.revive(region))


FAULTS = {
    "flapping": [flap] * 5,
    "kill": [crash("eu"), crash("us")] * 2,
    "restart": [lambda r: r["eu"].restart(), lambda r: r["us"].restart()],
    "upgrade": [lambda r: r["eu"].ctl("upgrade"), lambda r: r["us"].ctl("upgrade")],
}


@pytest.mark.heavy
@pytest.mark.parametrize("fault", FAULTS)
def test_faults_under_load(traffic, fault):
    with Regions(2) as regions:
        regions.delay(0.05)
        flows = [traffic(regions, "eu", "us"), traffic(regions, "us", "eu")]
        for step in FAULTS[fault]:
            for t in flows:
                wanted = len(t.sent) + 20
                until(lambda: max(t.arrived.copy(), default=0) >= wanted)
            step(regions)
        assert_exactly_once(flows)


RATES = {"host_types": {"people": {"plugins": {
    "muc": {"message_rate": 2}, "muc-light": {"message_rate": 2}, "antispam": {"rate": 4},
    "firewall": {"rules": {"r": {"direction": "to-account", "text": ["limited"], "action": "limit",
                                 "rate": 1, "period": "10s", "per": "recipient"}}}}}}}


@pytest.mark.simulated(only=True)
def test_a_backlog_counts_as_it_was_written_and_its_errors_wait(person):
    with Regions(2, RATES, settings={"room_grace": "1h"}) as regions:
        alice, bob = contacts(regions, person)
        stranger = person(regions["eu"])
        room = room_of(regions, alice, bob)
        slow = Room("slow@conference." + regions["eu"].domain)
        slow.create(alice, slow_mode_duration=10)
        slow.join(bob)
        light = Light(regions["eu"], None, None).room(alice, bob)
        targets = {"room": (room.jid, "groupchat"), "slow": (slow.jid, "groupchat"),
                   "light": (light.jid, "groupchat"), "limited": (alice.jid, "chat"),
                   "stranger": (stranger.jid, "chat")}
        bob.enable(resume=False)
        cut(regions)

        def write(id_, more=""):
            for kind, (to, type_) in targets.items():
                bob.message(to, kind + id_, type_, kind + id_, more)
        for k in range(6):
            write(" paced %d" % k)
            time.sleep(21)
        # The time that a client states does not count.
        for k in range(6):
            write(" flood %d" % k, "<delay xmlns='%s' stamp='2020-01-01T0%d:00:00Z'/>" % (NS.DELAY, k))
        bob.h(60)
        bob.close()
        regions.heal()
        regions.until_linked()
        time.sleep(10)
        got = {kind: [] for kind in targets}
        for e in alice.barrier() + stranger.barrier():
            kind, _, rest = (text(e, "body") or "").partition(" ")
            if rest:
                got[kind].append(rest)
        passed = {"room": 2, "slow": 1, "light": 2, "limited": 1, "stranger": 4}
        assert got == {kind: ["paced %d" % k for k in range(6)] + ["flood %d" % k for k in range(n)]
                       for kind, n in passed.items()}

        regions["us"].restart(hard=True)
        bob = SmClient(regions["us"], bob.account)
        with bob:
            bob.login()
            bob.send("<presence/>")
            wanted = {"%s flood %d" % (kind, k) for kind, n in passed.items() for k in range(n, 6)}
            errors = [bob.until(lambda e: name(e) == "message" and e.get("type") == "error") for _ in wanted]
            assert {e.get("id") for e in errors} == wanted


def test_a_queued_message_obeys_an_erasure_of_its_recipient(person):
    with Regions(2) as regions:
        alice, bob = person(regions["us"]), regions["eu"].account()
        cut(regions)
        alice.message(bob.jid, "before")
        alice.settle(bob.jid)
        time.sleep(4)            # it counts as late from 3 s on
        regions["eu"].ctl("storage", "erase", bob.jid)
        time.sleep(1)
        alice.message(bob.jid, "after")
        time.sleep(4)
        regions.heal()
        assert text(next_message(person(regions["eu"], bob)), "body") == "after"


@pytest.mark.heavy
def test_the_queue_outlives_a_reload_of_the_plugin(regions, person):
    alice, bob = person(regions["eu"]), person(regions["us"])
    cut(regions)
    alice.message(bob.bare, "before")
    alice.settle(bob.bare)
    regions["eu"].ctl("plugin", "reload", "region")
    regions.heal()
    assert text(next_message(bob), "body") == "before"


def test_stanzas_arrive_at_a_cluster_whichever_node_accepts_them(person):
    with Regions(2, nodes={"us": 2}) as regions:
        nodes = regions.nodes_of("us")
        alice, bob = person(regions["eu"]), person(nodes[0])
        assert len({where(s, "1@region.invalid") for s in nodes}) == 1
        alice.message(bob.bare, "there")
        assert text(next_message(bob), "body") == "there"
        bob.message(alice.bare, "back")
        assert text(next_message(alice), "body") == "back"


@pytest.mark.heavy
@pytest.mark.parametrize("is_cut", [False, True])
def test_a_cluster_loses_the_node_that_has_the_queue(traffic, is_cut):
    with Regions(2, nodes={"us": 3}) as regions:
        regions.delay(0.05)
        nodes = regions.nodes_of("us")
        flows = [traffic(regions, "eu", "us"), traffic(regions, "us", "eu")]
        until(lambda: all(len(t.arrived) > 20 for t in flows))
        if is_cut:
            cut(regions)
            flows[1].until_sent(100)
        home = where(nodes[0], "1@region.invalid")
        next(s for s in nodes if s.name == home).kill()
        for t in flows:
            t.until_sent(100)
        regions.heal()
        regions.revive("us")
        for t in flows:
            t.until_sent(100)
        assert_exactly_once(flows)


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("offset", [0, *(pytest.param(k, marks=pytest.mark.heavy) for k in (1, 2))])
def test_a_split_inside_a_region_repeats_nothing(offset):
    """With offset 0, the node that has the queue is cut off from its peers, but not from the other region."""
    machines = Machines(3)

    def prepare(s):
        if s.cluster:
            k, cluster = "abc".index(s.name), s.config["cluster"]
            cluster["address"] = "%s:%s" % (machines.address(k), cluster["address"].split(":")[1])
            cluster["seeds"] = [s.cluster[0].config["cluster"]["address"]] * (k > 0)
            sim.set_delay(int(cluster["address"].split(":")[1]), 0.03)
            s.start = machines.inside(k)(s.start)
    with contextlib.closing(machines), Regions(2, nodes={"us": 3}, prepare=prepare) as regions:
        nodes = regions.nodes_of("us")
        nodes[0].cluster.set_failover_delay("0")
        k = ("abc".index(where(nodes[0], "1@region.invalid")) + offset) % 3
        ends = [[regions["eu"]], [nodes[k - 1]]]
        flows = [Traffic(*((end, end[0].account()) for end in way), 40).start() for way in (ends, ends[::-1])]
        try:
            time.sleep(1)
            machines.part([k], True)
            time.sleep(4)
            for t in flows:
                t.stop_sending()
            time.sleep(25)
            assert where(nodes[k - 1], "1@region.invalid") != nodes[k].name
            machines.part([k], False)
            time.sleep(20)
            assert_exactly_once(flows)
            assert [t.repeated for t in flows] == [0, 0]
        finally:
            for t in flows:
                t.close()


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("is_paused", [False, pytest.param(True, marks=pytest.mark.heavy)])
def test_a_room_message_comes_once_if_the_node_with_the_queue_is_lost(person, is_paused):
    """Its backup node replays the backlog that it was passing on. is_paused: only after a long wait."""
    def prepare(s):
        if s.cluster:
            s.config["cluster"]["takeover_wait"] = "30s"
            sim.set_delay(int(s.config["cluster"]["address"].split(":")[1]), 0.02)
    with Regions(2, nodes={"us": 3}, prepare=prepare) as regions:
        nodes = regions.nodes_of("us")
        k = "abc".index(where(nodes[0], "1@region.invalid"))
        home, backup, third = (nodes[(k + n) % 3] for n in range(3))
        home.cluster.set_failover_delay("0")
        alice, bob = person(regions["eu"]), person(backup)
        room = Room("cave@conference." + home.domain)
        room.create(alice)
        room.enter(bob)
        cut(regions)
        said = [str(k) for k in range(5)]
        for body in said:
            room.say(alice, body)
        time.sleep(4)
        regions.heal()
        got = [text(bob.until(lambda e: text(e, "body")), "body")]
        lost = [home] + [third] * is_paused
        for s in lost:
            freeze(s.pid)
        for s in lost:
            s.kill()
        time.sleep(45 if is_paused else 5)
        room.say(alice, "end")
        while got[-1] != "end":
            got.append(text(bob.until(lambda e: text(e, "body")), "body"))
        assert got == said + ["end"]


@pytest.mark.heavy
def test_a_drained_node_hands_on_the_queue(traffic):
    with Regions(2, nodes={"us": 2}) as regions:
        nodes = regions.nodes_of("us")
        flows = [traffic(regions, "eu", "us"), traffic(regions, "us", "eu")]
        until(lambda: all(len(t.arrived) > 20 for t in flows))
        cut(regions)
        flows[1].until_sent(100)
        home = next(s for s in nodes if s.name == where(nodes[0], "1@region.invalid"))
        home.ctl("cluster", "drain")
        home.stop()
        regions.heal()
        for t in flows:
            t.until_sent(100)
        assert_exactly_once(flows)


@pytest.mark.heavy
def test_a_backlog_waits_for_a_recipient_that_reads_slowly(person):
    with Regions(2, {"limits": {"backlog": "1MB"}}) as regions:
        alice, bob = person(regions["eu"]), person(regions["us"])
        bob.enable()
        cut(regions)
        for k in range(3000):
            alice.message(bob.bare, "x" * 4000, id_="m%d" % k)
        alice.barrier()
        time.sleep(3)               # until they count as a backlog
        regions.heal()
        for k in range(3000):
            assert next_message(bob).get("id") == "m%d" % k
            time.sleep(0.001)
        assert not [e for e in alice.barrier() if e.get("type") == "error"]
