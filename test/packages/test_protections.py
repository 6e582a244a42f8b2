"""No protection depends on how a site was made.

Each way to make a site has to give the same answers to the probes, and each plugin's defaults. The only
exceptions are a kind's policy, and what a converted configuration says itself.
"""

import base64
import contextlib
import hmac
import json
import os
import pathlib
import re
import subprocess
import types

import pytest
import yaml

import mk
from mk import certs
from mk.installed import DOMAIN, Installed, machines, own_network
from mk.muc import Room
from mk.postgres import Postgres
from mk.server import ROOT
from support.container import PASSWORD, Container
from support.convert_config import Made

pytestmark = pytest.mark.real_time("uses network namespaces")

HELM = os.environ.get("MEERKAT_HELM")
SECRET = "s" * 32
# Plugins that a site may add, with only their required settings.
ADDED = {"register": None, "search": None, "auth-token": None, "invite": None, "adhoc": None, "admin": None,
         "muc": None, "offline": None, "mam": None, "fast": None, "vcard": None, "stanza-id": None,
         "jwt": {"algorithm": "HS256", "secret": SECRET, "audience": "chat", "users": "existing"}}
OUTSIDE = {"filter": {"url": "http://127.0.0.1:9/"}}

SHIPPED = {"roster.versioning", "mam.retention", "mam.search", "push.standby", "upload.url"}
ANY_KIND = {"http-api.accounts", "invite.page", "names.resolver"}
POLICY = {"basic": set(), "app": ANY_KIND | {"muc-light.self_service"},
          "family": ANY_KIND | {"groups.admin_as_owner", "mam.user_deletion"},
          "company": ANY_KIND | {"register.removal", "s2s.allow"}}

FOREIGN = {
    "prosody.cfg.lua": """
        ssl = { certificate = "CERTS/fullchain.pem", key = "CERTS/privkey.pem" }
        modules_enabled = { "roster", "saslauth", "tls", "disco", "ping" }
        modules_disabled = { "s2s" }
        VirtualHost "home.test"
        Component "conference.home.test" "muc"
        """,
    "ejabberd.yml": """
        hosts: [ home.test ]
        certfiles: [ CERTS/*.pem ]
        listen: [ { port: 5222, module: ejabberd_c2s, starttls_required: true } ]
        modules: { mod_roster: {}, mod_disco: {}, mod_ping: {}, mod_muc: {}, mod_offline: {} }
        """,
    "mongooseim.toml": """
        [general]
        hosts = ["home.test"]
        default_server_domain = "home.test"
        [[listen.c2s]]
        port = 5222
        tls = { mode = "starttls_required", certfile = "CERTS/fullchain.pem", keyfile = "CERTS/privkey.pem" }
        [auth.internal]
        [modules.mod_roster]
        [modules.mod_disco]
        [modules.mod_ping]
        [modules.mod_muc]
        [modules.mod_offline]
        """}


# ---- the sites ----

def added(**more):
    return json.dumps({"host_types": {"people": {"auth": ["jwt", "internal"], "plugins": ADDED | more}}})


def site_of(server, write, allowed):
    return types.SimpleNamespace(server=server, write=write, allowed=allowed, rows=server.ctl_json,
                                 ctl=lambda *words: server.ctl(*words, check=False).returncode == 0)


def installed(stack):
    stack.enter_context(own_network())
    s = stack.enter_context(contextlib.closing(Installed()))
    return s, lambda text: s.write(text, "conf.d", "z.yml")


def by_setup(stack, kind):
    s, write = installed(stack)
    s.setup(DOMAIN, "--kind", kind, *["--resolver", "127.0.0.1"] * (kind != "basic"))
    write(added())
    return site_of(s.start(), write, SHIPPED | POLICY[kind])


def converted(stack, name):
    s, _ = installed(stack)
    os.mkdir(s.path("old"))
    folder = certs.make(s.path("old"), DOMAIN)
    s.write(re.sub(r"(?m)^ {8}", "", FOREIGN[name]).replace("CERTS", folder), "old", name)
    made = Made(s.path("old", name))
    assert made.returncode == 0, made.stderr
    s.write(made.stdout + "server: %s\n" % json.dumps(yaml.safe_load(s.read("meerkat.yml"))["server"]),
            "meerkat.yml")
    # Mnesia becomes dqlite, which can't hold the archive that is added.
    s.write("storage: { archive: sqlite, search: sqlite }", "conf.d", "archive.yml")
    s.port, s.cafile = 5222, os.path.join(folder, "fullchain.pem")
    (type_name, people), = yaml.safe_load(made.stdout)["host_types"].items()

    def write(text):
        s.write(text.replace('"people"', json.dumps(type_name)), "conf.d", "z.yml")
    write(added())
    said = {f"{plugin}.{key}" for plugin, settings in people["plugins"].items() for key in settings or ()}
    return site_of(s.start(), write, said | people.keys())


def in_container(stack, kind, chart=False):
    net = stack.enter_context(machines(1))
    c = stack.enter_context(contextlib.closing(Container(net)))
    words, env = ["serve", "--kind", kind], {}
    if chart:
        words, env = from_chart(stack, c, kind)
    c.mount("meerkat/conf.d/z.yml", added())
    pathlib.Path(c.cafile).write_text(c.start(*words, env=env).ready().certificate())
    stack.enter_context(net.inside(0))
    return types.SimpleNamespace(
        server=c, write=lambda text: c.mount("meerkat/conf.d/z.yml", text), rows=c.rows,
        allowed=SHIPPED | POLICY[kind] | {"pgsql.host", "pgsql.sslmode", "pgsql.password"},
        ctl=lambda *words: "ok" in c.exec("sh", "-c", 'meerkatctl "$@" >&- 2>&- && echo ok', "sh", *words,
                                          status=None))


def from_chart(stack, c, kind):
    """Gives the container the chart's settings, and returns its arguments and variables."""
    database = stack.enter_context(contextlib.closing(Postgres()))
    database.make_user("meerkat", PASSWORD)
    database.psql("CREATE DATABASE meerkat OWNER meerkat")
    c.use_database(database)
    c.mount("meerkat/secrets/db-password", PASSWORD)
    objects = {o["kind"]: o for o in yaml.safe_load_all(subprocess.check_output([
        HELM, "template", "meerkat", ROOT + "/etc/containers/chart", "--set",
        f"domain={DOMAIN},kind={kind},database.host=/run/database,database.sslmode=disable"]))}
    for name, text in objects["ConfigMap"]["data"].items():
        c.mount("meerkat/conf.d/" + name, text)
    pod, = objects["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    return pod["args"], {v["name"]: v["value"] for v in pod["env"] if v["name"].startswith("MEERKAT_DB")}


SITES = {**{kind: (by_setup, kind) for kind in POLICY}, **{name: (converted, name) for name in FOREIGN},
         "container": (in_container, "company"), "chart": (in_container, "family", True)}


@pytest.fixture(scope="module", params=[pytest.param(name, marks=[
    pytest.mark.heavy, pytest.mark.skipif(not HELM, reason="no helm")] if name == "chart" else [])
    for name in SITES])
def site(request):
    with contextlib.ExitStack() as stack:
        make, *arguments = SITES[request.param]
        made = make(stack, *arguments)
        made.stack = stack
        yield made


# ---- the probes: each is true if the protection holds ----

def login(site, user, password=PASSWORD):
    c = site.stack.enter_context(mk.Client(site.server, mk.Account(user, DOMAIN, password)))
    return c.login(mechanism="PLAIN", presence="")


def logs_in(site, user, password):
    try:
        return bool(login(site, user, password))
    except mk.AuthFailed:
        return False


def new_user(site, user):
    assert site.ctl("account", "register", f"{user}@{DOMAIN}", PASSWORD)
    return login(site, user)


def sets_password(c, password):
    return c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>%s</password>"
                "</query>" % (c.account.user, password), to=DOMAIN).get("type") == "result"


def token(**claims):
    def part(b):
        return base64.urlsafe_b64encode(b).decode().rstrip("=")
    front = ".".join(part(json.dumps(p).encode()) for p in ({"alg": "HS256"}, claims))
    return front + "." + part(hmac.digest(SECRET.encode(), front.encode(), "sha256"))


def comes_back(c, to):
    c.message(to, "hello", id_="probe")
    return c.until(lambda e: e.get("id") == "probe").get("type") == "error"


def new_room(site, user):
    room, c = Room(f"{user}@conference.{DOMAIN}"), new_user(site, user)
    room.create(c, user)
    return room, c


def a_new_room_is_unlisted(site):
    room, c = new_room(site, "lister")
    return "muc_hidden" in room.disco(c)[1]


def a_new_room_lasts(site):
    room, c = new_room(site, "keeper")
    return "muc_persistent" in room.disco(c)[1]


def a_new_room_is_closed_to_other_servers(site):
    room, c = new_room(site, "host")
    return room.config(c).get("allow_other_servers") == ["0"]


def a_new_password_ends_other_sessions(site):
    new_user(site, "changer")
    assert sets_password(login(site, "changer"), "another long secret")
    return sum("changer@" in str(row) for row in site.rows("session", "list", DOMAIN)) == 1


def a_short_password_is_refused(site):
    return not sets_password(new_user(site, "lazy"), "x")


def another_services_token_is_refused(site):
    new_user(site, "bearer")
    assert logs_in(site, "bearer", token(sub="bearer", aud="chat"))
    return not logs_in(site, "bearer", token(sub="bearer", aud="wiki"))


def a_token_yields_no_password(site):
    new_user(site, "holder")
    return not sets_password(login(site, "holder", token(sub="holder", aud="chat")), "another long secret")


def guesses_are_limited(site):
    new_user(site, "victim")
    assert not any(logs_in(site, "victim", f"guess {k}") for k in range(12))
    return not logs_in(site, "victim", PASSWORD)


def a_removed_name_stays_taken(site):
    assert site.ctl("invite", "create", DOMAIN, "--username", "free")
    assert site.ctl("account", "register", "gone@" + DOMAIN, PASSWORD)
    assert site.ctl("account", "unregister", "gone@" + DOMAIN)
    return not site.ctl("invite", "create", DOMAIN, "--username", "gone")


def a_mistyped_name_gets_an_error(site):
    return comes_back(new_user(site, "typist"), "nobody@" + DOMAIN)


def a_filter_that_is_down_refuses(site):
    c = new_user(site, "writer")
    reader = new_user(site, "reader")
    site.write(added(**OUTSIDE))
    assert site.ctl("reload")
    try:
        return comes_back(c, reader.bare)
    finally:
        site.write(added())
        assert site.ctl("reload")


# With the settings by which a converted configuration may say otherwise.
PROBES = {a_new_room_is_unlisted: {"muc.is_public", "compatibility"},
          a_new_room_lasts: {"muc.is_persistent", "compatibility"},
          a_new_room_is_closed_to_other_servers: {"compatibility"}, a_new_password_ends_other_sessions: set(),
          a_short_password_is_refused: {"register.password_min"}, another_services_token_is_refused: set(),
          a_token_yields_no_password: set(), guesses_are_limited: set(),
          a_removed_name_stays_taken: {"register.reserve_removed"}, a_mistyped_name_gets_an_error: set(),
          a_filter_that_is_down_refuses: set()}


@pytest.mark.parametrize("probe", PROBES, ids=lambda probe: probe.__name__)
def test_it_holds(site, probe):
    assert probe(site) or PROBES[probe] & site.allowed


def words(value):
    return re.findall(r"[^, ]+", value or "")


def test_all_other_settings_have_their_defaults(site):
    written = {f"{plugin}.{key}" for plugin, settings in ADDED.items() for key in settings or ()}
    changed = {f"{plugin}.{row['setting']}"
               for plugin in {row["plugin"] for row in site.rows("plugin", "list")} - OUTSIDE.keys()
               for row in site.rows("plugin", "values", plugin)
               if words(row["value"]) != words(row["default"])}
    assert "jwt.audience" in changed and changed - written - site.allowed == set()
