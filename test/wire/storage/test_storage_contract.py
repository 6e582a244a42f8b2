"""Backends that promise less than a SQL database (test/plugins/weak.c), and the mapping of features to them.
All other wire tests can run on one, too: MEERKAT_TEST_STORAGE=weak."""

import concurrent.futures
import contextlib
import copy
import json
import os
import re
import shutil
import sqlite3
import subprocess
import time

import pytest

import mk
from mk import name, text
from mk.api import Api
from mk.nodes import KIND, Nodes
from mk.server import BUILD, WEAK
import support.storage_contract
from support.mam import form, query, retract, talk, until
from support.storage_contract import fill, queued, weak_is

# Fixtures that other files use too.
mapped = support.storage_contract.mapped

SERIAL = dict.fromkeys(("accounts", "roster", "vcard", "private", "privacy", "offline"), "weak-serial")


def check(s):
    s.write_config()
    return subprocess.run([os.path.join(s.build, "meerkatd"), "--check", "-c", s.path("meerkat.yml")],
                          capture_output=True, text=True, timeout=60, env={**os.environ, **s.env})


def places(s):
    return {r["table"]: r["backend"] for r in s.ctl_json("storage", "tables")}


# ---- the suite and the declarations ---------------------------------------------------------------

@pytest.mark.parametrize("backend, cases", [
    ("weak", "*"),
    ("weak-serial", "*version*,*add*,*batch*,*independent*,*append*,*wins*")])
def test_the_suite_passes_with_few_capabilities(backend, cases):
    p = subprocess.run([os.path.join(BUILD, "meerkat-storage-suite"), "--only", cases,
                        os.path.join(BUILD, "modules-test", backend + ".so")],
                       env={**os.environ, "MEERKAT_WEAK_BASE": os.path.join(BUILD, "modules", "memory.so")},
                       capture_output=True, text=True, timeout=300)
    assert p.returncode == 0, p.stdout[-3000:] + p.stderr[-3000:]
    assert "OK ] test_versions_make_changes_exact" in p.stdout
    assert "RUN      ] test_unique" not in p.stdout


def test_each_table_declares_its_needs(make_server):
    """`meerkatd --describe` loads all shipped plugins."""
    s = make_server(start=False)
    s.write_config()
    p = subprocess.run([os.path.join(s.build, "meerkatd"), "--describe", "-c", s.path("meerkat.yml")],
                       input='{"command": "storage tables"}\n', capture_output=True, text=True, timeout=60)
    tables = {r["table"]: r for r in json.loads(p.stdout)["rows"]}
    assert {"domain", "cluster_node", "account", "archive_box", "event_waiting"} <= tables.keys()
    assert [t for t, r in tables.items() if r["needs"] == "undeclared"] == []
    # What a search engine lacks, no archive needs.
    assert {r["needs"] for r in tables.values() if r["feature"] == "archive"} == {
        "none", "conditions", "search"}


# ---- mapping ----------------------------------------------------------------------------------------

def test_a_table_goes_by_its_name_then_by_search_then_by_its_feature(mapped):
    s = mapped(archive="weak", vcard="weak-serial", tables={"archive_days": "sqlite"})
    tables = ("archive_box", "archive_days", "archive_text", "archive_waiting", "vcard", "vcard_person")
    found = places(s)
    assert [found[t] for t in tables] == ["weak", "sqlite", "weak", "sqlite", "weak-serial", "sqlite"]
    s.config["storage"]["search"] = "memory"
    s.restart()
    found = places(s)
    assert [found[t] for t in tables] == ["weak", "sqlite", "memory", "sqlite", "weak-serial", "memory"]


@pytest.mark.parametrize("storage, said", [
    ({"archive": "weak-serial"}, "table archive_box needs conditional writes that exclude all concurrent "
     "writers, which backend weak-serial doesn't have; set storage.archive to another backend, such as "
     "sqlite"),
    ({"tables": {"archive_box": "weak-serial"}}, "set storage.tables.archive_box to another backend"),
    ({"tables": {"roster": "weak"}}, "tables roster and roster_version are written together, but are in the "
     "backends weak and sqlite; give both the same backend"),
    ({"archive": "weac"}, "did you mean 'weak'?")])
def test_a_wrong_mapping_is_refused_with_the_way_out(mapped, storage, said):
    s = mapped(start=False, **storage)
    p = check(s)
    assert p.returncode == 1 and p.stderr.count(said) == 1, p.stderr
    with pytest.raises(AssertionError) as e:
        s.start()
    assert said in str(e.value)


@pytest.mark.parametrize("backend, said", [
    ("weak", "table test_note needs transactions, which backend weak doesn't have"), ("sqlite", None)])
def test_a_table_without_declared_needs_needs_everything(mapped, backend, said):
    s = mapped(start=False, tables={"test_note": backend})
    s.config["host_types"]["people"]["plugins"]["notes"] = {}
    p = check(s)
    assert (p.returncode == 1 and said in p.stderr) if said else p.returncode == 0, p.stderr


def test_a_backend_may_refuse_a_table(mapped):
    p = check(mapped(start=False, tables={"domain": "weak-serial"}))
    assert p.returncode == 1
    assert "backend weak-serial can't hold table domain, because it keeps no domains" in p.stderr


def test_doubtful_mappings_start_with_a_warning(mapped):
    s = mapped(start=False, roster="memory", tables={"acount": "weak", "archive": "weak"})
    p = check(s)
    assert p.returncode == 0, p.stderr
    for said in (p.stderr, s.start().log()):
        assert "name=acount similar=account" in said
        assert "names a feature, not a table" in said
        assert "setting=storage.roster backend=memory" in said


# ---- a server on them -------------------------------------------------------------------------------


def check_filled(s, connect, account):
    a = connect(account, server=s)
    assert list(a.roster()) == ["carol@else.where"]
    assert text(a.iq("get", "<vCard xmlns='vcard-temp'/>")[0], "FN") == "Ann Example"
    assert query(a).bodies == ["word0", "word1", "word2"]
    assert query(a, form(words="word1")).bodies == ["word1"]


def test_features_are_copied_to_other_backends_and_back(mapped, connect):
    s = mapped()
    ann = fill(s, connect)[0].account
    p = s.ctl("storage", "copy", "sqlite", "weak-serial", check=False)
    assert p.returncode == 1 and "which backend weak-serial doesn't have" in p.stderr

    def copy(*words):
        return {r["table"]: (r["rows"], r["skipped"]) for r in s.ctl_json("storage", "copy", *words)}
    assert copy("sqlite", "weak-serial", "--only", ",".join(SERIAL), "--except", "search")["account"] == (
        2, 0)
    first = copy("sqlite", "weak", "--only", "archive", "--except", "search")
    assert list(first) == sorted(first)
    assert first["archive_box"] == (6, 0) and "archive_text" not in first and "account" not in first
    second = copy("sqlite", "weak", "--only", "archive")
    assert second["archive_box"] == (0, 6) and second["archive_text"] == (6, 0)
    s.stop()
    mapping = s.config["storage"]
    s.config["storage"] = {**mapping, **SERIAL, "archive": "weak"}
    for file in os.listdir(s.path("data")):
        if file.startswith("meerkat.db"):
            os.unlink(s.path("data", file))
    check_filled(s.start(), connect, ann)
    for backend in WEAK:
        copy(backend, "sqlite")
    s.config["storage"] = mapping
    s.restart()
    check_filled(s, connect, ann)


def test_a_backup_names_the_tables_without_a_snapshot_and_restores_them(mapped, connect, tmp_path):
    s = mapped(archive="weak", **SERIAL)
    ann = fill(s, connect)[0].account
    said = s.ctl("backup", tmp_path / "backup").stdout.split("as of one moment:")[1].split()
    assert {"archive_box", "roster"} <= set(said) and "archive_cursor" not in said
    # Without its plugin, a table still has its needs, which this default backend meets.
    new = mapped(start=False, default="weak")
    plugins = new.config["host_types"]["people"]["plugins"]
    off = {p: plugins.pop(p) for p in ("vcard", "avatar", "search", "vcard4")}
    new.start().ctl("restore", tmp_path / "backup")
    plugins.update(off)
    new.restart()
    check_filled(new, connect, ann)


def test_export_and_erasure_reach_all_backends(mapped, connect):
    s = mapped(archive="weak", **SERIAL)
    a, b = fill(s, connect)

    def stored():
        return [r["table"] for r in s.command("storage export", jid=a.bare).get("rows", [])]
    assert {"roster", "vcard", "archive_text"} <= set(stored()) and stored().count("archive_box") == 3
    s.ctl("account", "unregister", a.bare)
    assert stored() == []
    assert query(b).bodies == ["word0", "word1", "word2"]


def test_search_in_another_backend_finds_a_message_at_once(mapped, connect):
    s = mapped(search="weak", append_wait="1s")
    a, b = fill(s, connect)
    assert query(a, form(words="word2")).bodies == query(b, form(words="word2")).bodies == ["word2"]


@pytest.mark.parametrize("storage", [{}, {"archive": "weak"}, {"search": "weak"}], ids=str)
def test_a_replay_does_not_bring_back_retracted_words(mapped, connect, storage):
    """The journal is put back to before the message's rows were written, as if its marks had been lost."""
    s = mapped(**storage)
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    a.send("<enable xmlns='urn:xmpp:sm:3'/>")
    a.until(lambda e: name(e) == "enabled")
    a.message(b.jid, "secret", id_="wrong")
    a.send("<r xmlns='urn:xmpp:sm:3'/>")
    a.until(lambda e: name(e) == "a")
    shutil.copytree(s.path("data", "journal"), s.path("earlier"))
    retract(a, b, "wrong", "undo")
    until(lambda: query(a).bodies[0] is None and not query(b, form(words="secret")).results)
    s.stop()
    shutil.rmtree(s.path("data", "journal"))
    os.rename(s.path("earlier"), s.path("data", "journal"))
    s.start()
    for account in (a.account, b.account):
        c = connect(account, server=s)
        assert query(c).bodies[0] is None
        assert not query(c, form(words="secret")).results


@pytest.mark.parametrize("storage, restarts", [
    ({"archive": "weak"}, False), ({"archive": "weak"}, True), ({"search": "weak"}, True)], ids=str)
def test_a_retraction_during_an_outage_is_carried_out_afterwards(mapped, connect, storage, restarts):
    s = mapped(**storage)
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    a.message(b.jid, "secret", id_="wrong")
    until(lambda: query(b, form(words="secret")).bodies == ["secret"])
    with weak_is(s, "away"):
        retract(a, b, "wrong", "undo")
        if restarts:
            s.stop()
    if restarts:
        s.start()
        a, b = (connect(c.account, server=s) for c in (a, b))

    def rows():
        answers = [s.ctl("storage", "export", c.bare, check=False) for c in (a, b)]
        return "".join(p.stdout if p.returncode == 0 else "archive_retracting" for p in answers)
    until(lambda: not re.search("archive_(box|text).*secret|archive_retracting", rows()))
    for c in a, b:
        assert query(c).bodies[0] is None and not query(c, form(words="secret")).results


def test_a_retraction_in_a_room_is_carried_out_after_an_outage(mapped, connect):
    s = mapped(archive="weak")
    a, room = connect(s.account(), server=s), "talk@conference." + s.domain
    s.ctl("muc", "create", room, a.bare)
    a.send("<presence to='%s/a'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % room)
    a.send("<message type='groupchat' to='%s' id='wrong'><body>secret</body></message>" % room)
    id_ = mk.child(a.until(lambda e: e.get("id") == "wrong"), "stanza-id").get("id")
    assert "secret" in s.ctl("mam", "messages", room).stdout
    with weak_is(s, "away"):
        a.send("<message type='groupchat' to='%s' id='undo'><retract xmlns='urn:xmpp:message-retract:1' "
               "id='%s'/></message>" % (room, id_))
        a.until(lambda e: e.get("id") == "undo")
        until(lambda: not all(r["healthy"] for r in s.ctl_json("storage", "status")))

    def is_retracted():
        p = s.ctl("mam", "messages", room, check=False)
        return p.returncode == 0 and "secret" not in p.stdout
    until(is_retracted)


@pytest.mark.parametrize("owner", ["sender", "recipient"])
def test_a_replay_does_not_undo_a_purge(mapped, connect, sm, owner):
    """The journal has the message, because its recipient has not acknowledged it. It is still delivered."""
    s = mapped()
    a, b = connect(s.account(), server=s, presence=""), sm(s.account(), s).login()
    b.enable()
    b.send("<presence/>")
    a.message(b.jid, "secret")
    b.until(lambda e: name(e) == "message")
    purged, other = (a, b) if owner == "sender" else (b, a)
    assert s.command("mam purge", address=purged.account.jid, days=0)["rows"][0]["removed"] == 1
    s.restart(hard=True)
    c = connect(b.account, server=s, presence="")
    assert text(c.until(lambda e: name(e) == "message"), "body") == "secret"
    assert query(connect(purged.account, server=s)).bodies == []
    assert query(connect(other.account, server=s)).bodies == ["secret"]


def test_a_removal_warns_of_the_tables_of_plugins_that_are_off(mapped, connect):
    s = mapped()
    a = connect(s.account(), server=s)
    a.iq("set", "<query xmlns='jabber:iq:private'><x xmlns='urn:example:x'>secret</x></query>")
    kept = copy.deepcopy(s.config)
    for host_type in s.config["host_types"].values():
        host_type["plugins"].pop("private", None)
        host_type["plugins"].pop("bookmarks", None)
    s.restart()
    s.ctl("account", "unregister", a.bare)
    tables = s.wait_log("were not erased.*user=%s tables=(.*)$" % a.bare)[1]
    assert sorted(tables.strip('"').replace(",", " ").split()) == ["bookmark_default", "private"]
    s.config = kept
    s.restart()
    assert "private" not in s.ctl("storage", "export", a.bare).stdout


def test_no_row_is_written_before_the_one_that_has_its_text(mapped, connect):
    s = mapped(archive="weak", append_wait="1s")
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    with contextlib.closing(sqlite3.connect(s.path("weak.db"))) as db:
        with weak_is(s, "partial"):
            talk(a, b, 3)
            until(lambda: db.execute("SELECT 1 FROM archive_box UNION SELECT 1 FROM archive_text").fetchall())
            assert db.execute("SELECT * FROM archive_box AS r WHERE stanza IS NULL AND NOT EXISTS (SELECT 1 "
                              "FROM archive_box WHERE id = r.id AND stanza IS NOT NULL)").fetchall() == []
        until(lambda: len(db.execute("SELECT 1 FROM archive_box").fetchall()) == 6)
    assert query(b).bodies == ["n0", "n1", "n2"]


def test_a_full_backend_keeps_messages_waiting_and_still_deletes(mapped, connect):
    s = mapped(archive="weak", roster="weak")
    a, b = fill(s, connect)
    assert len(query(a).results) == 3
    with weak_is(s, "full"):
        s.ctl("mam", "purge", b.bare, 0)
        reply = a.iq("set", "<query xmlns='jabber:iq:roster'><item jid='dave@else.where'/></query>")
        assert reply.get("type") == "error"
        talk(a, b, 1, "later")
        s.wait_log("a storage backend is nearly full.*backend=weak bytes=1000 limit=1000")
        s.wait_log("a storage backend is full")
        assert {r["healthy"] for r in s.ctl_json("storage", "status")} == {True}
    until(lambda: queued(s) == 0)
    assert query(b).bodies == ["later0"]


def test_a_backend_that_has_room_again_is_waited_for(mapped, connect):
    """Write-behind still pauses after its last attempt, which has found the backend full."""
    s = mapped(archive="weak")
    a, b = fill(s, connect)
    with weak_is(s, "full"):
        talk(a, b, 1, "later")
        s.wait_log("a storage backend is full")
        time.sleep(1)                  # lets the pause grow
    s.command("account unregister", jid=a.bare)


# ---- a removal that storage interrupts -----------------------------------------------------------------

@pytest.mark.parametrize("way", ["register", "import", "unregister"])
def test_the_next_owner_of_a_name_inherits_no_archive(mapped, connect, tmp_path, way):
    s = mapped(archive="weak")
    a, _ = fill(s, connect)
    assert len(query(a).results) == 3
    file = tmp_path / "ann.xml"
    file.write_text("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='ann' password='new'/>"
                    "</host></server-data>" % s.domain)
    create = ("account", "import", file) if way == "import" else ("account", "register", a.bare, "new")
    with weak_is(s, "away"):
        p = s.ctl("account", "unregister", a.bare, check=False)
        assert p.returncode == 1 and "some of its data is left" in p.stderr, p.stderr
        if way == "register":
            assert s.ctl(*create, check=False).returncode == 1
    s.restart()
    if way == "unregister":
        s.ctl("account", "unregister", a.bare)
        assert not s.command("storage export", jid=a.bare).get("rows")
    s.ctl(*create)
    successor = connect(mk.server.Account("ann", s.domain, "new"), server=s, presence="")
    assert query(successor).results == []
    # The removal is over: it takes nothing from the new owner.
    successor.message("bob@" + s.domain, "mine")
    assert s.ctl("account", "register", a.bare, "other", check=False).returncode == 1
    assert query(successor).bodies == ["mine"]


def test_a_removal_finds_all_domains_without_key_order(mapped):
    s = mapped(default="weak")
    owner, leaver = s.account(), s.account()
    rooms = []
    for k in range(8):
        s.command("domain add", domain="d%d.test" % k, type="people")
        rooms.append("room@conference.d%d.test" % k)
        s.command("muc create", room=rooms[-1], owner=owner.jid)
        s.command("muc affiliation", room=rooms[-1], jid=leaver.jid, affiliation="member")
    s.command("account unregister", jid=leaver.jid)
    for room in rooms:
        assert [r["jid"] for r in s.ctl_json("muc", "affiliation", room)] == [owner.jid]


def test_tokens_do_not_seem_to_be_gone_during_an_outage(mapped):
    s = mapped(tables={"api_token": "weak"})
    made = s.request("api-token create", name="t")["rows"][0]["id"]
    with weak_is(s, "away"):
        for words in ["list"], ["revoke", made]:
            assert "storage does not answer" in s.ctl("api-token", *words, check=False).stderr


def test_tokens_of_another_plugin_do_not_need_the_table_of_api_token(mapped):
    s = mapped(start=False, tables={"api_token": "weak"})
    s.config["host_types"]["people"]["plugins"]["bearer"] = {}
    port = s.add_http()
    with weak_is(s.start(), "away"):
        for token, status in ("sesame", 200), ("barley", 401):
            with Api(port, "Bearer " + token) as api:
                assert api("POST", "/api/commands", {})[0] == status


def test_logins_go_on_while_the_backend_of_archives_is_silent(mapped, connect):
    """Each login looks into the archive for what waits. That must not occupy the threads of `default`."""
    s = mapped(archive="weak")
    sender, accounts = connect(s.account(), server=s), [s.account() for _ in range(8)]
    sender.message(accounts[-1].jid, "waits")
    assert query(sender).bodies == ["waits"]
    with weak_is(s, "silent"):
        for account in accounts:
            c = connect(account, server=s)
            assert c.iq("get", "<query xmlns='jabber:iq:roster'/>").get("type") == "result"
            c.send("<presence/>")
    assert text(c.until(lambda e: name(e) == "message"), "body") == "waits"


# ---- turns in a cluster -------------------------------------------------------------------------------

def test_of_nodes_that_register_one_name_at_once_one_wins():
    """The backend only compares its condition, and writes half a second later."""
    nodes = Nodes(2)
    try:
        for s in nodes.servers:
            s.config["storage"]["accounts"] = "weak-serial"
            backends = s.config["storage"]["backends"]
            backends["weak-serial"] = {**backends[KIND], "plugin": "weak-serial"}
            s.allow_weak(KIND)
            s.write_config()
            with open(s.path("data", "weak.slow"), "w"):
                pass
        nodes.start()

        def register(s, user):
            return s.ctl("account", "register", "%s@%s" % (user, s.domain), "secret", check=False).stderr
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            for user in ("ann", "bob"):
                won, lost = sorted(pool.map(register, nodes.servers, [user] * 2))
                assert won == "" and "is registered already" in lost
    finally:
        nodes.close()
