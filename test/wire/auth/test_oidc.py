"""The plugin oidc: accounts, names, leavers and outages, against a mock provider."""

import contextlib
import time

import pytest

import mk
from mk.federation import NOBODY
from mk.nodes import Nodes
from support.device_passwords import add, attempt
from support.leavers import Staff, needs_slapd
from support.oidc import Provider, Refused, Visitor, config

pytestmark = pytest.mark.simulated(only=True)
BOSS = "boss@" + mk.server.DOMAIN


@pytest.fixture
def p():
    with contextlib.closing(Provider()) as provider:
        yield provider


@pytest.fixture
def s(make_server, p):
    server = make_server(config(p.settings(), admin={"administrators": [BOSS]}), start=False)
    server.http = server.add_http()
    server.config["check"] = {"resolver": NOBODY, "interval": 0}
    server.config["host_types"]["people"]["plugins"]["oidc"]["redirect_url"] = (
        "http://127.0.0.1:%d/oidc/callback" % server.http)
    server.log_in = lambda *args: Visitor(server, p).log_in(*args)
    return server.start()


def configure(s, **settings):
    s.config["host_types"]["people"]["plugins"]["oidc"].update(settings)
    s.write_config()
    s.command("reload", force=True)


def wait(minutes):
    """In steps, so that rounds run between them."""
    for _ in range(4):
        mk.sim.skip(minutes * 15 - 3)
        time.sleep(3)


def state(s, visitor):
    return s.command("oidc show", user=visitor.name)["rows"][0]["state"]


def findings(s):
    return "\n".join("%(status)s %(finding)s" % r for r in s.command("check")["rows"] if r["check"] == "oidc")


def test_the_first_login_makes_an_account_that_colleagues_find(s, p, connect):
    anna = p.person("Anna", name="Anna <Ärmel>", given_name="Anna", family_name="Ärmel")
    assert "anna" not in s.ctl("account", "list", s.domain).stdout
    v = s.log_in(anna)
    assert v.name == "anna@" + s.domain and "anna" in s.ctl("account", "list", s.domain).stdout
    assert not s.request("account register", jid=v.name, password="a long secret")["ok"]
    bob = connect(s.account(), server=s)

    def found(last):
        answer = bob.iq("set", f"<query xmlns='jabber:iq:search'><last>{last}</last></query>",
                        to="vjud." + s.domain)
        return [item.get("jid") for item in answer.iter("{jabber:iq:search}item")]
    assert found("ärm") == [v.name]
    for name in "Berg", "Bad\1name":
        p.people[anna]["family_name"] = name
        s.log_in(anna)
        assert (found("ärm"), found("berg")) == ([], [v.name])
    s.command("storage erase", jid=v.name)
    assert state(s, v) == "active"
    s.command("account unregister", jid=v.name)
    successor = p.person("anna")
    for link_existing in False, True:
        configure(s, link_existing=link_existing)
        for subject in anna, successor:
            with pytest.raises(Refused, match="taken"):
                s.log_in(subject)
    s.wait_log("removed account.*oidc link")
    s.command("oidc link", user=v.name, subject=successor)
    assert s.log_in(successor).has_access() and not v.has_access()


def test_a_leaver_is_out_within_an_hour_and_may_return(s, p):
    subjects = [p.person() for _ in range(20)]
    *others, anna = [s.log_in(subject) for subject in subjects]
    wait(60)
    assert len(p.requests) == 40 and anna.has_access()
    s.restart()
    claims = p.people.pop(subjects[-1])
    wait(45)
    assert not anna.has_access() and state(s, anna) == "revoked"
    assert all(v.has_access() for v in others)
    p.people[subjects[-1]] = claims
    assert s.log_in(subjects[-1]).has_access()
    s.command("account suspend", jid=anna.name)
    with pytest.raises(Refused, match="suspended"):
        s.log_in(subjects[-1])


def test_an_outage_suspends_nobody(s, p):
    subject = p.person()
    anna = s.log_in(subject)
    configure(s, login_lifetime="1h")
    for failure in ((503, {}), (401, {"error": "unauthorized_client"}), (500, {"error": "invalid_grant"}),
                    (400, {"error": "invalid_request"})):
        p.failure, p.requests = failure, []
        wait(60)
        assert p.requests and anna.has_access()
    assert "not confirmed for two hours: 1" in findings(s)
    p.repair()
    del p.people[subject]
    wait(15)
    assert state(s, anna) == "lapsed"
    wait(24 * 60 + 15)
    assert not anna.has_access()


def test_access_returns_when_the_provider_accepts_the_tokens_again(s, p):
    """Keycloak refuses them while it can't reach its directory."""
    subjects = [p.person() for _ in range(4)]
    s.config["host_types"]["people"]["plugins"]["device-passwords"] = {}
    configure(s)
    phones = [add(s, mk.Account(*s.log_in(subject).name.split("@"), "")) for subject in subjects]
    del p.people[subjects[-1]]
    p.failure = 400, {"error": "invalid_grant", "error_description": "User disabled"}
    wait(120)
    during = findings(s)
    p.repair()
    wait(15)
    assert [attempt(s, phone) for phone in phones] == ["ok", "ok", "ok", "account-disabled"]
    assert "refuses the tokens of 4 of 4" in during and "warning" not in findings(s)
    s.wait_log("state=revoked.*User disabled")
    wait(5 * 24 * 60)
    assert not s.command("oidc show", user=phones[-1].jid)["rows"][0]["refreshable"]


def test_without_a_lasting_refresh_token_she_has_to_log_in_again(s, p):
    configure(s, login_lifetime="3h")
    subjects, visitors = [p.person(), p.person()], []
    for subject, tokens in zip(subjects, ({"refresh_token": None}, {"refresh_expires_in": 1800})):
        p.tokens = tokens
        visitors.append(s.log_in(subject))
    assert "if they leave: 2" in findings(s)
    wait(170)
    assert all(v.has_access() for v in visitors)
    wait(20)
    assert [(v.has_access(), state(s, v)) for v in visitors] == [(False, "expired")] * 2
    assert s.log_in(subjects[0]).has_access()


def test_groups(s, p):
    configure(s, groups=["chat"])
    for claims in {}, {"groups": ["chatter"]}:
        with pytest.raises(Refused, match="not-a-member"):
            s.log_in(p.person(**claims))
    with pytest.raises(Refused, match="invalid"):
        s.log_in(p.person(_claim_names={"groups": "src1"}))
    s.wait_log("the person is in too many")
    subject = p.person(groups=["staff", "chat"])
    anna = s.log_in(subject)
    del p.people[subject]["groups"]
    wait(60)
    assert not anna.has_access() and state(s, anna) == "not-a-member"
    p.people[subject]["groups"], p.tokens = ["chat"], {"id_token": None}
    wait(60)
    assert state(s, anna) == "active"


def test_existing_accounts_are_linked_only_with_consent(s, p, connect):
    old, boss = s.account(), p.person("boss")
    subject = p.person(old.user)
    configure(s, link_existing=True)
    assert s.log_in(subject).name == old.jid
    for refused in boss, p.person(old.user):
        with pytest.raises(Refused, match="taken"):
            s.log_in(refused)
    s.wait_log(boss + ".*oidc link")
    assert "already has" in s.request("oidc link", user=BOSS, subject=subject)["error"]
    s.command("oidc link", user=BOSS, subject=boss)
    console = s.log_in(boss, "full")
    assert console.api("GET", "/status")[0] == 200 and s.log_in(boss).api("GET", "/status")[0] == 403
    s.command("oidc link", user=BOSS, subject=p.person())
    assert not console.has_access()

    connect(old, server=s).close()
    del p.people[subject]
    wait(60)
    with pytest.raises(mk.AuthFailed):
        connect(old, server=s)
    s.command("account unregister", jid=old.jid)
    assert old.user not in s.ctl("account", "list", s.domain).stdout


@needs_slapd
def test_a_removal_that_the_directory_prevents_keeps_the_link(s, p):
    with contextlib.closing(Staff(["anna"])) as directory:
        people = s.config["host_types"]["people"]
        people["auth"], people["plugins"]["ldap"] = ["oidc", "ldap"], directory.start().settings()
        configure(s, link_existing=True)
        subject = p.person("anna")
        anna, ben = s.log_in(subject), s.log_in(p.person("ben"))
        configure(s, link_existing=False)
        assert not s.request("account unregister", jid=anna.name)["ok"]
        assert s.log_in(subject).name == anna.name
        assert [v.api("GET", "/accounts/ME/features")[1]["removal"] for v in (anna, ben)] == [False, True]
        directory.stop()
        for v in anna, ben:
            assert not s.request("account unregister", jid=v.name)["ok"] and state(s, v) == "active"
        directory.start()
        wait(2)
        assert not s.request("account unregister", jid=anna.name)["ok"] and anna.has_access()
        s.command("account unregister", jid=ben.name)
        assert not ben.has_access() and not s.request("oidc show", user=ben.name)["ok"]


def test_the_data_of_a_former_source_is_not_given_away(s, p):
    old = s.account()
    s.config["host_types"]["people"]["auth"] = ["oidc"]
    configure(s)
    with pytest.raises(Refused, match="taken"):
        s.log_in(p.person(old.user))


def test_another_issuer_gets_neither_accounts_nor_tokens_nor_codes(s, p):
    subject = p.person()
    anna = s.log_in(subject)
    code = anna.come_back(p.authorize(subject, anna.begin()))
    with contextlib.closing(Provider()) as new:
        new.people = p.people
        configure(s, issuer=new.issuer)
        with pytest.raises(Refused, match="expired"):
            anna.finish(code)
        wait(60)
        assert new.requests == [] and anna.has_access()
        with pytest.raises(Refused, match="taken"):
            Visitor(s, new).log_in(subject)
        configure(s, link_existing=True)
        assert Visitor(s, new).log_in(subject).name == anna.name


def test_a_login_survives_a_restart_and_a_new_key(s, p):
    p.metadata = {"token_endpoint_auth_methods_supported": ["client_secret_post"]}
    v = Visitor(s, p)
    response = p.authorize(p.person(), v.begin())
    s.restart()
    assert v.finish(v.come_back(response)).has_access() and "client_secret" in p.requests[0]
    p.rotate()
    time.sleep(10)
    assert s.log_in(p.person()).has_access()


def test_an_unverified_address_names_nobody(s, p):
    configure(s, username_key="email")
    address = "anna@" + s.domain
    with pytest.raises(Refused, match="invalid"):
        s.log_in(p.person(email=address, email_verified=False))
    assert s.log_in(p.person(email=address, email_verified=True)).name == address


def test_check(s, p):
    good = findings(s)
    assert ":%d/oidc/callback" % s.http in good and "error" not in good and "warning" not in good
    configure(s, client_secret="wrong")
    assert "unauthorized_client" in findings(s)
    for metadata, text in (({"issuer": "https://other.example"}, "calls itself 'https://other.example'"),
                           ({"authorization_endpoint": "http://other.example/"}, "must begin with https")):
        p.metadata = metadata
        assert text in findings(s)
    with pytest.raises(Refused, match="unavailable"):
        Visitor(s, p).begin()


@pytest.mark.heavy
def test_any_node_serves_any_step(p):
    with contextlib.closing(Nodes(2, changes=config(p.settings()))) as nodes:
        for node in nodes.servers:
            node.http = node.add_http()
        nodes.start()
        nodes.agree()
        v = Visitor(nodes[0], p)
        response = p.authorize(p.person(), v.begin())
        v.server = nodes[1]
        v.finish(v.come_back(response))
        v.server = nodes[0]
        assert v.has_access() and v.api("GET", "/accounts/ME/features")[1]["jid"] == v.name


def test_no_password_change_is_offered(s, p):
    features = s.log_in(p.person()).api("GET", "/accounts/ME/features")[1]
    assert (features["password_change"], features["removal"]) == (False, True)
