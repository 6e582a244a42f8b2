"""The plugin oidc: each cell of the manual's table of states, and what counts as each event."""

import contextlib
import pathlib
import re
import time

import pytest

import mk
from mk.nodes import Nodes
from support.oidc import Provider, Refused, Visitor, config
from support.oidc_site import DISABLED, DOWN, SIGNED_OUT, TOO_OLD, UNEXPLAINED, Employee, refusal, serve, wait

pytestmark = pytest.mark.simulated(only=True)


@pytest.fixture
def p():
    with contextlib.closing(Provider()) as provider:
        yield provider


@pytest.fixture
def s(make_server, p):
    return serve(make_server, p)


def manual():
    """{event: {state: the next state}}"""
    text = pathlib.Path(mk.server.ROOT, "auth/oidc/README.md").read_text()
    head, _, *rows = [line.replace("`", "").strip("| ").split(" | ")
                      for line in re.search(r"(?s)\| event \|.*?\n\n", text)[0].strip().split("\n")]
    return {row[0]: dict(zip(head[2:], row[2:])) for row in rows}


@pytest.mark.parametrize("event", manual())
def test_each_cell(make_server, p, event):
    s = serve(make_server, p, groups=["chat"], login_lifetime="1h")
    people = {state: Employee(s, groups=["chat"]) for state in manual()[event] if state != "expired"}
    p.tokens = {"refresh_token": None}
    people["expired"] = Employee(s, groups=["chat"])
    p.repair()
    people["lapsed"].gets(TOO_OLD)
    people["revoked"].gets(DISABLED)
    people["not-a-member"].claims["groups"] = []
    wait(75)
    assert [e.state() for e in people.values()] == list(people)

    for e in people.values():
        e.claims["groups"] = [] if event == "no group" else ["chat"]
        if event == "login":
            e.log_in()
        e.gets({"no answer": DOWN, "a day": DOWN, "lapse": TOO_OLD, "old copy": UNEXPLAINED,
                "refusal": UNEXPLAINED}.get(event))
    if event == "old copy":
        s.ctl("backup", s.path("backup"))
        s.ctl("restore", s.path("backup"), "--force", "--rows-only")
        s.stop()
        mk.sim.skip(45 * 60)
        s.start()
    wait(*((24 * 60, 12 * 60) if event == "a day" else (45,)))
    for before, after in manual()[event].items():
        e = people[before]
        assert (before, e.state(), e.chats()) == (before, after.split(",")[0], after in ("active", "lapsed"))


def test_a_lapse_gives_one_message_and_one_day_without_new_devices(s, p, connect):
    anna = Employee(s)
    anna.gets(TOO_OLD)
    wait(90)
    s.restart()
    wait(23 * 60, 23 * 30)
    phone = connect(anna.phone, server=s)
    phone.send("<presence/>")
    phone.until(lambda e: "/oidc/login?page=/account/" in (mk.text(e, "body") or ""))
    phone.expect_nothing()
    assert anna.browser.has_access()
    assert "log in at the provider" in s.request("device-password create", user=anna.jid, name="x")["error"]
    wait(30)
    assert not anna.chats() and not anna.browser.has_access()
    anna.log_in()
    assert anna.chats()


def test_what_counts_as_a_lapse(make_server, p):
    s = serve(make_server, p, token_lifetime="80m")
    google, entra, early, okta, disabled, late = people = [Employee(s) for _ in range(6)]
    p.tokens = {"refresh_expires_in": 1800, "scope": "openid offline_access"}
    people.append(keycloak := Employee(s))
    p.repair()
    google.gets(refusal(error_subtype="invalid_rapt"))
    entra.gets((400, {"error": "interaction_required", "error_codes": [50078]}))
    early.gets(refusal(error_description="The refresh token is invalid or expired."))
    keycloak.gets(UNEXPLAINED)
    wait(60)
    okta.gets(UNEXPLAINED)
    disabled.gets(DISABLED)
    wait(45)
    late.gets(UNEXPLAINED)
    wait(45)
    assert [e for e in people if e.chats()] == [google, entra, okta, keycloak]


@pytest.mark.parametrize("error", ["invalid_grant", "interaction_required"])
def test_a_person_who_must_enrol_a_second_factor_has_not_left(s, error):
    people = {code: Employee(s) for code in (50072, 50074, 50079, 50158)}
    for code, e in people.items():
        e.gets((400, {"error": error, "error_codes": [code]}))
    wait(60)
    assert {e.state() for e in people.values()} == {"lapsed"}


def test_tokens_that_an_outage_has_outlasted_are_not_all_tried(s, p):
    people = [Employee(s) for _ in range(40)]
    p.failure = DOWN
    wait(120, 30)
    p.repair()
    p.grants.clear()
    wait(180, 30)
    assert {e.state() for e in people} == {"lapsed"} and len(p.requests) < 25
    people[0].log_in()
    wait(22 * 60, 11 * 60)
    assert [e.chats() for e in people[:2]] == [True, False]


@pytest.mark.parametrize("minutes, answer", [(45, UNEXPLAINED), (120, DISABLED), (120, SIGNED_OUT)])
def test_a_short_outage_or_a_named_cause_gives_no_day(s, minutes, answer):
    anna = Employee(s)
    anna.gets(DOWN)
    wait(minutes, 5)
    anna.gets(answer)
    wait(15, 5)
    assert not anna.chats()


@pytest.mark.parametrize("hours, state", [(8, "lapsed"), (65, "lapsed"), (8 * 24, "expired")])
def test_tokens_that_lapse_while_the_server_is_stopped(s, p, hours, state):
    """A restore before her last renewal, and a second start before the first round, change nothing."""
    s.ctl("backup", s.path("backup"))
    s.ctl("restore", s.path("backup"), "--force", "--rows-only")
    time.sleep(20)
    answers = UNEXPLAINED, TOO_OLD, DISABLED, SIGNED_OUT, None
    people = [Employee(s) for _ in answers]
    for e, answer in zip(people, answers):
        e.gets(answer)
    s.stop()
    mk.sim.skip(hours * 3600)
    s.start().restart()
    wait(15, 5)
    assert [e.state() for e in people] == [state, state, "revoked", "expired", "active"]
    assert [e.chats() for e in people] == [state == "lapsed"] * 2 + [False, False, True]
    wait(24 * 60, 12 * 60)
    assert not any(e.chats() for e in people[:4])


def test_tokens_that_downtime_has_outlasted_are_not_all_tried(s, p):
    people = [Employee(s) for _ in range(40)]
    s.stop()
    p.repair()
    p.grants.clear()
    mk.sim.skip(8 * 3600)
    s.start()
    wait(15, 5)
    assert {e.state() for e in people} == {"lapsed"} and len(p.requests) < 25


def test_it_backs_off(s, p):
    anna = Employee(s)
    anna.gets((429, {}))
    p.headers, p.requests = {"Retry-After": "3000"}, []
    wait(90, 10)
    assert len(p.requests) == 1
    anna.gets(None)
    wait(30)
    p.repair()
    anna.gets(UNEXPLAINED)
    wait(600, 30)
    assert len(p.requests) == 4


def test_only_a_refusal_or_a_lost_name_in_userinfo_counts(s, p):
    nameless = {"preferred_username": None}
    p.userinfo = nameless
    never_named = Employee(s)
    p.repair()
    never_named.claims.update(nameless)
    anna = Employee(s)
    for status, claims, has_access in ((500, {}, True), (200, {"sub": "other", **nameless}, True),
                                       (200, nameless, False), (500, {}, False), (200, {}, True),
                                       (401, {}, False)):
        p.userinfo_status, p.userinfo = status, claims
        wait(45)
        assert (anna.chats(), never_named.chats()) == (has_access, True), (status, claims)


@pytest.mark.parametrize("parallel", [False, True])
def test_a_login_ends_those_that_the_provider_has_revoked(make_server, p, parallel):
    s = serve(make_server, p, **({} if parallel else {"parallel_tokens": False}))
    for answer, stays in (None, True), (TOO_OLD, True), (SIGNED_OUT, False), (UNEXPLAINED, not parallel):
        thief = Employee(s)
        thief.gets(DOWN)
        with pytest.raises(Refused, match="unavailable"):
            thief.log_in()
        thief.gets(answer)
        assert thief.log_in().has_access()
        assert (thief.chats(), thief.browser.has_access()) == (stays, stays), answer


def test_a_login_with_fewer_scopes_does_not_end_the_checks(s, p):
    anna, ben = Employee(s), Employee(s)
    p.tokens = {"refresh_token": None}
    anna.log_in()
    p.tokens, ben.claims["preferred_username"] = {}, None
    ben.log_in()
    assert s.command("oidc show", user=anna.jid)["rows"][0]["refreshable"]
    wait(45)
    assert not ben.chats()


@pytest.mark.parametrize("minutes, answer", [(45, None), (48 * 60, TOO_OLD)])
def test_a_restore_ends_no_device_and_gives_no_leaver_a_day(s, p, minutes, answer):
    anna, leaver = Employee(s), Employee(s)
    s.ctl("backup", s.path("backup"))
    wait(minutes, minutes // 3)
    s.ctl("restore", s.path("backup"), "--force", "--rows-only")
    time.sleep(20)
    anna.log_in()
    p.failure = DOWN
    wait(30)
    p.failure = answer
    wait(15)
    assert (anna.chats(), leaver.state()) == (True, "expired")


@pytest.mark.heavy
def test_a_login_at_one_node_ends_a_thiefs_at_another(p, connect):
    with contextlib.closing(Nodes(2, changes=config(p.settings(), **{"device-passwords": {}}))) as nodes:
        for node in nodes.servers:
            node.http, node.provider = node.add_http(), p
        nodes.start()
        nodes.agree()
        thief = Employee(nodes[0])
        session = connect(thief.phone, server=nodes[0])
        assert thief.browser.has_access()
        thief.gets(SIGNED_OUT)
        Visitor(nodes[1], p).log_in(thief.subject)
        session.expect_stream_error("not-authorized")
        assert not thief.chats() and not thief.browser.has_access()
