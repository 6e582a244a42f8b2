"""The storage backend riak, on the stand-in of mk/riak.py.

With MEERKAT_RIAK, the tests that use riak.shared() run on that server.
"""

import json
import os
import re
import subprocess
import threading
import time

import pytest

import mk
from mk import AuthFailed, certs, name, riak, text
from mk.backends import findings
from mk.nodes import Nodes
from mk.server import BUILD, Ports, is_sanitized
from support.clock import FAKETIME

FEATURES = ("accounts", "roster", "vcard", "private", "privacy", "offline")
SAID = "\u202e \U0001f9a1 ' \\ %s"
# These write thousands of objects one by one.
LONG_CASES = "*expir*,*over_years,*eight_threads*,*versions_make*,*whole_batches,*wins_each_key,*kill_9"


def storage(settings, features=FEATURES, default="sqlite"):
    """Without the check at the start, whose requests would meet the faults that tests arrange."""
    return {"storage": {"default": default, **dict.fromkeys(features, "riak"),
                        "backends": {"riak": settings}}, "check": {"interval": "0"}}


@pytest.fixture
def db():
    with riak.Riak(hosts=2) as cluster:
        yield cluster


def until(condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def metric(server, wanted):
    return sum(float(line.split()[-1]) for line in server.ctl("metrics").stdout.splitlines()
               if line.startswith("meerkat_" + wanted))


def bodies(client, n):
    return [text(client.until(lambda e: name(e) == "message"), "body") for _ in range(n)]


def refusal(server):
    with pytest.raises(AssertionError) as e:
        server.start()
    return str(e.value)


def passed_cases(choice, cases, prefix="", **env):
    settings = riak.shared().settings_for(prefix + "@NAME@")
    del settings["plugin"]
    p = subprocess.run([os.path.join(BUILD, "meerkat-storage-suite"), choice, cases,
                        os.path.join(BUILD, "modules", "riak.so"), json.dumps(settings)],
                       env={**os.environ, **env},
                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=1800)
    print(p.stdout)
    assert p.returncode == 0
    return int(re.search(r"PASSED +\] (\d+)", p.stdout)[1])


@pytest.mark.parametrize("choice, least", [
    ("--except", 44), pytest.param("--only", 9, marks=pytest.mark.heavy)])
def test_the_suite(choice, least):
    assert passed_cases(choice, LONG_CASES) >= least


@pytest.mark.real_time("uses libfaketime")
@pytest.mark.skipif(FAKETIME is None, reason="needs libfaketime")
@pytest.mark.skipif(is_sanitized(BUILD), reason="a sanitizer wants to be loaded before libfaketime")
def test_no_version_comes_again_while_the_clock_stands_still():
    """As within one millisecond. An object that is removed forgets the versions that it has had."""
    assert passed_cases("--only", "*a_version_grows*", "still-", LD_PRELOAD=FAKETIME,
                        FAKETIME="2026-01-01 00:00:00", FAKETIME_DONT_FAKE_MONOTONIC="1") == 1


def test_all_data_of_an_account_outlives_a_restart_and_a_restore(make_server, connect, tmp_path):
    s = make_server(storage(riak.shared().settings_for("life")))
    alice, bob = s.account(), s.account()
    a = connect(alice, server=s, presence="")
    asked = {"<vCard xmlns='vcard-temp'>%s</vCard>": "<FN>Alice</FN>",
             "<query xmlns='jabber:iq:private'><x xmlns='urn:example:x'>%s</x></query>": "secret",
             "<query xmlns='jabber:iq:roster'>%s</query>": "<item jid='carol@else.where'/>"}
    for request, value in asked.items():
        assert a.iq("set", request % value).get("type") == "result"
    a.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='spam@else.where'/></block>")
    a.message(bob.jid, SAID, more="<no-permanent-store xmlns='urn:xmpp:hints'/>")
    a.settle(bob.jid)
    s.ctl("backup", str(tmp_path / "backup"))
    s.restart(hard=True)
    other = make_server(storage(riak.shared().settings_for("restored")))
    other.ctl("restore", str(tmp_path / "backup"))
    for server in s, other:
        a = connect(alice, server=server)
        got = "".join(mk.to_str(a.iq("get", request % "")) for request in (
            *asked, "<blocklist xmlns='urn:xmpp:blocking'>%s</blocklist>"))
        assert all(word in got for word in ("Alice", "secret", "carol@else.where", "spam@else.where"))
        assert bodies(connect(bob, server=server, presence=""), 1) == [SAID]
        assert metric(server, "riak_objects_read_total") > 0


def test_an_erasure_leaves_no_object(db, make_server, connect):
    s = make_server(storage(db.settings_for("a")))
    gone, stays = s.account("gone"), s.account("stays")
    b = connect(stays, server=s)
    b.message(gone.jid, "read", more="<no-permanent-store xmlns='urn:xmpp:hints'/>")
    b.settle(gone.jid)
    a = connect(gone, server=s, presence="")
    assert bodies(a, 1) == ["read"]
    a.iq("set", "<vCard xmlns='vcard-temp'><FN>G</FN></vCard>")
    a.iq("set", "<query xmlns='jabber:iq:roster'><item jid='carol@else.where'/></query>")

    def buckets():
        return {bucket.rsplit(b"-", 1)[1] for bucket, key in db.live() if b"gone" in key}
    assert buckets() >= {b"account", b"roster", b"vcard", b"offline_message"}
    s.ctl("account", "unregister", gone.jid)
    until(lambda: not buckets())


@mk.without("invite", why="it takes part in registration")
@pytest.mark.parametrize("count", [1, pytest.param(2, marks=pytest.mark.heavy)])
def test_concurrent_registrations_of_one_name_have_one_winner(db, make_server, count):
    """Each write is slow, so without turns all writers would find the name free."""
    config = {"host_types": {"people": {"plugins": {"register": {"registration": True, "per_address": 0}}}}}
    settings = {"threads": 4, **db.settings_for("a")}
    beside_sql = {"storage": {"accounts": "riak", "backends": {"riak": settings}}}
    nodes = Nodes(count, {**config, **beside_sql}) if count > 1 else None
    try:
        servers = nodes.start().servers if nodes else [make_server({**config, **storage(settings)})]
        clients = [servers[k % count].client() for k in range(4)]
        for c in clients:
            c.start()
        db.before = lambda node, code, fields: code == riak.PUT and time.sleep(0.3)
        for k, c in enumerate(clients):
            c.send("<iq type='set' id='r'><query xmlns='jabber:iq:register'><username>wanted</username>"
                   "<password>password %d</password></query></iq>" % k)
        answers = [c.answer("r") for c in clients]
        said = [mk.to_str(x) for x in answers]
        assert sum("conflict" in x for x in said) == 3, said
        winner = [x.get("type") for x in answers].index("result")
        assert [len(siblings) for (_, key), siblings in db.live().items() if b"wanted" in key] == [1]
        with pytest.raises(AuthFailed):
            clients[winner - 1].plain("wanted", "password %d" % ((winner - 1) % 4))
        clients[winner].plain("wanted", "password %d" % winner)
        for c in clients:
            c.kill()
    finally:
        if nodes:
            nodes.close()


def test_siblings_of_two_writers_are_merged(db, make_server, connect):
    """Two servers that are no cluster stand for the sides of a split. Both read before either writes."""
    one, two = (make_server(storage(db.settings_for("a"))) for _ in range(2))
    account = one.account()
    one.ctl("roster", "add", account.jid, "old@else.where", "Old")
    clients = [connect(account, server=s) for s in (one, two)]
    both = threading.Barrier(2)
    db.before = lambda node, code, fields: code == riak.PUT and b"roster" in fields[1][0] and both.wait(60)
    for c, item in zip(clients, ("jid='old@else.where' subscription='remove'", "jid='new@else.where'")):
        c.send("<iq type='set' id='r'><query xmlns='jabber:iq:roster'><item %s/></query></iq>" % item)
    assert [c.answer("r").get("type") for c in clients] == ["result"] * 2
    assert [len(siblings) for (bucket, _), siblings in db.live().items() if b"roster" in bucket] == [2]
    one.restart()
    assert list(connect(account, server=one).roster()) == ["new@else.where"]
    assert metric(one, "riak_merges_total") > 0


@pytest.mark.parametrize("fault", ["stops", "has no quorum", "hangs"])
def test_the_other_host_is_used(db, make_server, fault):
    s = make_server(storage(db.settings_for("a", timeout="2s" if fault == "hangs" else "1m")))
    s.account("first")
    used, over = [], threading.Event()

    def before(node, code, fields):
        if code != riak.PUT or (used and node is not used[0]):
            return
        used.append(node)
        if fault == "stops":
            node.stop()
        elif fault == "hangs":
            over.wait(60)
        raise riak.Refusal("{pw_val_unsatisfied,2,1}")
    db.before = before
    s.account("second")
    over.set()
    assert used and s.ctl("account", "list", s.account("third").domain).stdout.count("second") == 1
    assert metric(s, "riak_failovers_total") > 0


@pytest.mark.parametrize("seconds", [0, pytest.param(60, marks=pytest.mark.heavy)])
def test_messages_wait_while_riak_is_away(db, make_server, connect, sm, seconds):
    s = make_server(storage(db.settings_for("a")))
    absent, sender, peer = s.account(), sm(s.account(), s).login(), connect(s.account(), server=s)
    sender.enable()
    sent = []

    def send():
        sent.append("n%d" % len(sent))
        sender.message(absent.jid, sent[-1], more="<no-permanent-store xmlns='urn:xmpp:hints'/>")
        sender.message(peer.jid, sent[-1])
        assert bodies(peer, 1) == sent[-1:]
    send()
    sender.settle(absent.jid)
    db.stop()
    end = time.monotonic() + seconds
    while len(sent) < 10 or time.monotonic() < end:
        send()
        time.sleep(0.1 if seconds else 0)
    s.wait_log("a request to Riak failed")
    sender.h(2 * len(sent))
    db.start()
    until(lambda: metric(s, 'storage_append_queued{backend="riak"}') == 0)
    assert bodies(connect(absent, server=s, presence=""), len(sent)) == sent


def test_an_object_that_is_too_large_fails_only_its_write(db, make_server, connect):
    s = make_server(storage(db.settings_for("a")))
    a = connect(s.account(), server=s)
    db.object_max = 5000
    request = "<query xmlns='jabber:iq:private'><x xmlns='urn:example:x'>%s</x></query>"
    assert a.iq("set", request % "small").get("type") == "result"
    assert a.iq("set", request % ("x" * 6000)).get("type") == "error"
    s.wait_log("too_large")
    assert "small" in mk.to_str(a.iq("get", request % ""))


@mk.without("mam", why="messages would wait in the archive")
def test_offline_messages_are_returned_before_their_object_is_too_large(db, make_server, connect):
    # Riak can only read the whole object, so that is one page.
    s = make_server(storage(db.settings_for("a")), env={"MEERKAT_CHECK_JOBS": "24"})
    absent, a = s.account(), connect(s.account(), server=s)
    db.object_max = 17 << 20
    for k in range(72):
        a.message(absent.jid, "x" * 250000, id_=str(k))
    returned = [int(e.get("id")) for e in a.settle(absent.jid) if name(e) == "message"]
    assert returned == list(range(67, 72))
    assert s.command("offline count", user=absent.jid)["rows"][0]["messages"] == 67
    assert "the row is lost" not in s.log()


@mk.without("mam", why="messages would wait in the archive")
@pytest.mark.parametrize("crashes", [False, True])
def test_a_message_that_riak_refuses_blocks_no_other(db, make_server, connect, sm, crashes):
    """All wait through an outage, so they are in one batch; after a crash, in the journal."""
    s = make_server(storage(db.settings_for("a")))
    absent, sender = s.account(), sm(s.account(), s).login()
    sender.enable()
    sender.message(absent.jid, "first")
    sender.settle(absent.jid)
    db.object_max = 5000
    db.stop()
    for body in "before", "x" * 6000, "after":
        sender.message(absent.jid, body)
    sender.settle(absent.jid)
    sender.h(6)
    if crashes:
        s.kill()
    db.start()
    if crashes:
        s.start()
    s.wait_log("a backend refused a row.*table=offline_message.*owner=%s" % absent.jid)
    until(lambda: metric(s, 'storage_append_queued{backend="riak"}') == 0)
    assert bodies(connect(absent, server=s, presence=""), 3) == ["first", "before", "after"]


@pytest.mark.parametrize("table", ["sm_spool", "marker"])
def test_appended_tables_that_could_outgrow_an_object_are_refused(db, make_server, table):
    config = storage(db.settings_for("a"))
    config["storage"]["tables"] = {table: "riak"}
    assert "would outgrow; set storage.tables." + table in refusal(make_server(config, start=False))


def test_tls_and_login(tmp_path, make_server, connect):
    chain, key = (os.path.join(certs.make(str(tmp_path), "127.0.0.1"), f)
                  for f in ("fullchain.pem", "privkey.pem"))
    stranger = os.path.join(certs.make(str(tmp_path / "other"), "127.0.0.1"), "fullchain.pem")
    with riak.Riak(certificate=(chain, key), users={"chat": "rose"}) as db:
        right = db.settings_for("a", tls="verify", root_certificate=chain, user="chat", password="rose")
        for settings, why in (({**right, "password": "thistle"}, "Authentication failed"),
                              ({**right, "root_certificate": stranger}, "NOT trusted"),
                              (db.settings_for("a"), "Security is enabled")):
            said = refusal(make_server(storage(settings), start=False))
            assert why in said and "thistle" not in said
        s = make_server(storage(right))
        connect(s.account(), server=s)


@pytest.mark.parametrize("settings, features, why", [
    ({}, ["archive"], "set storage.archive to another backend"),
    ({}, ["rooms"], "set storage.rooms to another backend"),
    ({"bucket_type": "missing"}, FEATURES, "riak admin bucket-type create missing"),
    ({"bucket_type": "lww"}, FEATURES, "must keep siblings"),
    ({"prefix": "bitcask"}, FEATURES, "set Riak's storage_backend to leveled"),
    ({"user": "chat"}, FEATURES, "TLS and a login only together")])
def test_what_cannot_work_is_refused_at_the_start(db, make_server, settings, features, why):
    db.types[b"lww"] = riak.encode((2, 0), (3, 1))
    db.has_indexes = settings.get("prefix") != "bitcask"
    assert why in refusal(make_server(storage(db.settings_for("a", **settings), features), start=False))


def test_check_tries_every_host(db, make_server):
    port, lock = Ports.take()
    with lock:
        settings = db.settings_for("hosts")
        absent = "127.0.0.1:%d" % port
        s = make_server(storage({**settings, "host": settings["host"] + ", " + absent}))
        found = findings(s, "riak")
        assert found.count("its host") == 1 and "its host %s fails" % absent in found


def test_the_start_warns_if_tombstones_are_not_kept(db, make_server):
    db.keeps_tombstones = False
    make_server({**storage(db.settings_for("started")), "check": {}}).wait_log("forgets deletions")


def test_check_finds_out_whether_tombstones_are_kept(db, make_server):
    s = make_server({**storage(db.settings_for("checked")), "check": {"timeout": "300ms", "interval": "0"}})
    db.keeps_tombstones = False
    assert "warning: forgets deletions" in findings(s, "riak")
    db.keeps_tombstones = True
    assert findings(s, "riak").startswith("skipped: does not show delete_mode")      # in so short a time
    assert findings(s, "riak") == "skipped: does not show whether it syncs each write"
