"""`meerkatctl account unregister` leaves nothing in any table, whichever plugin has it."""

import contextlib
import sqlite3
import time

import mk
from mk import child
from mk.light import Light
from mk.pubsub import Node, Stage, ok, options
from support.account_removal import REQUESTS
from support.compliance import default_plugins
from support.upload import files_of, upload, with_upload

BOOKMARKS = "urn:xmpp:bookmarks:1"


def tables_with(s, word):
    """Those in which some row has it, the pages of SQLite's search indexes among them."""
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
        db.text_factory = bytes
        db.execute("BEGIN")
        names = [n.decode() for n, in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        return {n for n in names if any(word in repr(row) for row in db.execute('SELECT * FROM "%s"' % n))}


def wait_for(fact):
    deadline = time.monotonic() + 30
    while not fact() and time.monotonic() < deadline:
        time.sleep(0.05)


def test_nothing_is_left(connect):
    s = with_upload()
    s.config["storage"] = {"default": "sqlite",
                           "backends": {"sqlite": {"file": s.path("data", "meerkat.db")}}}
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins.update({p: {} for p in [*default_plugins(), "inbox", "markers", "muc-light", "invite"]
                    if p not in plugins and p != "s2s"})
    s.start()
    try:
        stage, other = Stage(s, connect), connect(s.account(), server=s, presence="")
        c = connect(s.account("ephemeral"), server=s, presence="")
        for request in REQUESTS:
            ok(c.iq("set", request))
        upload(s, c, b"12345")
        ok(Node(c.bare, BOOKMARKS).publish(c, "a@b", "<conference xmlns='%s'/>" % BOOKMARKS))
        ok(Node(c.bare, "urn:mk:letters").create(c, access_model="open", tempsub=1))
        ok(Node(c.bare, "urn:mk:letters").subscribe(other))
        ok(stage.node(c).publish(c, "1"))
        theirs = stage.node(other)
        ok(theirs.affiliate(other, c=(c, "member")))
        for after in "", options(expire="presence"):
            ok(theirs.subscribe(c, after=after))
        assert Light(s, s.account, connect).address().set(c, "create") is None
        c.message(c.bare, "A note", id_="note")
        c.until(lambda e: child(e, "body") is not None)
        c.send("<message to='%s' type='chat'><displayed xmlns='urn:xmpp:chat-markers:0' id='note'/></message>"
               % c.bare)
        c.unavailable()
        c.message(c.bare, "This one waits")
        c.ping()
        used = {"account", "roster", "vcard", "privacy_lists", "pubsub_item", "pubsub_subscription", "last",
                "vcard_person.fts_data"}
        wait_for(lambda: used <= tables_with(s, "ephemeral"))
        assert used <= tables_with(s, "ephemeral")
        s.ctl("account", "unregister", c.bare)
        wait_for(lambda: not tables_with(s, "ephemeral") and not files_of(s))
        other.close()
        s.stop()                                       # what was still to be written is written
        assert tables_with(s, "ephemeral") == set() and files_of(s) == []
    finally:
        s.close()


def test_a_privacy_rule_goes_if_only_one_host_type_has_the_plugin(make_server, connect):
    """Each instance of the plugin searches the rows of its own domains."""
    without = {"plugins": {"blocking": mk.off("no other instance may do the work")}}
    s = make_server({"host_types": {"strangers": without, "anonymous": without}})
    host, leaver = connect(s.account(), server=s), s.account()
    query = "<query xmlns='jabber:iq:privacy'><list name='l'>%s</list></query>"
    rules = "<item type='jid' value='%s' action='allow' order='1'/><item action='deny' order='2'/>"
    assert host.iq("set", query % rules % leaver.jid).get("type") == "result"
    s.command("account unregister", jid=leaver.jid)
    assert [item.get("action") for item in host.iq("get", query % "")[0][0]] == ["deny"]
