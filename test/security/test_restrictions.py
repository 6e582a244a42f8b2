"""A restriction holds on every way in: each setting that forbids something to a user, by each way in, with
each plugin stopped or not configured. Without such a setting, every way works."""

import contextlib
import copy
import re

import pytest

import mk
from mk import plugins
from mk.graphql import GraphQL
from mk.light import LIGHT
from support.ways_in import ACTS, REGISTER, User

# With these settings, a user may do everything.
OPEN = {"http-api": {"accounts": True}, "mam": {"user_deletion": True}, "invite": {"accounts": True},
        "upload": {"url": "https://@HOST@:5281"},
        "muc-light": {"all_can_invite": True, "all_can_configure": True}}
ROOT = "root", "geheim"
UPLOADS = ["upload", "upload a picture"]
ELSEWHERE = ["create a room in another domain", "read a room of another domain",
             "find a room of another domain"]


def wall(direction, *to):
    return {"rules": {"wall": {"direction": [direction], "to": list(to), "action": "bounce"}}}


# The plugin, its settings, and what they forbid.
RESTRICTIONS = [
    ("register", {"password_change": False}, ["change the password"]),
    ("register", {"password_min": 40}, ["change the password"]),
    ("register", {"password_strength": 900}, ["change the password"]),
    ("register", {"removal": False}, ["remove the account"]),
    ("account-page", {"password_change": False}, ["change the password"]),
    ("account-page", {"removal": False}, ["remove the account"]),
    ("mam", {"user_deletion": False}, ["delete history", "shorten retention", "delete a file"]),
    ("invite", {"accounts": False}, ["invite to an account"]),
    ("upload", {"max_size": "1KB"}, UPLOADS),
    ("upload", {"max_profile": "1KB"}, ["upload a picture"]),
    ("upload", {"types": ["text/plain"]}, UPLOADS),
    ("upload", {"quota": "1KB"}, UPLOADS),
    ("upload", {"per_day": "1KB"}, UPLOADS),
    ("muc", {"create": "nobody"}, ["create a second room"]),
    ("muc", {"max_rooms": 1}, ["create a second room"]),
    ("muc", {"max_message": "1KB"}, ["speak in a room"]),
    ("muc-light", {"rooms_per_user": 1}, ["create a second group"]),
    ("muc-light", {"self_service": False}, ["create a second group", "add to a group"]),
    ("muc-light", {"all_can_invite": False}, ["add to a group"]),
    ("muc-light", {"max_occupants": 2}, ["add to a group"]),
    ("muc-light", {"all_can_configure": False}, ["rename a group", "change a group's data"]),
    ("vcard", {"name_change": False}, ["change the name"]),
    ("roster", {"max_items": 1}, ["add a second contact"]),
    ("private", {"max_elements": 1}, ["store a second element"]),
    ("isolation", {}, [*ELSEWHERE, "write to another domain", "create a group in another domain"]),
    ("firewall", {"rules": {"words": {"text": ["swordfish"], "action": "bounce"}}},
     ["write", "speak in a room"]),
    ("firewall", {"rules": {"groups": {"payload": [LIGHT + "#create"], "action": "bounce"}}},
     ["create a second group"]),
    ("firewall", wall("from-client", "conference." + mk.server.OTHER), ELSEWHERE),
    ("firewall", wall("to-service", "conference." + mk.server.OTHER), ELSEWHERE),
    ("firewall", wall("from-client", "muclight." + mk.server.DOMAIN),
     ["create a second group", "add to a group", "rename a group", "change a group's data"]),
]
# To stop one of these is the way to lift its restrictions.
FILTERS = {"firewall", "isolation"}
OPTIONAL = sorted({*plugins.PER_TYPE, *plugins.ONCE} - {"internal", "http"})
# These are also tried without CI_FULL.
ALWAYS = {("account-page", "absent"), ("register", "stopped")}


class Site:
    def __init__(self, server):
        self.server, self.usual = server, copy.deepcopy(server.config["host_types"])

    def configure(self, restriction, plugin, state):
        """Returns the plugins that run."""
        types = self.server.config["host_types"] = copy.deepcopy(self.usual)
        mk.server.merge(types["people"]["plugins"], copy.deepcopy(restriction))
        self.reload_without([plugin] if state == "absent" else [])
        if state == "stopped":
            self.stop(plugin)
        rows = self.server.command("plugin list")["rows"]
        return {row["plugin"] for row in rows if row["state"] == "running"}

    def reload_without(self, names):
        """Also without the plugins that need these."""
        for host_type in self.server.config["host_types"].values():
            host_type["plugins"] = {k: v for k, v in host_type["plugins"].items() if k not in names}
        self.server.write_config()
        if not (answer := self.server.request("reload"))["ok"]:
            dependents = re.findall(r"plugin '([^']*)' needs", answer["error"])
            assert set(dependents) - set(names), answer["error"]
            self.reload_without(dependents)

    def stop(self, plugin):
        while not (answer := self.server.request("plugin stop", name=plugin))["ok"]:
            self.stop(re.match(r"plugin '(.*)' needs", answer["error"])[1])

    def attempts(self, name, running):
        """{way: whether it has worked}"""
        act, user, results = ACTS[name], None, {}
        with contextlib.ExitStack() as clients:
            for way in act.open_ways(running):
                if user is None:
                    user = User(self.server)
                    clients.callback(user.client.kill)
                    user.it = act.prepare(user)
                results[way] = act.ways[way](user)
                if results[way] and act.uses_up_user:
                    user = None
        return results


@pytest.fixture
def site(make_server):
    s = make_server({"host_types": {"people": {"plugins": copy.deepcopy(OPEN)}}}, start=False)
    s.http = s.add_http(admin_user=ROOT[0], admin_password=ROOT[1])
    return Site(s.start())


def cases():
    yield pytest.param(None, "running", id="all")
    for plugin in OPTIONAL:
        for state in "absent", "stopped":
            yield pytest.param(plugin, state, marks=() if (plugin, state) in ALWAYS else pytest.mark.heavy)


@pytest.mark.parametrize("plugin, state", list(cases()))
def test_each_way(site, plugin, state):
    running = site.configure({}, plugin, state)
    wrong = [("refused", act, way) for act in ACTS
             for way, works in site.attempts(act, running).items() if not works]
    for owner, settings, acts in RESTRICTIONS:
        running = site.configure({owner: settings}, plugin, state)
        holds = owner in running or (state == "stopped" and owner not in FILTERS)
        wrong += [("allowed" if works else "refused", act, way, owner, settings) for act in acts
                  for way, works in site.attempts(act, running).items()
                  if works == holds]
    assert not wrong, "\n".join(map(str, wrong))


def test_a_stopped_plugin_restricts_until_the_configuration_changes(site):
    def removes():
        return site.attempts("remove the account", {"http-api"})["rest"]
    site.configure({"register": {"removal": False}}, "register", "stopped")
    site.server.ctl("plugin", "start", "register")
    site.server.ctl("plugin", "reload", "register")
    assert not removes()
    site.stop("register")
    assert not removes()
    site.configure({}, "register", "absent")
    assert removes()


@pytest.mark.parametrize("settings, plugin, state, least", [
    ({}, None, "running", 8), ({}, "account-page", "absent", 8), ({}, "register", "absent", 8),
    ({"password_min": 3}, None, "running", 3), ({"password_min": 3}, "register", "stopped", 3)])
def test_one_length_of_passwords_holds_on_each_way(site, settings, plugin, state, least):
    running = site.configure({"register": settings}, plugin, state)
    ways = {
        "xmpp": lambda u, p: u.iq(REGISTER % "<username>%s</username><password>%s</password>" % (u.jid, p)),
        "rest": lambda u, p: u.command("rest", "PUT", "/accounts/ME/password", {"password": p}),
        "graphql": lambda u, p: u.graphql('mutation { account { changePassword(newPassword: "%s") } }', p)}
    for way in ways.keys() - (set() if "register" in running else {"xmpp"}):
        user = User(site.server)
        assert [ways[way](user, "ä" * n) for n in (least - 1, least)] == [False, True], way
        user.client.kill()


def test_a_rate_of_the_firewall_counts_all_ways_together(site):
    rule = {"payload": [LIGHT + "#create"], "action": "limit", "rate": 2, "period": "1h"}
    running = site.configure({"firewall": {"rules": {"groups": rule}}}, None, "running")
    assert site.attempts("create a second group", running) == {
        "xmpp": True, "rest": True, "page": False, "graphql": False, "client-api": False}


def test_a_rule_for_clients_does_not_bind_an_administrator(site):
    rule = {"payload": [mk.NS.ROSTER], "action": "bounce"}
    site.configure({"firewall": {"rules": {"contacts": rule}}}, None, "running")
    assert not any(site.attempts("add a second contact", {"roster", "graphql", "client-api"}).values())
    with GraphQL(site.server.http, ROOT) as g:
        g.data('mutation { roster { addContact(user: "%s", contact: "%s") } }' % (
            site.server.account().jid, site.server.account().jid))


def test_a_rule_that_passes_some_stanzas_leaves_a_room_open(site):
    rules = {"history": {"payload": ["urn:xmpp:mam:2"], "action": "pass"},
             **wall("from-client", "conference." + mk.server.OTHER)["rules"]}
    running = site.configure({"firewall": {"rules": rules}}, None, "running")
    assert all(site.attempts("read a room of another domain", running).values())


# What users may change by a command, although no setting restricts it, or only stanzas of theirs do it.
UNRESTRICTED = """account logout, api-token create, api-token revoke, auth-token request, auth-token revoke,
    fast revoke, http logout, inbox empty-bin, invite own-revoke, last set, muc enter, muc invite, muc leave,
    muc-light kick, muc-light leave, muc-light moderate, offline purge, presence set, push remove,
    roster remove, session kick, vcard remove, vcard set"""
FOR_USERS = "(Lets|Whether) users|(Users|Members) (may|can)"
# Switches for users that only one way in has.
ONE_WAY = {("certificates", "additions"), ("mam", "preferences"), ("muc-light", "blocking")}


def test_the_table_has_each_command_and_switch_for_users(server):
    changing = {row["name"] for row in server.command("commands")["rows"]
                if row["for_account"] and not row["rest"].startswith("GET")}
    assert changing - {act.commands for act in ACTS.values()} == set(re.split(r",\s+", UNRESTRICTED))
    switches = {(plugin, row["setting"]) for plugin in OPTIONAL
                for row in server.request("plugin settings", name=plugin).get("rows", [])
                if row["type"] == "bool" and re.match(FOR_USERS, row["doc"])}
    assert switches - {(owner, key) for owner, settings, _ in RESTRICTIONS for key in settings} == ONE_WAY
