"""Whoever is locked, deleted or replaced in a directory loses all access (docs/people/leavers.md)."""

import contextlib
import sqlite3
import time

import pytest

import mk.sim
from mk import samba
from mk.backends import until
from mk.nodes import Nodes
from mk.push import enable, node, start_app
from mk.regions import Regions
from mk.slapd import GROUPS, PEOPLE, group, group_dn, person, person_dn
from support.leavers import (
    DAY, DOMAIN, EVERYTHING, GRANTS, PASSWORD, Person, Staff, minutes_pass, needs_slapd, serving,
    settings_for, suspended)
from support.passing_time import PassingTime, take_peak

pytestmark = needs_slapd
simulated = pytest.mark.simulated(only=True)
NAMES = ["anna", "ben", "carl", "dora"]
MANY = ["user%d" % k for k in range(14)]


@pytest.fixture
def company():
    with contextlib.ExitStack() as stack:
        def make(names=NAMES, *entries, auth=("ldap", "internal"), max_failures=0, **settings):
            d = stack.enter_context(contextlib.closing(Staff(names, *entries, max_failures=max_failures)))
            return d.start(), stack.enter_context(serving(auth, ldap=d.settings(**settings)))
        yield make


def findings(s):
    return s.ctl("check", "--local", check=False).stdout


def searches(d):
    return d.log().count(" SRCH base=")


def sql(s, statement, rows=((),)):
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db, db:
        db.executemany(statement, rows)


def needs_sqlite(s):
    if s.config["storage"]["default"] != "sqlite":
        pytest.skip("changes the database itself")


@simulated
def test_a_lock_a_deletion_and_a_new_password(company):
    d, s = company()
    anna, ben, carl, dora = people = [Person(s, n).equip() for n in NAMES]
    s.command("admin grant", jid=ben.jid)
    d.set("anna", "telephoneNumber", "123"), d.lock("ben"), d.remove("carl"), d.password("dora", "another")
    minutes_pass(5, *people)
    assert suspended(s) == {"ben": "locked", "carl": "missing"}
    assert [p.access() for p in people] == [EVERYTHING, set(), set(), set()]
    assert "has locked" in str(s.request("account resume", jid=ben.jid)["error"])
    assert not s.request("account confirm", jid=ben.jid)["ok"]
    d.unlock("ben")
    assert ben.access() == EVERYTHING - {"session"}
    mk.sim.skip(20 * DAY)
    assert anna.grants["fast"]()
    mk.sim.skip(20 * DAY)
    assert anna.grants["fast"]() and anna.grants["device"]()


@simulated
def test_the_locks_and_stamps_of_other_directories(company):
    old, past, future = "20190101000000Z", "20200101000000Z", "29990101000000Z"
    stamp = f"pwdLastSet: 131000000000000000\nwhenChanged: {past}\nuserAccountControl: "
    cases = {                          # the entry, its change, and the access that is left
        "disabled": ("nsAccountLock: FALSE", ("nsAccountLock", "TRUE"), set()),
        "inactive": ("title: x", ("nsAccountLock", "true"), set()),
        "expired": ("krbPrincipalExpiration: " + future, ("krbPrincipalExpiration", past), set()),
        "endless": ("title: x", ("krbPrincipalExpiration", "19700101000000Z"), EVERYTHING),
        "ended": ("pwdEndTime: " + future, ("pwdEndTime", "202001010000+0100"), set()),
        "replaced": ("ipaUniqueID: 1", ("ipaUniqueID", "2"), set()),
        "kerberos": ("krbLastPwdChange: " + old, ("krbLastPwdChange", past), {"password"}),
        "updated": ("pwdUpdateTime: " + old, ("pwdUpdateTime", past), {"password"}),
        "reset": (stamp + "512", ("pwdLastSet", 0), {"password"}),
        "exempt": (stamp + "66048", ("pwdLastSet", 0), EVERYTHING)}
    d, s = company([], *(person(n, PASSWORD, "objectClass: extensibleObject", cases[n][0]) for n in cases))
    people = [Person(s, n).equip() for n in cases]
    for n, (_, change, _) in cases.items():
        d.set(n, *change)
    minutes_pass(5, *people)
    assert {p.user: p.access() for p in people} == {n: cases[n][2] for n in cases}


@simulated
def test_each_grant_notices_a_change_before_any_round(company):
    cases = [(kind, change) for kind in sorted(GRANTS) for change in ("lock", "replace", "password")]
    d, s = company(["-".join(case) for case in cases])
    people = [Person(s, "-".join(case)).equip() for case in cases]
    for p, (_, change) in zip(people, cases):
        p.disconnect()
        getattr(d, change)(p.user, *["another"] * (change == "password"))
    s.restart()
    assert [p.user for p, (kind, _) in zip(people, cases) if p.grants[kind]()] == []


@simulated
def test_a_lockout_an_older_stamp_and_an_outage_end_nothing(company):
    d, s = company(max_failures=2)
    d.set("ben", "pwdChangedTime", "20200202000000Z")
    anna, ben = people = [Person(s, n).equip() for n in NAMES[:2]]
    assert not any(anna.logs_in("wrong") for _ in range(3))
    for stamp in "20200101000000Z", "20200202000000Z":
        d.set("ben", "pwdChangedTime", stamp)
        minutes_pass(4, *people)
    d.stop()
    minutes_pass(11, *people)
    assert suspended(s) == {}
    d.start()
    minutes_pass(1, *people)
    assert [anna.access(), ben.access()] == [EVERYTHING - {"password"}, EVERYTHING]


@simulated
def test_the_directory_lifts_only_its_own_suspensions(company):
    d, s = company()
    assert all(Person(s, n).logs_in() for n in NAMES)
    s.command("account suspend", jid="anna@" + DOMAIN)
    d.lock("anna"), d.lock("ben"), d.lock("carl"), d.remove("dora")
    s.command("account suspend", jid="dora@" + DOMAIN)
    minutes_pass(4)
    s.command("account suspend", jid="ben@" + DOMAIN)
    d.unlock("anna"), d.unlock("ben"), d.unlock("carl")
    minutes_pass(4)
    assert suspended(s) == dict.fromkeys(["anna", "ben", "dora"], "manual")


@simulated
def test_a_new_owner_inherits_nothing_unless_she_is_confirmed(company):
    d, s = company(capture_keys=True)
    former = [Person(s, n).equip() for n in NAMES[:2]]
    anna, ben = (Person(s, n, "newcomer") for n in NAMES[:2])
    for p in former:
        s.command("admin grant", jid=p.jid)
    d.replace("anna", "ben", password="newcomer")
    assert anna.access() == set()
    with anna.client() as c, pytest.raises(mk.AuthFailed):
        c.login()
    minutes_pass(4, *former)
    assert suspended(s) == {"anna": "replaced", "ben": "replaced"}
    assert "another person" in findings(s)
    assert "account confirm" in str(s.request("account resume", jid=anna.jid)["error"])
    s.command("account unregister", jid=anna.jid)
    s.command("account confirm", jid=ben.jid)
    minutes_pass(4)
    assert anna.logs_in() and ben.logs_in() and [p.access() for p in former] == [set(), set()]
    assert [row["jid"] for row in s.command("admin grants")["rows"]] == [ben.jid]
    assert "another person" not in findings(s)


@simulated
def test_an_administrator_who_never_logged_in_passes_nothing_on(company):
    d, s = company()
    s.command("admin grant", jid="anna@" + DOMAIN)
    d.replace("anna")
    assert Person(s, "anna").access() == set()


@simulated
def test_a_new_password_right_after_the_last_one(company):
    d, s = company()
    time.sleep(1.05 - time.time() % 1)
    d.password("anna", "second")
    works = Person(s, "anna", "second").save_login()
    d.password("anna", "third")
    minutes_pass(4)
    assert not works()


@simulated
def test_unregister_tells_what_it_has_done(company):
    d, s = company()
    anna, ben, carl = (Person(s, n).connect() for n in NAMES[:3])
    d.lock("ben"), d.remove("carl")
    assert "nothing was erased" in str(s.request("account unregister", jid=anna.jid)["error"])
    s.command("account unregister", jid=ben.jid)
    s.command("account unregister", jid=carl.jid)
    assert [p.access() for p in (anna, ben, carl)] == [{"session", "password"}, set(), set()]
    for jid in carl.jid, "nobody@" + DOMAIN:
        assert "not registered" in str(s.request("account unregister", jid=jid)["error"])


@simulated
@pytest.mark.parametrize("fault, flag", [("remove", "leavers"), ("replace", "same-people")])
def test_too_many_are_refused_but_not_suspended(company, fault, flag):
    d, s = company(MANY)
    assert all(Person(s, n).logs_in() for n in MANY)
    first = Person(s, MANY[0]).equip()
    for n in MANY[:11]:
        getattr(d, fault)(n)
    d.lock(MANY[11])
    minutes_pass(11, first)
    assert suspended(s) == {MANY[11]: "locked"}
    assert first.access() == {"session"}
    assert "domain confirm" in findings(s)
    assert not s.request("domain confirm", domain=DOMAIN)["ok"]
    assert s.ctl_json("domain", "confirm", DOMAIN, "--" + flag) == [{"accounts": 11}]
    assert first.access() == (set() if flag == "leavers" else EVERYTHING)
    assert "domain confirm" not in findings(s)


@simulated
@pytest.mark.parametrize("people, leavers", [(11, 10), (55, 11)])
def test_ten_people_or_a_fifth_are_suspended(company, people, leavers):
    names = ["user%d" % k for k in range(people)]
    d, s = company(names)
    assert all(Person(s, n).logs_in() for n in names)
    d.ldap("ldapdelete", *map(person_dn, names[:leavers]))
    minutes_pass(4)
    assert suspended(s) == dict.fromkeys(names[:leavers], "missing")


@simulated
def test_a_wrong_base_heals_by_itself(company):
    d, s = company(MANY)
    assert all(Person(s, n).logs_in() for n in MANY)
    first = Person(s, MANY[0]).equip()
    for base in GROUPS, PEOPLE:
        s.config["host_types"]["people"]["plugins"]["ldap"]["base"] = base
        s.write_config()
        s.command("reload")
        minutes_pass(4, first)
        assert suspended(s) == {} and ("14 of 14" in findings(s)) == (base == GROUPS)
    assert first.access() == EVERYTHING


@simulated
@pytest.mark.parametrize("how", [{}, {"method": "bind", "user_dn": "uid=%u," + PEOPLE}])
def test_a_round_takes_few_searches_and_follows_nested_groups(company, how):
    d, s = company(MANY, group("team", *map(person_dn, MANY)), group("chat", group_dn("team")),
                   groups=[group_dn("chat")], group_base=GROUPS, **how)
    assert all(Person(s, n).logs_in() for n in MANY)
    before = searches(d)
    minutes_pass(2)
    assert searches(d) - before == 4
    d.ldap("ldapmodify", ldif="dn: %s\nchangetype: modify\ndelete: member\nmember: %s\n" % (
        group_dn("team"), person_dn(MANY[3])))
    minutes_pass(4)
    assert suspended(s) == {MANY[3]: "missing"}


@simulated
@pytest.mark.parametrize("is_confirmed", [False, True])
def test_an_internal_login_asks_the_directory_at_most_once(company, is_confirmed):
    d, s = company(auth=("internal", "ldap"))
    s.account("ops", password=PASSWORD)
    if is_confirmed:
        s.command("account confirm", jid="ops@" + DOMAIN)
    before = searches(d)
    ops = Person(s, "ops")
    assert ops.logs_in() and ops.logs_in() and searches(d) - before == (0 if is_confirmed else 1)
    ops.equip()
    minutes_pass(4, ops)
    assert ops.access() == EVERYTHING and (searches(d) == before or not is_confirmed)


@simulated
@pytest.mark.parametrize("has_record", [True, False])
def test_sessions_and_pushes_end_also_if_they_are_older_than_the_record(company, has_record):
    d, s = company(NAMES + ["emil"])
    needs_sqlite(s)
    anna, ben, carl, dora, emil = (Person(s, n).connect() for n in NAMES + ["emil"])
    for p in ben, carl:
        enable(p.session, p.user)
        p.session.close()
    if not has_record:
        sql(s, "DELETE FROM account_person")
    d.lock("ben"), d.lock("dora"), d.remove("emil")
    minutes_pass(11, anna, dora, emil)
    assert not dora.is_online() and not emil.is_online()
    app = start_app(s)
    anna.session.message(ben.jid, "first")
    anna.session.settle(ben.jid)
    anna.session.message(carl.jid, "second")
    assert node(app.published()) == "carl"
    app.close()


@simulated
@pytest.mark.heavy
def test_one_node_asks_and_all_nodes_act():
    with contextlib.closing(Staff(NAMES).start()) as d, \
            contextlib.closing(Nodes(2, settings_for(["ldap"], ldap=d.settings()))) as nodes:
        nodes.start()
        people = [Person(s, n).connect() for n in NAMES[:2] for s in nodes]
        saved = [p.save_login() for p in people]
        d.lock("anna")
        before = searches(d)
        time.sleep(70)
        assert searches(d) - before == 2
        assert [p.is_online() for p in people] == [works() for works in saved] == [False, False, True, True]


def with_clock(s):
    s.clock = PassingTime(s)


@pytest.mark.heavy
@pytest.mark.outside("starts Samba")
@pytest.mark.skipif(bool(samba.MISSING), reason=samba.MISSING)
def test_active_directory():
    names = NAMES + ["emil", "fred", "gina"]
    with contextlib.closing(samba.Samba(*(samba.person(n, PASSWORD) for n in names)).start()) as d, \
            serving(["ldap"], with_clock, ldap=d.settings(groups=[samba.dn("Domain Users")])) as s:
        saved = {n: Person(s, n).save_login() for n in names}
        d.set("anna", "accountExpires", 0)
        d.set("ben", "userAccountControl", samba.DISABLED)
        d.set("carl", "accountExpires", 132000000000000000)
        d.password("dora", "Another-secret-2")
        d.password("gina", "Another-secret-2"), d.set("gina", "pwdLastSet", 0)
        d.remove("emil"), d.remove("fred"), d.add(samba.person("fred", PASSWORD))
        s.clock.advance(200)
        until(lambda: len(suspended(s)) == 4 and not saved["gina"]())      # she is compared last
        assert suspended(s) == {"ben": "locked", "carl": "locked", "emil": "missing", "fred": "replaced"}
        assert [n for n in names if saved[n]()] == ["anna"]


@pytest.mark.heavy
@pytest.mark.real_time("measures memory")
def test_50000_people():
    names = ["user%d" % k for k in range(50000)]
    ids = {n: "00000000-0000-4000-8000-%012d" % k for k, n in enumerate(names)}
    entries = [person(n, PASSWORD, "entryUUID: " + ids[n]) for n in names]

    def prepare(s):
        with_clock(s)
        s.config["limits"]["memory"] = "256MB"
    with contextlib.closing(Staff([], *entries, group("chat", *map(person_dn, names))).start()) as d, \
            serving(["ldap"], prepare, ldap=d.settings(groups=[group_dn("chat")], group_base=GROUPS)) as s:
        needs_sqlite(s)
        assert Person(s, names[0]).logs_in()
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
            row, = db.execute("SELECT * FROM account_person")
        sql(s, "INSERT INTO account_person VALUES (%s)" % ",".join("?" * len(row)),
            [[{names[0]: n, ids[names[0]].encode(): ids[n].encode()}.get(v, v) for v in row]
             for n in names[1:]])
        d.lock(max(names))
        idle, before, cpu = take_peak(s.pid), searches(d), s.cpu_seconds()
        s.clock.advance(200)
        s.wait_log("account suspended", 120)
        peak, asked = take_peak(s.pid), searches(d) - before
        print("%d searches, %.1f s of CPU, %.0f MB, before %.0f MB" % (
            asked, s.cpu_seconds() - cpu, peak, idle))
        assert suspended(s) == {max(names): "locked"}
        assert 50000 / 128 <= asked < 450 and peak - idle < 40


@simulated
def test_the_record_and_the_suspension_move_to_another_region():
    with contextlib.closing(Staff([])) as d:
        settings = {"host_types": {"people": {"auth": ["ldap"], "plugins": {"ldap": d.start().settings()}}}}
        with Regions(2, settings) as regions:
            old, new = regions[0], regions[1]
            d.add(*(person(name, PASSWORD) for name in NAMES))
            for name in NAMES:
                old.ctl("region", "move", f"{name}@{DOMAIN}", regions.name(0), check=False)
                assert Person(old, name).logs_in()
            d.lock("dora")
            minutes_pass(4)
            for name in NAMES:
                old.ctl("region", "move", f"{name}@{DOMAIN}", regions.name(1))
            assert suspended(new) == {"dora": "locked"}
            d.replace("ben"), d.remove("carl"), d.unlock("dora")
            minutes_pass(4)
            assert (suspended(old), suspended(new)) == ({}, {"ben": "replaced", "carl": "missing"})
            for s in old, new:
                assert [Person(s, name).logs_in() for name in NAMES] == [True, False, False, True]


@simulated
def test_only_what_the_source_can_do_is_offered(company):
    _, s = company()
    for jid, can in ("anna@" + DOMAIN, False), (s.account().jid, True):
        features = s.command("account features", jid=jid)["rows"][0]
        assert (features["password_change"], features["removal"]) == (can, can)
    assert "Change it there" in s.request("account password", jid="anna@" + DOMAIN, password="new")["error"]
    assert "not registered" in s.request("account password", jid="zoe@" + DOMAIN, password="new")["error"]
