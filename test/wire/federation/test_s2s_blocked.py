"""s2s block: the stored list of servers with which there is no traffic."""

import mk
import pytest
from mk.regions import Regions


def is_blocked(s, domain):
    return "has blocked it" in s.command("s2s why", domain=domain)["text"]


def delivers(sender, recipient):
    id_ = sender.message(recipient.jid, "hello")
    return mk.text(recipient.until(lambda e: e.get("id") == id_), "body") == "hello"


def test_a_block_stops_open_streams_in_both_directions(network, connect):
    a, b = network.server("a.test"), network.server("b.test")
    network.start()
    romeo, juliet = connect(a.account(), server=a), connect(b.account(), server=b)
    assert delivers(romeo, juliet) and delivers(juliet, romeo)
    a.ctl("s2s", "block", "B.test", "--reason", "spam")
    assert [(r["domain"], r["reason"]) for r in a.ctl_json("s2s", "blocked")] == [("b.test", "spam")]
    for address in juliet.jid, "room@conference.b.test":
        romeo.message(address, "hello?")
        assert "not-allowed" in mk.to_str(romeo.expect("message", type="error"))
    juliet.message(romeo.jid, "pills")
    a.wait_log("a server's stream was refused.*domain=b.test.*policy-violation")
    romeo.expect_nothing()
    a.ctl("s2s", "unblock", "b.test")
    b.ctl("s2s", "reset", "a.test")
    assert delivers(romeo, juliet) and delivers(juliet, romeo)


def test_what_a_block_covers_after_an_upgrade(make_server):
    s = make_server()
    for domain in "spam.test", "xn--bcher-kva.test", "test":
        s.command("s2s block", domain=domain)
    s.ctl("upgrade")
    assert [is_blocked(s, d) for d in ("spam.test", "a.b.spam.test", "Bücher.test", "test")] == [True] * 4
    assert [is_blocked(s, d) for d in ("nospam.test", "spam.test.invalid")] == [False] * 2
    assert "because spam.test is" in s.command("s2s unblock", domain="b.spam.test")["warning"]
    assert "was not blocked" in s.command("s2s unblock", domain="nospam.test")["warning"]
    for domain in s.domain, "conference." + s.domain, "*.spam.test", "pest@spam.test":
        assert not s.request("s2s block", domain=domain)["ok"], domain
    assert "500 bytes" in s.request("s2s block", domain="x.test", reason="x" * 501)["error"]


@pytest.mark.heavy
def test_it_holds_in_all_regions():
    with Regions(2) as regions:
        regions["eu"].command("s2s block", domain="spam.test")
        assert is_blocked(regions["us"], "spam.test")
        regions["us"].command("s2s unblock", domain="spam.test")
        assert not is_blocked(regions["eu"], "spam.test")
