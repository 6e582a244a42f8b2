"""Invitations and webhooks end with their maker's account or right, but not with his password."""

import contextlib
import itertools

import pytest

import mk
from mk.api import Api, basic
from mk.regions import Regions
from mk.server import DOMAIN
from support.rights_end import ROOT, admins, login, register, reloaded, run, token, works

ROOM, COMMANDS = "team@conference." + DOMAIN, "http://jabber.org/protocol/commands"
VALID, REFUSED, LATER = [200, 200], [404, 404], [503, 503]
numbers = itertools.count()


def prepare(s):
    s.http = s.add_http(admin_user="root", admin_password="geheim")
    s.config["host_types"]["people"]["plugins"].update({
        "http-api": {"accounts": True}, "admin": {"domain_administrators": []},
        "invite": {"accounts": False, "operators": []}})


@pytest.fixture(scope="module")
def s():
    with contextlib.closing(mk.Server()) as s:
        prepare(s)
        s.start().command("muc create", room=ROOM, owner="owner@" + DOMAIN, force=True)
        yield s


def page(s, link):
    with Api(s.http) as api:
        return api("GET", "/invite/" + link)[0]


class Grants:
    """An invitation and a webhook of one maker."""

    def __init__(self, s, who, name=None, **invitation):
        self.s, self.name = s, name or "guest%d" % next(numbers)
        made = run(s, who, "invite create", domain=DOMAIN, username=self.name, **invitation)
        self.link = made[1]["rows"][0]["token"]
        self.url = run(s, who, "webhook create", room=ROOM, name=self.name)[1]["rows"][0]["url"]

    def use(self):
        with Api(self.s.http) as api:
            return [page(self.s, self.link), api("POST", self.url.split(DOMAIN, 1)[1], {"text": "x"})[0]]

    def makers(self):
        rows = [*self.s.command("invite list", domain=DOMAIN).get("rows", []),
                *self.s.command("webhook list", room=ROOM).get("rows", [])]
        return [row["maker"] for row in rows if self.name in row.values()]


@contextlib.contextmanager
def stopped(s, *plugins):
    for name in plugins:
        assert s.request("plugin stop", name=name)["ok"]
    try:
        yield
    finally:
        for name in plugins:
            assert s.request("plugin start", name=name)["ok"]


def administrator(s, name=None):
    account = s.account(name)
    s.command("admin grant", jid=account.jid)
    return account


@pytest.mark.parametrize("off", [(), ("invite", "webhook")], ids=["running", "stopped"])
@pytest.mark.parametrize("end", ["admin revoke", "account unregister"])
def test_an_administrator(s, end, off):
    boss = administrator(s)
    made, lasting = Grants(s, login(boss)), Grants(s, ROOT)
    s.command("account password", jid=boss.jid, password="another")
    s.command("storage erase", jid=boss.jid)
    assert made.use() == VALID
    s.command("account suspend", jid=boss.jid)
    assert made.use() == REFUSED and made.makers() == [boss.jid] * 2
    s.command("account resume", jid=boss.jid)
    assert made.use() == VALID
    with stopped(s, *off):
        s.command(end, jid=boss.jid)
        if end == "account unregister":
            s.account(boss.user)
        s.command("admin grant", jid=boss.jid)
    assert made.use() == REFUSED and made.makers() == []
    assert register(s, made.name, made.link) == "item-not-found"
    assert lasting.use() == Grants(s, ROOT, made.name).use() == VALID


def web_session(s, account):
    with Api(s.http, login(account)) as api:
        secret = api("POST", "/api/v1/login", {})[1]["session"]
    return basic(account.jid, secret).replace("Basic", "Session", 1)


def administers(s, session):
    with Api(s.http, session) as api:
        return {200: True, 401: False}[api("GET", "/api/v1/sessions/count")[0]]


def test_a_web_session_ends_with_its_right(s):
    boss = administrator(s)
    session = web_session(s, boss)
    assert administers(s, session)
    s.command("admin revoke", jid=boss.jid)
    s.command("admin grant", jid=boss.jid)
    assert not administers(s, session) and administers(s, web_session(s, boss))


def test_a_configured_administrator(s):
    boss = s.account()
    with reloaded(s, admins(s), domain_administrators=[boss.jid]):
        made = Grants(s, login(boss))
        with stopped(s, "admin"):
            assert made.use() == LATER
        assert made.use() == VALID
    assert made.use() == REFUSED


def test_the_login_of_a_domain(s):
    s.command("admin password", domain=DOMAIN, password="one")
    made = Grants(s, basic("admin@" + DOMAIN, "one"))
    s.command("admin password", domain=DOMAIN, password="two")
    assert made.use() == VALID and made.makers() == [DOMAIN] * 2
    with stopped(s, "invite", "webhook"):
        s.command("admin password-remove", domain=DOMAIN)
        s.command("admin password", domain=DOMAIN, password="one")
    assert made.use() == REFUSED


def test_a_token(s):
    who, id_ = token(s, domain=DOMAIN)
    made = Grants(s, who)
    with stopped(s, "api-token"):
        assert made.use() == LATER and made.makers() == ["token %s t" % id_] * 2
    assert made.use() == VALID
    s.command("api-token revoke", id=id_)
    assert made.use() == REFUSED and made.makers() == []


def test_tokens_and_reset_links_end_with_a_password_while_their_plugins_are_stopped(s):
    boss, user = administrator(s), s.account()
    tokens = [token(s, login(boss))[0], token(s, user=user.jid)[0]]
    links = [run(s, who, "invite reset", jid=account.jid)[1]["rows"][0]["token"]
             for who, account in ((login(boss), s.account()), (ROOT, user))]
    for keeps, pages in (True, [200, 404]), (False, REFUSED):
        with stopped(s, "api-token", "invite"):
            for account in boss, user:
                s.command("account password", jid=account.jid, password="another", **{"keep-logins": keeps})
        assert [works(s, who) for who in tokens] == [keeps] * 2
        assert [page(s, link) for link in links] == pages


def test_a_user(s, connect):
    user = connect(s.account(), server=s)

    def menu(node, attributes="", form=""):
        return user.iq("set", "<command xmlns='%s' node='urn:xmpp:invite#%s' %s>%s</command>" % (
            COMMANDS, node, attributes, form), to=DOMAIN)[0]
    with reloaded(s, s.config["host_types"]["people"]["plugins"]["invite"], accounts=True,
                  operators=[user.bare]):
        menu("invite")
        menu("create-account", "sessionid='%s'" % menu("create-account").get("sessionid"),
             "<x xmlns='jabber:x:data' type='submit'/>")
        rows = s.command("invite list", domain=DOMAIN)["rows"]
        links = [row["token"] for row in rows if row["maker"] == user.bare]
        assert [page(s, link) for link in links] == VALID
    assert [register(s, "late", link) for link in links] == ["item-not-found"] * 2
    assert sorted(page(s, link) for link in links) == [200, 404]       # one still makes a contact
    with stopped(s, "invite"):
        s.command("account unregister", jid=user.bare)
        s.account(user.account.user)
    assert [page(s, link) for link in links] == REFUSED


def test_makers_in_another_region():
    with Regions(2, prepare=prepare) as regions:
        eu, us = regions["eu"], regions["us"]
        inviter, boss, (script, id_) = eu.account(), administrator(us), token(us)
        eu.command("muc create", room=ROOM, owner=inviter.jid)
        made = [Grants(us, who, inviter=inviter.jid) for who in (login(boss), script)]
        assert [grants.use() for grants in made] == [VALID] * 2
        assert [run(region, script, "region move", account=boss.jid, region="eu")[0]
                for region in (eu, us)] == [403] * 2
        us.command("admin revoke", jid=boss.jid)
        assert [grants.use() for grants in made] == [REFUSED, VALID]
        us.command("api-token revoke", id=id_)
        assert made[1].use() == REFUSED
        assert run(eu, token(eu)[0], "region move", account=boss.jid, region="eu")[0] == 200
