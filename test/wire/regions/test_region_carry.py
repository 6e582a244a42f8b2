"""Clients, commands and APIs in another region than the account's home."""

import base64
import json
import re
import socket
import time

import pytest

from mk import NS, AuthFailed, certs, child, children, name, text
from mk.api import Api, Events, basic, code_of
from mk.blocking import condition
from mk.bosh import BoshClient
from mk.fast import Device
from mk.graphql import GraphQL
from mk.http import Http
from mk.regions import Regions
from mk.scram import Scram, attributes, downgrade_hash
from mk.server import ANON, DOMAIN, OTHER, Account
from mk.sm import SmClient
from mk.ws import WsClient

BIND2 = "<bind xmlns='%s'><tag>app</tag></bind>" % NS.BIND2
SEARCH, UPLOAD = "jabber:iq:search", "urn:xmpp:http:upload:0"
ROOT = ("root", "geheim")


def prepare(s):
    s.http = s.ws_port = s.bosh_port = s.add_http(
        unsafe_plain_without_tls=True, admin_user=ROOT[0], admin_password=ROOT[1])
    s.narrow = s.add_http(unsafe_plain_without_tls=True, allowed_categories=["vcard"] * 60)
    s.config["listeners"][0]["client_certificates"] = True
    s.config["limits"].update(wrong_passwords=1000)
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins["upload"] = {"url": "https://%s.meerkat.test" % s.region}
    plugins["register"] = {"registration": True, "per_address": 1000, "without_tls": True}
    plugins["admin"] = {"administrators": ["boss@" + DOMAIN]}
    plugins["http-api"] = {"accounts": True}
    plugins["search"] = {"matches": 3}


@pytest.fixture(scope="module")
def regions():
    with Regions(2, prepare=prepare) as r:
        yield r


@pytest.fixture
def eu(regions):
    """The primary."""
    yield regions["eu"]
    regions.heal()
    regions.until_linked()


@pytest.fixture
def us(regions, eu):
    return regions["us"]


def until(wanted):
    deadline = time.monotonic() + 60
    while not wanted():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def answer_to(server, command, **args):
    """Also if the command fails."""
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(server.path("ctl"))
        s.sendall(json.dumps({"command": command, "args": args}).encode() + b"\n")
        with s.makefile("rb") as f:
            return json.loads(f.readline())


def lives_in(server, jid):
    rows = server.command("account list", domain=jid.split("@")[1]).get("rows", [])
    return jid in [row["jid"] for row in rows]


def sessions_in(server, account):
    """In that region itself."""
    rows = server.command("session list", domain=account.domain).get("rows", [])
    return [row for row in rows if row["jid"].startswith(account.jid + "/")]


def started(connect, server, account, **kw):
    c = connect(server=server, domain=account.domain)
    c.account = account
    return c.start(**kw)


def refusal(login, *args, **kw):
    with pytest.raises(AuthFailed) as e:
        login(*args, **kw)
    return e.value.condition


def heard(c):
    return text(c.until(lambda e: name(e) == "message"), "body")


# ---- logins ----------------------------------------------------------------------------------


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-256"])
def test_two_devices_in_two_regions(eu, us, connect, mechanism):
    a = us.account()
    far, near = connect(a, "far", server=eu, mechanism=mechanism), connect(a, "near", server=us)
    far.message(near.jid, "there")
    assert heard(near) == "there"
    near.message(far.jid, "back")
    assert heard(far) == "back"
    assert sessions_in(eu, a) == []
    assert [(row["address"], row["encrypted"]) for row in us.command("session info", jid=far.jid)["rows"]] \
        == [("127.0.0.1", True)]
    far.close()
    until(lambda: len(sessions_in(us, a)) == 1)


@pytest.mark.parametrize("binding", ["tls-exporter", "tls-server-end-point"])
def test_channel_binding_and_downgrade_protection(eu, us, connect, binding):
    c = started(connect, us, eu.account())
    x = Scram("SCRAM-SHA-256-PLUS", c.account.user, c.account.password, (binding, c.binding(binding)))
    c.auth("SCRAM-SHA-256-PLUS", x.first())
    challenge = base64.b64decode(c.expect("challenge").text)
    assert attributes(challenge.decode())["h"] == downgrade_hash("sha256", c.mechanisms, c.bindings)
    c.respond(x.final(challenge))
    c.sasl_result()
    assert c.bind()

    c = started(connect, us, c.account)
    c.binding = lambda kind: b"x" * 32
    assert refusal(c.scram, "SCRAM-SHA-256-PLUS", binding=binding) == "not-authorized"


def test_no_initial_response_and_abort(eu, us, connect):
    c = started(connect, eu, us.account())
    c.auth("SCRAM-SHA-1", Scram("SCRAM-SHA-1", c.account.user, "x").first())
    c.expect("challenge")
    c.send("<abort xmlns='%s'/>" % NS.SASL)
    assert refusal(c.sasl_result) == "aborted"
    c.auth("PLAIN")
    c.expect("challenge")
    c.respond(("\0%s\0%s" % (c.account.user, c.account.password)).encode())
    c.sasl_result()
    assert c.bind()


@pytest.mark.parametrize("names_itself", [False, True])
def test_sasl2_with_bind2_and_fast(eu, us, connect, names_itself):
    device = Device(connect, us.account(), "HT-SHA-256-EXPR", server=eu)
    if names_itself:
        device.open = lambda: started(connect, device.server, device.account, tls="direct",
                                      from_=device.account.jid)
    device.password(inline=BIND2)
    for device.server in us, eu:
        c, success = device.login(inline=BIND2)
        assert child(success, "bound", NS.BIND2) is not None
        c.expect("features", NS.STREAM)
        c.ping()
    assert refusal(device.login, token="x" * 40) == "not-authorized"


def test_without_sasl2_the_header_does_not_choose_the_region(eu, us, connect):
    here, there = eu.account(), us.account()
    c = started(connect, eu, here, tls="direct", from_=there.jid)
    c.auth("PLAIN")
    c.expect("challenge", NS.SASL)
    c.respond(("\0%s\0%s" % (here.user, here.password)).encode())
    c.expect("success", NS.SASL)


def test_a_reset_link_by_another_regions_token_can_be_ended_from_there(eu, us):
    token = eu.request("api-token create", name="desk")["rows"][0]["token"]
    with Api(eu.http, "Bearer " + token) as api:
        answer = api("POST", "/api/v1/accounts/%s/password-reset" % us.account().jid, {})
    link = "/invite/" + answer[1]["items"][0]["token"]
    with Http(us.http) as http:
        assert http.get(link).status == 200
        eu.ctl("invite", "revoke-resets", DOMAIN)
        assert http.get(link).status == 404


def test_a_token_of_mongooseim(eu, us, connect):
    a = us.account()
    token = eu.command("auth-token request", user=a.jid)["rows"][0]["access"]
    c = started(connect, eu, a)
    c.auth("X-OAUTH", token)
    c.sasl_result()
    assert c.bind().startswith(a.jid)


def test_a_client_certificate(eu, us, connect, tmp_path):
    """XEP-0257: the account has registered it, in its home region."""
    a = us.account()
    certs.make(str(tmp_path), "phone.test")
    der = "".join((tmp_path / "fullchain.pem").read_text().split("-----")[2].split())
    assert connect(a, server=us).iq("set", "<append xmlns='urn:xmpp:saslcert:1'><name>phone</name>"
                                    "<x509cert>%s</x509cert></append>" % der).get("type") == "result"
    c = connect(server=eu)
    c.certificate = str(tmp_path)
    c.start()
    c.auth("EXTERNAL", a.jid.encode())
    c.sasl_result()
    assert c.bind().startswith(a.jid)


def test_anonymous_users_live_in_the_primary(eu, us, connect):
    c = connect(server=us, domain=ANON).start()
    c.auth("ANONYMOUS")
    c.sasl_result()
    c.bind()
    c.ping()
    assert [row["jid"] for row in eu.command("session list", domain=ANON)["rows"]] == [c.jid]


@pytest.mark.parametrize("kind", [WsClient, BoshClient])
def test_websocket_and_bosh(eu, us, connect, kind):
    a = us.account()
    near = connect(a, "near", server=us)
    with kind(eu, a) as c:
        c.login("web", tls=None)
        c.message(near.jid, "there")
        assert heard(near) == "there"
        near.message(c.jid, "back")
        assert heard(c) == "back"
        c.close()
    until(lambda: len(sessions_in(us, a)) == 1)


def test_all_at_once_and_gone(eu, us, connect):
    """A script that waits for no answer."""
    a = us.account()
    near = connect(a, "near", server=us)
    c = connect(server=eu).connect(eu.port_plain)
    c.open()
    secret = base64.b64encode(("\0%s\0%s" % (a.user, a.password)).encode()).decode()
    c.send("<auth xmlns='%s' mechanism='PLAIN'>%s</auth>%s<iq type='set' id='b'><bind xmlns='%s'/></iq>"
           "<message to='%s'><body>bye</body></message>" % (
               NS.SASL, secret, c.stream_header(), NS.BIND, near.jid))
    c.sock.shutdown(socket.SHUT_WR)
    assert heard(near) == "bye"


def test_failures_count_across_regions(eu, us, connect):
    """An unknown name gets what a wrong password gets, and another name can be tried afterwards."""
    here, there = us.account(), eu.account()
    c = started(connect, us, here)
    assert refusal(c.scram, user=there.user, password="wrong") == "not-authorized"
    assert refusal(c.scram, user="nobody") == "not-authorized"
    c.scram()
    assert c.bind().startswith(here.jid)

    c = started(connect, us, here)
    for user in there.user, here.user, "nobody", there.user, there.user:
        assert refusal(c.plain, user, "wrong") == "not-authorized"
    c.expect_stream_error("policy-violation")


def test_a_suspended_account(eu, us, connect):
    a = us.account()
    c = connect(a, server=eu)
    eu.command("account suspend", jid=a.jid)
    c.expect_stream_error("policy-violation")
    assert refusal(connect, a, server=eu) == "account-disabled"


def test_the_limit_of_a_stanza_holds(eu, us, connect):
    c = connect(us.account(), server=eu)
    c.message(c.jid, "x" * 100000)
    assert len(heard(c)) == 100000
    c.message(c.jid, "x" * 300000)
    c.expect_stream_error("policy-violation")


def test_a_client_that_reads_late_loses_nothing(eu, us, connect):
    a = us.account()
    near, far = connect(a, "near", server=us), connect(server=eu)
    far.account = a
    far.connect(eu.port_plain, rcvbuf=4096).open()
    far.plain()
    far.bind("far")
    for k in range(60):
        near.message(far.jid, "%d %s" % (k, "x" * 50000), type_="normal")
    near.ping()
    assert [heard(far).split()[0] for _ in range(60)] == [str(k) for k in range(60)]


def test_a_cut_ends_the_connection_and_the_client_resumes_anywhere(regions, eu, us, connect, sm):
    a, local = us.account(), eu.account()
    near, first = connect(a, "near", server=us), sm(a, eu).login("far")
    first.enable()
    during = started(connect, eu, a)
    x = Scram("SCRAM-SHA-1", a.user, a.password)
    during.auth("SCRAM-SHA-1", x.first())
    challenge = base64.b64decode(during.expect("challenge").text)

    regions.cut("eu", "us")
    first.expect_closed()
    regions.until_cut("eu", "us")
    during.respond(x.final(challenge))
    assert refusal(during.sasl_result) == "temporary-auth-failure"
    assert refusal(during.plain) == "temporary-auth-failure"
    assert answer_to(eu, "account check", jid=a.jid)["code"] == "try-again"
    with Api(eu.http, basic(a.jid, a.password)) as api:
        assert api("GET", "/api/contacts")[0] == 503
    assert "region us" in eu.command("announce online", domain=OTHER, text="hi")["warning"]
    assert condition(search(connect(local, server=eu), "Nobody")) == "remote-server-timeout"
    near.message(first.jid, "meanwhile")

    regions.heal()
    regions.until_linked()
    second = sm(a, eu).authenticate()
    assert name(second.resume_of(first)) == "resumed"
    assert heard(second) == "meanwhile"
    third = sm(a, us).authenticate()
    assert name(third.resume_of(second)) == "resumed"
    second.expect_stream_error("conflict")


# ---- registration ----------------------------------------------------------------------------


def register(c, user):
    a = c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username>"
             "<password>correct horse</password></query>" % user)
    c.account = Account(user, c.domain, "correct horse")
    return a.get("type") if a.get("type") == "result" else condition(a)


def test_an_account_lives_where_it_registers(eu, us, connect):
    c = connect(server=us).start()
    assert register(c, "newcomer") == "result"
    assert lives_in(us, c.account.jid)
    assert register(connect(server=eu).start(), "newcomer") == "conflict"
    assert answer_to(eu, "account register", jid=c.account.jid, password="other")["code"] == "exists"


def test_accounts_of_a_placed_domain_are_made_in_its_region(eu, us, connect):
    eu.ctl("region", "place", OTHER, "us")
    c = connect(server=eu, domain=OTHER).start()
    assert register(c, "customer") == "result"
    c.scram()
    c.bind()
    assert lives_in(us, c.bare) and lives_in(us, eu.account(domain=OTHER).jid)


def test_the_form_of_an_invitation_works_in_another_region(eu, us):
    token = eu.command("invite create", domain=DOMAIN, inviter=us.account().jid)["rows"][0]["token"]
    form = "username=webguest&password=correct+horse&repeat=correct+horse"
    with Http(eu.http) as h:
        for status in 200, 404:
            h.send("POST /invite/%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s" % (
                token, DOMAIN, len(form), form))
            assert h.answer().status == status
    assert lives_in(us, "webguest@" + DOMAIN)


def test_an_invitation_works_in_another_region(eu, us, connect):
    romeo = us.account()
    token = eu.command("invite create", domain=DOMAIN, inviter=romeo.jid)["rows"][0]["token"]
    with Http(eu.http) as h:
        assert romeo.jid.encode() in h.get("/invite/" + token).body
        assert h.get("/invite/" + token[:-1]).status == 404

    def show(c, token):
        return c.iq("set", "<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token)
    c = connect(server=eu).start()
    assert condition(show(c, token[:-1])) == "item-not-found"
    assert show(c, token).get("type") == "result"
    assert register(c, "juliet") == "result"
    c.scram()
    c.bind()
    assert c.roster()[romeo.jid].get("subscription") == "both" and lives_in(us, c.bare)
    assert condition(show(connect(server=eu).start(), token)) == "item-not-found"


# ---- commands and APIs -----------------------------------------------------------------------


def test_a_command_runs_in_the_home_region(eu, us, connect):
    a = us.account()
    eu.ctl("account", "password", a.jid, "a new one")
    a.password = "a new one"
    c = connect(a, server=us)
    for command, args in (("account check", {"jid": a.jid}), ("roster list", {"user": a.jid}),
                          ("account check", {"jid": a.jid, "password": "wrong"}),
                          ("account check", {"jid": "nobody@" + DOMAIN}),
                          ("session list", {"domain": DOMAIN, "user": a.jid})):
        here, there = answer_to(eu, command, **args), answer_to(us, command, **args)
        assert "warning" not in here
        assert {**here, "rows": len(here.get("rows", []))} == {**there, "rows": len(there.get("rows", []))}
    eu.command("session kick", jid=a.jid)
    c.expect_stream_error("policy-violation")
    eu.ctl("account", "unregister", a.jid)
    assert not lives_in(us, a.jid)


def test_commands_for_rooms(eu, us, connect):
    """The rooms are in the primary."""
    a, room = us.account(), "lounge@conference." + DOMAIN
    eu.command("muc open", user=a.jid, room=room)
    assert us.command("muc info", room=room)["rows"][0]["room"] == room
    listed = us.command("muc list", domain=DOMAIN)
    assert [row["room"] for row in listed["rows"]] == [room] and "warning" not in listed


def test_an_administrator_sends_for_an_account(eu, us, connect):
    ann, bob = us.account(), connect(eu.account(), server=eu, presence="")
    us.command("message send", to=bob.bare, text="by command", **{"from": ann.jid})
    assert heard(bob) == "by command"
    assert answer_to(us, "message send", to="nobody@" + DOMAIN, text="x")["code"] == "not-found"
    with GraphQL(eu.http, ROOT) as g:
        g.data("mutation S($s: XmlElement!) { stanza { sendStanza(stanza: $s) { id } } }",
               s="<message from='%s' to='%s' type='chat'><body>by API</body></message>" % (ann.jid, bob.bare))
    assert heard(bob) == "by API"


def test_profiles_and_new_groups(eu, us):
    for here, there in (eu, us), (us, eu):
        new, a = "put-%s@%s" % (here.region, DOMAIN), there.account()
        assert [s.request("account put", jid=new, name=s.region)["rows"][0]["created"]
                for s in (here, there)] == [True, False]
        for who in basic(a.jid, a.password), basic(*ROOT):
            with Api(here.http, who) as api:
                path = "/api/v1/accounts/" + a.jid
                assert api("GET", path + "/profiles/" + new)[1]["name"] == there.region
                assert api("PATCH", path + "/profile", {"data": {"a": 1}})[1]["data"] == {"a": 1}
                status, made = api("POST", path + "/light-rooms", {"name": "Tea", "members": [new]})
                assert status == 200, made
                assert api("GET", path + "/light-rooms/" + made["room"])[1]["name"] == "Tea"


def test_a_list_says_that_it_covers_one_region(eu, us):
    for command in "account list", "account count", "session count", "presence list":
        assert us.command(command, domain=DOMAIN)["warning"] == "this covers only the region us"
    assert "only the region eu" in eu.ctl("account", "count").stderr
    assert "warning" not in us.command("status") and "warning" not in us.command("domain list")


def test_http_logins_and_their_rights(eu, us):
    a, other = us.account(), us.account()
    with Api(eu.http, basic(a.jid, a.password)) as api:
        assert api("GET", "/api/v1/accounts/%s/usage" % a.jid)[0] == 200
        assert api("GET", "/api/v1/accounts/%s/usage" % other.jid)[0] == 403
        status, made = api("POST", "/api/v1/tokens", {"name": "app", "user": a.jid, "read-only": True})
        assert status in (200, 201), made
    with Api(eu.http, "Bearer " + made["token"]) as api:
        assert api("GET", "/api/v1/accounts/%s/usage" % a.jid)[0] == 200
        assert api("GET", "/api/v1/accounts/%s/usage" % other.jid)[0] == 403
        assert api("DELETE", "/api/v1/sessions?jid=" + a.jid)[0] == 403
        us.command("account suspend", jid=a.jid)
        assert api("GET", "/api/v1/accounts/%s/usage" % a.jid)[0] == 401
    for who in basic(a.jid, a.password), basic(other.jid, "wrong"), "Bearer " + made["token"][:-2] + "aa":
        with Api(eu.http, who) as api:
            assert api("GET", "/api/v1/accounts/%s/usage" % a.jid)[0] == 401


def test_an_administrator_needs_the_second_factor_everywhere(eu, us):
    boss = us.account("boss")
    with Api(eu.http, basic(boss.jid, boss.password)) as api:
        assert api("GET", "/api/v1/status")[1]["pid"] == eu.pid
        token = api("POST", "/api/v1/tokens", {"name": "script"})[1]["token"]
        secret = eu.command("admin code", jid=boss.jid)["rows"][0]["secret"]
        assert api.ask("GET", "/api/v1/status").get("meerkat-code") == "needed"
        assert api("GET", "/api/v1/status", Meerkat_Code=code_of(secret, time.time()))[0] == 200
    with Api(eu.http, "Bearer " + token) as api:
        assert api("GET", "/api/v1/status")[1]["pid"] == eu.pid


def test_the_client_api_and_its_events(eu, us):
    a, b = us.account(), us.account()
    events = Events(eu.http, b)
    with Api(eu.http, basic(a.jid, a.password)) as api:
        assert api("POST", "/api/messages", {"to": b.jid, "body": "x" * 100000})[0] == 200
        api.http.expect_end()
    assert events.next()[2]["body"] == "x" * 100000
    events.close()
    with Api(eu.http, basic(b.jid, b.password)) as api:
        assert [m["from"] for m in api("GET", "/api/messages")[1]] == [a.jid]
    with GraphQL(eu.http, (a.jid, a.password)) as g:
        assert g.data("{ checkAuth { username } }")["checkAuth"] == {"username": a.jid}
    with GraphQL(eu.narrow, (a.jid, a.password)) as g:
        assert g.error("{ roster { listContacts { jid } } }") == (200, "category_disabled")


# ---- search, uploads, announcements ----------------------------------------------------------


def search(c, last, more=""):
    return c.iq("set", "<query xmlns='%s'><last>%s</last>%s</query>" % (SEARCH, last, more),
                to="vjud." + DOMAIN)


def test_search_finds_the_people_of_all_regions(eu, us, connect):
    people = [(eu, us)[k % 2].account("verona%d" % k) for k in range(5)]
    for a in people:
        eu.command("vcard set", user=a.jid,
                   vcard="<vCard xmlns='vcard-temp'><N><FAMILY>Capulet</FAMILY></N></vCard>")
    c = connect(us.account(), server=us)

    def page(bound=""):
        found = search(c, "capu", "<set xmlns='http://jabber.org/protocol/rsm'>%s</set>" % bound)
        return [int(i.get("jid")[6]) for i in children(found[0], "item", SEARCH)]
    assert page() == [0, 1, 2]
    assert page("<after>verona2</after>") == [3, 4]
    assert page("<before/>") == [2, 3, 4]
    connect(people[0], server=us).iq(
        "set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % c.bare)
    assert page() == [1, 2, 3]


def test_the_home_region_serves_uploads(eu, us, connect):
    c = connect(us.account(), server=eu)
    slot = c.iq("get", "<request xmlns='%s' filename='a.txt' size='5'/>" % UPLOAD, to="upload." + DOMAIN)[0]
    put, get = (re.fullmatch(r"https://us\.meerkat\.test(/.*)", child(slot, n, UPLOAD).get("url"))[1]
                for n in ("put", "get"))
    with Api(us.http) as api:
        assert api.ask("PUT", put, b"hello", Content_Type="application/octet-stream").status == 201
        assert api.ask("GET", get).body == b"hello"


def test_announcements_reach_all_regions(eu, us, connect):
    people = [connect(s.account(), server=s, presence="") for s in (eu, us)]
    for command, *more in ["online"], ["all"], ["motd-set"], ["broadcast", "news"]:
        assert us.ctl("announce", command, DOMAIN, *more, command).stderr == ""
        assert [heard(c) for c in people] == [command] * 2
    eu.command("announce motd-remove", domain=DOMAIN)
    assert answer_to(us, "announce motd", domain=DOMAIN)["code"] == "not-found"


# ---- other deployments -----------------------------------------------------------------------


def test_a_redirect_follows_the_login(regions, eu, us, connect):
    a = us.account()
    settings = us.config["host_types"]["people"]["plugins"]["region"]
    settings["redirect"] = "us.meerkat.test:5222"
    us.write_config()
    us.ctl("reload")
    try:
        for tls, host in ("starttls", "us.meerkat.test:5222"), ("direct", "us.meerkat.test"):
            c = started(connect, eu, a, tls=tls)
            assert refusal(c.plain, password="wrong") == "not-authorized"
            c.auth("PLAIN", ("\0%s\0%s" % (a.user, a.password)).encode())
            assert c.expect_stream_error("see-other-host").element[0].text == host
        connect(a, server=us).ping()
        with WsClient(eu, a) as c:
            c.login(tls=None).ping()
    finally:
        del settings["redirect"]
        us.write_config()
        us.ctl("reload")


@pytest.mark.heavy
def test_the_client_resumes_after_an_upgrade_of_either_side(regions, eu, us, sm):
    c = sm(us.account(), eu).login()
    c.enable()
    for side in eu, us:
        assert "another region" in str(side.command("upgrade"))
        c.expect_stream_error("system-shutdown")
        regions.until_linked()
        before, c = c, sm(c.account, eu).authenticate()
        assert name(c.resume_of(before)) == "resumed"
        c.ping()


@pytest.mark.heavy
def test_a_silent_cut_ends_logins_and_connections(connect):
    with Regions(2, settings={"timeout": "3s"}) as regions:
        a = regions["us"].account()
        before, during = connect(a, server=regions["eu"]), started(connect, regions["eu"], a)
        regions.cut("eu", "us", how="silence")
        assert refusal(during.scram) == "temporary-auth-failure"
        before.expect_closed()


@pytest.mark.heavy
def test_regions_that_are_clusters(connect):
    """The channel leads to any node, which passes the stream on to the account's home node."""
    with Regions(2, prepare=prepare, nodes={"eu": 2, "us": 2}) as regions:
        eu, us = regions.nodes_of("eu"), regions.nodes_of("us")
        for k in range(8):
            a = us[k % 2].account()
            near = connect(a, "near", server=us[0])
            with (SmClient, WsClient, BoshClient)[k % 3](eu[k % 2], a) as c:
                c.login("far", tls="starttls" if k % 3 == 0 else None)
                for n in range(10):
                    c.message(near.jid, "%d %s" % (n, "x" * 20000))
                    assert heard(near)[0] == str(n)
                near.message(c.jid, "back")
                assert heard(c) == "back"
                assert len(eu[0].command("session info", jid=a.jid)["rows"]) == 2
                c.close()
            until(lambda: len(eu[1].command("session info", jid=a.jid)["rows"]) == 1)
