"""XEP-0004, XEP-0068: the fields of the forms that the server sends have their registered types."""

import pytest

import mk
from mk import NS, children, to_str
from mk.muc import Stage
from mk.pubsub import DATA, OWNER, Node, ok, options, refused

ADMIN = "http://jabber.org/protocol/admin"
# From the specifications' registry submissions. A field that is not here may have any type.
REGISTERED = {var: type_ for type_, names in {
    "list-multi": "admin-addresses pubsub#roster_groups_allowed pubsub#show-values",
    "list-single": "pubsub#language pubsub#access_model pubsub#publish_model pubsub#node_type",
    "jid-multi": "pubsub#contact pubsub#owner pubsub#publisher pubsub#children_association_whitelist "
                 "registereduserjids onlineuserjids accountjids",
    "jid-single": "pubsub#creator",
    "boolean": "pubsub#deliver pubsub#persist_items",
    "text-single": "pubsub#title pubsub#creation_date registeredusersnum muc#roominfo_occupants",
}.items() for var in names.split()}


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {
            "disco": {"admin_addresses": ["mailto:a@example.org", "xmpp:a@example.org"]},
            "admin": {"administrators": ["boss@" + mk.server.DOMAIN]},
            "pubsub": {"create": "anybody"}}}}}).start()
    s.boss = s.account("boss")
    yield s
    s.close()


@pytest.fixture
def c(s, connect):
    return connect(s.boss, server=s, presence="")


def checked(stanza):
    """{var: field} of the forms in a stanza, whose types are checked."""
    found = {f.get("var"): f for f in stanza.iter("{%s}field" % DATA)}
    assert found, to_str(stanza)
    for var, f in found.items():
        assert f.get("type") is not None and f.get("type") == REGISTERED.get(var, f.get("type")), to_str(f)
        assert f.get("type").endswith("-multi") or len(children(f, "value")) <= 1, to_str(f)
    return found


def info(c, to, node=""):
    return ok(c.iq("get", "<query xmlns='%s'%s/>" % (NS.DISCO_INFO, node and " node='%s'" % node), to=to))


def test_service_discovery(s, c, connect):
    assert "admin-addresses" in checked(info(c, s.domain))
    checked(info(c, "upload." + s.domain))
    stage = Stage(s, s.account, connect)
    room = stage.room(lang="en", pubsub="xmpp:pubsub.example.org")
    checked(info(c, room.jid))
    checked(room.form(stage.owner))


def test_nodes(s, c):
    ok(c.iq("set", "<query xmlns='jabber:iq:roster'><item jid='a@example.org'><group>Family</group></item>"
            "</query>"))
    node = Node("pubsub." + s.domain, "typed")
    ok(node.create(c, node_type="collection", title="Typed", language="eo",
                   contact=["a@example.org", "b@example.org"], roster_groups_allowed=["Work", "Club"]))
    form = checked(ok(node.do(c, "configure", type_="get", xmlns=OWNER)))

    def offered(var):
        return [o[0].text for o in children(form[var], "option")]

    assert offered("pubsub#roster_groups_allowed") == ["Work", "Club", "Family"]
    assert {"eo", "en"} < set(offered("pubsub#language"))
    checked(ok(node.ask(c, "get", "<default/>", OWNER)))
    checked(info(c, node.at, node.node))
    node = Node(node.at, "leaf")
    ok(node.create(c, notify_config=1, contact=["a@example.org", "b@example.org"]))
    checked(ok(node.subscribe(c, after=options(**{"show-values": ["online", "chat"]}))))
    ok(node.configure(c, title="Again"))
    checked(node.next(c))
    refused(node.configure(c, contact="not an @ address"), "not-acceptable")


def test_administration(s, c, connect):
    other = connect(s.account(), server=s, presence="")
    command = "<command xmlns='http://jabber.org/protocol/commands' node='%s#%%s'%%s>%%s</command>" % ADMIN
    for node in ("get-registered-users-list", "get-online-users-list", "get-registered-users-num"):
        checked(ok(c.iq("set", command % (node, "", ""), to=s.domain)))
    session = ok(c.iq("set", command % ("get-user-lastlogin", "", ""), to=s.domain))[0].get("sessionid")
    for user in (c, other):
        s.ctl("last", "set", user.bare, "2026-01-01T00:00:00Z")
    checked(ok(c.iq("set", command % ("get-user-lastlogin", " sessionid='%s'" % session, (
        "<x xmlns='%s' type='submit'><field var='accountjids'><value>%s</value><value>%s</value></field></x>"
        % (DATA, c.bare, other.bare))), to=s.domain)))
