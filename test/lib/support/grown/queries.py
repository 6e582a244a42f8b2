"""Each kind of request that a client can make about stored data, aimed at the largest data of the site."""

import time

from mk import Client, inbox, to_str
from mk.pubsub import OWNER, PUBSUB, items, ok
from support.grown.site import ANN, BLOG, BOB, DOMAIN, HALL, NEWS, TEAM, Site
from support.grown.watch import Watch
from support.mam import RETRACT, form, query, rsm

FRIEND = "u100001@" + DOMAIN
DISCO, MUC = "http://jabber.org/protocol/disco", "http://jabber.org/protocol/muc"
LIGHT = "urn:xmpp:muclight:0"
# The type, the recipient and the payload.
REQUESTS = [
    *(("get", to, f"<query xmlns='{DISCO}#{kind}'/>") for kind in ("info", "items")
      for to in (DOMAIN, ANN, HALL.jid, NEWS.at, "conference." + DOMAIN, "muclight." + DOMAIN)),
    *(("get", TEAM.jid, f"<query xmlns='{LIGHT}#{what}'/>")
      for what in ("info", "affiliations", "configuration")),
    ("get", "muclight." + DOMAIN, f"<query xmlns='{LIGHT}#blocking'/>"),
    ("get", HALL.jid, f"<query xmlns='{MUC}#owner'/>"),
    ("get", "conference." + DOMAIN, "<search xmlns='urn:xmpp:channel-search:0:search'>"
     "<x xmlns='jabber:x:data' type='submit'><field var='q'><value>hall</value></field></x></search>"),
    ("set", "vjud." + DOMAIN, "<query xmlns='jabber:iq:search'><nick>Otter</nick></query>"),
    ("set", "vjud." + DOMAIN, "<query xmlns='jabber:iq:search'><last>Otter</last></query>"),
    ("get", FRIEND, "<vCard xmlns='vcard-temp'/>"),
    ("get", FRIEND, "<query xmlns='jabber:iq:last'/>"),
    ("get", FRIEND, f"<pubsub xmlns='{PUBSUB}'><items node='urn:example:keys'/></pubsub>"),
    ("get", None, "<query xmlns='jabber:iq:roster' ver='1'/>"),
    ("set", None, f"<query xmlns='jabber:iq:roster'><item jid='{FRIEND}' name='Friend'/></query>"),
    ("get", None, "<query xmlns='jabber:iq:private'><x xmlns='urn:example:x'/></query>"),
    ("get", None, "<query xmlns='jabber:iq:privacy'/>"),
    ("get", None, "<blocklist xmlns='urn:xmpp:blocking'/>"),
    ("set", None, f"<block xmlns='urn:xmpp:blocking'><item jid='u100002@{DOMAIN}'/></block>"),
    ("get", None, "<metadata xmlns='urn:xmpp:mam:2'/>"),
    ("get", None, "<prefs xmlns='urn:xmpp:mam:2'/>"),
    ("get", None, f"<query xmlns='esl:xmpp:smart-markers:0' peer='{FRIEND}'/>"),
    ("set", None, f"<query xmlns='{inbox.CONVERSATION}' jid='{FRIEND}'><box>bin</box></query>"),
    ("set", None, f"<empty-bin xmlns='{inbox.INBOX}'/>"),
    ("get", "upload." + DOMAIN, "<request xmlns='urn:xmpp:http:upload:0' filename='a' size='1'/>"),
    *(("get", node.at, payload) for node in (NEWS, BLOG) for payload in (
        *(f"<query xmlns='{DISCO}#{kind}' node='{node.node}'/>" for kind in ("info", "items")),
        *(f"<pubsub xmlns='{xmlns}'><{what} node='{node.node}'/></pubsub>"
          for xmlns in (PUBSUB, OWNER) for what in ("subscriptions", "affiliations")))),
]


def read_archives(site: Site, watch: Watch, ann: Client) -> None:
    middle = time.strftime("%FT%TZ", time.gmtime(time.time() - 180 * 86400))
    pages = {"first page": rsm(250), "last page": rsm(250, before=""), "from a date": form(start=middle),
             "by index": rsm(50, index=site.archived // 50), "to a date": form(end=middle) + rsm(before="")}
    filters = {"with a contact": form(with_=FRIEND), "with a client": form(with_=FRIEND + "/phone"),
               "by a word": form(words="word1")}
    for to, payloads in (ANN, pages | filters), (HALL.jid, pages):
        for what, payload in payloads.items():
            with watch.step(f"archive of {to}: {what}"):
                assert any("word" in (body or "") for body in query(ann, payload, to=to).bodies)
    with watch.step("archive: count, and no match"):
        assert query(ann, rsm(0)).count > 0.8 * site.archived
        assert query(ann, form(with_=BOB)).ids == []
    with watch.step("retraction of an old message"):
        ann.send(f"<message type='chat' to='{FRIEND}'><retract xmlns='{RETRACT}' id='m1'/></message>")
        ann.settle(FRIEND)


def run(site: Site, watch: Watch) -> Client:
    """Returns Ann's client, which is in the hall."""
    with watch.step("login, offline messages and roster"):
        ann = site.login("ann")
        for _ in range(site.contacts):
            ann.until(lambda e: e.findtext("{*}body") == "This one waits.")
        assert len(ann.roster()) > site.contacts
    with watch.step("login of a group's member"):
        friend = site.login("u100001")
        assert len(friend.roster()) >= site.contacts
    with watch.step("inbox"):
        assert inbox.entries(ann)
    with watch.step("joining the hall, and its members"):
        HALL.join(ann, "ann")
        assert len(HALL.jids(ann, "member")) > site.members
    for room in HALL, TEAM:
        with watch.step("message to " + room.jid):
            room.say(ann, "Hello all")
            ann.until(lambda e: e.findtext("{*}body") == "Hello all")
    read_archives(site, watch, ann)
    for type_, to, payload in REQUESTS:
        with watch.step(f"{payload[:90]} to {to}"):
            ok(ann.iq(type_, payload, to=to))
    for node in NEWS, BLOG:
        with watch.step("items, publishing and configuring of " + node.node):
            assert items(node.items(ann))
            ok(node.publish(ann, "latest"))
            friend.until(lambda e: "latest" in to_str(e))
            ok(node.retract(ann, "i1"))
            ok(node.configure(ann, title="Read this"))
    friend.close()
    return ann
