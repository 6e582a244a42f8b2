"""Who may read a room or a node: the object's settings x her standing x a change x each way in or out.

A marked text that is written while she has no right is in nothing that she gets, one that she may read
arrives, and a write without the right has no effect. Each story has one reader and many objects. It is probed
after the change, and again after a restart. The whole table runs with CI_FULL=1.
"""

import itertools
import time
from dataclasses import dataclass

import pytest

import mk
from mk import NS, inbox, push, to_str
from mk.blocking import block, unblock
from mk.muc import Refused, Room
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
    def __init__(self, make_server, connect):
        self.s = make_server({"host_types": {"people": {"plugins": {
            "muc": {"admins": []}, "pubsub": {"admins": []}, "inbox": {"groupchat": ["muc"]},
            "push": {"retries": 0, "body": True}, "component": {"secret": "shared"}}}}}, start=False)
        if self.s.backend_of("rooms") == "memory":
            pytest.skip("the memory backend keeps nothing")
        mk.component.listen(self.s)
        self.stage = Stage(self.s.start(), connect)
        self.app, self.wrong, self.cells = push.start_app(self.s), [], 0

    def login(self, account, nick=None):
        c = self.stage.connect(account, server=self.s, presence="")
        c.nick = nick
        return c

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
        self.s.stop(hang_up=True)
        self.app = push.start_app(self.s.start())
        for story in stories:
            story.come_back()
            story.probe()
        self.app.close()
        assert not self.wrong, "%d of %d cells:\n%s" % (len(self.wrong), self.cells, "\n".join(self.wrong))


def table(standings, changes, share):
    return [pytest.param(share, id="share")] + [
        pytest.param([(s, c) for c in changes if c != "delist" or s == "listed"], id=s,
                     marks=pytest.mark.heavy) for s in standings]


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
        self.owner, self.her = site.login(site.s.account(), "host"), site.login(site.s.account(), "her")
        phone = site.login(self.her.account)
        push.enable(phone)
        phone.close()
        if standing == "listed":
            site.set_admins("muc", "append", self.her.bare)
        for k, (members_only, password, visit) in enumerate(itertools.product(
                (False, True), ("", "first"), ("never", "left", "inside"))):
            f = RoomFacts(Room("room%d@conference.%s" % (next(numbers), site.s.domain)), members_only,
                          password, k % 2 == 0, "none", standing == "listed")
            f.room.create(self.owner, persistentroom=1, membersonly=int(members_only), roomsecret=password,
                          whois="anyone" if f.shows_addresses else "moderators")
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
        site, her = self.site, self.her
        for f in self.rooms:
            mark, hers, room = marked(), marked(), f.room
            room.say(her, hers)
            room.got(her)
            room.send_subject(self.owner, mark)
            room.say(self.owner, mark)
            written, live, pushed = everything(self.owner), everything(her), site.pushes(self.owner)
            archive = "".join(map(to_str, room.query(her)[1].values()))
            command = str(site.s.request("mam room", room=room.jid, user=her.bare))
            people = to_str(her.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=room.jid))
            site.judge(
                self.name, f, write=(hers in written, f.is_inside), live=(mark in live, f.is_inside),
                push=(mark in pushed, None if f.is_inside else f.is_notified()),
                inbox=(mark in inbox.words(her), f.is_notified()),
                archive=(mark in archive, f.reads()), command=(mark in command, f.reads()),
                subject=(mark in str(room.disco(her)), f.reads()),
                occupants=(room.at("host") in people, f.is_inside or f.is_admin()),
                address=(self.owner.bare in archive + command + people,
                         f.reads() and (f.shows_addresses or f.is_admin())),
                history=(mark in self.history(f), f.is_inside or f.enters()))


@pytest.mark.parametrize("rows", table(RoomStory.STANDINGS, RoomStory.CHANGES, [
    ("member", "password"), ("member", "told password"), ("listed", "delist")]))
def test_rooms(make_server, connect, rows):
    Site(make_server, connect).play(RoomStory, rows)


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
        self.owner, self.her = site.login(site.s.account()), site.login(site.s.account())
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
        return self.site.stage.client(self.her.account, *wanted)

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


@pytest.mark.parametrize("rows", table(NodeStory.STANDINGS, NodeStory.CHANGES, [
    ("stranger", "outcast, befriend"), ("contact", "unfriend while she blocks"),
    ("contact", "unfriend, authorize"), ("added", "whitelist"), ("listed", "delist")]))
def test_nodes(make_server, connect, rows):
    Site(make_server, connect).play(NodeStory, rows)
