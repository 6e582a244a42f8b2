"""Domains: rows that point at a host type, added and removed on a running server."""

import json
import os
import shutil
import socket
import ssl
import subprocess
import threading

import pytest

from mk import AuthFailed, StreamClosed, StreamError, certs, child, name, oddcerts, text, tlsbind
from mk.backends import until
from mk.client import TIMEOUT
from mk.contacts import befriend
from mk.muc import Room


@pytest.fixture
def s(make_server):
    return make_server()


def plain(connect, s, account, domain):
    """Over the listener without TLS: an added domain has no certificate of its own."""
    c = connect(server=s, domain=domain)
    c.account = account
    c.connect(s.port_plain)
    c.open()
    c.plain()
    c.bind()
    return c


def domains(s):
    return {d["domain"]: d for d in s.ctl_json("domain", "list")}


def test_static_ones_are_listed(s):
    d = domains(s)
    assert d["meerkat.test"]["type"] == "people" and d["meerkat.test"]["static"]
    assert d["meerkat.test"]["enabled"]


def test_life_of_a_domain(s, connect):
    assert s.ctl("account", "register", "a@new.test", "x", check=False).returncode != 0
    with pytest.raises(StreamError) as e:
        connect(server=s, domain="new.test").connect(s.port_plain).open()
    assert e.value.condition == "host-unknown"

    s.ctl("domain", "add", "new.test", "people")
    a = s.account(domain="new.test")
    b = s.account()
    c = plain(connect, s, a, "new.test")
    other = connect(b, server=s, presence="")
    c.message(other.jid, "hello")
    assert text(other.until(lambda m: name(m) == "message"), "body") == "hello"

    s.ctl("domain", "disable", "new.test")
    with pytest.raises(StreamClosed) as e:
        c.recv()
    assert not isinstance(e.value, StreamError) or e.value.condition in (
        "host-gone", "host-unknown", "policy-violation", "not-authorized")
    with pytest.raises(StreamError) as e:
        connect(server=s, domain="new.test").connect(s.port_plain).open()
    assert e.value.condition in ("host-unknown", "host-gone")
    id_ = other.message(a.jid, "anybody there?")
    e = other.until(lambda m: m.get("id") == id_)
    assert e.get("type") == "error"

    s.ctl("domain", "enable", "new.test")
    plain(connect, s, a, "new.test").close()

    s.ctl("domain", "remove", "new.test")
    assert "new.test" not in domains(s)
    # The data went as well: added again, it is empty.
    s.ctl("domain", "add", "new.test", "people")
    with pytest.raises(AuthFailed):
        plain(connect, s, a, "new.test")


def test_domains_outlive_a_restart(s, connect):
    s.ctl("domain", "add", "kept.test", "people")
    s.ctl("domain", "add", "disabled.test", "people")
    s.ctl("domain", "disable", "disabled.test")
    a = s.account(domain="kept.test")
    s.restart()
    plain(connect, s, a, "kept.test")
    assert not domains(s)["disabled.test"]["enabled"]


@pytest.mark.parametrize("words,complaint", [
    (("add", "meerkat.test", "people"), "already"), (("add", "x.test", "no-such-type"), "type"),
    (("remove", "meerkat.test"), "configuration"), (("disable", "meerkat.test"), "configuration"),
    (("remove", "no-such.test"), "no domain"), (("add", "a b", "people"), ""),
    (("add", "user@x.test", "people"), ""), (("add", "", "people"), ""),
])
def test_refusals_say_why(s, words, complaint):
    p = s.ctl("domain", *words, check=False)
    assert p.returncode != 0
    assert complaint in p.stdout + p.stderr


def run_import(s, text, *words):
    return subprocess.run([os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), "domain",
                           "import", *words, "--json"], input=text, capture_output=True,
                          text=True, timeout=300)


def test_many_are_imported_at_once(s):
    assert s.ctl_json("domain", "import", "people", "a.test", "B.Test", "meerkat.test") == [
        {"added": 2, "there_already": 1}]
    assert domains(s)["b.test"]["type"] == "people"
    p = run_import(s, "c.test\n\n  d.test  \r\na.test\nc.test\n", "strangers", "-")
    assert json.loads(p.stdout) == [{"added": 2, "there_already": 2}]
    assert domains(s)["d.test"]["type"] == "strangers"
    # Nothing of a request that has a mistake.
    p = run_import(s, "e.test\nx@y.test\nf.test\n", "people", "-")
    assert p.returncode == 1 and "no domain: x@y.test" in p.stderr
    assert "e.test" not in domains(s)
    assert run_import(s, "e.test\n", "nobody", "-").returncode == 1
    assert json.loads(run_import(s, "", "people", "-").stdout) == [
        {"added": 0, "there_already": 0}]


def test_the_list_is_in_order_and_in_pages(s):
    s.ctl("domain", "import", "strangers", *("page%d.test" % i for i in range(5)))
    names = [d["domain"] for d in s.ctl_json("domain", "list")]
    assert names == sorted(names)
    page = s.ctl_json("domain", "list", "strangers", "--after", "page1.test", "--limit", 2)
    assert [d["domain"] for d in page] == ["page2.test", "page3.test"]


def serves(s, domain, certificate):
    """Does a client of the domain get this one, and no other?"""
    context = tlsbind.context(certificate, ["xmpp-client"])
    with socket.create_connection(("127.0.0.1", s.port_tls)) as raw:
        try:
            context.wrap_socket(raw, server_hostname=domain).close()
        except ssl.SSLCertVerificationError:
            return False
    return True


def test_an_added_domain_may_have_a_certificate(s):
    folder = certs.make(s.path("customer"), "customer.test")
    s.ctl("domain", "add", "customer.test", "people", "--certificate", folder)
    assert serves(s, "customer.test", os.path.join(folder, "fullchain.pem"))
    s.restart()
    assert serves(s, "customer.test", os.path.join(folder, "fullchain.pem"))
    # Its renewal is a reload's, as for all others.
    certs.make(folder, "customer.test", days=70)
    row, = s.ctl_json("reload")
    assert row["setting"] == "certificate of customer.test" and "renewed until" in row["to"]
    # Another one, in two files of any name.
    certs.make(s.path("other"), "customer.test", "www.customer.test")
    os.rename(s.path("other", "privkey.pem"), s.path("customer.key"))
    s.ctl("domain", "certificate", "customer.test", s.path("other", "fullchain.pem"),
          "--key", s.path("customer.key"))
    assert serves(s, "customer.test", s.path("other", "fullchain.pem"))
    assert not serves(s, "customer.test", os.path.join(folder, "fullchain.pem"))
    s.ctl("domain", "remove", "customer.test")
    assert "customer.test" not in {c["domain"] for c in s.ctl_json("certificate", "list")}
    # The next one of that name has nothing of it.
    s.ctl("domain", "add", "customer.test", "people")
    s.restart()
    assert "customer.test" not in {c["domain"] for c in s.ctl_json("certificate", "list")}


def test_a_certificate_that_is_gone_stops_nothing(s):
    folder = certs.make(s.path("customer"), "customer.test")
    s.ctl("domain", "add", "customer.test", "people", "--certificate", folder)
    kept = shutil.copy(os.path.join(folder, "fullchain.pem"), s.path("kept.pem"))
    shutil.rmtree(folder)
    for done in s.ctl("reload"), s.ctl("certificate", "reload"):
        assert done.stdout == "nothing changed\n" and "files of customer.test can't be used" in done.stderr
    assert serves(s, "customer.test", kept)            # the one it had
    s.restart()
    assert "customer.test" in domains(s)
    s.wait_log("a certificate can't be used.*customer.test")


@pytest.mark.parametrize("words,complaint", [
    (("--certificate", "certs"), "path from the root folder"),
    (("--certificate", "/no/such/file.pem"), "certificate of new.test: /no/such/file.pem: "),
    (("--key", "/no/such/file.pem"), "a key needs a certificate"),
])
def test_a_certificate_that_can_not_be_used_adds_no_domain(s, words, complaint):
    p = s.ctl("domain", "add", "new.test", "people", *words, check=False)
    assert p.returncode == 1 and complaint in p.stderr
    assert "new.test" not in domains(s)
    assert "is in the configuration file" in s.ctl(
        "domain", "certificate", s.domain, s.certs, check=False).stderr


def test_the_caller_hears_of_a_certificate_that_apps_refuse(s):
    wild = certs.make(s.path("wild"), "*.shop.test")
    old = s.path("old")
    oddcerts.make(old, wild, "b.test", first=-9, last=-1)
    assert s.ctl("domain", "add", "a.shop.test", "people", "--certificate", wild).stderr == ""
    assert "does not name b.test" in s.ctl("domain", "add", "b.test", "people", "--certificate", wild).stderr
    assert "has expired" in s.ctl("domain", "certificate", "b.test", old).stderr


def test_a_key_in_place_of_its_path_is_not_logged(s):
    with open(os.path.join(s.certs, "privkey.pem")) as f:
        key = f.read()
    assert not s.request("domain add", domain="new.test", type="people", certificate="x", key=key)["ok"]
    s.wait_log('command="domain add"')
    assert key.splitlines()[1] not in s.log()


def customer(s, connect, domain):
    s.ctl("domain", "add", domain, "people")
    return plain(connect, s, s.account("ann", domain), domain)


def test_a_disabled_domain_is_exported_in_full(s, connect):
    c = customer(s, connect, "new.test")
    c.iq("set", "<vCard xmlns='vcard-temp'><FN>Ann</FN></vCard>")
    c.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='n'><item>"
         "<precious xmlns='urn:example'/></item></publish></pubsub>")
    before = s.ctl("account", "export", "-", "new.test")
    s.ctl("domain", "disable", "new.test")
    assert "precious" in before.stdout
    assert s.ctl("account", "export", "-", "new.test", check=False).stdout == before.stdout
    assert "Rooms, their archives" in before.stderr


@pytest.mark.parametrize("neighbour", ["enable", "disable"])
@pytest.mark.parametrize("erasure", ["at once", "later"])
def test_the_next_owner_of_a_name_inherits_nothing(s, connect, erasure, neighbour):
    leaves, stays = (customer(s, connect, d) for d in ("sold.test", "stays.test"))
    befriend(leaves, stays)
    room = Room("private@conference.stays.test")
    room.create(stays, "owner", persistentroom=1, membersonly=1)
    for member in leaves.bare, "sold.test", "unsold.test":
        room.set(stays, jid=member, affiliation="member")
    s.ctl("domain", neighbour, "stays.test")
    if erasure == "later":
        s.ctl("domain", "remove", "sold.test", "--keep-data")
        s.ctl("storage", "drop-domain", "sold.test")
    else:
        s.ctl("domain", "remove", "sold.test")
    s.ctl("domain", "enable", "stays.test")
    assert [r["subscription"] for r in s.ctl_json("roster", "list", stays.bare)] == ["none"]
    owner = plain(connect, s, stays.account, "stays.test")
    until(lambda: room.jids(owner, "member") == ["unsold.test"], TIMEOUT)


@pytest.mark.parametrize("end", [("disable",), ("remove", "--keep-data")], ids=" ".join)
def test_the_users_of_a_moved_domain_keep_their_contacts_and_rooms(s, connect, end):
    moves, stays = (customer(s, connect, d) for d in ("moved.test", "stays.test"))
    befriend(moves, stays)
    room = Room("private@conference.stays.test")
    room.create(stays, "owner", persistentroom=1, membersonly=1)
    room.set(stays, jid=moves.bare, affiliation="member")
    s.ctl("admin", "grant", moves.bare)
    s.ctl("domain", *end, "moved.test")
    assert s.ctl_json("storage", "drop-domain", "moved.test", "--moved")[0]["rows"] > 0
    s.restart()
    assert s.ctl_json("storage", "drop-domain", "moved.test", "--dry-run")[0]["rows"] == 0
    assert [r["subscription"] for r in s.ctl_json("roster", "list", stays.bare)] == ["both"]
    assert room.jids(plain(connect, s, stays.account, "stays.test"), "member") == [moves.bare]
    assert moves.bare not in s.ctl("admin", "grants").stdout


def in_file(s, name_, value):
    s.config["domains"][name_] = value
    s.write_config()
    s.ctl("reload")


def test_an_added_domain_survives_having_been_in_the_file(s, connect):
    """While the file names it, the file says what it is; then it is again what was added."""
    s.ctl("domain", "add", "twice.test", "people")
    s.ctl("domain", "add", "off.test", "people")
    s.ctl("domain", "disable", "off.test")
    a = s.account(domain="twice.test")
    c = plain(connect, s, a, "twice.test")
    in_file(s, "twice.test", {"type": "people"})
    in_file(s, "off.test", {"type": "strangers"})
    assert domains(s)["twice.test"]["static"]
    assert domains(s)["off.test"]["enabled"] and domains(s)["off.test"]["type"] == "strangers"
    c.ping()
    s.restart()                                    # also what storage tells meanwhile
    c = plain(connect, s, a, "twice.test")
    for name_ in ("twice.test", "off.test"):
        del s.config["domains"][name_]
    s.write_config()
    s.ctl("reload")
    c.ping()
    assert not domains(s)["twice.test"]["static"]
    assert not domains(s)["off.test"]["enabled"] and domains(s)["off.test"]["type"] == "people"
    s.ctl("domain", "remove", "twice.test")
    assert "twice.test" not in domains(s)


def test_removing_may_keep_the_data(s, connect):
    s.ctl("domain", "add", "moved.test", "people")
    a = s.account(domain="moved.test")
    assert s.ctl_json("domain", "remove", "moved.test", "--keep-data") == [{"rows": 0}]
    s.ctl("domain", "add", "moved.test", "people")
    plain(connect, s, a, "moved.test")
    assert s.ctl_json("domain", "remove", "moved.test")[0]["rows"] >= 1
    s.restart()
    assert "moved.test" not in domains(s)


@pytest.mark.parametrize("how", ["disable", "remove"])
def test_rooms_of_a_domain_end_with_it(s, connect, how):
    """Who is in them is told; whoever has the domain next finds nothing of them."""
    muc, muc_owner = "http://jabber.org/protocol/muc", "http://jabber.org/protocol/muc#owner"
    room = "club@conference.gone.test"
    s.ctl("domain", "add", "gone.test", "people")
    owner = plain(connect, s, s.account("amy", domain="gone.test"), "gone.test")
    guest = connect(s.account(), server=s)
    for c in (owner, guest):
        c.send("<presence to='%s/%s'><x xmlns='%s'/></presence>" % (room, c.resource, muc))
        c.until(lambda e: name(e) == "message")
        if c is owner:
            assert c.iq("set", "<query xmlns='%s'><x xmlns='jabber:x:data' type='submit'/></query>"
                        % muc_owner, to=room).get("type") == "result"
    s.ctl("domain", how, "gone.test")
    gone = guest.until(lambda e: name(e) == "presence" and e.get("type") == "unavailable"
                       and e.get("from") == "%s/%s" % (room, guest.resource))
    assert "332" in [e.get("code") for e in gone.iter()]

    if how == "disable":
        s.ctl("domain", "enable", "gone.test")
    else:
        s.ctl("domain", "add", "gone.test", "people")
        s.account("amy", domain="gone.test")
    assert s.ctl("muc", "occupants", room, check=False).returncode != 0
    a = guest.iq("get", "<query xmlns='%s'/>" % muc_owner, to=room)
    assert child(child(a, "error"), "item-not-found") is not None


def test_a_stream_that_is_not_bound_yet_can_not_bind(s, connect):
    s.ctl("domain", "add", "half.test", "people")
    c = connect(server=s, domain="half.test")
    c.account = s.account(domain="half.test")
    c.connect(s.port_plain)
    c.open()
    c.plain()
    s.ctl("domain", "disable", "half.test")
    c.expect_stream_error("host-gone")


def test_a_certificate_is_not_needed_to_be_routed_to(s, connect):
    """Users of two domains, one of them added a moment ago, on two workers."""
    s.ctl("domain", "add", "fresh.test", "strangers")
    a, b = s.account(domain="fresh.test"), s.account()
    x = plain(connect, s, a, "fresh.test").available()
    y = connect(b, server=s, presence="")
    for _ in range(3):
        x.message(y.jid, "to")
        assert text(y.until(lambda m: name(m) == "message"), "body") == "to"
        y.message(x.jid, "fro")
        assert text(x.until(lambda m: name(m) == "message"), "body") == "fro"


def test_changes_by_many_hands_at_once(s):
    """Adding, disabling, removing and listing the same names from several sides: what is
    effective is what is stored."""
    def work(n):
        for i in range(12):
            for words in (("add", "x%d.test" % (i % 3), "people"),
                          ("disable", "x%d.test" % (i % 3)), ("list",),
                          ("enable", "x%d.test" % (i % 3)), ("remove", "x%d.test" % (i % 3))):
                if (n + i) % 4 or words[0] != "remove":
                    s.ctl("domain", *words, check=False)
    threads = [threading.Thread(target=work, args=(n,)) for n in range(3)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    before = domains(s)
    s.restart()
    assert domains(s) == before


def test_a_hundred_thousand(s, connect):
    """They are kept over a restart."""
    p = run_import(s, "".join("d%d.example\n" % i for i in range(100000)), "people", "-")
    assert json.loads(p.stdout) == [{"added": 100000, "there_already": 0}]
    a = s.account(domain="d77777.example")
    plain(connect, s, a, "d77777.example").ping()
    s.restart()
    assert s.ctl_json("domain", "count") == [{"count": 100004}]
    plain(connect, s, a, "d77777.example").ping()
    s.ctl("domain", "remove", "d0.example")
    assert s.ctl_json("domain", "count") == [{"count": 100003}]


def test_host_types_are_worlds_of_their_own(s, connect):
    """The same name on another host type is another account."""
    a = s.account(user="same", domain=s.domain, password="one")
    b = s.account(user="same", domain=s.strange, password="two")
    connect(a, server=s)
    connect(b, server=s, domain=s.strange)
    with pytest.raises(AuthFailed):
        c = connect(server=s, domain=s.strange)
        c.account = b
        c.start()
        c.plain(password="one")


def test_many_domains_cost_nothing(s, connect):
    """Logins and chat as before (the benchmark tells to the instruction)."""
    for i in range(40):
        s.ctl("domain", "add", "d%d.test" % i, "people")
    assert s.ctl_json("domain", "count")[0]["count"] >= 44
    a = s.account(domain="d39.test")
    c = plain(connect, s, a, "d39.test")
    c.ping()
