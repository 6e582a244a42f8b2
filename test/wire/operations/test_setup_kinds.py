"""meerkatctl setup with a kind of server. packages/test_complete.py uses the result as people do."""

import contextlib
import glob
import os
import pty
import re
import socket

import pytest
import yaml

import mk
from mk.browser import Pages
from mk.http import Http
from mk.installed import DOMAIN, Installed, own_network
from mk.muc import Room, bodies
from support import upload

pytestmark = pytest.mark.real_time("uses network namespaces")

USAGE, FAILED = 2, 1
CA = "https://127.0.0.1:14000/dir"


@pytest.fixture
def s():
    with own_network(), contextlib.closing(Installed()) as server:
        yield server


def generated(s):
    return sorted(os.path.basename(path) for path in glob.glob(s.path("conf.d", "*")))


@pytest.mark.parametrize("kind,federates", [("team", True), ("app", False)])
def test_it_ends_with_records_ports_and_one_invitation(s, kind, federates):
    assert "warning" not in s.setup(DOMAIN, "--kind", kind, "--resolver", "127.0.0.1")
    assert generated(s) == ["00-archive.yml", "00-setup.yml", "home.test.yml"]
    s.start()
    before, said = s.files(), s.setup(DOMAIN)
    assert s.ctl("dns", "records", DOMAIN).stdout in said
    assert "TCP 443" in said and ("TCP 5269" in said) == federates and "TCP 5281" not in said
    assert said.endswith("again: meerkatctl setup home.test | more\n")
    assert re.search(r"https://home\.test/invite/\S+\n\n +█", said)
    assert s.setup(DOMAIN, "--kind", kind) == said
    assert "was not made with --kind company" in s.setup(DOMAIN, "--kind", "company", status=FAILED)
    assert s.files() == before


def test_a_family_has_contacts_and_an_administrator_also_in_a_new_domain(s, connect):
    s.setup(DOMAIN, "--kind", "family", "--resolver", "127.0.0.1")
    s.start()
    assert "group 'everybody'.\nTheir apps join the room family@conference." in s.setup(DOMAIN)
    for user in "alice", "bob":
        s.setup(DOMAIN, user, input="a long secret")
    alice = connect(mk.Account("alice", DOMAIN, "a long secret"), server=s)
    assert "bob@" + DOMAIN in mk.to_str(alice.iq("get", "<query xmlns='jabber:iq:roster'/>"))
    room = Room("family@conference." + DOMAIN)
    room.join(alice, "alice")
    (identity,), features, _ = room.disco(alice)
    assert identity[2] == "Family" and {"muc_membersonly", "muc_nonanonymous", "muc_hidden"} <= set(features)
    assert room.jids(alice, "owner") == [] and room.jids(alice, "member") == [alice.bare]
    for user in "alice", "bob":
        s.ctl("admin", "grant", f"{user}@{DOMAIN}")
        admin = connect(mk.Account(user, DOMAIN, "a long secret"), server=s)
        assert room.jids(admin, "owner") == [alice.bare]
    s.ctl("group", "delete", DOMAIN, "everybody")
    assert "4. Invite people" in s.setup(DOMAIN, "--kind", "family")
    assert s.ctl_json("group", "list", DOMAIN) == []
    os.remove(s.path("conf.d", DOMAIN + ".yml"))
    said = s.setup("new.test")
    assert "https://new.test/invite/" in said and "group 'everybody'" in said


def searches(s, connect):
    s.setup(DOMAIN, "alice", input="a long secret")
    alice = connect(mk.Account("alice", DOMAIN, "a long secret"), server=s)
    return "urn:xmpp:fulltext:0" in mk.to_str(alice.iq("get", "<query xmlns='%s'/>" % mk.NS.DISCO_INFO))


@pytest.mark.parametrize("kind", [None, "basic", "family", "company", "app"])
def test_a_new_site_can_search_its_messages(s, connect, kind):
    s.setup(DOMAIN, *["--kind", kind] * (kind is not None))
    assert searches(s.start(), connect)


@pytest.mark.parametrize("has_accounts", [False, True])
def test_a_running_site_gets_the_search_only_if_it_is_empty(s, connect, has_accounts):
    s.setup(DOMAIN)
    os.remove(s.path("conf.d", "00-archive.yml"))
    s.start()
    if has_accounts:
        s.ctl("account", "register", "bob@" + DOMAIN, "a long secret")
    s.setup(DOMAIN, "--kind", "app", "--resolver", "127.0.0.1")
    assert searches(s, connect) != has_accounts


def test_a_search_that_is_turned_off_stays_off(s, connect):
    s.write(s.read("meerkat.yml").replace("mam: { ", "mam: { search: no, "), "meerkat.yml")
    s.setup(DOMAIN, "--kind", "app")
    assert not searches(s.start(), connect)


def test_it_says_so_if_no_port_is_public(s):
    s.setup(DOMAIN, "--kind", "app")
    for path in ("meerkat.yml",), ("conf.d", "00-setup.yml"):
        config = yaml.safe_load(s.read(*path))
        for listener in config["listeners"]:
            listener["address"] = "127.0.0.1"
        s.write(yaml.safe_dump(config), *path)
    s.start()
    said = s.setup(DOMAIN)
    assert "2. The server listens only on loopback" in said and "Open these ports" not in said


@pytest.mark.real_time("uses a terminal")
def test_it_offers_converse(s, tmp_path):
    s.write("host_types: { people: { plugins: { webchat: { folder: %s } } } }\n" % tmp_path,
            "conf.d", "a.yml")
    words = DOMAIN, "--kind", "family", "--no-acme", "--resolver", "127.0.0.1"
    with Pages({}) as registry:
        env = dict(os.environ, npm_config_registry=registry.origin, no_proxy="*")
        said = s.setup(*words, env=env)
        assert "webchat install --folder %s" % tmp_path in said and registry.origin not in said
        s.start()
        for answer, downloads in (b"n\n", False), (b"\n", True):
            master, terminal = pty.openpty()
            os.write(master, answer)
            said = s.setup(*words, input=None, stdin=terminal, env=env)
            os.close(master)
            os.close(terminal)
            assert (registry.origin in said) == downloads and "/invite/" in said
        assert "/invite/" in s.setup(DOMAIN, "--webchat", env=env, status=FAILED)
        (tmp_path / "converse.min.js").touch()
        assert "Converse" not in s.setup(DOMAIN, "--webchat", env=env)


def test_a_plugin_that_is_turned_off_stays_off(s):
    s.write(re.sub("upload: .*", "upload: no\n      s2s: no", s.read("meerkat.yml")), "meerkat.yml")
    assert "s2s: stays off" in s.setup(DOMAIN, "--kind", "family")
    assert not re.search("upload:|s2s", s.read("conf.d", "00-setup.yml"))


def test_a_running_server_becomes_a_closed_company(s, connect):
    s.setup(DOMAIN)
    s.start()
    s.setup(DOMAIN, "alice", input="her own secret")
    alice = connect(mk.Account("alice", DOMAIN, "her own secret"), server=s)
    said = s.setup(DOMAIN, "--kind", "company", "--resolver", "127.0.0.1", "--open", "all")
    assert "admin grant USER@home.test" in said and "/invite/" not in said and "warning" not in said
    alice.message("bob@elsewhere.test", "hello")
    assert "not-allowed" in mk.to_str(alice.expect("message"))
    s.port_tls = 443
    connect(alice.account, server=s, tls="direct")
    s.ctl("muc", "create", "team@conference." + DOMAIN, alice.bare)
    room, = s.ctl_json("muc", "info", "team@conference." + DOMAIN)
    assert not room["public"] and not room["members_only"]


def test_a_family_that_opens_its_contacts_later_gets_its_room(s):
    s.setup(DOMAIN)
    s.start()
    s.setup(DOMAIN, "alice", input="her own secret")
    assert "family@" not in s.setup(DOMAIN, "--kind", "family", "--resolver", "127.0.0.1")
    assert "Their apps join the room family@conference." in s.setup(DOMAIN, "--open", "contacts")


def left_out(said):
    return set(re.findall(r"(?m)^   ([a-z-]+) ", said.partition("would widen access")[2]))


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start_with_accounts(s):
    s.setup(DOMAIN)
    s.start()
    for user in "alice", "bob":
        s.setup(DOMAIN, user, input="a long secret")


def what_is_open(alice):
    services = mk.to_str(alice.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>", DOMAIN))
    found = {part: host + DOMAIN in services
             for part, host in (("search", "vjud."), ("uploads", "upload."), ("rooms", "muclight."))}
    found["federation"] = listens(5269)
    found["contacts"] = "bob@" in mk.to_str(alice.iq("get", "<query xmlns='jabber:iq:roster'/>"))
    change = alice.iq("set", "<query xmlns='jabber:iq:register'><username>alice</username>"
                             "<password>a long secret</password></query>")
    found["self-service"] = change.get("type") == "result"
    return {part for part in found if found[part]}


@pytest.mark.parametrize("kind,own", [("family", {"federation", "contacts"}), ("app", {"rooms"}),
                                      ("company", {"federation", "search"})])
def test_a_server_with_accounts_opens_only_what_is_asked_for(s, connect, kind, own):
    s.write(re.sub("upload: .*", "", s.read("meerkat.yml")), "meerkat.yml")
    start_with_accounts(s)
    alice = connect(mk.Account("alice", DOMAIN, "a long secret"), server=s)
    said = s.setup(DOMAIN, "--kind", kind, "--resolver", "127.0.0.1")
    assert what_is_open(alice) == set() and listens(443)
    assert left_out(said) == own | {"uploads", "self-service"} and "setup home.test --open " in said
    assert "warning" not in said
    assert left_out(s.setup(DOMAIN, "--kind", kind)) == left_out(said)
    assert left_out(s.setup(DOMAIN)) == (left_out(said) if kind == "family" else set())
    for _ in range(2):
        assert left_out(s.setup(DOMAIN, "--open", "uploads,self-service")) == own
    assert what_is_open(alice) == {"uploads", "self-service"}
    assert left_out(s.setup(DOMAIN, "--open", "all")) == set()
    assert what_is_open(alice) == own | {"uploads", "self-service"}


@pytest.mark.parametrize("is_running", [True, False])
def test_the_accounts_of_another_domain_count_also_on_a_stopped_server(s, is_running):
    start_with_accounts(s)
    if not is_running:
        s.stop()
    said = s.setup("new.test", "--kind", "family", "--resolver", "127.0.0.1", "--open", "self-service")
    assert left_out(said) == {"federation"}
    assert "s2s" not in s.read("conf.d", "00-setup.yml")
    assert ("repeat --open contacts" in s.setup(DOMAIN, "--open", "all")) != is_running


@pytest.mark.parametrize("has_accounts", [False, True])
def test_the_kind_is_completed_once_the_server_is_known_to_be_empty(s, connect, has_accounts):
    s.setup(DOMAIN)
    s.start()
    if has_accounts:
        s.setup(DOMAIN, "alice", input="a long secret")
    s.stop()                           # like a failed start, this leaves secret.key
    said = s.setup(DOMAIN, "--kind", "family", "--resolver", "127.0.0.1")
    assert left_out(said) == {"federation", "self-service"}
    s.start()
    said, files = s.setup(DOMAIN), s.files()
    assert ("TCP 5269" in said) != has_accounts
    s.setup(DOMAIN)
    assert s.files() == files
    for user in "alice", "bob":
        s.setup(DOMAIN, user, input="a long secret")
    alice = connect(mk.Account("alice", DOMAIN, "a long secret"), server=s)
    opened = set() if has_accounts else {"federation", "contacts", "self-service"}
    assert what_is_open(alice) == opened | {"uploads"}


def start_on_a_private_address(s):
    s.write(s.read("meerkat.yml").replace("kind: c2s,", "kind: c2s, address: 127.0.0.1,"), "meerkat.yml")
    start_with_accounts(s)


def test_a_server_on_a_private_address_gets_no_public_port(s):
    start_on_a_private_address(s)
    assert "web" in left_out(s.setup(DOMAIN, "--kind", "family", "--resolver", "127.0.0.1"))
    assert not listens(443) and "upload:" not in s.read("conf.d", "00-setup.yml")
    s.setup(DOMAIN, "--open", "web")
    assert listens(443) and not listens(5269)


@pytest.mark.parametrize("kind", ["family", "company", "app"])
def test_a_server_without_http_gets_its_kind_and_is_told_what_uploads_need(s, connect, kind):
    s.write(re.sub("(upload:|websocket:|- { kind: http).*", "", s.read("meerkat.yml")), "meerkat.yml")
    start_with_accounts(s)
    assert "web" in left_out(s.setup(DOMAIN, "--kind", kind, "--resolver", "127.0.0.1"))
    said = s.setup(DOMAIN, "--open", "uploads,self-service")
    assert "reverse proxy serves that port, add --open web" in said and not listens(443)
    s.setup(DOMAIN, "--open", "web")
    alice = connect(mk.Account("alice", DOMAIN, "a long secret"), server=s)
    url = mk.child(upload.ask(alice, type_=None)[0], "put").get("url")
    with Http(443, s.cafile, DOMAIN) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Length: 5\r\n\r\nhello" % (
            url.removeprefix("https://" + DOMAIN), DOMAIN))
        assert h.answer().status == 201


def invitation_page(s):
    """Without the token."""
    invitation, = s.ctl_json("invite", "create", DOMAIN)
    assert invitation["uri"].startswith("xmpp:")
    return invitation["page"].removesuffix(invitation["token"])


@pytest.mark.parametrize("options,before,after", [
    ("", "", "https://home.test/invite/"),
    ("--https-port 8443", "", "https://home.test:8443/invite/"),
    ("--https-port 5281", "https://home.test:5281/invite/", "https://home.test:5281/invite/"),
    ("--open web", "https://home.test/invite/", "https://home.test/invite/")])
def test_invitations_have_a_page_only_when_its_port_is_open(s, options, before, after):
    start_on_a_private_address(s)
    s.setup(DOMAIN, "--kind", "family", "--resolver", "127.0.0.1", *options.split())
    assert invitation_page(s) == before
    s.setup(DOMAIN, "--open", "self-service")
    assert invitation_page(s) == before
    s.setup(DOMAIN, "--open", "web")
    assert invitation_page(s) == after


@pytest.mark.parametrize("is_earlier,own,page", [
    (True, "{}", ""), (False, '{ page: "https://a.test/" }', "https://a.test/")])
def test_opening_the_port_leaves_the_operators_invitations_alone(s, is_earlier, own, page):
    def edit():
        s.write(s.read("meerkat.yml").replace("      muc: ", "      invite: %s\n      muc: " % own),
                "meerkat.yml")
    start_on_a_private_address(s)
    if is_earlier:
        edit()
    s.setup(DOMAIN, "--kind", "family", "--resolver", "127.0.0.1")
    if not is_earlier:
        edit()
    s.setup(DOMAIN, "--open", "web")
    assert listens(443) and invitation_page(s) == page


def test_a_room_outlasts_its_occupants_if_the_app_does_not_decide(s, connect):
    s.setup(DOMAIN, "--kind", "family", "--resolver", "127.0.0.1")
    s.start()
    s.setup(DOMAIN, "alice", input="her own secret")
    alice = connect(mk.Account("alice", DOMAIN, "her own secret"), server=s)
    for app, form in ("converse", {}), ("siskin", {"membersonly": "1", "whois": "anyone"}):
        room = Room(app + "@conference." + DOMAIN)
        room.create(alice, "Alice", **form)
        room.said(alice, "hello")
        room.leave(alice)
        room.settled(alice)
        assert bodies(room.join(alice, "Alice").history) == ["hello"]
        assert len(room.archive(alice)) == 1


@pytest.mark.parametrize("kind,own,added", [("family", "", {"user_deletion": True}), ("company", "", None),
                                            ("family", "user_deletion: no, ", None)])
def test_a_family_may_delete_history_unless_the_operator_has_decided(s, kind, own, added):
    assert "user_deletion" not in s.read("meerkat.yml"), "an upgrade may replace this file"
    s.write(s.read("meerkat.yml").replace("mam: { ", "mam: { " + own), "meerkat.yml")
    s.setup(DOMAIN, "--kind", kind)
    plugins = yaml.safe_load(s.read("conf.d", "00-setup.yml"))["host_types"]["people"]["plugins"]
    assert plugins.get("mam") == added


def test_an_operators_settings_stay(s):
    s.write(s.read("meerkat.yml").replace('"https://@HOST@:5281" }', '"https://a.test" }\n      http-api:'),
            "meerkat.yml")
    s.write("listeners: [ { kind: s2s, port: 5270 } ]\n", "conf.d", "mine.yml")
    assert "http-api: enabled already" in s.setup(DOMAIN, "--kind", "family")
    assert not re.search("upload:|http-api:|kind: s2s", s.read("conf.d", "00-setup.yml"))


def test_another_program_has_port_443(s):
    words = DOMAIN, "--kind", "family", "--acme-directory", CA
    with socket.create_server(("", 443)):
        said = s.setup(*words, status=FAILED)
        assert "another program listens on port 443" in said and "--https-port 5281" in said
        with socket.create_server(("", 80)):
            assert "--no-acme" in s.setup(*words, "--https-port", "5281", status=FAILED)
        assert generated(s) == []
        assert "warning" not in s.setup(*words, "--https-port", "5281", "--resolver", "127.0.0.1")
        assert "http-01" in s.read("conf.d", "00-acme.yml")
        s.start()
        said = s.setup(DOMAIN)
        assert "https://home.test:5281/invite/" in said and "TCP 80 " in said and "TCP 5281" in said


def test_settings_that_fail_are_removed(s):
    assert "not an IP address" in s.setup(DOMAIN, "--kind", "family", "--resolver", "x", status=FAILED)
    assert generated(s) == ["home.test.yml"]
    s.setup(DOMAIN, "--kind", "family")


@pytest.mark.real_time("uses a terminal")
@pytest.mark.parametrize("consent", ["yes", "no"])
def test_it_asks_for_the_kind_and_for_consent(s, consent):
    """No server is started, so no CA is contacted."""
    master, terminal = pty.openpty()
    os.write(master, b"shop\nc\n\n%s\n\n" % consent.encode())
    said = s.setup(DOMAIN, input=None, stdin=terminal)
    os.close(master)
    os.close(terminal)
    assert said.count("kind (nothing: family)") == said.count("(yes or no)") == 2
    assert "--kind company" in s.read("conf.d", "00-setup.yml")
    assert ("00-acme.yml" in generated(s)) == (consent == "yes")


def test_wrong_options_change_nothing(s):
    for words, complaint in (("--kind shop", "is one of"), ("--https-port 8443", "needs --kind"),
                             ("--open all", "needs --kind"), ("--kind app --open web,x", "these names"),
                             ("--kind app --https-port 65536", "from 1 to 65535"),
                             ("--email a@home.test", "needs --acme"), ("--acme --no-acme", "contradicts"),
                             ('--acme --email a"b', "needs a value without"), ("--refresh", "takes no other"),
                             ("--acme --acme-ca-file " + s.path("none"), "No such file")):
        assert complaint in s.setup(DOMAIN, *words.split(), status=USAGE)
    assert generated(s) == []


def test_the_shipped_file_gives_no_warning_and_names_each_plugin_once(s):
    assert s.ctl("check-config", s.path("meerkat.yml")).stderr == ""
    names = re.findall(r"(?m)^      (?:# )?([a-z0-9-]+):", s.read("meerkat.yml"))
    assert len(names) == len(set(names)) > 50
