"""Walks the limits and durations of all running plugins: none deletes users' content at once."""

import contextlib
import re
import time

import pytest

import mk
from mk import inbox, sim
from mk.hook import Hook
from mk.light import Light
from mk.muc import Room
from mk.pubsub import Node, ok
from support.tombstones import UNARCHIVED, say, send

pytestmark = pytest.mark.simulated(only=True)
DAY = 86400
ONE = {"int": "1", "size": "1", "duration": "1ms"}
# A word in the name of the table from which a marked setting deletes. Files and UnifiedPush messages get
# their expiry when they are stored, and a room's history is in memory.
ACTS_ON = {"mam.retention": "offline", "mam.quota": "archive", "mam.quota_messages": "archive",
           "inbox.max_conversations": "inbox", "inbox.bin_ttl": "inbox", "markers.max_markers": "marker",
           "pubsub.max_items": "pubsub", "antispam.keep_held": "antispam", "events.keep": "event",
           "blocking.keep_reports": "report", "upload.keep": None, "unified-push.ttl": None,
           "muc.history": None, "mam.room_retention": "archive"}


def least(row):
    lows = [part.partition("..")[0] for part in (row["allowed"] or "").split("|") if part != "0"]
    return lows[0] if re.match("[1-9]", lows[0]) else ONE[row["type"]]


class Site:
    def __init__(self, server, connect):
        self.server, self.connect = server, connect
        self.plugins = server.config["host_types"]["people"]["plugins"]
        self.accounts = self.anna, self.absent, *self.friends = [server.account() for _ in range(5)]
        self.nodes = Node(self.anna.jid, "urn:test:diary"), Node("pubsub." + server.domain, "news")
        self.room = Room("club@conference." + server.domain)

    def login(self, account):
        return self.connect(account, server=self.server, presence="")

    def fill(self):
        with self.login(self.absent) as c:
            send(c, self.anna.jid, "hello")
        anna = self.login(self.anna)
        self.room.create(anna, "anna", persistentroom=1, enablelogging=1)
        self.light = Light(self.server, self.server.account, self.connect).room(anna, self.absent)
        for node in self.nodes:
            ok(node.create(anna, max_items="max"))
        for k, friend in enumerate(self.friends):
            old = "old-%d" % k
            with self.login(friend) as c:
                send(c, self.absent.jid, old + "-held")
                send(c, anna.bare, "hello")
                send(anna, c.bare, old + "-chat")
                self.mark(anna, old)
            send(anna, self.absent.jid, old + "-waits", UNARCHIVED)
            for room in self.room, self.light:
                say(anna, room.jid, old + "-room")
            for node in self.nodes:
                ok(node.publish(anna, old))
            for payload in (
                    "<query xmlns='jabber:iq:roster'><item jid='%s@y.test'/></query>",
                    "<query xmlns='jabber:iq:private'><x xmlns='urn:%s'/></query>",
                    "<vCard xmlns='vcard-temp'><FN>%s</FN></vCard>",
                    "<block xmlns='urn:xmpp:blocking'><item jid='%s.test'><report "
                    "xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block>"):
                ok(anna.iq("set", payload % old))
        inbox.change(anna, self.friends[1].jid, "<box>bin</box>")
        anna.close()

    def mark(self, c, thread):
        c.send("<message to='%s' type='chat'><displayed xmlns='%s' id='m'/><thread>%s</thread></message>" % (
            self.friends[0].jid, inbox.MARKERS, thread))

    def use(self, markers=1):
        """Some limits act only when their data is read or grows. They may refuse any of this."""
        with self.connect(self.anna, server=self.server) as c:
            for node in self.nodes:
                node.publish(c, "new")
            for _ in range(markers):
                self.mark(c, "new")
            c.iq("get", "<query xmlns='jabber:iq:roster'/>")
            c.iq("set", "<inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/>")

    def content(self):
        found = set()
        for account in self.accounts:
            self.server.command("inbox settle", user=account.jid)
        for jid in *(a.jid for a in self.accounts), self.room.jid, self.light.jid:
            for row in self.server.command("storage export", jid=jid).get("rows", []):
                found |= {(row["table"], jid, text) for text in re.findall(r"old-\d[-a-z]*", str(row))}
        with self.connect(self.anna, server=self.server) as c:
            found |= {("pubsub", "", id_) for id_, _ in mk.pubsub.items(self.nodes[1].items(c))}
        return found

    @contextlib.contextmanager
    def lowered(self, values):
        """Gives False if a plugin refuses the values."""
        before = dict(self.plugins)
        for name, value in values.items():
            plugin, key = name.split(".")
            self.plugins[plugin] = {**(self.plugins[plugin] or {}), key: value}
        self.server.write_config()
        yield self.server.request("reload")["ok"]
        self.plugins.update(before)
        self.server.write_config()

    def wait(self, days):
        time.sleep(2)
        for seconds in days * DAY, 3700:
            sim.skip(seconds)
            time.sleep(11)
            self.use(markers=100)


def test_each_limit_at_its_least_value(make_server, connect, request):
    hook = Hook()
    hook.status = 503
    request.addfinalizer(hook.shutdown)
    s = make_server({"storage": {"default": "sqlite"}, "host_types": {"people": {"plugins": {
        "antispam": {"messages": "hold"}, "events": {"url": hook.url, "keep": "100d"}}}}})
    site = Site(s, connect)
    site.fill()
    time.sleep(1)  # until the held messages are released, which changes the inbox
    written = site.content()
    rows = {plugin + "." + row["setting"]: row for plugin in site.plugins
            for row in s.ctl_json("plugin", "settings", plugin)
            if row["type"] in ONE and "." not in row["setting"]}
    marked = {name: least(row) for name, row in rows.items() if "after seven days" in str(row)}
    assert set(marked) == set(ACTS_ON)

    accepted = {}
    for name, row in rows.items():
        with site.lowered({name: least(row)}) as is_accepted:
            if is_accepted:
                accepted[name] = least(row)
                site.use()
    assert len(accepted) > 100 and marked.keys() <= accepted.keys()
    for values in accepted, marked:
        with site.lowered(values) as is_accepted:
            assert is_accepted
            s.restart()
            site.wait(1)
        s.restart()
        assert written - site.content() == set()

    with site.lowered(marked):
        site.wait(8)
        tables = " ".join({table for table, _, _ in written - site.content()})
        assert [name for name, word in ACTS_ON.items() if word and word not in tables] == []
        assert s.ctl_json("retention", "pending") == []
