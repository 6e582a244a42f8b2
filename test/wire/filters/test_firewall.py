"""The plugin firewall."""

import contextlib
import json

import pytest

import mk
from mk import child, inbox, name, push, text
from mk.backends import check, metric
from mk.component import Component, listen
from mk.light import Light, error, users
from mk.muc import MUC, Room
from mk.nodes import Nodes

SPAM = {"text": ["free coins", "ÄRGER", "ee coffee", "e cof!"], "action": "drop"}


def configure(s, **rules):
    s.config["host_types"]["people"]["plugins"]["firewall"] = {"rules": rules}
    s.write_config()


def apply(s, **rules):
    configure(s, **rules)
    s.command("reload")


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"push": {"body": True}, "component": {
        "secret": "shared", "components": {"irc.meerkat.test": {}, push.SERVICE: {}}}}}}})
    listen(s)
    yield s.start()
    s.close()


def next_body(c):
    return text(c.until(lambda e: name(e) == "message" and child(e, "body") is not None), "body")


def next_error(c):
    return c.until(lambda e: e.get("type") == "error")


def counters(s):
    return {r["rule"]: (r["matched"], r["stopped"]) for r in s.command("firewall rules")["rows"]}


def test_a_dropped_message_leaves_no_trace(s, connect):
    apply(s, spam=SPAM)
    alice, bob = connect(s.account(), server=s), connect(s.account(), server=s)
    laptop = connect(alice.account, server=s, presence="")
    laptop.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    with push.start_app(s) as app:
        push.enable(bob)
        bob.close()
        for body in "Get FREE Coins", "viel ärger", "hello", "frfree coffee", "free cof!":
            alice.message(bob.bare, body)
        assert push.summary(app.published())["last-message-body"] == "hello"
        assert mk.messages(alice.settle(bob.bare)) == []
        app.close()
    assert ">hello<" in mk.to_str(laptop.until(lambda e: name(e) == "message"))
    bob = connect(bob.account, server=s, presence="")
    assert next_body(bob) == "hello"
    for c in alice, bob:
        assert inbox.words(c) == ["hello"]
        assert len(s.ctl_json("mam", "messages", c.bare)) == 1
    assert counters(s)["spam"] == (4, 4) and metric(s, "firewall_dropped_total") >= 4


def test_conditions(s, connect):
    cases = [("from", "Con-Ditions@Meerkat.Test", 1), ("from", "c*-*s@*", 1), ("from", "on*@*", 0),
             ("from", "con-d*ditions@*", 0), ("from", "*.test/ph*", 1), ("from", "*/Phone", 0),
             ("from", "*.meerkat.test", 0), ("from", "*.kat.test", 0), ("from", "*@(local)", 1),
             ("to", "(remote)", 0), ("to", "*/*", 0), ("to", "nobody@meerkat.test", 1),
             ("kind", "message", 1), ("kind", "iq", 0), ("type", "normal", 1), ("type", "available", 0),
             ("payload", "urn:x", 1), ("payload", "urn:x key", 1), ("payload", "urn:x other", 0),
             ("text", "ΟΔΟΣ 猫", 1), ("text", "styled", 1), ("text", "base64", 0), ("text", "join", 1),
             ("text", "VI\u1ec6T", 1), ("text", "cafe\u0301", 1), ("text", "vi\u00e9t", 0),
             ("direction", "from-remote", 0)]
    apply(s, **{"r%d" % k: {"text": ["probe"], key: [value], "action": "log"}
                for k, (key, value, _) in enumerate(cases)})
    c = connect(s.account("con-ditions"), "phone", server=s)
    c.send("<message to='nobody@meerkat.test'><body>probe</body><body xml:lang='el'>οδος 猫</body>"
           "<key xmlns='urn:x' reason='join'>base64</key><html xmlns='urn:h'><body><p>a<br/>styled</p></body>"
           "</html><subject>vie\u0323\u0302t caf\u00e9</subject></message>")
    c.barrier()
    assert [(key, value, n) for (key, value, _), (n, _) in zip(cases, counters(s).values())] == cases
    assert "rule=r0 kind=message from=" + c.jid in s.log()


def test_pass_bounce_and_limit(s, online):
    alice, bob, carol = online(s, 3)
    rules = dict(boss={"from": carol.bare, "action": "pass"},
                 links={"text": ["://"], "action": "bounce", "error": "forbidden", "message": "No <links>"},
                 flood={"type": "chat", "action": "limit", "rate": 2, "period": "1h"})
    apply(s, **rules)
    for body in "x://", "1", "2":
        alice.message(bob.jid, body)
    e = next_error(alice)
    assert (error(e)[1], child(e, "error")[1].text) == ("forbidden", "No <links>")
    assert [next_body(bob), next_body(bob)] == ["1", "2"]
    apply(s, **rules, more=SPAM)
    alice.message(bob.jid, "3")
    assert error(next_error(alice)) == ("wait", "resource-constraint")
    carol.message(bob.jid, "y://")
    bob.message(alice.jid, "mine")
    assert (next_body(bob), next_body(alice), counters(s)["flood"]) == ("y://", "mine", (4, 1))
    assert [r["rule"] for r in s.ctl_json("firewall", "rules")] == [*rules, "more"]


def test_rooms_and_components(s, online, connect):
    apply(s, spam=SPAM, once={"text": ["fine"], "action": "log"})
    alice, bob = online(s, 2)
    room = Room("hall@conference." + s.domain)
    room.create(alice, "alice", persistentroom=1)
    room.join(bob, "bob")
    with Component(s, s.component_port, "irc.meerkat.test").login("shared") as irc:
        for to in room.jid, Light(s, s.account, connect).room(alice, bob).jid, irc.domain:
            for body in "free coins", "fine":
                alice.message(to, body, "groupchat")
            assert next_body(irc if to == irc.domain else bob) == "fine"
        for to, receiver in (bob.jid, bob), ("b@" + irc.domain, irc):
            for body in "free coins", "fine":
                irc.say("a@" + irc.domain, to, body)
            assert next_body(receiver) == "fine"
        irc.close()
    assert counters(s)["once"] == (5, 0) and len(room.archive(alice)) == 1


def test_other_servers(network, online):
    here, there = network.server("a.test"), network.server("b.test")
    configure(here, spam={**SPAM, "from": "(remote)", "action": "bounce"},
              secrets={"direction": "to-remote", "text": ["internal"], "action": "drop"})
    network.start()
    (juliet,), (romeo,) = online(here, 1), online(there, 1)
    room = Room("hall@conference.a.test")
    room.create(juliet, "juliet")
    room.join(romeo, "romeo")
    for to, type_ in (juliet.jid, "chat"), (room.jid, "groupchat"):
        romeo.message(to, "free coins", type_)
        assert error(next_error(romeo))[1] == "policy-violation"
    for body in "internal", "free coins":
        room.say(juliet, body)
    assert (next_body(juliet), next_body(romeo)) == ("internal", "free coins")


def test_a_room_does_not_hide_the_inviter(s, connect):
    stranger, parent, tom = (connect(s.account(), server=s, presence="") for _ in range(3))
    apply(s, child={"from": stranger.bare, "to": tom.bare, "kind": "message", "action": "bounce"},
          once={"from": parent.bare, "payload": MUC.USER, "action": "limit", "rate": 1})
    for c, passes in (stranger, False), (parent, True):
        room = Room("%s@conference.%s" % (c.account.user, s.domain))
        light = Light(s, s.account, connect).room(c)
        room.create(c, "c", membersonly=1)
        c.send("<message to='%s'><x xmlns='%s'><invite to='%s'/></x></message>" % (
            room.jid, MUC.USER, tom.bare))
        assert light.affect(c, member=[tom]) is None
        assert (len(room.settled(c, tom)[1]), room.jids(c, "member") == [tom.bare],
                tom.bare in users(light.get(c, "affiliations"))) == (passes,) * 3
        room.affiliation(c, tom.bare, "outcast")
        assert (room.jids(c, "outcast"), len(room.settled(c, tom)[1])) == ([tom.bare], passes)


def test_a_wrong_rule_is_named_and_the_old_ones_stay(s):
    apply(s, old=SPAM)
    for rule, said in (({"from": "a*.test"}, "rule 'x': 'a*.test' is not"), ({}, "no condition"),
                       ({"action": "limit"}, "needs a rate"), ({"to": "*", "rate": 1}, "only the action"),
                       ({"to": "*", "action": "bounce", "error": "no"}, "not a stanza error"),
                       ({"kind": "iq", "type": "chat"}, "its kind"), ({"kind": "letter"}, "presence"),
                       ({"payload": "{urn:x}y"}, "NAMESPACE ELEMENT"), ({"text": ["x" * 99] * 400}, "large")):
        configure(s, x={"action": "drop", **rule})
        assert said in s.ctl("reload", check=False).stderr
    assert "too large" in check(s).stderr and list(counters(s)) == ["old"]


def test_the_nodes_of_a_cluster_count_together(connect):
    rules = {"all": {"text": ["offer"], "action": "limit", "rate": 2, "period": "1h", "per": "rule"}}
    with contextlib.closing(Nodes(2, {"host_types": {"people": {"plugins": {
            "firewall": {"rules": rules}}}}})) as nodes:
        alice, bob = (connect(node.account(), server=node) for node in nodes.start())
        for a, b in (alice, bob), (bob, alice):
            a.message(b.jid, "an offer")
            assert next_body(b) == "an offer"
        mk.fence(alice, bob)
        for a, b in (alice, bob), (bob, alice):
            a.message(b.jid, "another offer")
            assert error(next_error(a)) == ("wait", "resource-constraint")


# ---- regular expressions, host types and kinds of domains ---------------------------------------------

def test_conditions_on_parts_of_addresses(s, connect):
    cases = [({"from_user": "^pat-"}, 4), ({"from_user": "^tern"}, 0), ({"from_user": r"-\w\w$"}, 4),
             ({"from_resource": "^phone$", "from_domain": r"\.test$"}, 4), ({"to_user": "^$"}, 1),
             ({"to_resource": "."}, 1), ({"to_domain": "^irc[.]"}, 1),
             ({"from_user": "-(?<n>.+)", "to_user": "-(?<n>.+)"}, 1),
             ({"from_domain": "^(?<d>.+)$", "to_domain": "[.](?<d>.+)$"}, 2),
             ({"from_user": "(?<n>x)?", "to_user": "^(?<n>.*)$"}, 1),
             ({"from_host_type": ["people"]}, 4), ({"from_host_type": ["strangers"]}, 0),
             ({"to_host_type": ["people"]}, 2), ({"to_domain_kind": ["domain"]}, 1),
             ({"to_domain_kind": ["service"], "to_user": "room"}, 1),
             ({"to_domain_kind": ["component", "other"]}, 2)]
    apply(s, **{"r%d" % k: dict(rule, text=["probe"], action="log") for k, (rule, _) in enumerate(cases)})
    c = connect(s.account("pat-7\u00e4"), "phone", server=s)
    with Component(s, s.component_port, "irc.meerkat.test").login("shared"):
        for to in ("x-7\u00e4@meerkat.test/a", "room-8@conference.meerkat.test", "irc.meerkat.test",
                   "y@far.invalid"):
            c.send("<message type='error' to='%s'><body>probe</body></message>" % to)
        c.barrier()
    assert [(rule, n) for (rule, _), (n, _) in zip(cases, counters(s).values())] == cases


def test_a_pattern_at_its_limit_lets_nothing_barred_pass(s, connect):
    slow = "^(a|aa)+$"
    apply(s, exempt={"from_resource": slow, "action": "pass"},
          other={"from_resource": slow, "to_user": "^nobody$", "action": "drop"},
          barred={"from_resource": slow, "kind": ["message"], "action": "bounce"})
    alice, bob = s.account(), connect(s.account(), server=s)
    for resource in "aaaa", "aaab":
        connect(alice, resource, server=s).message(bob.jid, resource)
        assert next_body(bob) == resource
    long = connect(alice, "a" * 80 + "b", server=s)
    long.message(bob.jid, "barred")
    assert error(next_error(long))[1] == "policy-violation"
    s.wait_log("a pattern of a firewall rule has reached its limit.* rule=exempt")


@pytest.mark.parametrize("pattern, why", [
    ("(", "missing closing parenthesis"), (r"\C", "no regular expression"),
    ("".join("(?<n%d>.)" % k for k in range(17)), "more than 16 named groups")], ids=range(3))
def test_a_wrong_pattern_is_refused(s, pattern, why):
    configure(s, wrong={"to_user": pattern, "action": "drop"})
    assert why in check(s).stderr


@pytest.mark.parametrize("condition", ["service-unavailable", "resource-constraint"])
def test_each_refused_join_gets_its_error(s, connect, condition):
    apply(s, rooms={"to_domain_kind": ["service"], "action": "bounce", "error": condition})
    alice = connect(s.account(), server=s, presence="")
    for _ in range(3):
        alice.send("<presence to='hall@conference.%s/a'><x xmlns='%s'/></presence>" % (s.domain, MUC.JOIN))
        assert error(next_error(alice))[1] == condition


@pytest.mark.parametrize("condition", ["service-unavailable", "recipient-unavailable", "resource-constraint"])
def test_a_command_tells_that_a_rule_has_refused_its_stanza(s, connect, condition):
    apply(s)
    alice, bob = connect(s.account(), "phone", server=s), s.account()
    apply(s, no={"kind": ["message", "presence"], "action": "bounce", "error": condition})
    for words in (("message", "write", alice.bare, bob.jid, "hello"),
                  ("presence", "set", alice.bare, "phone", "away")):
        answer = json.loads(s.ctl("--json", *words, check=False).stdout)
        assert condition in answer["error"]
        assert answer["code"] == ("try-again" if condition == "resource-constraint" else "not-allowed")
