"""XEP-0227 1.1: accounts go to another server with all that they have, and come from one.

The document is the one of the specification's examples, with the domains of the tests: its juliet and romeo
have what the sections show.
"""

import base64
import gzip
import hashlib
import os
import re
import shutil
import subprocess

import pytest

from mk import NS, Account, child, name, text, to_str
from mk.client import StreamError
from mk.client import AuthFailed
from mk.pubsub import OWNER, PUBSUB, fields, items, ok
from support.mam import query
from support.portable import DOCUMENT, HEAD, JULIET, PIE, PLUGINS, rows, scram, users

JULIET_ = Account("juliet", "meerkat.test", "wherefore")
ROMEO_ = Account("romeo", "second.test", "art thou")


@pytest.fixture
def new(make_server, tmp_path):
    """new(document): a server that has read it; its rows are in s.rows."""
    def make(document=DOCUMENT, *flags):
        s = make_server(PLUGINS)
        s.rows = take(s, tmp_path, document, *flags)
        return s
    return make


def take(s, folder, document, *flags):
    path = folder / "accounts.xml"
    path.write_bytes(document if isinstance(document, bytes) else document.encode())
    return rows(s.ctl_json("account", "import", path, *flags))


# ---- 4: what a document has ---------------------------------------------------------------------------

def test_juliet_logs_in_with_her_old_password_and_has_all(new, connect):
    """4.3 to 4.11, except for what is romeo's. Her salt has 49 bytes, as in the example."""
    s = new()
    c = connect(JULIET_, server=s)
    roster = child(c.iq("get", "<query xmlns='jabber:iq:roster'/>"), "query", NS.ROSTER)
    assert [(i.get("jid"), i.get("name"), i.get("subscription"), text(i, "group", NS.ROSTER))
            for i in roster] == [("romeo@second.test", "Romeo", "both", "Friends")]
    private = c.iq("get", "<query xmlns='jabber:iq:private'><exodus xmlns='exodus:prefs'/></query>")
    assert "Hamlet" in to_str(private)
    assert "Juliet Capulet" in to_str(c.iq("get", "<vCard xmlns='vcard-temp'/>"))
    lists = child(c.iq("get", "<query xmlns='jabber:iq:privacy'/>"), "query", "jabber:iq:privacy")
    assert [(name(e), e.get("name")) for e in lists] == [
        ("default", "public"), ("list", "public"), ("list", "private")]
    blocked = c.iq("get", "<blocklist xmlns='urn:xmpp:blocking'/>")
    assert [i.get("jid") for i in blocked[0]] == ["tybalt@example.com"]
    assert [b[:10] for b in query(c).bodies] == ["Call me bu", "What man a"]
    c.send("<presence/>")
    got = [c.until(lambda e: name(e) == "message" or e.get("type") == "subscribe") for _ in range(3)]
    assert sorted(e.get("from") for e in got if name(e) == "presence") == [
        "benvolio@second.test", "mercutio@second.test"]
    message = next(e for e in got if name(e) == "message")
    assert text(message, "body") == "Neither, fair saint, if either thee dislike."
    assert child(message, "delay", NS.DELAY).get("stamp").startswith("2020-07-21T00:32:29")
    assert s.rows[("accounts", "stored")] == 2


def test_romeo_has_his_nodes(new, connect):
    """4.2, 4.10: a plain password; nodes with configuration, people and items in their order."""
    s = new()
    c = connect(ROMEO_, server=s)
    got = ok(c.iq("get", "<pubsub xmlns='%s'><items node='urn:xmpp:bookmarks:1'/></pubsub>" % PUBSUB))
    assert [i[0] for i in items(got)] == ["%s@conference.shakespeare.lit" % r for r in ("theplay", "orchard")]
    about = "<pubsub xmlns='" + OWNER + "'><%s node='urn:xmpp:bookmarks:1'/></pubsub>"
    config = fields(ok(c.iq("get", about % "configure")))
    assert (config["access_model"], config["max_items"]) == (["whitelist"], ["max"])
    people = ok(c.iq("get", about % "affiliations"))
    assert ("mercutio@example.net", "member") in [(e.get("jid"), e.get("affiliation")) for e in people.iter()]
    subs = ok(c.iq("get", about % "subscriptions"))
    assert ("mercutio@example.net", "123-abc") in [(e.get("jid"), e.get("subid")) for e in subs.iter()]
    nick = ok(c.iq("get", "<pubsub xmlns='%s'><items node='http://jabber.org/protocol/nick'/></pubsub>"
                   % PUBSUB))
    assert items(nick) == [("current", "Romy")]


def test_what_goes_out_comes_in_again_the_same(new, make_server, tmp_path, connect):
    """4: the export of one server is imported by another, whose export is the same to the byte."""
    s = new()
    first, second = str(tmp_path / "first.xml"), str(tmp_path / "second.xml")
    assert rows(s.ctl_json("account", "export", first))[("accounts", "written")] == 2
    assert os.stat(first).st_mode & 0o777 == 0o600
    t = make_server(PLUGINS)
    took = rows(t.ctl_json("account", "import", first))
    assert not [k for k in took if k[1] != "stored"], took
    t.ctl("account", "export", second)
    with open(first) as a, open(second) as b:
        a, b = (re.sub(r" seconds='\d+'| subid='\w+'", "", f.read()) for f in (a, b))
    assert a == b
    assert [e for e in query(connect(JULIET_, server=t)).bodies if e.startswith("What man")]


def test_one_account_or_one_domain(new, tmp_path):
    s = new()
    for who, there in ("juliet@meerkat.test", ["juliet"]), ("second.test", ["romeo"]), (
            None, ["juliet", "romeo"]):
        out = s.ctl("account", "export", "-", *([who] if who else [])).stdout
        assert re.findall(r"<user name='(\w+)'", out) == there
    for who in "tybalt@meerkat.test", "elsewhere.test":
        p = s.ctl("account", "export", tmp_path / "no.xml", who, check=False)
        assert p.returncode == 1 and who.split("@")[-1] in p.stderr
        assert not os.path.exists(tmp_path / "no.xml")
    s.ctl("account", "unregister", "juliet@meerkat.test")
    s.ctl("account", "unregister", "romeo@second.test")
    assert take(s, tmp_path, DOCUMENT, "--address", "second.test")[("accounts", "stored")] == 1
    assert s.ctl_json("account", "count", "meerkat.test")[0]["count"] == 0


# ---- passwords ------------------------------------------------------------------------------------------

def test_passwords_of_other_servers(new, connect):
    """Prosody's salts have 36 bytes; older versions of ejabberd put keys into the attribute."""
    keys = re.findall(r">([^<]+)<", scram("three", b"0123456789abcdef"))
    s = new(users(
        "<user name='one'>%s</user>" % scram("one", b"ba2ba9a4-f5ca-4d2a-8f1b-0a8a3ad0d6c8", rounds=10000),
        "<user name='two'>%s%s</user>" % (scram("two", hash_="sha256"), scram("two", hash_="sha512")),
        "<user name='three' password='scram:%s,%s,%s,%s'/>" % (keys[3], keys[2], keys[1], keys[0]),
        "<user name='four'/>"))
    for user, mechanism in ("one", "SCRAM-SHA-1"), ("two", "SCRAM-SHA-512"), ("two", "SCRAM-SHA-256"), (
            "three", "SCRAM-SHA-1"), ("one", "PLAIN"), ("two", "PLAIN"):
        for _ in range(3):                                     # from storage, and from memory
            connect(Account(user, "meerkat.test", user), server=s, mechanism=mechanism).close()
        with pytest.raises(AuthFailed):
            connect(Account(user, "meerkat.test", "wrong"), server=s, mechanism=mechanism)
    assert s.rows[("passwords", "left out: there are none, so set them by 'account password'")] == 1
    s.ctl("account", "password", "four@meerkat.test", "four")
    connect(Account("four", "meerkat.test", "four"), server=s)


def test_keys_that_are_none_are_told(new):
    bad = scram("x").replace("SCRAM-SHA-1", "SCRAM-MD5"), scram("x").replace(">4096<", ">many<")
    s = new(users(*("<user name='u%d'>%s</user>" % (k, b) for k, b in enumerate(bad))))
    assert s.rows[("passwords", "left out: keys of an unknown mechanism")] == 1
    assert s.rows[("passwords", "left out: their iteration count is no number from 1 to 10000000")] == 1
    assert s.rows[("accounts", "stored")] == 2


# ---- again, and in parts ----------------------------------------------------------------------------------

def test_a_trial_changes_nothing(new, tmp_path):
    s = new(DOCUMENT, "--dry-run")
    assert s.rows[("accounts", "would be stored")] == 2
    assert s.rows[("archived messages", "would be stored")] == 2
    assert s.ctl_json("account", "count", "meerkat.test")[0]["count"] == 0
    real = take(s, tmp_path, DOCUMENT)
    assert {k[0]: n for k, n in s.rows.items()} == {k[0]: n for k, n in real.items()}


def test_the_same_again_changes_nothing(new, tmp_path, connect):
    """Accounts that are here stay as they are; with --update they get the rest, and nothing twice."""
    s = new()
    s.ctl("account", "password", "juliet@meerkat.test", "mine")
    mine = Account("juliet", "meerkat.test", "mine")
    assert take(s, tmp_path, DOCUMENT) == {("accounts", "left out: they are here already"): 2}
    c = connect(mine, server=s)
    assert len(query(c).bodies) == 2
    assert take(s, tmp_path, DOCUMENT, "--update")[("accounts", "changed")] == 2
    assert len(query(connect(JULIET_, server=s)).bodies) == 2
    with pytest.raises(StreamError, match="the password was reset"):
        c.close()


def test_it_goes_on_where_the_file_broke_off(new, tmp_path):
    """Accounts before the place are whole; of the one that was cut nothing is seen."""
    s = new(users())
    keys = scram("x")
    document = users(*("<user name='u%d'>%s</user>" % (k, keys) for k in range(5000)))
    path = tmp_path / "cut.xml"
    path.write_text(document[:document.index("</user><user name='u4501'")])
    p = s.ctl("account", "import", path, check=False)
    assert p.returncode == 1 and "ends in the middle" in p.stderr and "goes on" in p.stderr
    there = s.ctl_json("account", "count", "meerkat.test")[0]["count"]
    assert 4300 < there <= 4500
    again = take(s, tmp_path, document)
    assert again == {("accounts", "stored"): 5000 - there,
                     ("accounts", "left out: they are here already"): there}


def test_a_long_archive_comes_in_pieces(new, connect, tmp_path):
    """In the order of the file, though all have the same second."""
    result = ("<result xmlns='urn:xmpp:mam:2' id='i%d'><forwarded xmlns='urn:xmpp:forward:0'>"
              "<delay xmlns='urn:xmpp:delay' stamp='2022-01-01T00:00:%02dZ'/><message xmlns='jabber:client' "
              "from='a@b.c/d' to='juliet@meerkat.test' type='chat'><body>%d</body></message></forwarded>"
              "</result>")
    archive = "".join(result % (k, k // 1000, k) for k in range(5000))
    document = users("<user name='juliet'>%s<archive xmlns='%s#mam'>%s</archive></user>" % (
        scram("wherefore"), PIE, archive))
    s = new(document)
    assert s.rows[("archived messages", "stored")] == 5000
    c, got, after = connect(JULIET_, server=s), [], ""
    while len(got) < 5000:
        page = query(c, "<set xmlns='http://jabber.org/protocol/rsm'><max>250</max>%s</set>" % after)
        got += [int(b) for b in page.bodies]
        after = "<after>%s</after>" % page.last
    assert got == list(range(5000))
    out = s.ctl("account", "export", "-").stdout
    assert re.findall(r"<body>(\d+)</body>", out) == [str(k) for k in range(5000)]


# ---- what is wrong -------------------------------------------------------------------------

def test_what_is_left_out_is_named(new):
    s = new(HEAD + "<host jid='elsewhere.test'><user name='a'/><user name='b'/></host>"
            "<host jid='meerkat.test'><user name='a@b'/><user name='ok'><x xmlns='urn:of:nobody'/>"
            "<query xmlns='jabber:iq:roster'>"
            "<item jid='ok@meerkat.test'/><item jid='@'/></query></user></host></server-data>")
    assert s.rows[("accounts", "left out: this server has no enabled domain elsewhere.test")] == 2
    assert s.rows[("accounts", "left out: their names can't be those of addresses")] == 1
    assert s.rows[("<x xmlns='urn:of:nobody'>", "left out: no plugin of this domain takes it")] == 1
    assert s.rows[("contacts", "left out: the address is none, or the user's own")] == 2


@pytest.mark.parametrize("document,why", [
    (b"", "there is no XML in it"),
    (users("hello").encode(), "text between elements"),
    (gzip.compress(DOCUMENT.encode()), "unpack it"),
    (DOCUMENT.encode("utf-16"), "save it as UTF-8"),
    (users("<user name='\xe4'/>").replace("UTF-8", "ISO-8859-1").encode("latin-1"), "save it as UTF-8"),
    (b"<!DOCTYPE x [<!ENTITY a 'b'>]><server-data xmlns='urn:xmpp:pie:0'/>", "DTD"),
    (users("<user name='a'><vCard xmlns='vcard-temp'><FN>&lol;</FN></vCard></user>").encode(), "entity"),
    (users("<user name='a'>%s</user>" % ("<a xmlns='urn:x'>" * 300 + "</a>" * 300)).encode(),
     "within each other"),
    (users("<user name='a'></host>").encode(), "end tag"),
    (b"<iq/>", "server-data"),
    (b"<server-data xmlns='urn:xmpp:pie:0' xmlns:xi='http://www.w3.org/2001/XInclude'>\n"
     b"<xi:include href='capulet.com.xml'/></server-data>", "capulet.com.xml"),
], ids=["empty", "text", "gzip", "utf-16", "latin-1", "dtd", "entity", "depth", "tags", "other", "include"])
def test_a_wrong_file_is_refused_with_the_reason(server, tmp_path, document, why):
    path = tmp_path / "wrong.xml"
    path.write_bytes(document)
    p = server.ctl("account", "import", path, check=False)
    assert p.returncode == 1 and why in p.stderr and "wrong.xml: line " in p.stderr, p.stderr


def test_files_as_people_save_them(new):
    """A mark at the beginning, line ends of Windows, comments between elements, prefixes."""
    document = b"\xef\xbb\xbf" + DOCUMENT.replace("\n", "\r\n").replace(
        "<host jid='second.test'>", "<!-- the other -->\r\n<host jid='second.test'>").encode()
    assert new(document).rows[("accounts", "stored")] == 2
    prefixed = ("<p:server-data xmlns:p='%s' xmlns:r='jabber:iq:roster'><p:host jid='meerkat.test'>"
                "<p:user name='x'><r:query><r:item jid='a@b.c'/></r:query></p:user></p:host>"
                "</p:server-data>" % PIE)
    assert new(prefixed).rows[("contacts", "stored")] == 1


def test_names_and_groups_above_the_limits_are_reported(new):
    groups = "".join("<group>%s</group>" % g for g in ("x" * 1024, 0, *range(52)))
    s = new(users("<user name='x'><query xmlns='jabber:iq:roster'><item jid='a@b.c' name='%s'>%s</item>"
                  "</query></user>" % ("x" * 1024, groups)))
    assert {result: n for (what, result), n in s.rows.items() if what == "contacts"} == {
        "stored": 1, "left out: only a name or a group, which is too long (max_name)": 2,
        "left out: only a group, since the contact has too many (max_groups)": 2}


def test_through_pipes(new, make_server):
    """'-' is standard output, and standard input."""
    s, t = new(), make_server(PLUGINS)
    ctl = "'%s/meerkatctl' -s '%s' account "
    p = subprocess.run("%sexport - | %simport - --json" % (
        ctl % (s.build, s.path("ctl")), ctl % (t.build, t.path("ctl"))),
        shell=True, capture_output=True, text=True, timeout=60)
    assert '"stored"' in p.stdout, p.stderr
    assert t.ctl_json("account", "count", "meerkat.test")[0]["count"] == 1


# ---- the plugin ---------------------------------------------------------------------------------------

def test_a_server_without_the_plugin_warns_and_a_reload_adds_it(make_server, tmp_path):
    s = make_server(PLUGINS, start=False)
    modules = os.path.join(s.build, "modules")
    shutil.copytree(modules, tmp_path / "modules", ignore=shutil.ignore_patterns("portable.so"))
    s.config["server"]["plugin_dirs"] = [str(tmp_path / "modules")]
    s.start().wait_log("plugin 'portable' was not found; the server needs it for the import and export")
    assert "there is no command" in s.ctl("account", "export", "-", check=False).stderr
    shutil.copy(os.path.join(modules, "portable.so"), tmp_path / "modules")
    s.ctl("reload")
    assert take(s, tmp_path, DOCUMENT)["accounts", "stored"] == 2
    s.ctl("plugin", "reload", "portable")
    assert take(s, tmp_path, DOCUMENT, "--sync")["accounts", "unchanged"] == 2


def test_an_export_names_what_it_lacks(new):
    warning = new(users()).ctl("account", "export", "-").stderr
    assert "Rooms" in warning and "single sign-on" in warning


def test_a_disabled_domain_is_exported_with_its_data(new, tmp_path):
    s = new(users())
    s.ctl("domain", "add", "leaving.test", "people")
    take(s, tmp_path, users(JULIET, domain="leaving.test"))
    enabled = s.ctl("account", "export", "-").stdout
    assert enabled.count("<FN>Juliet Capulet</FN>") == 1
    s.ctl("domain", "disable", "leaving.test")
    disabled = enabled.replace("'leaving.test'>", "'leaving.test' meerkat-disabled='true'>")
    assert s.ctl("account", "export", "-", check=False).stdout == disabled
    assert s.ctl("account", "export", "-", "leaving.test", check=False).stdout == disabled
    s.ctl("account", "export", "-", "leaving.test", "--accounts-only")


def without_census(items):
    """The keys 13 to 27 hold counts, times and versions. They are no items, and 0.4.0 lacks them."""
    pairs = re.findall(b".{16}", base64.b64decode(items), re.DOTALL)
    return base64.b64encode(b"".join(p for p in pairs if not 13 <= int.from_bytes(p[:8], "big") <= 27))


def test_baselines_have_the_same_digests_in_every_version(new):
    """With other digests, the first --sync after an upgrade would take every item as changed."""
    s = new(DOCUMENT.replace("<defaultnick>", "<a xml:lang='en' xmlns:p='urn:p' p:b='c'>text<d><e/></d>"
                             "<f stamp='2024-01-01T01:00:00+01:00'/></a><defaultnick>"))
    stored = [row["items"] for account in (JULIET_, ROMEO_)
              for row in s.ctl_json("storage", "export", account.jid) if row["table"] == "import_baseline"]
    assert [hashlib.sha256(without_census(text)).hexdigest()[:16] for text in stored] == [
        "7f92f829eb3eac50", "ac40ad4589d902a8"]
