"""What an old configuration leaves unsaid: the old server and the converted one give the same answers."""

import contextlib

import pytest

from mk import NS, child, name, others, text
from mk.muc import Room, status
from support.convert import NO_DNS
from support.convert_config import Made, serve

DOMAIN = "meerkat.test"
USERS = ("anna", "bert", "eve")
ROOMS = "conference." + DOMAIN


def works(answer):
    return answer.get("type") == "result"


def enters(client, room, nick, **how):
    room.send_join(client, nick, **how)
    return client.until(lambda e: name(e) == "presence" and e.get("from") == room.at(nick)).get(
        "type") is None


def about_rooms(anna, bert, eve):
    room, answers = Room("one@" + ROOMS), {}
    room.join(anna, "anna")
    answers["a new room is open"] = enters(bert, room, "bert")
    room = Room("two@" + ROOMS)
    room.create(anna, "anna")
    config = room.config(anna)
    for option in "persistentroom", "publicroom", "membersonly", "moderatedroom", "whois":
        answers[option] = [{"1": "true", "0": "false"}.get(v, v) for v in
                           config["muc#roomconfig_" + option] or ["0"]]
    answers["a stranger's role"] = status(room.join(bert, "bert").self)
    room.send_subject(bert, "Lunch", id_="lunch")
    answers["a participant sets the subject"] = bert.until(
        lambda e: e.get("id") == "lunch" or text(e, "subject") == "Lunch").get("type") != "error"
    answers["a presence without <x/> enters"] = enters(eve, room, "eve", x=False)
    room.configure(anna, persistentroom="1")
    assert works(room.destroy(anna))
    bert.until(lambda e: room.is_mine(e) and e.get("type") == "unavailable")
    # ejabberd drops a presence for a room whose process is still ending. The list waits for that process.
    assert works(anna.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>", to=ROOMS))
    answers["a destroyed room can be created again"] = enters(bert, room, "again")
    return answers


def about_accounts(anna, bert, eve, login, register):
    version = anna.iq("get", "<query xmlns='jabber:iq:version'/>", to=DOMAIN)
    answers = {
        "the system is told": text(child(version, "query", "jabber:iq:version"), "os") is not None,
        "rosters have versions": child(anna.iq("get", "<query xmlns='%s' ver=''/>" % NS.ROSTER), "query",
                                       NS.ROSTER).get("ver") is not None,
        "last activity is told": works(anna.iq("get", "<query xmlns='jabber:iq:last'/>", to=anna.bare)),
        "accounts have nodes": works(anna.iq("set", "<pubsub xmlns='http://jabber.org/protocol/pubsub'>"
                                             "<publish node='n'><item><n xmlns='urn:example'/></item>"
                                             "</publish></pubsub>")),
        "uploads are allowed": works(anna.iq("get", "<request xmlns='urn:xmpp:http:upload:0' filename='a' "
                                             "size='1'/>", to="upload." + DOMAIN)),
        "eve sets passwords": works(eve.iq("set", "<command xmlns='http://jabber.org/protocol/commands' "
                                           "node='http://jabber.org/protocol/admin#change-user-password' "
                                           "action='execute'/>", to=DOMAIN))}
    preferred = login("bert", "<priority>5</priority>")
    preferred.settle(preferred.bare)
    anna.message(bert.bare, "bare")
    anna.message(bert.jid, "full")
    answers["a lower priority gets"] = text(bert.until(lambda e: text(e, "body") in ("bare", "full")), "body")
    for _ in range(10):                # neither old server limits sessions
        login("anna", None)
    for user in "root", "boss", "one", "two", "three":
        answers[user + " registers with a short password"] = register(user)
    assert works(eve.iq("set", "<query xmlns='jabber:iq:register'><remove/></query>"))
    answers["a removed name is free"] = register("eve")
    return answers


def ask(server, accounts, connect):
    def login(user, presence=""):
        return connect(accounts[user], server=server, presence=presence, mechanism="PLAIN")

    def register(user):
        return works(connect(server=server, domain=DOMAIN).start().iq(
            "set", "<query xmlns='jabber:iq:register'><username>%s</username><password>abc</password>"
            "</query>" % user, to=DOMAIN))
    people = [login(user) for user in USERS]
    return {**about_rooms(*people), **about_accounts(*people, login, register)}


class Prosody(others.Prosody):
    file = "prosody.cfg.lua"
    source = """
run_as_root = true
data_path = "FOLDER"
log = { warn = "*console" }
unbound = { resolvconf = false, hoststxt = false, forward = "127.0.0.1@9" }
c2s_interfaces = { "127.0.0.1" }
c2s_ports = { PORT }
authentication = "internal_plain"
ssl = { certificate = "PEM", key = "PEM" }
modules_enabled = { "roster", "saslauth", "tls", "disco", "ping", "posix", "version", "uptime", "register",
                    "tombstones" }
modules_disabled = { "s2s" }
allow_registration = true
admins = { "eve@meerkat.test" }
VirtualHost "meerkat.test"
Component "conference.meerkat.test" "muc"
Component "pubsub.meerkat.test" "pubsub"
"""

    def configure(self, dns):
        write_source(self, self.port)


class Ejabberd(others.Ejabberd):
    file = "ejabberd.yml"
    source = """
hosts: [ meerkat.test ]
certfiles: [ PEM ]
acme: { auto: false }
listen: [ { port: PORT, ip: 127.0.0.1, module: ejabberd_c2s, starttls_required: true } ]
s2s_access: none
registration_timeout: infinity
acl: { admin: { user: [ eve@meerkat.test ] }, reserved: { user: boss } }
access_rules: { announce: { allow: admin }, register: { deny: reserved, allow: all } }
modules: { mod_roster: {}, mod_ping: {}, mod_disco: {}, mod_adhoc: {}, mod_configure: {}, mod_version: {},
           mod_announce: { access: announce }, mod_muc: {}, mod_caps: {}, mod_pubsub: {},
           mod_register: { access: register }, mod_http_upload: { docroot: FOLDER } }
"""

    def run(self, *words, **environment):
        write_source(self, self.port)
        return super().run(*words, **environment)


def write_source(old, port):
    return old.write(old.file, old.source.replace("PORT", str(port)).replace("PEM", old.pem).replace(
        "FOLDER", old.folder))


@pytest.mark.outside("starts another XMPP server")
@pytest.mark.parametrize("kind", [
    pytest.param(Prosody, marks=pytest.mark.skipif(not others.PROSODY, reason="no prosody, or no unshare")),
    pytest.param(Ejabberd, marks=[pytest.mark.heavy, pytest.mark.skipif(
        not others.EJABBERD, reason="no ejabberd, or no unshare")])])
def test_the_converted_server_answers_as_the_old_one(kind, make_server, connect):
    new = make_server(start=False)
    certificate = new.config["domains"][DOMAIN]["certificate"]
    with contextlib.closing(kind(DOMAIN, "127.0.0.1", certificate, new.cafile)) as old:
        accounts = {user: old.account(user) for user in USERS}
        before = ask(old.start(NO_DNS), accounts, connect)
        serve(new, Made(write_source(old, new.port)))
        before["a removed name is free"] = False       # a protection that every site gets
        assert ask(new, {user: new.account(user) for user in USERS}, connect) == before
