"""Who may run which command: each command x each kind of caller x each door (S-13).

Commands declare it in one table. COMMANDS says here what that table has to be, so a new command needs a
line: s is for administrators of the whole server, d for those of a domain, a for accounts, o for accounts
with their password, * for everybody who has logged in."""

import mk
import pytest
from mk import child
from mk.api import Api, basic

COMMANDS = """
s status stats metrics stop restart reload upgrade hooks trace restore backup account-export account-import
s workarounds memory descriptors
s top log-level log-show log-reopen certificate-list certificate-reload backup-check
* commands
s check check-status dns-records
d account-register account-check account-list account-count account-suspend account-resume
d account-suspended session-list session-count domain-info storage-erase
do account-password account-logout account-unregister
d account-confirm
s domain-confirm
da account-usage session-info session-kick storage-export
s domain-add domain-import domain-certificate domain-enable domain-disable domain-remove
s domain-refresh domain-list domain-count domain-types
s plugin-list plugin-start plugin-stop plugin-reload plugin-settings
s storage-addresses storage-status storage-plan storage-tables storage-copy storage-drop-domain
s retention-pending retention-apply
s quarantine-list quarantine-retry quarantine-drop storage-add-checksums storage-accept-host
s cluster-status cluster-ca cluster-join cluster-leave cluster-forget cluster-where cluster-drain
s cluster-takeover
s region-ca region-join region-address region-listen region-status region-where region-place
s region-move region-replace region-remove region-secret
s graphql-run
s console-history backups-create backups-list backups-remove plugin-values upload-list
d account-search last-logins muc-service group-left-out group-of-room
s s2s-list s2s-reset s2s-why s2s-block s2s-unblock s2s-blocked
s login-bans-list login-bans-add login-bans-lift firewall-rules
d webhook-create webhook-list webhook-revoke
s cluster-recover cluster-metrics cluster-tables account-import-csv account-verify account-scram-keys
d admin-password admin-code admin-code-remove admin-code-prepare admin-code-status account-import-table
s admin-password-remove
do api-token-create
da api-token-list api-token-revoke
da fast-list fast-revoke auth-token-revoke
do auth-token-request device-password-create
da device-password-list device-password-revoke http-logins http-logout
da chat-list chat-unread chat-set chat-history chat-send chat-edit chat-delete chat-react chat-read
da chat-positions chat-blocks chat-block chat-unblock chat-push chat-search chat-report
da chat-events chat-typing
da muc-light-start muc-light-change vcard-profile vcard-update vcard-lookup vcard-picture
d account-put muc-light-set
d chat-remove mam-purge-sender
da roster-list roster-remove
d roster-add roster-subscription
d muc-list muc-info muc-occupants muc-config muc-affiliation muc-kick muc-role muc-create muc-destroy
d muc-light-list muc-light-info muc-light-affiliation muc-light-config muc-light-create
d muc-light-destroy muc-light-delete-message
da muc-light-joined muc-light-members muc-light-leave muc-light-moderate muc-light-kick
d muc-headcount muc-password muc-light-count message-write
da muc-invite muc-listed muc-light-member muc-light-invite muc-light-configure
da muc-open muc-enter muc-leave muc-say muc-people muc-members mam-room
d message-send presence-list
da presence-set extdisco-list
d offline-expire
da offline-count offline-purge mam-info mam-preferences mam-messages
d mam-purge
da mam-conversations mam-owned-rooms mam-delete mam-deletions mam-retention mam-retention-set
da upload-files upload-delete-file invite-own-list invite-own-revoke
do invite-own-create
da last-get last-login last-set
d last-count last-old last-remove-old
da vcard-get vcard-set vcard-remove private-get private-set push-list upload-usage upload-slot inbox-empty-bin
d push-why push-test
da push-remove account-features
d register-welcome register-welcome-set register-welcome-remove
s inbox-empty-bins
d inbox-settle
s upload-remove upload-clean upload-remove-unknown upload-remove-missing upload-claim upload-adopt
s aside-list aside-export aside-erase
d bookmarks-convert blocking-reports antispam-lists antispam-read
d pubsub-list pubsub-show pubsub-set pubsub-delete
d invite-create invite-list invite-revoke invite-reset invite-revoke-resets invite-qr
d group-create group-delete group-retitle group-list group-show group-add group-remove
s admin-grant admin-revoke admin-grants admin-configured
d announce-online announce-all announce-motd announce-motd-set announce-motd-remove
d announce-broadcast announce-broadcasts announce-broadcast-end announce-broadcast-remove
"""
WHO = {name: line.split()[0] for line in COMMANDS.strip().splitlines() for name in line.split()[1:]}
FOREIGN, OWN = mk.server.DOMAIN, mk.server.OTHER
ADHOC = "http://jabber.org/protocol/commands"


@pytest.fixture(scope="module")
def s():
    plugins = {"http-api": {"accounts": True}, "admin": {"domain_administrators": ["anna@" + OWN]},
               "region": {}, "device-passwords": {}, "chat": {}}
    server = mk.Server({"host_types": {"people": {"plugins": plugins}}})
    server.http = server.add_http(admin_user="root", admin_password="geheim")
    server.start()
    for jid in ("anna@" + OWN, "bob@" + OWN, "eve@" + FOREIGN):
        server.ctl("account", "register", jid, "pw")
    yield server
    server.close()


@pytest.fixture(scope="module")
def table(s):
    return s.ctl_json("commands")


def key(command):
    return command["name"].replace(" ", "-")


def arguments(command, domain, user, room="r"):
    """All that are required, with addresses of this domain."""
    value = {"jid": "%s@%s" % (user, domain), "domain": domain, "integer": "1", "flag": True}
    return {a["name"]: "%s@muc.%s" % (room, domain) if a["name"] == "room"
            else value.get(a["type"], "x") for a in command["args"]
            if not a["optional"] or a["type"] in ("jid", "domain")}


def test_the_table_is_what_it_should_be(table):
    found = {}
    for c in table:
        word = ("d" if c["for_domain"] else "") + ("a" if c["for_account"] else "")
        found[key(c)] = "*" if c["for_all"] else word or "s"
    assert found == {name: who.replace("o", "a") for name, who in WHO.items()}
    assert all(c["rest"] for c in table if not any("file" in a["type"] for a in c["args"]))


def callers(s):
    """Kinds of caller, what they are in WHO, and whose addresses they may name."""
    with Api(s.http, basic("root", "geheim")) as root:
        tokens = [root("POST", "/api/v1/tokens", dict(name="t", **whose))[1]["token"]
                  for whose in ({"domain": OWN}, {"user": "bob@" + OWN})]
    return (("d", basic("anna@" + OWN, "pw"), "anna"), ("d", "Bearer " + tokens[0], "anna"),
            ("ao", basic("bob@" + OWN, "pw"), "bob"), ("a", "Bearer " + tokens[1], "bob"))


def refused(answer):
    return answer[0] == 403 and answer[1].get("code") == "not-allowed"


def via_rest(api, command, args):
    """By the first way that changes something, if there is one."""
    method, path = command["rest"].split("; ")[-1].split(" ", 1)
    body = dict(args)
    for name, value in args.items():
        if "{%s}" % name in path:
            path = path.replace("{%s}" % name, str(body.pop(name)))
    secrets = {a["name"] for a in command["args"] if a["type"] == "secret"}
    query = "&".join("%s=%s" % (k, v) for k, v in body.items()) if method in ("GET", "DELETE") else ""
    assert not query or not secrets & set(body)
    return api(method, "/api/v1" + path + ("?" + query if query else ""), None if method in (
        "GET", "DELETE") else body)


@pytest.mark.parametrize("door", ["command", "rest"])
def test_nobody_does_what_is_not_theirs_over_http(s, table, door):
    """With addresses of others everything is refused, and what they may not do also with their own."""
    tried = 0
    for roles, who, user in callers(s):
        with Api(s.http, who) as api:
            for c in table:
                if door == "rest" and any("file" in a["type"] for a in c["args"]):
                    continue
                may = WHO[key(c)] == "*" or set(roles) & set(WHO[key(c)])
                for args in (arguments(c, FOREIGN, "eve"), arguments(c, OWN, user)):
                    if may and (args == arguments(c, OWN, user) or WHO[key(c)] == "*"):
                        continue
                    answer = via_rest(api, c, args) if door == "rest" else \
                        api("POST", "/api/" + c["name"].replace(" ", "/"), args)
                    assert refused(answer), (who, c["name"], args, answer)
                    tried += 1
    assert tried > 400


def test_what_is_theirs_is_no_way_to_others(s):
    """A second address must be theirs, too, unless it may be anybody's."""
    eve, bob = "eve@" + FOREIGN, "bob@" + OWN
    with Api(s.http, basic("anna@" + OWN, "pw")) as anna:
        at = "/api/v1/accounts/%s/contacts/" % bob
        # It would write Eve's roster as well.
        assert refused(anna("PUT", at + eve, {"subscription": "both"}))
        assert refused(anna("POST", "/api/v1/domains/%s/invitations" % OWN, {"inviter": eve}))
        assert refused(anna("POST", "/api/v1/messages", {"to": bob, "from": eve, "text": "x"}))
        assert refused(anna("POST", "/api/v1/messages", {"to": bob, "text": "x"}))
        assert anna("POST", "/api/v1/messages", {"to": eve, "from": bob, "text": "x"})[0] == 204
        assert anna("PUT", at + "carol@elsewhere.test", {"subscription": "to"})[0] == 204
        assert refused(anna("GET", "/api/v1/sessions?domain=%s&user=%s" % (OWN, eve)))
    with Api(s.http, basic(bob, "pw")) as api:
        assert refused(api("GET", "/api/v1/sessions/details?jid=anna@" + OWN))
        assert api("DELETE", at + "carol@elsewhere.test")[0] == 204


def test_the_menus_of_clients(s, connect, table):
    """XEP-0133: a domain's administrator is offered what is for domains, and others nothing."""
    anna = connect(mk.server.Account("anna", OWN, "pw"), server=s)
    node = "urn:meerkat:admin:any"
    a = anna.iq("set", "<command xmlns='%s' node='%s'/>" % (ADHOC, node), to=OWN)
    form = child(child(a, "command", ADHOC), "x", "jabber:x:data")
    offered = {o.find("{jabber:x:data}value").text for o in form.iter("{jabber:x:data}option")}
    assert offered == {c["name"] for c in table if c["for_domain"]}
    bob = connect(mk.server.Account("bob", OWN, "pw"), server=s)
    assert bob.iq("set", "<command xmlns='%s' node='%s'/>" % (ADHOC, node), to=OWN).get("type") == "error"


def test_the_control_socket_is_for_the_whole_server(s, table):
    """Its file is for root and the server's user (core/ctl/README.md), who may do everything."""
    assert s.ctl_json("account", "count", FOREIGN) and s.ctl_json("account", "count", OWN)
    s.wait_log('msg=command .*command="?account register"? by="uid')
