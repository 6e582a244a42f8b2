"""XEP-0012: when somebody was here last; XEP-0256: what clients tell of it in presence."""

import time

import pytest

import mk
from mk import child, name, settled, to_str

LAST = "jabber:iq:last"


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"last": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def friends(s, connect):
    """b gets a's presence, but not the other way."""
    s.accounts.clear()
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    b.send("<presence type='subscribe' to='%s'/>" % a.bare)
    a.until(lambda e: name(e) == "presence" and e.get("type") == "subscribe")
    a.send("<presence type='subscribed' to='%s'/>" % b.bare)
    b.until(lambda e: name(e) == "presence" and e.get("from") == a.jid)
    return a, b


def ask(c, to=None):
    return c.iq("get", "<query xmlns='%s'/>" % LAST, to=to)


def seconds(a):
    assert a.get("type") == "result", to_str(a)
    return int(a[0].get("seconds"))


def condition(a):
    assert a.get("type") == "error", to_str(a)
    return name(child(a, "error")[0])


def test_who_went(s, friends):
    """Section 4: with the words of the last presence."""
    a, b = friends
    assert seconds(ask(b, a.bare)) == 0 and ask(b, a.bare)[0].text is None
    a.send("<presence type='unavailable'><status>Heading Home</status></presence>")
    settled(a, b)
    r = ask(b, a.bare)
    assert seconds(r) < 60 and r[0].text == "Heading Home"
    a.close()
    assert ask(b, a.bare)[0].text == "Heading Home"


def test_after_a_restart(s, friends, connect):
    a, b = friends
    bare = a.bare
    a.close()
    s.restart()
    b = connect(b.account, server=s)
    r = ask(b, bare)
    assert seconds(r) < 600 and r[0].text is None


def test_who_may_ask(s, friends):
    """Sections 4 and 5: who may see the presence; others are refused, also for nobody."""
    a, b = friends
    assert condition(ask(a, b.bare)) == "forbidden"
    assert condition(ask(a, "nobody@" + s.domain)) == "forbidden"
    assert seconds(ask(a, a.bare)) == 0 and seconds(ask(a)) == 0


def test_a_client_is_asked(s, friends):
    """Section 5: by who may see its presence, and by nobody else."""
    a, b = friends
    assert condition(ask(a, b.jid)) == "forbidden"
    b.expect_nothing()
    b.send("<iq type='get' id='last2' to='%s'><query xmlns='%s'/></iq>" % (a.jid, LAST))
    q = a.until(lambda e: name(e) == "iq")
    a.send("<iq type='result' id='last2' to='%s'><query xmlns='%s' seconds='123'/></iq>" % (
        q.get("from"), LAST))
    assert seconds(b.answer("last2")) == 123


def test_never_here(s, friends):
    a, b = friends
    account = s.account()
    s.ctl("roster", "add", account.jid, b.bare, "--subscription", "from")
    assert condition(ask(b, account.jid)) == "item-not-found"


def test_uptime(s, connect):
    """Section 6."""
    r = ask(connect(s.account(), server=s), s.domain)
    assert 0 <= seconds(r) < 3600 and r[0].text is None


def test_support(s, connect):
    """Section 7."""
    assert LAST in connect(s.account(), server=s).disco()


def test_activity_in_presence(s, friends):
    """0256 2: goes to contacts as it is."""
    a, b = friends
    a.available("<show>away</show><query xmlns='%s' seconds='600'/>" % LAST)
    p = b.until(lambda e: name(e) == "presence" and e.get("from") == a.jid)
    assert child(p, "query", LAST).get("seconds") == "600"


def test_commands(s):
    one, two = s.account(), s.account()
    s.ctl("last", "set", one.jid, "2020-01-01T10:00:00Z", "Bye")
    last_month = time.gmtime(time.time() - 30 * 86400)
    s.ctl("last", "set", two.jid, time.strftime("%Y-%m-%dT10:00:00Z", last_month))
    assert s.ctl_json("last", "get", one.jid) == [
        {"user": one.jid, "time": "2020-01-01T10:00:00.000Z", "status": "Bye"}]
    old = [r["user"] for r in s.ctl_json("last", "old", s.domain, 1000)]
    assert one.jid in old and two.jid not in old
    assert s.ctl_json("last", "count", s.domain, 100000)[0]["users"] >= 2
    assert "like 2026" in s.ctl("last", "set", one.jid, "yesterday", check=False).stderr


def test_who_went_just_now_is_not_old(make_server, connect):
    """Also if that is not stored yet, since somebody else went just before."""
    s = make_server({"host_types": {"people": {"plugins": {"last": {}}}}})
    clients = [connect(s.account(), server=s, presence="") for _ in range(2)]
    for c in clients:
        s.ctl("last", "set", c.bare, "2020-01-01T10:00:00Z")
    for c in clients:
        c.close()
    assert s.ctl_json("last", "remove-old", s.domain, 365) == []


def test_nothing_is_left_of_an_account(s, connect):
    """Nor comes anything after it: the last client is still online when the account goes."""
    account = s.account()
    connect(account, server=s, presence="").close()
    c = connect(account, server=s, presence="")
    s.ctl("account", "unregister", account.jid)
    c.expect_closed()
    # One who goes later is stored later.
    other = s.account()
    connect(other, server=s, presence="").close()
    while not any(r["table"].startswith("last") for r in s.ctl_json("storage", "export", other.jid)):
        pass
    assert s.ctl_json("storage", "export", account.jid) == []


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("away", [30, 100])
@pytest.mark.parametrize("then", ["nothing", "resumption", "desk"])
def test_a_lost_connection_counts_and_not_the_end_of_its_session(make_server, sm, connect, then, away):
    s = make_server({"host_types": {"people": {"plugins": {"last": {}}}}})
    phone = sm(s.account(), s).login()
    phone.enable()
    phone.available()
    asker = connect(phone.account, server=s)
    phone.reset()
    time.sleep(1)
    mk.sim.skip(away)
    assert away <= seconds(ask(asker)) < away + 5
    if then == "resumption":
        back = sm(phone.account, s).authenticate()
        assert name(back.resume_of(phone)) == "resumed"
        back.ping()
        assert seconds(ask(asker)) == 0
        back.reset()
    elif then == "desk":
        connect(phone.account, server=s, presence="").close()
    time.sleep(1)
    mk.sim.skip(400)
    time.sleep(2)
    assert len(s.ctl_json("session", "list")) == 1
    assert 400 <= seconds(ask(asker)) - (away if then == "nothing" else 0) < 410
