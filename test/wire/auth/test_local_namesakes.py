"""A local account follows the person of its name in the directory (docs/people/leavers.md)."""

import contextlib

import pytest

from mk import AuthFailed
from mk.api import basic
from mk.slapd import GROUPS, group, group_dn, person, person_dn
from support.leavers import EVERYTHING, PASSWORD, Person, Staff, minutes_pass, needs_slapd, serving, suspended

pytestmark = [needs_slapd, pytest.mark.simulated(only=True)]
LOCAL = "a local secret"


@pytest.fixture
def site():
    """Returns the directory, the server, and people who had their accounts before the directory had them."""
    with contextlib.ExitStack() as stack:
        def make(*names, auth=("internal", "ldap"), **settings):
            d = stack.enter_context(contextlib.closing(Staff(["boss"], group("chat", person_dn("boss")))))
            s = stack.enter_context(serving(auth, ldap=d.start().settings(**settings)))
            for name in names:
                s.account(name, password=LOCAL)
            d.add(*(person(name, PASSWORD) for name in names))
            return d, s, [Person(s, name, LOCAL) for name in names]
        yield make


def by_scram(p):
    with p.client() as c, contextlib.suppress(AuthFailed):
        return bool(c.login(mechanism="SCRAM-SHA-256"))
    return False


def by_http(p):
    return p.opens_api(basic(p.jid, p.password))


@pytest.mark.parametrize("settings", [
    {}, {"auth": ("ldap", "internal"), "groups": [group_dn("chat")], "group_base": GROUPS}])
def test_a_lock_refuses_the_first_login_by_each_way(site, settings):
    """In the second case the directory passes her on, because she is not in its group."""
    ways = [Person.logs_in, by_scram, by_http]
    d, s, people = site("anna", "ben", "carl", "dora", **settings)
    for p in people[:3]:
        d.lock(p.user)
    assert [way(p) for way, p in zip(ways, people)] == [False] * 3
    assert [way(people[3]) for way in ways] == [True] * 3


def test_a_lock_and_a_deletion_end_all_access_and_a_new_password_none(site):
    d, s, people = site("anna", "ben", "carl")
    anna, ben, carl = (p.equip() for p in people)
    d.lock("anna"), d.remove("ben"), d.password("carl", "another")
    minutes_pass(4, *people)
    assert suspended(s) == {"anna": "locked", "ben": "missing"}
    assert [p.access() for p in people] == [set(), set(), EVERYTHING]
    d.unlock("anna")
    assert anna.access() == EVERYTHING - {"session"}


@pytest.mark.parametrize("after_outage", [False, True])
def test_deleting_a_locked_entry_opens_nothing(site, after_outage):
    """An outage locks no local account out, and the next round asks again."""
    d, s, (anna,) = site("anna")
    d.lock("anna")
    if after_outage:
        d.stop()
        assert anna.connect().is_online()
        d.start()
        minutes_pass(4, anna)
    assert anna.access() == set()
    d.remove("anna")
    minutes_pass(4)
    assert anna.access() == set()
    s.command("account unregister", jid=anna.jid)
    assert not anna.logs_in()


def test_a_lock_holds_once_a_hanging_directory_answers(site):
    """There are more logins than may ask the directory at once."""
    d, s, people = site("anna", "ben", "carl", "dora", timeout="60s")
    for p in people[:3]:
        d.lock(p.user)
    d.suspend()
    try:
        assert [way(p) for way, p in zip([by_scram, by_http, Person.logs_in, by_scram], people)] == [True] * 4
    finally:
        d.resume()
    minutes_pass(4)
    assert suspended(s) == dict.fromkeys(["anna", "ben", "carl"], "locked")


def test_a_confirmed_account_is_exempt(site):
    d, s, people = site("anna", "ben")
    anna, ben = people
    d.lock("anna")
    assert not anna.logs_in()
    for p in people:
        s.command("account confirm", jid=p.jid)
        p.equip()
    d.lock("ben")
    minutes_pass(4, *people)
    assert [p.access() for p in people] == [EVERYTHING] * 2
    s.restart()
    assert by_scram(anna) and ben.logs_in()
    s.command("account unregister", jid=anna.jid)
    d.remove("anna")
    s.account("anna", password=LOCAL)
    d.add(person("anna", PASSWORD)), d.lock("anna")
    assert not anna.logs_in()


def test_a_new_entry_neither_exempts_nor_keeps_the_former_password(site):
    d, s, people = site("anna", "ben")
    anna, ben = people
    assert anna.logs_in() and ben.logs_in()
    d.replace("anna", "ben")
    minutes_pass(4)
    assert suspended(s) == {"anna": "replaced", "ben": "replaced"}
    s.command("account unregister", jid=anna.jid)
    assert not anna.logs_in() and Person(s, "anna").logs_in()
    s.command("account confirm", jid=ben.jid)
    assert ben.logs_in()
    d.lock("ben")
    minutes_pass(4)
    assert not ben.logs_in()
