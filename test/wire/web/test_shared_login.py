"""The login of the web chat with a directory, and across regions."""

import contextlib

import pytest

import mk
from mk import slapd
from mk.regions import Regions
from support.web_login import call, chat_account, log_in


def add_pages(server):
    server.config["host_types"]["people"]["plugins"].update({"webchat": {}, "http-api": {"accounts": True}})
    server.http = server.add_http()


@pytest.mark.skipif(not slapd.PROGRAM, reason="no slapd, or no ldap-utils")
@pytest.mark.parametrize("auth", [["ldap"], ["internal", "ldap"]])
def test_an_account_of_a_directory_gets_each_mechanism_that_is_offered(make_server, connect, auth):
    with contextlib.closing(slapd.Slapd(slapd.person("alice", "alice-secret"))) as directory:
        s = make_server({"host_types": {"people": {"auth": auth, "plugins": {
            "ldap": directory.start().settings(capture_keys=False),
            "device-passwords": mk.off("the chat does not need it")}}}}, start=False)
        add_pages(s)
        chat = chat_account(s.start(), log_in(s, mk.Account("alice", s.domain, "alice-secret")))
        offered = {e.text for e in connect(server=s).start().features.findall(".//{*}mechanisms/*")}
        offered &= {"PLAIN", "SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512"}
        assert ("SCRAM-SHA-1" if "internal" in auth else "PLAIN") in offered
        for mechanism in sorted(offered):
            c = connect(server=s).start()
            c.account = chat
            c.plain() if mechanism == "PLAIN" else c.scram(mechanism)


def test_an_account_of_another_region(connect):
    with Regions(2, prepare=add_pages) as regions:
        eu, alice = regions["eu"], regions["us"].account()
        session, own = log_in(eu, alice), "/api/v1/accounts/" + alice.jid
        assert [call(eu, session, "GET", own + path)[0] for path in ("/usage", "/data")] == [200, 403]
        assert len(call(eu, session, "GET", own + "/web-logins")[1]["items"]) == 1
        tab = connect(chat_account(eu, session), server=eu)
        assert call(eu, session, "DELETE", "/chat/session")[0] == 200
        tab.expect_stream_error("not-authorized")
        assert call(eu, session, "GET", "/chat/session")[0] == 401
