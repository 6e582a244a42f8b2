"""meerkat-convert on what `ejabberdctl dump` writes, without an ejabberd: the dumps are written here.

Records have the fields of ejabberd 23.01. test_convert.py has a heavy test with a dump of the real server.
"""

import gzip
import os
import subprocess
import xml.etree.ElementTree as ET

import pytest

from mk import Account
from mk.server import BUILD
from support.convert import (
    DOMAIN, EJABBERD_ROOM, IN_GARDEN, ROOMS, SAID, TUNE, bring, check, check_room, keys)
from support.convert_dump import HEAD, archived, binary, chat, dump, item, jid, leaf, node, passwd, us, xmlel


def contact(user, subscription="both", ask="none", name="<<>>", groups=""):
    return "{roster,{%s,%s,%s},%s,%s,%s,%s,%s,[%s],<<>>,[]}" % (
        binary("juliet"), binary(DOMAIN), jid(user), us("juliet"), jid(user), name, subscription, ask, groups)


@pytest.fixture
def run(tmp_path):
    """run(content of a file): the finished converter."""
    def run(content):
        (tmp_path / "dump.txt").write_bytes(content)
        return subprocess.run([os.path.join(BUILD, "meerkat-convert"), tmp_path / "dump.txt"],
                              capture_output=True, text=True, timeout=60)
    return run


@pytest.fixture
def convert(run):
    """convert(records...): the document for a dump that has these and the account juliet."""
    def convert(*records, left=()):
        p = run(dump(passwd("juliet"), *records))
        assert (p.returncode, p.stderr) == (0, "".join("left out: %s\n" % what for what in left))
        return ET.fromstring(p.stdout)
    return convert


def fields(element):
    return {f.get("var"): [v.text for v in f] for f in element.iterfind(".//{*}field")}


def test_users_find_all_that_they_had(make_server, connect, tmp_path):
    """The records are in reverse: Mnesia keeps no order, and items may come before their node."""
    _, salt, server_key, stored = keys("secret")
    records = [
        passwd("juliet", "{scram,%s,%s,%s,sha,4096}" % (binary(stored), binary(server_key), binary(salt))),
        passwd("romeo"),
        contact("romeo", "to", "in", binary("Romeo & co"), binary("Friends")),
        "{vcard,%s,%s}" % (us("juliet"), xmlel("vCard", leaf("FN", "Juliet Capulet"), xmlns="vcard-temp")),
        "{private_storage,%s,%s}" % (jid("juliet", DOMAIN, "exodus:prefs"),
                                     xmlel("exodus", leaf("nick", "Ju"), xmlns="exodus:prefs")),
        '{privacy,%s,<<"l">>,[{<<"l">>,[{listitem,jid,%s,deny,1,true,false,false,false,false}]}]}' % (
            us("juliet"), jid("tybalt", "example.com")),
        "{offline_msg,%s,{1700,3,0},never,undefined,undefined,%s}" % (us("romeo"), chat("waits")),
        node(TUNE, 3, "{access_model,open},{max_items,5}"),
        item("now", 3, 0, xmlel("tune", leaf("title", "Lark"), xmlns=TUNE)),
        "{muc_room,%s,%s}" % (us("garden", "conference." + DOMAIN), EJABBERD_ROOM)]
    records += [archived(us(who), k, jid(peer), chat(body))
                for k, body in enumerate(SAID) for who, peer in (("juliet", "romeo"), ("romeo", "juliet"))]
    records += [archived(us("garden", "conference." + DOMAIN), k, jid(who, DOMAIN, "r"),
                         xmlel("message", leaf("body", body), type="groupchat"), nick, "groupchat")
                for k, (who, (nick, body)) in enumerate(zip(("juliet", "romeo"), IN_GARDEN))]
    (tmp_path / "dump.txt").write_bytes(dump(*reversed(records)))
    server = make_server(ROOMS)
    stored = bring(server, tmp_path / "dump.txt")
    assert (stored["accounts"], stored["rooms"], stored["archived messages"]) == (2, 1, 10)
    juliet, romeo = Account("juliet", DOMAIN, "secret"), Account("romeo", DOMAIN, "secret")
    check(connect, server, juliet, romeo)
    check_room(connect, server, juliet, romeo)


@pytest.mark.parametrize("written, text", [
    (r'<<"tab\there\nline \"quoted\" back\\slash">>', 'tab\there\nline "quoted" back\\slash'),
    (r'<<"J\303\274">>', "J\u00fc"),
    ('<<"J\u00fc"/utf8>>', "J\u00fc"),
    (r'<<"\x{41}\x{FC}\x{20AC}\x{1F9A6}"/utf8>>', "A\u00fc\u20ac\U0001f9a6"),
    ("<<230,151,165,\n    230,156,172>>", "\u65e5\u672c"),
    ('% a comment\n <<"100% {not} [a] term.">>', "100% {not} [a] term."),
], ids=["escapes", "octal", "utf8", "code-points", "bytes", "comment"])
def test_text_arrives_unchanged(convert, written, text):
    assert convert(contact("romeo", groups=written)).findtext(".//{*}group") == text


def test_other_tables_are_counted(convert):
    session = ("{session,{{1700,0,0},<0.612.0>},'a b',[-1|x],1.5e3,"
               "#{conn => c2s,check => #Fun<m.1.2>,ref => #Ref<0.1.2.3>,name => \"text\"}}")
    document = convert(session, passwd("romeo"), left=["1 records of the table session"])
    assert [u.get("name") for u in document.iterfind(".//{*}user")] == ["juliet", "romeo"]


def test_each_domain_has_its_own_accounts(convert):
    document = convert(passwd("juliet", binary("other"), "a.test"), passwd("zed", domain="a.test"),
                       contact("romeo"))
    assert [(h.get("jid"), [(u.get("name"), u.get("password"), len(u)) for u in h]) for h in document] == [
        ("a.test", [("juliet", "other", 0), ("zed", "secret", 0)]), (DOMAIN, [("juliet", "secret", 1)])]


@pytest.mark.parametrize("hash_, atom, mechanism", [
    ("sha1", "", "SCRAM-SHA-1"), ("sha256", "sha256,", "SCRAM-SHA-256"),
    ("sha512", "sha512,", "SCRAM-SHA-512")])
def test_scram_keys(convert, hash_, atom, mechanism):
    """Older versions of ejabberd do not name the hash."""
    rounds, salt, server_key, stored = keys("secret", hash_)
    document = convert(passwd("romeo", "{scram,%s,%s,%s,%s%s}" % (
        binary(stored), binary(server_key), binary(salt), atom, rounds)))
    romeo = document.find(".//{*}user[@name='romeo']")
    assert romeo.get("password") is None and romeo[0].get("mechanism") == mechanism
    assert [romeo[0].findtext("{*}" + k) for k in ("iter-count", "salt", "server-key", "stored-key")] == [
        rounds, salt, server_key, stored]


def test_subscriptions_and_requests(convert):
    """RFC 6121 3.1.3: a stranger's request that has no answer yet is no item of the roster."""
    document = convert(contact("a", "both", groups='<<"One">>,<<"Two">>'), contact("b", "from", "out"),
                       contact("c", "none", "in"), contact("d", "none", "both"))
    assert [(i.get("jid")[0], i.get("subscription"), i.get("ask"), [g.text for g in i])
            for i in document.iterfind(".//{jabber:iq:roster}item")] == [
        ("a", "both", None, ["One", "Two"]), ("b", "from", "subscribe", []), ("d", "none", "subscribe", [])]
    assert [p.get("from")[0] for p in document.iterfind(".//{*}presence[@type='subscribe']")] == ["c", "d"]


def test_privacy_lists(convert):
    document = convert('{privacy,%s,none,[{<<"work">>,[%s]}]}' % (us("juliet"), ",".join((
        "{listitem,none,none,allow,100,true,false,false,false,false}",
        "{listitem,subscription,none,deny,20,false,true,false,false,true}",
        '{listitem,group,<<"Family">>,deny,3,false,false,true,true,false}'))))
    work, = document.find(".//{jabber:iq:privacy}query")
    assert [(i.attrib, [kind.tag.split("}")[1] for kind in i]) for i in work] == [
        ({"type": "group", "value": "Family", "action": "deny", "order": "3"}, ["message", "presence-in"]),
        ({"type": "subscription", "value": "none", "action": "deny", "order": "20"}, ["iq", "presence-out"]),
        ({"action": "allow", "order": "100"}, [])]


def test_archive_preferences(convert):
    prefs = convert("{archive_prefs,%s,roster,[%s],[%s,%s]}" % (
        us("juliet"), jid("romeo"), jid("paris"), jid("", "example.com"))).find(".//{*}prefs")
    assert prefs.get("default") == "roster"
    assert [[j.text for j in prefs.find("{*}" + k)] for k in ("always", "never")] == [
        ["romeo@second.test"], ["paris@second.test", "example.com"]]


def test_personal_nodes(convert):
    """Items are in the order of their publication."""
    document = convert(
        node("diary", 1, '{access_model,roster},{roster_groups_allowed,[<<"Family">>,<<"Friends">>]},'
             "{max_items,infinity},{notify_retract,false},{persist_items,true},{title,<<>>}"),
        node("mood", 2), node("news", 3, service=binary("pubsub." + DOMAIN)),
        item("a", 1, 10), item("z", 1, 9), item("m", 2, 1), item("n", 3, 1), item("lost", 4, 1),
        left=["1 items that belong to no node"])
    assert fields(document.find(".//{*}configure[@node='diary']")) == {
        "FORM_TYPE": ["http://jabber.org/protocol/pubsub#node_config"], "pubsub#access_model": ["roster"],
        "pubsub#roster_groups_allowed": ["Family", "Friends"], "pubsub#max_items": ["max"],
        "pubsub#notify_retract": ["false"], "pubsub#persist_items": ["true"]}
    assert {n.get("node"): [i.get("id") for i in n] for n in document.iterfind(".//{*}items")} == {
        "diary": ["z", "a"], "mood": ["m"], "news": ["n"]}


@pytest.mark.parametrize("is_protected, secret", [("true", ["rose"]), ("false", None)])
def test_a_room_has_a_password_only_if_it_asked_for_it(convert, is_protected, secret):
    """ejabberd keeps the password when the owner turns the protection off."""
    document = convert('{muc_room,%s,[{password,<<"rose">>},{password_protected,%s}]}' % (
        us("garden", "conference." + DOMAIN), is_protected))
    assert fields(document).get("muc#roomconfig_roomsecret") == secret


def test_what_is_no_xml_is_counted(run):
    p = run(dump(passwd("juliet"), "{vcard,%s,undefined}" % us("juliet"),
                 "{private_storage,%s,%s}" % (jid("juliet", DOMAIN, "x"), xmlel("no name"))))
    assert (p.returncode, p.stderr) == (0, "left out: 2 stored elements that are no XML\n")
    assert [(u.get("name"), len(u)) for u in ET.fromstring(p.stdout)[0]] == [("juliet", 0)]


@pytest.mark.parametrize("content", [
    HEAD[:40], HEAD + passwd("juliet"), HEAD + '{passwd,{<<"jul', HEAD + "{passwd,<<x>>}.",
    HEAD + "{passwd a}.", HEAD + "{session,#{a => }}.", HEAD + "{session,<0.1", HEAD + "{session,-}.",
    HEAD + "[" * 300 + "]" * 300 + ".",
], ids=["head", "no-dot", "text", "binary", "comma", "map", "process", "number", "deep"])
def test_a_damaged_dump_gives_no_whole_document(run, content):
    p = run(content.encode())
    assert p.returncode == 1 and "dump.txt is damaged" in p.stderr
    assert "</server-data>" not in p.stdout


def test_a_compressed_dump(run):
    content = dump(passwd("juliet"), *(contact("c%d" % k) for k in range(1000)))
    plain, packed = run(content), run(gzip.compress(content))
    assert packed.returncode == 0, packed.stderr
    assert packed.stdout == plain.stdout and plain.stdout.count("<item ") == 1000
