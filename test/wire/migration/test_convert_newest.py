"""`meerkatctl import config` with what MongooseIM 6.13 and ejabberd 26.01 have added."""

import contextlib
import ssl

import pytest

from mk import StreamClosed, certs, name, text
from mk.light import Light, error
from mk.muc import Room
from support.convert_config import Made, serve

SUPPLY, CLOSED, CHANGED, LEFT = "You have to supply", "Closed", "Taken over, with", "Not taken over"
SIMPLE = '[general]\nhosts = ["a.test"]\n[auth.internal]\n[[listen.c2s]]\nport = 5222\n'


@pytest.fixture
def config(tmp_path):
    def convert(content, file="mongooseim.toml"):
        (tmp_path / file).write_text(content)
        return Made(str(tmp_path / file))
    return convert


@pytest.fixture
def site(config, make_server):
    """site(modules): a running server. DOMAIN and OTHER stand for its two hosts."""
    def start(more, listener="", tls='tls.verify_mode = "none"'):
        s = make_server(start=False)
        folder = s.config["domains"][s.domain]["certificate"]
        s.made = config(f"""[general]\nhosts = ["DOMAIN", "OTHER"]\n[auth.rdbms]
            [[listen.c2s]]\nip_address = "127.0.0.1"\nport = {s.port}\n{listener}\n{tls}
            tls.certfile = "{folder}/fullchain.pem"\ntls.keyfile = "{folder}/privkey.pem"
            {more}""".replace("DOMAIN", s.domain).replace("OTHER", s.other))
        return serve(s, s.made)
    return start


def reaches(sender, recipient):
    sender.message(recipient.jid, "hello")
    refusals = [error(e)[1] for e in sender.barrier() if e.get("type") == "error"]
    if refusals:
        assert refusals == ["service-unavailable"]
    else:
        assert recipient.until(lambda e: text(e, "body") == "hello").get("from") == sender.jid
    return not refusals


# ---- mod_filter --------------------------------------------------------------------------------------

def test_deny_rules_hold_in_their_order_and_for_their_host(site, connect):
    s = site("""[modules.mod_ping]
        [[host_config]]\nhost = "DOMAIN"\n[host_config.modules.mod_ping]
        [host_config.modules.mod_filter]\nrules = [
        { sender.user = "pupil.head", action = "allow" },
        { stanza_name = "message", sender.user = "anna", sender.user_regexp = "n+a$", action = "deny" },
        { sender.user_regexp = "^pupil", recipient.user_regexp = "^pupil", action = "deny" },
        { stanza_name = "message", sender.resource = "a+b", recipient.host_type = "OTHER", action = "deny" },
        ]""")
    anna, hanna, head, other_head, pupil = (connect(s.account(user), server=s) for user in (
        "anna", "hanna", "pupil.head", "pupil-head", "pupil1"))
    far = connect(s.account("pupil2", s.other), server=s)
    assert [reaches(c, pupil) for c in (anna, hanna, head, other_head, far)] == [
        False, True, True, False, True]
    kiosk = connect(hanna.account, "a+b", server=s)
    assert [reaches(kiosk, far), reaches(kiosk, pupil), reaches(hanna, far)] == [False, True, True]
    assert "mod_filter" not in s.made.stderr


def test_users_who_may_write_only_to_rooms_still_add_each_other(site, connect):
    s = site("""[modules.mod_ping]\n[modules.mod_muc_light]\n[modules.mod_filter]\nrules = [
        { recipient.server_type = "subdomain", action = "allow" },
        { recipient.user = "", sender.server_regexp = "(?<s>.+)", recipient.server_regexp = "(?<s>.+)", \
action = "allow" },
        { action = "deny" } ]""")
    anna, bert = (connect(s.account(), server=s) for _ in range(2))
    assert not reaches(anna, bert)
    assert error(anna.iq("get", "<ping xmlns='urn:xmpp:ping'/>", s.other))[1] == "service-unavailable"
    room = Light(s, s.account, connect).address()
    assert room.set(anna, "create", "<occupants><user affiliation='member'>%s</user></occupants>" % (
        bert.bare)) is None
    assert bert.bare in [user.text for user in room.get(bert, "affiliations")]
    assert s.made.settings.count("action: ") == 3


@pytest.mark.parametrize("rules", [
    '[{ sender.user_glob = "p*", action = "deny" }]', '[{ time = "night", action = "allow" }]',
    '[{ action = "hold" }]', '[{ sender.user = ["a"], action = "deny" }]', '"all"',
    '[{ recipient.server_type = "gateway", action = "deny" }]'], ids=range(6))
def test_a_rule_that_is_not_understood_closes_the_port(config, rules):
    config(SIMPLE + "[modules.mod_filter]\nrules = " + rules).lacks("5222", "action").reports(
        CLOSED, "port 5222", "mod_filter")


def test_a_filter_without_rules_closes_nothing(config):
    config(SIMPLE + "[modules.mod_filter]").has("5222").lacks("firewall")


# ---- listeners ---------------------------------------------------------------------------------------

def test_a_wrong_from_is_replaced(site, connect):
    s = site("[modules.mod_ping]", 'invalid_from_policy = "strip"')
    bert = connect(s.account(), server=s)
    with s.client(s.account()) as anna:
        anna.connect()
        anna.open(from_="eve@far.invalid")
        anna.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>")
        anna.expect("proceed")
        anna.tls()
        anna.open(from_=bert.bare)
        anna.plain(restart=False)
        anna.open(from_=bert.bare)
        anna.bind()
        for wrong in anna.bare + "/other", bert.jid, "@":
            anna.send("<message from='%s' to='%s' type='chat'><body>x</body></message>" % (wrong, bert.jid))
            assert bert.until(lambda e: name(e) == "message").get("from") == anna.jid


def test_the_policy_of_one_handler_holds_for_all(config):
    config(SIMPLE + 'invalid_from_policy = "reject"').lacks("invalid_from")
    config(SIMPLE + """[[listen.http]]\nport = 5280\n[[listen.http.handlers.mongoose_websocket_handler]]
        host = "_"\npath = "/ws"\ninvalid_from_policy = "strip"
        """).has("invalid_from: strip").reports(CHANGED, "for all ports")


def test_an_intermediate_authority_is_trusted_without_its_root(site, tmp_path):
    root = certs.make(str(tmp_path / "root"), "root.test")
    middle = certs.make(str(tmp_path / "middle"), "middle.test", issuer=root)
    s = site("[modules.mod_ping]", tls=f"""tls.mode = "starttls_required"\ntls.partial_chain = true
        tls.verify_mode = "peer"\ntls.cacertfile = "{middle}/fullchain.pem"
        """)
    assert "partial_chain" not in s.made.stderr
    for issuer in middle, root:
        refused = pytest.raises((ssl.SSLError, ConnectionError, StreamClosed))
        with s.client(s.account()) as c, refused if issuer == root else contextlib.nullcontext():
            c.certificate = certs.make(issuer + "-client", "client.test", issuer=issuer)
            c.login()


# ---- rooms -------------------------------------------------------------------------------------------

def test_new_rooms_have_the_default_affiliations(site, connect):
    ranks = {"bot": "owner", "help": "admin", "guest": "member", "troll": "outcast"}
    s = site("[modules.mod_ping]\n[modules.mod_muc]\n" + "".join(
        f"""[[modules.mod_muc.default_room.affiliations]]
        user = "{user}"\nserver = "DOMAIN"\nresource = ""\naffiliation = "{rank}"
        """ for user, rank in ranks.items()))
    anna, troll = connect(s.account("anna"), server=s), connect(s.account("troll"), server=s)
    joined, made, own = (Room("%s@conference.%s" % (local, s.domain)) for local in ("a", "b", "c"))
    joined.create(anna, "anna", persistentroom="1")
    s.ctl("muc", "create", made.jid, anna.bare)
    assert error(joined.refused(troll, "troll"))[1] == "forbidden"
    own.create(troll, "troll")
    s.restart()
    for room in joined, made:
        assert {row["jid"].split("@")[0]: row["affiliation"] for row in s.ctl_json(
            "muc", "affiliation", room.jid)} == dict(ranks, anna="owner")


def test_an_owner_of_all_new_rooms_does_not_use_up_the_limit(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {
        "muc": {"max_rooms": 1, "new_owners": ["A-Bot@meerkat.test"]}}}}})
    for user in "anna", "bert":
        c = connect(s.account(user), server=s)
        Room("%s@conference.%s" % (user, s.domain)).create(c, user, persistentroom="1")
    second = Room("second@conference." + s.domain)
    second.join(c)
    assert error(second.send_config(c, persistentroom="1"))[1] == "resource-constraint"


def test_a_field_of_muc_light_takes_only_its_values(site, connect):
    s = site("""[modules.mod_ping]\n[[modules.mod_muc_light.config_schema]]
        field = "visibility"\nenum_value = "private"\nenum_values = ["private", "public, listed"]""")
    anna = connect(s.account(), server=s, presence="")
    room = Light(s, s.account, connect).room(anna)
    assert text(room.get(anna, "configuration"), "visibility") == "private"
    assert [room.set(anna, "configuration", "<visibility>%s</visibility>" % value) for value in (
        "public, listed", "public", "")] == [None] + [("modify", "bad-request")] * 2


# ---- ejabberd's mod_invites --------------------------------------------------------------------------

@pytest.fixture
def invites(config, tmp_path):
    folder = certs.make(str(tmp_path / "certs"), "a.test")

    def convert(options, register="mod_register: { allow_modules: [ mod_invites ] }"):
        return config(f"""hosts: [ a.test ]\ncertfiles: [ {folder}/*.pem ]
listen: [ {{ port: 5222, module: ejabberd_c2s, starttls_required: true }},
  {{ port: 5443, module: ejabberd_http, tls: true, request_handlers: {{ /invites: mod_invites }} }} ]
acl: {{ admin: {{ user: ops@a.test }}, staff: {{ user: eva@a.test }}, local: {{ user_regexp: "" }},
  near: {{ ip: 10.0.0.0/8 }} }}
access_rules: {{ users: {{ allow: local }}, staff: {{ allow: staff }}, near: {{ allow: near }} }}
modules: {{ mod_invites: {{ {options} }}, {register} }}""", "ejabberd.yml").lacks(
            "registration: true").passes_check()
    return convert


def test_who_may_invite_to_an_account(invites):
    invites("").has("keep: 5d", "operators: [ ops@a.test ]").lacks("accounts: true")
    invites("access_create_account: users, token_expire_seconds: 3600, landing_page: auto").has(
        "accounts: true", "keep: 1h", 'page: "https://@HOST@:5443/invite/"', "routes: [ invite ]")
    invites("access_create_account: staff").has("[ ops@a.test, eva@a.test ]").lacks("accounts: true")


def test_invitations_make_no_more_accounts_than_before(invites):
    everybody = "access_create_account: users"
    invites(everybody + ", max_invites: 3").lacks("accounts: true").reports(CLOSED, "max_invites")
    invites(everybody, "mod_register: { ip_access: near, allow_modules: [ mod_invites ] }").lacks(
        "accounts: true", "operators").reports(CLOSED, "invitations to accounts")
    for register in "mod_ping: {}", "mod_register: { allow_modules: [ mod_register_web ] }":
        invites(everybody, register).has("invite: ").lacks("accounts: true", "operators")


def test_sasl2_and_bind2_are_not_reported_as_lost(config):
    made = config(SIMPLE + "[modules.mod_sasl2]\n[modules.mod_bind2]\n[modules.mod_unheard_of]\n")
    assert "mod_unheard_of" in made.stderr and "sasl2" not in made.stderr and "bind2" not in made.stderr
