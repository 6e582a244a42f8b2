"""What the core erases for any plugin: declared columns, and the data of a plugin that was off."""

import contextlib
import os

import pytest

import mk
from mk.backends import until
from mk.blocking import block
from mk.client import TIMEOUT
from mk.contacts import befriend
from mk.muc import Room
from mk.nodes import Nodes
from support import upload

DEPUTY = {"server": {"plugin_dirs": [os.path.join(mk.server.BUILD, d) for d in ("modules", "modules-test")]},
          "host_types": {"people": {"plugins": {"deputy": {}, "pubsub": {"create": "anybody"}}}}}
PUBSUB = "http://jabber.org/protocol/pubsub"


@pytest.fixture(scope="module")
def s():
    s = mk.Server(DEPUTY)
    s.http = s.add_http()
    s.config["host_types"]["people"]["plugins"]["upload"] = {"url": "https://@HOST@:5281"}
    yield s.start()
    s.close()


def stored(s, account, table="deputy_of", column="other"):
    rows = s.command("storage export", jid=account.jid).get("rows") or []
    return sorted(row[column] for row in rows if row["table"] == table)


def add(s, account, *texts):
    for text in texts:
        s.command("deputy add", jid=account.jid, other=text)


def restart(s):
    s.stop(hang_up=True)
    s.start()


@contextlib.contextmanager
def off(s, plugin, how):
    """how: "stop" and `plugin start`; a start without it, then "reload" or "restart". None: it runs."""
    if how is None:
        yield
        return
    if how == "stop":
        s.ctl("plugin", "stop", plugin)
        yield
        s.ctl("plugin", "start", plugin)
        return
    lists = [t["plugins"] for t in s.config["host_types"].values()]
    taken = [(plugins, plugins.pop(plugin)) for plugins in lists if plugin in plugins]
    restart(s)
    yield
    for plugins, settings in taken:
        plugins[plugin] = settings
    s.write_config()
    restart(s) if how == "restart" else s.command("reload")


def test_a_removal_erases_a_declared_column(s):
    ann, bob = s.account(), s.account()
    others = sorted(["jo" + bob.jid, "jo." + bob.jid, bob.jid + ".uk", bob.user])
    add(s, ann, bob.jid, bob.jid + "/phone", "ask %s." % bob.jid, "<item jid='%s'/>" % bob.jid, *others)
    s.command("account unregister", jid=bob.jid)
    assert stored(s, ann) == others


def test_an_export_names_the_tables_that_it_omits(s, tmp_path):
    ann, bob = s.account(), s.account()
    add(s, ann, "somebody")
    for k, only in enumerate([[], [ann.jid], [bob.jid]]):
        warning = s.ctl("account", "export", str(tmp_path / str(k)), *only).stderr
        assert ("deputy_of" in warning) == (only != [bob.jid])


@pytest.mark.parametrize("how", ["stop", "reload", "restart"])
def test_a_plugin_that_was_off_keeps_nothing(s, how):
    stays, removed, erased = s.account(), s.account(), s.account()
    add(s, stays, removed.jid, erased.jid)
    add(s, removed, "old")
    add(s, erased, "old")
    with off(s, "deputy", how):
        s.command("account unregister", jid=removed.jid)
        s.account(removed.user)
        s.command("storage erase", jid=erased.jid)
    assert [stored(s, a) for a in (stays, removed, erased)] == [[erased.jid], [], []]
    add(s, removed, "new")
    s.ctl("plugin", "reload", "deputy")
    assert stored(s, removed) == ["new"]


def test_a_plugin_that_was_off_keeps_nothing_of_a_removed_domain(s):
    stranger = mk.Account("unlisted", "gone.test", "")
    s.ctl("domain", "add", "gone.test", "people")
    add(s, stranger, "old")
    with off(s, "deputy", "reload"):
        s.ctl("domain", "disable", "gone.test")
        s.ctl("storage", "drop-domain", "gone.test")
    s.ctl("domain", "enable", "gone.test")
    assert stored(s, stranger) == []


@pytest.mark.parametrize("how", ["stop", "reload"])
def test_its_handlers_run_when_it_is_back(s, connect, how):
    """Only the plugin knows how to erase the markers that others have sent to an account."""
    a, bob = connect(s.account(), server=s), s.account()
    a.message(bob.jid, "seen", more="<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>")
    a.settle(bob.jid)
    assert stored(s, a.account, "marker", "peer") == [bob.jid]
    with off(s, "markers", how):
        s.command("account unregister", jid=bob.jid)
    assert stored(s, a.account, "marker", "peer") == []


def test_storage_erase_ends_memberships_but_no_ban(s, connect):
    owner, member, banned = connect(s.account(), server=s), s.account(), s.account()
    room, service = Room("erasure@conference." + s.domain), "pubsub." + s.domain
    room.create(owner, "owner", persistentroom=1)
    owner.iq("set", "<pubsub xmlns='%s'><create node='n'/></pubsub>" % PUBSUB, to=service)
    for account, affiliation in (member, "member"), (banned, "outcast"):
        room.affiliation(owner, account.jid, affiliation)
        owner.iq("set", "<pubsub xmlns='%s#owner'><affiliations node='n'><affiliation jid='%s' "
                 "affiliation='%s'/></affiliations></pubsub>" % (PUBSUB, account.jid, affiliation),
                 to=service)
        s.command("storage erase", jid=account.jid)
    until(lambda: not room.jids(owner, "member"), TIMEOUT)
    for table in "muc_affiliation", "pubsub_affiliation":
        assert [stored(s, a, table, "jid") for a in (member, banned)] == [[], [banned.jid]]


@pytest.mark.parametrize("how", [None, "stop", "reload"])
def test_storage_erase_removes_uploads_and_ends_slots(s, connect, how):
    a, b = connect(s.account(), server=s), connect(s.account(), server=s)
    upload.upload(s, b, b"stays")
    others = sorted(upload.files_of(s))
    upload.upload(s, a, b"goes")
    unused, _ = upload.slot(a)
    with off(s, "upload", how):
        s.command("storage erase", jid=a.bare)
    assert sorted(upload.files_of(s)) == others
    assert upload.put(s, unused, b"12345").status == 403
    assert upload.get(s, upload.upload(s, connect(a.account, server=s), b"new")).body == b"new"


def test_storage_erase_deletes_the_nodes_that_nobody_else_owns(s, connect):
    a, b, service = connect(s.account(), server=s), connect(s.account(), server=s), "pubsub." + s.domain
    for node in "own", "shared":
        a.iq("set", "<pubsub xmlns='%s'><create node='%s'/></pubsub>" % (PUBSUB, node), to=service)
    a.iq("set", "<pubsub xmlns='%s#owner'><affiliations node='shared'><affiliation jid='%s' "
         "affiliation='owner'/></affiliations></pubsub>" % (PUBSUB, b.bare), to=service)
    s.command("storage erase", jid=a.bare)
    for c, nodes in (connect(a.account, server=s), []), (b, ["shared"]):
        answer = c.iq("get", "<pubsub xmlns='%s'><affiliations/></pubsub>" % PUBSUB, to=service)
        assert [e.get("node") for e in answer[0][0]] == nodes
    created = b.iq("set", "<pubsub xmlns='%s'><create node='own'/></pubsub>" % PUBSUB, to=service)
    assert created.get("type") == "result"


@contextlib.contextmanager
def only(s, plugins):
    """The server runs with no other plugins in its host types. None: with all."""
    if plugins is None:
        yield
        return
    before = s.config["host_types"]
    s.config["host_types"] = {name: {**t, "plugins": dict.fromkeys(plugins)} for name, t in before.items()}
    restart(s)
    yield
    s.config["host_types"] = before
    restart(s)


@pytest.mark.parametrize("running", [None, ["roster"], []], ids=["all", "roster", "none"])
def test_storage_erase_cancels_subscriptions_and_requests(s, connect, running):
    a, friend, asked = (connect(s.account(), server=s) for _ in range(3))
    befriend(a, friend)
    a.send("<presence type='subscribe' to='%s'/>" % asked.bare)
    until(lambda: stored(s, asked.account, "roster", "contact"), TIMEOUT)
    with only(s, running):
        s.command("storage erase", jid=a.bare)
    until(lambda: s.ctl_json("roster", "list", friend.bare)[0]["subscription"] == "none", TIMEOUT)
    until(lambda: not stored(s, asked.account, "roster", "contact"), TIMEOUT)
    assert stored(s, a.account, "roster", "contact") == []


def test_a_node_that_runs_the_plugin_erases_for_one_that_does_not():
    nodes = Nodes(1)
    try:
        without, running = nodes[0], nodes.add(changes=DEPUTY)
        nodes.start()
        ann = running.account()
        add(running, ann, "old")
        with without.client(ann) as c:       # the command runs at the account's home
            c.login()
            without.command("account unregister", jid=ann.jid)
        until(lambda: stored(running, ann) == [], TIMEOUT)
    finally:
        nodes.close()


def test_storage_erase_empties_the_caches_of_block_lists_and_preferences(s, connect):
    owner, eve = (connect(s.account(), server=s) for _ in range(2))
    block(owner, eve.bare)
    assert owner.iq("set", "<prefs xmlns='urn:xmpp:mam:2' default='never'/>").get("type") == "result"
    owner.close()
    for sender in connect(s.account(), server=s), eve:
        sender.message(owner.bare, "fills a cache")
        sender.settle(owner.bare)
    s.command("storage erase", jid=owner.bare)
    eve.message(owner.bare, "passes")
    assert [e for e in eve.settle(owner.bare) if e.get("type") == "error"] == []
    assert len(stored(s, owner.account, "archive_box", "id")) == 1
