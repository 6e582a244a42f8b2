"""The removal of an account covers each column that holds its address, at all domains, and the next
user of the name inherits nothing. `meerkatctl storage addresses` has the declarations."""

import contextlib
import glob
import json
import os
import sqlite3
import subprocess

import pytest

from mk import child, messages, name, server as mk_server, text
from mk.contacts import befriend
from mk.light import Room as LightRoom
from mk.muc import Room, status
from mk.pubsub import Node, ok, options, refused
from support.account_removal import REQUESTS

USER = "ephemeral"
DOMAINS = [mk_server.DOMAIN, mk_server.OTHER, mk_server.STRANGE]       # the last has another host type
PLUGINS = {"mam": {"search": True}, "antispam": {"messages": "hold"}, "pubsub": {"create": "anybody"},
           **{p: {} for p in ("muc", "muc-light", "inbox", "markers", "push", "blocking", "vcard", "private",
                              "last", "invite", "offline")}}
SMART = "esl:xmpp:smart-markers:0"


@pytest.fixture
def s(make_server):
    s = make_server({"host_types": {t: {"plugins": PLUGINS} for t in ("people", "strangers")}}, start=False)
    s.config["storage"] = {"default": "sqlite",
                           "backends": {"sqlite": {"file": s.path("data", "meerkat.db")}}}
    return s


def columns(s):
    """Of the core and of all shipped plugins: `meerkatd --describe` loads each, and starts none."""
    s.write_config()
    p = subprocess.run([os.path.join(s.build, "meerkatd"), "--describe", "-c", s.path("meerkat.yml")],
                       input='{"command": "storage addresses"}\n', capture_output=True, text=True, timeout=60)
    return {(r["table"], r["column"]): r for r in json.loads(p.stdout)["rows"]}


def test_each_column_is_declared(s):
    """A new TEXT or BLOB column needs an entry in mk_table.addresses (meerkat/store.h)."""
    found = columns(s)
    built = {os.path.basename(p)[:-3] for p in glob.glob(os.path.join(s.build, "modules", "*.so"))}
    assert {"", "internal", "mam", "events"} | (built & {"ldap", "events-nats"}) <= {
        r["plugin"] for r in found.values()}
    assert [column for column, r in found.items() if r["removal"] == "undeclared"] == []


def columns_with(s, word):
    """(table, column) of each stored value that contains it, but for SQLite's search indexes."""
    found = set()
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
        db.text_factory = bytes
        db.execute("BEGIN")
        for table in [n.decode() for n, in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]:
            rows = db.execute('SELECT * FROM "%s"' % table)
            names = [d[0] for d in rows.description]
            found |= {(table, column) for row in rows for column, value in zip(names, row)
                      if word in repr(value) and ".fts" not in table}
    return found


def chat(a, b, body):
    a.message(b.jid, body, id_=body)
    b.until(lambda e: text(e, "body") == body)
    b.send("<message to='%s' type='chat'><displayed xmlns='urn:xmpp:chat-markers:0' id='%s'/></message>"
           % (a.jid, body))
    a.until(lambda e: child(e, "displayed") is not None)


class Traces:
    """What c has and does at the domain of host, who is a contact."""

    def __init__(self, c, host):
        self.host, domain = host, host.bare.split("@")[1]
        befriend(c, host)
        chat(c, host, "there"), chat(host, c, "back")
        self.stored, self.temporary = (Room(n + "@conference." + domain) for n in ("stored", "temporary"))
        for room, is_stored in (self.stored, "1"), (self.temporary, "0"):
            room.create(host, "host", persistentroom=is_stored, membersonly="1")
            ok(room.affiliation(host, c.bare, "owner"))
            assert status(room.join(c, "guest").self)[0] == "owner"
            room.said(c, "confidential", host)
        self.light = LightRoom("light@muclight." + domain)
        assert self.light.set(host, "create", "<occupants><user affiliation='member'>%s</user></occupants>"
                              % c.bare) is None
        self.light.say(c, "hello", more="<displayed xmlns='urn:xmpp:chat-markers:0' id='x'/>")
        host.until(lambda e: text(e, "body") == "hello")
        assert LightRoom("muclight." + domain).set(
            c, "blocking", "<user action='deny'>tybalt@example.com</user>") is None
        self.node, self.pep = Node("pubsub." + domain, "theirs"), Node(host.bare, "urn:mk:private")
        for node in self.node, self.pep:
            ok(node.create(host, access_model="whitelist"))
            ok(node.affiliate(host, c=(c, "publisher")))
            ok(node.subscribe(c, after=options(expire="presence")))
            ok(node.publish(c, "1"))
        self.own = Node("pubsub." + domain, "own")
        ok(self.own.create(c))
        letters = Node(c.bare, "urn:mk:letters:" + domain)
        ok(letters.create(c, access_model="open"))
        ok(letters.affiliate(c, host=(host, "member")))
        ok(letters.subscribe(host))

    def check_gone_for(self, c):
        for room in self.stored, self.temporary:
            room.refused(c, "guest")
        assert self.light.set(c, "configuration", "<subject>mine</subject>") is not None
        assert c.bare not in [u.text for u in self.light.get(self.host, "affiliations")]
        for node in self.node, self.pep:
            assert node.items(c).get("type") == "error"
        refused(self.own.items(c), "item-not-found")
        markers = c.iq("get", "<query xmlns='%s' peer='%s'/>" % (SMART, self.host.bare))
        assert list(child(ok(markers), "query")) == []


def test_nothing_is_left_but_what_is_declared_as_kept(s, connect):
    declared = columns(s)
    s.start()
    c = connect(s.account(USER), server=s, presence="")
    for request in REQUESTS:
        ok(c.iq("set", request))
    s.ctl("invite", "create", s.domain, "--inviter", c.bare)
    traces = [Traces(c, connect(s.account("host", domain), server=s, presence="")) for domain in DOMAINS]
    stranger = connect(s.account(), server=s, presence="")
    stranger.message(c.bare, "held")
    stranger.settle(c.bare)
    s.ctl("storage", "export", c.bare)                 # writes the rows that wait
    used = columns_with(s, USER)
    assert {"account", "roster", "archive_box", "archive_text", "inbox_news", "marker", "push_device",
            "invite", "antispam_held", "muc_affiliation", "muc_light_occupant", "muc_light_blocked",
            "pubsub_node", "pubsub_affiliation", "pubsub_subscription", "pubsub_tie",
            "abuse_report"} <= {table for table, _ in used}
    assert [x for x in used if declared[x]["removal"] == "no address"] == []

    s.ctl("account", "unregister", c.bare)
    for t in traces:
        t.host.until(lambda e: name(e) == "presence" and e.get("type") == "unsubscribed")
    s.ctl("storage", "export", stranger.bare)
    assert sorted(x for x in columns_with(s, USER) if declared[x]["removal"] != "kept") == []

    successor = connect(s.account(USER), server=s, presence="")
    assert messages(successor.settle(successor.bare)) == [] and successor.roster() == {}
    for t in traces:
        t.check_gone_for(successor)
    successor.message(stranger.bare, "Who are you?")
    assert "held" not in [text(m, "body") for m in messages(successor.settle(successor.bare))]
    successor.send("<iq type='set' id='inbox'><inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/></iq>")
    entries = []
    successor.until(lambda e: entries.append(e) or e.get("id") == "inbox")
    assert len(messages(entries)) == 1                 # the conversation of a moment ago


def test_rooms_and_nodes_of_all_domains_forget_it(make_server, connect):
    """Without a look into the database, so on any backend."""
    s = make_server({"host_types": {t: {"plugins": PLUGINS} for t in ("people", "strangers")}})
    c = connect(s.account(USER), server=s, presence="")
    traces = [Traces(c, connect(s.account("host", domain), server=s, presence="")) for domain in DOMAINS]
    s.ctl("account", "unregister", c.bare)
    successor = connect(s.account(USER), server=s, presence="")
    for t in traces:
        t.check_gone_for(successor)
    assert {r["removal"] for r in s.ctl_json("storage", "addresses")} >= {"erased", "kept"}
