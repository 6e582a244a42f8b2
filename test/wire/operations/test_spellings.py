"""Domains, addresses and hosts as people write them, in all settings and arguments that have such a type."""

import functools
import glob
import json
import os
import re
import subprocess

import pytest

import mk
from mk.http import Http
from mk.server import BUILD, merge

NAME, ASCII = "müller.test", "xn--mller-kva.test"
SPELLINGS = [NAME, "MÜLLER.Test", NAME + ".", ASCII, ASCII.upper() + "."]
FORMS = {"domain": "%s", "domain-pattern": "*.%s", "address": "зоя@%s", "host": "%s", "host-port": "%s:5290",
         "host-pattern": "*.%s", "origin": "https://%s"}

# Settings whose names suggest a type, and why they have none.
SUGGESTS_A_TYPE = (r"(.*[._])?(hosts?|domains?|address(es)?|admin(istrator)?s|origins|allow|deny|servers?|"
                   r"rooms|names|from|to)")
UNTYPED = {
    r"(pgsql|mysql|redis|cassandra|opensearch|riak|\w+-redis) host": "may be the path of a socket",
    r"\S+ (.*[._])?(addresses|proxy_from|allow_from|deny_from)|login-bans allow": "IP addresses",
    r"(ldap|ldap-profiles|shared-roster|vcard|search) \S*servers|disco \w+_addresses": "URIs",
    r"firewall rules\.\*\.(from|to)": "patterns of its own, which it normalises",
    r"firewall rules\.\*\.(from|to)_domain": "regular expressions, for addresses in their normal form",
    r"sasl host": "part of a Kerberos principal, where case counts",
    r"acme names": "certificates are stored under the name as it was written",
    r"events-rabbitmq virtual_host|core storage\.rooms": "no name in DNS",
}
# What else a plugin, or an entry of its map, needs.
NEEDS = {"acme": {"directory": "https://127.0.0.1:1/"}, "component": {"secret": "secret"},
         "app-push": {"mongoosepush": {"app": {"url": "https://127.0.0.1:1"}}},
         "oidc": {"issuer": "https://127.0.0.1:1", "client_id": "chat", "client_secret": "secret"},
         "events-nats": {"tls": "verify"}, "events-rabbitmq": {"tls": "verify"},   # or the check connects
         "jwt": {"algorithm": "HS256", "secret": "x" * 32, "audience": "chat"},
         "cluster": {"name": "a", "address": "127.0.0.1:5290"},
         "services": {"type": "stun", "port": 3478}, "sites": {"folder": "/nonexistent"}}
DEPENDENCIES = "http http-client adhoc disco roster presence caps pubsub private push events vcard".split()
# These would connect to the hosts, so their settings are only checked.
NOT_STARTED = {"core", "acme", "events-nats", "events-rabbitmq", "region", "app-push", "names", "http",
               "oidc"}


def meerkatd(*words):
    return subprocess.run([os.path.join(BUILD, "meerkatd"), *words], text=True, capture_output=True)


@functools.cache
def settings():
    """(plugin, key, type, default, syntax) of the core and of all plugins."""
    files = {os.path.basename(f)[:-3]: [f] for f in sorted(glob.glob(BUILD + "/modules/*.so"))}
    return [(plugin, *row) for plugin, file in {"core": [], **files}.items() for row in re.findall(
        r'(?m)^(\S+) (string|list|map) ("[^"]*"|\S+) (?:-|syntax:(\S+)) - ',
        meerkatd("--settings", *file).stdout)]


def typed():
    found = [row for row in settings() if row[4]]
    assert len(found) >= 35
    return found


def written(setting, name):
    _, _, _, default, syntax = setting
    return name.rstrip(".") + ".@HOST@" if "@HOST@" in default else FORMS[syntax] % name


def put(config, setting, text):
    plugin, key, kind, _, _ = setting
    value = {"string": text, "list": [text], "map": {text: {}}}[kind]
    first, *rest = key.split(".")
    if rest:
        value = {**NEEDS.get(first, {}), rest[-1]: value}
    if first == "listeners[]":
        config["listeners"] = [{"kind": plugin, "address": "127.0.0.1", "port": 5280, **value}]
    elif plugin == "core":
        merge(config, {first: value})
    else:
        own = {**NEEDS.get(plugin, {}), first: {"people": value} if rest else value}
        merge(config, {"host_types": {"people": {"plugins": {plugin: own}}}})


def test_no_setting_lacks_its_type():
    names = ["%s %s" % row[:2] for row in settings() if not row[4] and re.fullmatch(SUGGESTS_A_TYPE, row[1])]
    assert [name for name in names if not re.fullmatch("|".join(UNTYPED), name)] == []


def test_a_value_is_accepted_like_the_clean_one_or_named(tmp_path):
    def check(setting, text):
        config = {"server": {"plugin_dirs": [BUILD + "/modules"], "data_dir": str(tmp_path)},
                  "storage": {"default": "memory"},
                  "host_types": {"people": {"plugins": {name: {} for name in DEPENDENCIES}}}}
        put(config, setting, text)
        (tmp_path / "m.yml").write_text(json.dumps(config, ensure_ascii=False, indent=1))
        return meerkatd("--check", "-c", str(tmp_path / "m.yml")).stderr

    for setting in typed():
        clean = check(setting, written(setting, NAME))
        assert "ller" not in clean and "setting '" not in clean, setting
        assert check(setting, " %s " % written(setting, "MÜLLER.Test.")) == clean, setting
        said = check(setting, written(setting, "one.test two.test"))
        assert "one.test two.test" in said or "%s.%s': expected" % setting[:2] in said, setting


@pytest.mark.parametrize("name", SPELLINGS)
def test_plugins_get_one_spelling(make_server, name):
    s = make_server(start=False)
    chosen = [setting for setting in typed() if setting[0] not in NOT_STARTED]
    for n, setting in enumerate(chosen):
        put(s.config, setting, " %s " % written(setting, "n%d.%s" % (n, name)))
    s.start()
    for n, setting in enumerate(chosen):
        plugin, key, kind, _, syntax = setting
        normal = NAME if syntax in ("domain", "domain-pattern", "address") else ASCII
        wanted = written(setting, "n%d.%s%s" % (n, normal, "." * (syntax == "host" and name[-1] == ".")))
        rows = [(r["setting"], r.get("value")) for r in s.request("plugin values", name=plugin)["rows"]]
        if kind == "map":
            assert any(shown.startswith("%s.%s." % (key, wanted)) for shown, _ in rows), setting
        else:
            assert (key.replace("*", "people"), wanted) in rows, setting


def test_a_server_starts_with_entries_that_match_nothing_and_names_them(make_server):
    bad = ["spam.test junk.test", "*@spam.test", "https://spam.test", ".spam.test", "spam.test\u00a0"]
    site = {"folder": "/nonexistent"}
    s = make_server({"host_types": {"people": {"plugins": {
        "s2s": {"allow": bad, "domains": {NAME: {}, ASCII: {}}}, "antispam": {"blocked": ["a*@junk.test"]},
        "static": {"sites": {"a": {**site, "hosts": [NAME]}, "b": {**site, "hosts": [ASCII]}}}}}}})
    findings = [row for row in s.request("check", local=True)["rows"] if row["status"] == "warning"]
    for text in *bad, "a*@junk.test", "no-break space", "another spelling", "same path and host":
        assert text in json.dumps(findings, ensure_ascii=False) and text in s.log()
    # An empty list would allow everybody.
    assert ", ".join(bad) in [row.get("value") for row in s.request("plugin values", name="s2s")["rows"]]


def test_a_warning_does_not_show_the_environment(make_server):
    s = make_server({"host_types": {"people": {"plugins": {"s2s": {"deny": ["${DENY}"]}}}}},
                    env={"DENY": "not for the log"})
    assert "s2s.deny" in s.log() and "not for the log" not in s.log()


@pytest.mark.parametrize("text", [
    "log:\n  level: info~# comment\n", "log:\n  level: info\n~\n\n\nlimits: {}\n", 'log: { level: "info~" }',
    "limits:\n  stanza: 64~KB\n", "host_types:\n  a:\n    auth:\n      -~internal\n",
    "listeners:\n  -~c2s\n"])
def test_an_error_names_a_no_break_space(tmp_path, text):
    (tmp_path / "m.yml").write_text(text.replace("~", "\u00a0"))
    assert "no-break space" in meerkatd("--check", "-c", str(tmp_path / "m.yml")).stderr


@pytest.fixture
def s(make_server):
    s = make_server({"host_types": {"people": {"plugins": {
        "invite": {"page": "https://@HOST@/invite/"}, "register": {"without_tls": True}}}}}, start=False)
    s.config["domains"][NAME] = s.config["domains"][s.domain]
    s.http = s.add_http()
    return s.start()


def test_commands_answer_alike_for_all_spellings(s):
    s.account("зоя", NAME)
    s.command("invite create", domain=NAME)
    s.command("muc create", room="зал@conference." + NAME, owner="зоя@" + NAME)
    compared = 0
    for command in s.request("commands")["rows"]:
        forms = {a["name"]: "%s" if a["type"] == "domain" else "зал@conference.%s" if a["name"] == "room"
                 else "зоя@%s" for a in command["args"] if a["type"] in ("domain", "jid")}
        required = [a["name"] for a in command["args"] if not a["optional"] and a["type"] != "flag"]
        name = command["name"]
        for key, form in forms.items():
            assert form % NAME in s.request(name, **{key: form % NAME + " "})["error"], name
        if required and set(required) <= set(forms) and (command.get("rest") or "").startswith("GET"):
            answers = [s.request(name, **{key: forms[key] % x for key in required}) for x in SPELLINGS]
            assert len({re.sub(r"[1-9]\d*", "N", str(a)) for a in answers}) == 1, (name, answers)
            compared += 1
    assert compared > 30


def test_an_invitation_opens_however_its_domain_was_written(s):
    for n, name in enumerate(SPELLINGS):
        row = s.command("invite create", domain=name)["rows"][0]
        assert "https://%s/invite/%s" % (ASCII, row["token"]) in row.values()
        form = "username=guest%d@%s&password=seven+lanterns&repeat=seven+lanterns" % (n, ASCII)
        with Http(s.http) as h:
            assert h.get("/invite/%s/%s" % (ASCII.upper(), row["token"])).status == 200
            h.send("POST /invite/%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s" % (
                row["token"], ASCII, len(form), form))
            assert h.answer().status == 200
        s.command("account check", jid="guest%d@%s" % (n, NAME), password="seven lanterns")


def test_a_setting_names_an_account_under_the_former_name_of_its_domain(make_server):
    s = make_server(start=False)
    s.config["domains"]["strasse.test"] = s.config["domains"][mk.server.DOMAIN]
    s.start().account("anna", "strasse.test")
    s.command("invite create", domain="strasse.test")
    s.stop()
    s.config["domains"]["straße.test"] = s.config["domains"].pop("strasse.test")
    s.config["host_types"]["people"]["plugins"]["pubsub"] = {"admins": ["Anna@straße.test"]}
    rows = s.start().request("plugin values", name="pubsub")["rows"]
    assert "anna@strasse.test" in [row.get("value") for row in rows]
    assert len(s.command("invite list", domain="xn--strae-oqa.test")["rows"]) == 1
