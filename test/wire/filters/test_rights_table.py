"""Who may read a room or a node: the object's settings x her standing x a change x each way in or out.

A marked text that is written while she has no right is in nothing that she gets, one that she may read
arrives, and a write without the right has no effect. Each story has one reader and many objects. It is probed
after the change, and again after a restart. The whole table runs with CI_FULL=1.
"""

import functools
import itertools
import time
from dataclasses import dataclass

import pytest

import mk
from mk import NS, inbox, push, to_str
from mk.api import Api, Events, basic
from mk.blocking import block, unblock
from mk.graphql import subscribe
from mk.light import Light
from mk.muc import MUC, Refused, Room, submit
from mk.pubsub import OWNER, Node, Stage, ok

pytestmark = pytest.mark.simulated(only=True)
numbers = itertools.count()


def marked():
    return "mark%dx" % next(numbers)


def everything(c):
    """What c has got when the server is idle."""
    time.sleep(1)
    return "".join(map(to_str, c.barrier()))


class Site:
    """With is_remote, her account is on another server."""

    def __init__(self, network, connect, is_remote=False):
        self.s = network.server(mk.server.DOMAIN, plugins={
            "muc": {"admins": []}, "pubsub": {"admins": []}, "inbox": {"groupchat": ["muc", "muclight"]},
            "mam": {"search": True}, "push": {"retries": 0, "body": True}, "component": {"secret": "shared"},
            "http-api": {"accounts": True}, "client-api": {}, "graphql": {}})
        self.is_remote, self.home = is_remote, network.server("far.test") if is_remote else self.s
        self.http = self.s.add_http()
        if self.s.backend_of("rooms") == "memory":
            pytest.skip("the memory backend keeps nothing")
        mk.component.listen(self.s)
        network.start()
        self.stage = Stage(self.s, connect)
        self.app, self.wrong, self.cells = push.start_app(self.s), [], 0

    def login(self, account, nick=None):
        c = self.stage.connect(account, server=self.s if account.domain == self.s.domain else self.home,
                               presence="")
        c.nick = nick
        return c

    def api(self, account):
        return Api(self.http, basic(account.jid, account.password))

    def export(self, account):
        self.home.ctl("account", "export", file := self.home.path(marked()), "--address", account.jid)
        with open(file) as f:
            return f.read() + self.home.ctl("storage", "export", account.jid, "--services").stdout

    def set_admins(self, plugin, how, jid):
        getattr(self.s.config["host_types"]["people"]["plugins"][plugin]["admins"], how)(jid)
        self.s.write_config()
        self.s.command("reload")

    def pushes(self, c):
        time.sleep(1)
        c.message(self.app.domain, "end")
        got = ""
        while mk.name(e := self.app.recv()) == "iq":
            self.app.answer_to(e, "result", "")
            got += to_str(e)
        return got

    def judge(self, story, thing, **ways):
        """Each way has what happened, and what should have. None allows both."""
        for way, (happened, due) in ways.items():
            self.cells += due is not None
            if due is not None and bool(happened) != bool(due):
                self.wrong.append("%s %s: %s, %s" % (way, "passed" if happened else "failed", story, thing))

    def play(self, kind, rows):
        stories = []
        for row in rows:
            stories.append(kind(self, *row))
            stories[-1].probe()
        self.app.close()
        if self.is_remote:
            self.home.stop(hang_up=True)
        self.s.stop(hang_up=True)
        if self.is_remote:
            self.home.start()
        self.app = push.start_app(self.s.start())
        for story in stories:
            story.come_back()
            story.probe()
        self.end()

    def end(self):
        self.app.close()
        assert not self.wrong, "%d of %d cells:\n%s" % (len(self.wrong), self.cells, "\n".join(self.wrong))


def table(standings, changes, share, remote):
    return [pytest.param(share, False, id="share"), pytest.param(remote[:1], True, id="remote-share"),
            pytest.param(remote[1:], True, id="remote", marks=pytest.mark.heavy)] + [
        pytest.param([(s, c) for c in changes if c != "delist" or s == "listed"], False, id=s,
                     marks=pytest.mark.heavy) for s in standings]


def by_graphql(api, kind, room):
    return str(api("POST", "/api/graphql", {
        "query": '{ %s { getRoomMessages(room: "%s") { stanzas { sender stanza } } } }' % (kind, room.jid)}))


def by_search(c, room, word):
    found = Room(room.jid).query(c, submit(MUC.MAM, {"{urn:xmpp:fulltext:0}fulltext": word}))[1]
    return "".join(map(to_str, found.values()))


# ---- rooms ---------------------------------------------------------------------------------------

@dataclass
class RoomFacts:
    room: Room
    members_only: bool
    password: str
    shows_addresses: bool
    affiliation: str
    is_listed: bool                     # under `admins`
    her_password: str = ""
    is_inside: bool = False

    def is_admin(self):
        return self.is_listed or self.affiliation == "admin"

    def is_admitted(self):
        return self.is_admin() or self.affiliation in ("member", None if self.members_only else "none")

    def enters(self):
        return self.is_admitted() and self.password in ("", self.her_password)

    def reads(self):
        return self.is_inside or self.is_admin() or (self.is_admitted() and not self.password)

    def is_notified(self):
        return self.affiliation in ("member", "admin") and (self.reads() or self.enters())


class RoomStory:
    STANDINGS = "none", "member", "admin", "listed"
    CHANGES = "nothing", "outcast", "none", "member", "close", "password", "told password", "kick", "delist"

    def __init__(self, site, standing, change):
        self.site, self.name, self.rooms = site, (standing, change), []
        self.owner, self.her = site.login(site.s.account(), "host"), site.login(site.home.account(), "her")
        if not site.is_remote:
            with site.login(self.her.account) as phone:
                push.enable(phone)
        if standing == "listed":
            site.set_admins("muc", "append", self.her.bare)
        for k, (members_only, password, visit) in enumerate(itertools.product(
                (False, True), ("", "first"), ("never", "left", "inside"))):
            f = RoomFacts(Room("room%d@conference.%s" % (next(numbers), site.s.domain)), members_only,
                          password, k % 2 == 0, "none", standing == "listed")
            f.room.create(self.owner, persistentroom=1, membersonly=int(members_only), roomsecret=password,
                          whois="anyone" if f.shows_addresses else "moderators",
                          publicroom=int(site.is_remote))
            if standing != "listed":
                self.affiliate(f, standing)
            if visit != "never":
                self.visit(f, stays=visit == "inside")
            self.change(f, change)
            f.is_inside &= f.is_admitted()
            self.rooms.append(f)
        if change == "delist":
            site.set_admins("muc", "remove", self.her.bare)
        if "password" in change:
            site.s.ctl("plugin", "reload", "muc")

    def affiliate(self, f, affiliation):
        if f.room.affiliation(self.owner, self.her.bare, affiliation).get("type") == "error":
            assert f.is_listed
            return
        if (f.affiliation, affiliation) == ("none", "member") and not f.is_inside:
            f.her_password = f.password if f.members_only else ""       # by the invitation
        f.affiliation = affiliation

    def visit(self, f, stays):
        if f.is_inside:
            f.room.leave(self.her)
        if f.is_admitted():
            f.room.join(self.her, password=f.password)
            f.her_password, f.is_inside = f.password, stays
            if not stays:
                f.room.leave(self.her)

    def change(self, f, change):
        if change in ("outcast", "none", "member"):
            self.affiliate(f, change)
        elif change == "close":
            f.room.configure(self.owner, membersonly=1)
            f.members_only = True
        elif "password" in change:
            f.password = "second"
            f.room.configure(self.owner, roomsecret=f.password)
            if change == "told password":
                self.visit(f, stays=False)
        elif change == "kick":
            f.is_inside &= f.room.role(self.owner, "her", "none").get("type") == "error"
        elif change == "delist":
            f.is_listed = False

    def come_back(self):
        self.name += ("restart",)
        self.owner, self.her = (self.site.login(c.account, c.nick) for c in (self.owner, self.her))
        for f in self.rooms:
            f.room.join(self.owner, password=f.password)
            f.is_inside = False

    def history(self, f):
        try:
            joined = f.room.join(self.her, password=f.her_password)
        except Refused:
            return ""
        if not f.is_inside:
            f.room.leave(self.her)
        return "".join(map(to_str, joined.history))

    def probe(self):
        site, her, is_local, marks = self.site, self.her, not self.site.is_remote, []
        for f in self.rooms:
            mark, hers, room = marked(), marked(), f.room
            room.say(her, hers)
            room.got(her)
            room.send_subject(self.owner, mark)
            room.say(self.owner, mark, more="<reference xmlns='urn:xmpp:reference:0' type='mention' "
                                            "uri='xmpp:%s'/>" % her.bare)
            marks.append(mark)
            written, live, pushed = everything(self.owner), everything(her), site.pushes(self.owner)
            archive = "".join(map(to_str, room.query(her)[1].values()))
            found, rest, graphql = by_search(her, room, mark), "", ""
            if is_local:
                with site.api(her.account) as api:
                    rest = str(api("GET", "/api/v1/accounts/%s/rooms/%s/messages" % (her.bare, room.jid)))
                    graphql = by_graphql(api, "muc", room)
                site.judge(self.name, f, rest=(mark in rest, f.reads()), graphql=(mark in graphql, f.reads()),
                           push=(mark in pushed, None if f.is_inside else f.is_notified()),
                           inbox=(mark in inbox.words(her), f.is_notified()))
            people = to_str(her.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=room.jid))
            site.judge(
                self.name, f, write=(hers in written, f.is_inside), live=(mark in live, f.is_inside),
                archive=(mark in archive, f.reads()), search=(mark in found, f.reads()),
                subject=(mark in str(room.disco(her)), f.reads()),
                occupants=(room.at("host") in people, f.is_inside or f.is_admin()),
                address=(self.owner.bare in archive + found + rest + graphql + people,
                         f.reads() and (f.shows_addresses or f.is_admin())),
                history=(mark in self.history(f), f.is_inside or f.enters()))
        exported = site.export(her.account)
        for f, mark in zip(self.rooms, marks):
            site.judge(self.name, f, export=(mark in exported, None if f.reads() or f.enters() else False))


@pytest.mark.parametrize("rows, is_remote", table(RoomStory.STANDINGS, RoomStory.CHANGES, [
    ("member", "password"), ("member", "told password"), ("listed", "delist")], [
    ("member", "outcast"), ("member", "password"), ("none", "close"), ("admin", "none")]))
def test_rooms(network, connect, rows, is_remote):
    Site(network, connect, is_remote).play(RoomStory, rows)


def test_discovery_shows_hidden_occupants_only_to_moderators(muc):
    room, a, _ = muc.populated("a", "b", presencebroadcast="moderator")
    assert [len(ok(c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=room.jid))[0])
            for c in (a, muc.owner)] == [2, 3]


# ---- PubSub --------------------------------------------------------------------------------------

@dataclass
class NodeFacts:
    place: str
    model: str
    is_contact: bool
    is_in_group: bool
    is_listed: bool
    affiliation: str = "none"
    subscription: str = ""              # or "own", "added"

    def reads(self):
        if self.is_listed or self.affiliation != "none":
            return self.is_listed or self.affiliation == "member"
        return {"open": True, "presence": self.is_contact, "roster": self.is_contact and self.is_in_group,
                "authorize": bool(self.subscription), "whitelist": False}[self.model]

    def is_subscriber(self):
        return self.subscription == "added" or (self.subscription == "own" and self.reads())

    def follows(self):
        """As a contact, without a subscription."""
        return self.place == "contacts" and self.is_contact and self.reads() and (
            self.model in ("open", "presence") or (self.model == "roster" and self.is_in_group))


class NodeStory:
    STANDINGS = "stranger", "contact", "member", "added", "listed"
    MODELS = "open", "presence", "roster", "authorize", "whitelist"
    CHANGES = ("nothing", "outcast", "publish-only", "none", "unfriend", "unfriend while she blocks",
               "unfriend, authorize", "outcast, befriend", "regroup", "whitelist", "presence", "delist")

    def __init__(self, site, standing, change):
        self.site, self.name, self.nodes = site, (standing, change), []
        self.owner, self.her = site.login(site.s.account()), site.login(site.home.account())
        if standing == "listed":
            site.set_admins("pubsub", "append", self.her.bare)
        for place, model in itertools.product(("service", "collection", "account", "contacts"), self.MODELS):
            at = site.stage.service if place in ("service", "collection") else self.owner.bare
            node = leaf = Node(at, "node%d" % next(numbers))
            ok(node.create(self.owner, access_model=model, roster_groups_allowed="Friends", max_items=9,
                           publish_model="subscribers", send_last_published_item="on_sub_and_presence",
                           node_type="collection" if place == "collection" else "leaf"))
            if place == "collection":
                leaf = Node(at, node.node + "leaf")
                ok(leaf.create(self.owner, collection=node.node))
            is_listed = standing == "listed" and at == site.stage.service
            self.nodes.append((node, leaf, NodeFacts(place, model, False, False, is_listed)))
        self.change({"contact": "befriend", "member": "member"}.get(standing, "nothing"))
        for node, _, f in self.nodes:
            if f.place != "contacts":
                self.subscribe(node, f, standing == "added")
        for step in change.split(", "):
            self.change(step)
        if "blocks" not in change:      # a probe of his presence would correct her roster
            self.her = self.device()

    def device(self):
        wanted = [node.node for node, _, f in self.nodes if f.place == "contacts"]
        c = Stage(self.site.home, self.site.stage.connect).client(self.her.account, *wanted)
        if self.site.is_remote:         # this server asks for her capabilities too
            time.sleep(1)
            c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to=self.site.s.domain)
        return c

    def subscribe(self, node, f, is_added):
        if is_added:
            answer = node.do(self.owner, "subscriptions", xmlns=OWNER,
                             inside="<subscription jid='%s' subscription='subscribed'/>" % self.her.bare)
            due = f.place != "account" or f.model == "authorize" or f.reads()
            is_made = answer.get("type") == "result"
        else:
            due, is_made = f.reads(), "subscribed" in to_str(node.subscribe(self.her))
        self.site.judge(self.name, f, subscribe=(is_made, due))
        f.subscription = "" if not due else "added" if is_added and f.place != "account" else "own"

    def set_contact(self, attributes, inside=""):
        ok(self.owner.iq("set", "<query xmlns='jabber:iq:roster'><item jid='%s' %s>%s</item></query>" % (
            self.her.bare, attributes, inside)))
        time.sleep(1)

    def change(self, step):
        if step == "befriend":
            self.set_contact("", "<group>Friends</group>")
            self.site.stage.friends(self.owner, self.her)
            if self.site.is_remote:
                self.site.home.ctl("roster", "subscription", self.her.bare, self.owner.bare, "both")
        elif step == "delist":
            self.site.set_admins("pubsub", "remove", self.her.bare)
        elif step == "regroup" or "unfriend" in step:
            self.set_contact("", "<group>Others</group>")
        if "blocks" in step:
            block(self.her, self.owner.bare)
        if "unfriend" in step:
            self.set_contact("subscription='remove'")
        if "blocks" in step:
            unblock(self.her)
        for node, _, f in self.nodes:
            if step in ("member", "outcast", "publish-only", "none"):
                ok(node.affiliate(self.owner, her=(self.her, step)))
                f.affiliation = step
                if step in ("outcast", "publish-only") or not f.reads():
                    f.subscription = ""
            elif step in self.MODELS:
                ok(node.configure(self.owner, access_model=step))
                f.model, f.subscription = step, f.subscription if f.is_subscriber() else ""
            elif "friend" in step:
                f.is_contact = f.is_in_group = step == "befriend"
            f.is_in_group &= step != "regroup"
            f.is_listed &= step != "delist"

    def come_back(self):
        self.name += ("restart",)
        self.owner, self.her = self.site.login(self.owner.account), self.device()

    def probe(self):
        her, marks = self.her, [marked() for _ in self.nodes]
        wrote = [leaf.publish(her, "hers").get("type") == "result" for _, leaf, _ in self.nodes]
        for (_, leaf, _), mark in zip(self.nodes, marks):
            ok(leaf.publish(self.owner, mark))
        live, phone = everything(her), self.device()
        phone.send("<presence to='%s'/>" % self.site.stage.service)
        last = everything(phone)
        phone.close()
        everything(self.owner)
        for (node, _, f), mark, has_written in zip(self.nodes, marks, wrote):
            self.site.judge(self.name, f, event=(mark in live, f.is_subscriber() or f.follows()))
            if f.place == "collection":
                continue
            listed = her.iq("get", "<query xmlns='%s' node='%s'/>" % (NS.DISCO_ITEMS, node.node), to=node.at)
            self.site.judge(
                self.name, f, fetch=(mark in to_str(node.items(her)), f.reads()),
                discovery=(mark in to_str(listed), f.reads()),
                last_item=(mark in last, f.follows() or (f.place == "service" and f.is_subscriber())),
                write=(has_written, f.is_subscriber() or f.is_listed or f.affiliation == "publish-only"))


@pytest.mark.parametrize("rows, is_remote", table(NodeStory.STANDINGS, NodeStory.CHANGES, [
    ("stranger", "outcast, befriend"), ("contact", "unfriend while she blocks"),
    ("contact", "unfriend, authorize"), ("added", "whitelist"), ("listed", "delist")], [
    ("contact", "outcast"), ("contact", "unfriend"), ("contact", "regroup"), ("member", "none"),
    ("added", "whitelist")]))
def test_nodes(network, connect, rows, is_remote):
    Site(network, connect, is_remote).play(NodeStory, rows)


# ---- while she is away ---------------------------------------------------------------------------

# What each way brings her while she has all rights. A PEP event does not wait, nor does a room's message.
BRINGS = {"resumption": "room light node pep", "offline queue": "light node", "ended session": "light node",
          "event stream": "light", "subscription": "light", "search": "room light", "graphql": "room light",
          "rest": "light", "push": "room light", "inbox": "room light", "export": "room light"}


class AbsenceStory:
    """She is a member of a room, a light room and two nodes. The change comes after she has gone."""

    def __init__(self, site, sm):
        self.site, self.sm, self.owner = site, sm, site.login(site.s.account(), "host")
        self.her = her = sm(site.s.account(), site.s).login(presence="")
        with site.login(her.account) as phone:
            push.enable(phone)
        self.room = Room("room%d@conference.%s" % (next(numbers), site.s.domain))
        self.room.create(self.owner, persistentroom=1, membersonly=1)
        self.light = Light(site.s, None, None).room(self.owner, her)
        self.nodes = {"node": site.stage.node(), "pep": Node(self.owner.bare, "diary")}
        ok(self.room.affiliation(self.owner, her.bare, "member"))
        self.room.join(her, "her")
        for node in self.nodes.values():
            ok(node.create(self.owner, access_model="whitelist", notification_type="normal",
                           send_last_published_item="never"))
            ok(node.affiliate(self.owner, her=(her, "member")))
            ok(node.subscribe(her))

    def write(self, affiliation):
        if affiliation != "member":
            ok(self.room.affiliation(self.owner, self.her.bare, affiliation))
            assert self.light.affect(self.owner, none=[self.her]) is None
        marks = {thing: marked() for thing in ("room", "light", *self.nodes)}
        for thing, node in self.nodes.items():
            ok(node.affiliate(self.owner, her=(self.her, affiliation)))
            ok(node.publish(self.owner, marks[thing]))
        self.room.say(self.owner, marks["room"])
        self.light.say(self.owner, marks["light"])
        return marks

    def leave(self, way):
        """Returns the function by which she comes back."""
        her, site = self.her, self.site
        if way in ("resumption", "ended session"):
            her.enable(max=5 if way == "ended session" else 300)
        her.kill()
        time.sleep(1)
        if way == "event stream":
            return functools.partial(self.read, Events(site.http, her.account))
        if way == "subscription":
            return functools.partial(self.read, subscribe(
                site.http, her.account, "subscription { stanza { subscribeForMessages { stanza } } }"))
        return self.resume if way == "resumption" else lambda: everything(site.login(her.account))

    def resume(self):
        c = self.sm(self.her.account, self.site.s).authenticate()
        assert mk.name(c.resume_of(self.her)) == "resumed"
        return everything(c)

    def read(self, events):
        self.owner.message(self.her.bare, "the end")
        while "the end" not in events.text:
            events.more()
        events.close()
        return events.text

    def fetch(self, marks):
        c, rooms = self.site.login(self.her.account), {"room": self.room, "light": self.light}
        with self.site.api(c.account) as api:
            return {"search": "".join(by_search(c, room, marks[thing]) for thing, room in rooms.items()),
                    "graphql": by_graphql(api, "muc", self.room) + by_graphql(api, "muc_light", self.light),
                    "rest": str(api("GET", "/api/rooms/%s/messages" % self.light.jid.partition("@")[0])),
                    "inbox": str(inbox.words(c)), "export": self.site.export(c.account)}


@pytest.mark.parametrize("affiliations", [
    ("member", "none"), pytest.param(("outcast",), marks=pytest.mark.heavy)], ids=["share", "outcast"])
def test_a_change_while_she_is_away(network, connect, sm, affiliations):
    site = Site(network, connect)
    for way, affiliation in itertools.product(list(BRINGS)[:5], affiliations):
        story = AbsenceStory(site, sm)
        come_back = story.leave(way)
        marks = story.write(affiliation)
        pushed = site.pushes(story.owner)
        time.sleep(10)
        got = {way: come_back(), **({"push": pushed, **story.fetch(marks)} if way == "offline queue" else {})}
        for thing, mark in marks.items():
            site.judge(affiliation, thing, **{
                name: (mark in text, affiliation == "member" and (thing in BRINGS[name] or None))
                for name, text in got.items()})
    site.end()
