"""An iOS app on XMPPFramework, as it talks to MongooseIM: what it sends, and what it reads of the answers.

The library leaves the id out of some IQs, and its version by Erlang Solutions speaks MAM 1 and gets
tokens. It has no code for the inbox.
"""

import pytest

import mk
from mk import NS, child, name, text
from mk.server import DOMAIN
from mk.sm import SmClient
from mk.xml import children

CARBONS = "urn:xmpp:carbons:2"
LIGHT = "urn:xmpp:muclight:0"
MAM = "urn:xmpp:mam:1"
REGISTER = "jabber:iq:register"
RSM = "http://jabber.org/protocol/rsm"
TOKEN = "erlang-solutions.com:xmpp:token-auth:0"
ROOMS = "muclight." + DOMAIN


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {
        "compatibility": "mongooseim", "plugins": {"register": {"registration": True}}}}}).start()
    yield server
    server.close()


@pytest.fixture
def app(s):
    """app(account): logged in, with carbons, the roster, stream management and presence."""
    made = []

    def start(account=None):
        c = SmClient(s, account or s.account())
        made.append(c)
        c.login()
        result(c, "set", "<session xmlns='urn:ietf:params:xml:ns:xmpp-session'/>")
        assert c.enable(max=60).get("resume") == "true"
        result(c, "set", "<enable xmlns='%s'/>" % CARBONS)
        result(c, "get", "<query xmlns='%s' ver=''/>" % NS.ROSTER)
        return c.available()
    yield start
    for c in made:
        c.kill()


def result(c, type_, payload, to=None):
    answer = c.iq(type_, payload, to=to)
    assert answer.get("type") == "result", mk.xml.to_str(answer)
    return answer[0] if len(answer) else None


def next_message(c):
    return c.until(lambda e: name(e) == "message")


def test_registration(s, connect):
    c = connect(server=s).start()
    assert child(c.features, "register", "http://jabber.org/features/iq-register") is not None
    c.send("<iq type='set'><query xmlns='%s'><username>ios</username><password>a long secret</password>"
           "</query></iq>" % REGISTER)
    c.expect("iq", type="result")
    c.scram(user="ios", password="a long secret")
    assert c.bind().startswith("ios@")


def test_adding_and_removing_a_contact(app):
    a, b = app(), app()

    def change(attrs):
        a.send("<iq type='set'><query xmlns='%s'><item jid='%s' %s/></query></iq>" % (
            NS.ROSTER, b.bare, attrs))
        return a.until(lambda e: name(e) == "iq" and e.get("type") == "set")[0][0]
    assert change("name='Bea'").get("name") == "Bea"
    assert change("subscription='remove'").get("subscription") == "remove"


def test_carbons_resumption_and_the_archive(s, app, sm):
    phone, b = app(), app()
    tablet = app(phone.account)
    phone.message(b.bare, "one")
    assert child(next_message(tablet), "sent", CARBONS) is not None
    assert text(next_message(b), "body") == "one"
    assert phone.h(at_least=4) == 4

    phone.kill()
    b.message(phone.jid, "two")
    again = sm(phone.account, server=s).authenticate()
    assert name(again.resume_of(phone)) == "resumed"
    assert text(next_message(again), "body") == "two"

    form = result(again, "get", "<query xmlns='%s'/>" % MAM)[0]
    assert "with" in [f.get("var") for f in form]
    fin = result(again, "set", (
        "<query xmlns='%s' queryid='history'><x xmlns='jabber:x:data' type='submit'>"
        "<field var='FORM_TYPE' type='hidden'><value>%s</value></field>"
        "<field var='with'><value>%s</value></field></x>"
        "<set xmlns='%s'><max>10</max><before/></set></query>") % (MAM, MAM, b.bare, RSM))
    assert child(fin, "set", RSM) is not None
    found = [child(next_message(again), "result", MAM) for _ in range(2)]
    assert {r.get("queryid") for r in found} == {"history"}
    assert [text(r[0].find("{%s}message" % NS.CLIENT), "body") for r in found] == ["one", "two"]


def test_a_room_of_muc_light(app):
    a, b = app(), app()
    room = "ios@" + ROOMS

    def query(c, type_, what, content="", to=room):
        return result(c, type_, "<query xmlns='%s#%s'>%s</query>" % (LIGHT, what, content), to)
    query(a, "set", "create", "<configuration><roomname>Team</roomname></configuration>"
          "<occupants><user affiliation='member'>%s</user></occupants>" % b.bare)
    assert child(next_message(b), "x", LIGHT + "#affiliations") is not None
    listed = result(b, "get", "<query xmlns='http://jabber.org/protocol/disco#items'/>", ROOMS)
    assert [(i.get("jid"), i.get("name")) for i in children(listed, "item")] == [(room, "Team")]
    members = children(query(b, "get", "affiliations", "<version/>"), "user")
    assert {u.text: u.get("affiliation") for u in members} == {a.bare: "owner", b.bare: "member"}

    a.message(room, "hello", type_="groupchat")
    said = next_message(b)
    assert (said.get("from"), text(said, "body")) == (room + "/" + a.bare, "hello")
    query(a, "set", "configuration", "<subject>Plans</subject>")
    assert text(query(b, "get", "configuration", "<version/>"), "subject") == "Plans"
    query(b, "set", "blocking", "<room action='deny'>other@%s</room>" % ROOMS, ROOMS)
    assert [e.text for e in query(b, "get", "blocking", to=ROOMS)] == ["other@" + ROOMS]
    query(a, "set", "affiliations", "<user affiliation='none'>%s</user>" % b.bare)
    query(a, "set", "destroy")


def test_logging_in_by_token(s, app, connect):
    a = app()
    tokens = result(a, "get", "<query xmlns='%s'/>" % TOKEN, a.bare)
    for kind in ("access_token", "refresh_token"):
        c = connect(server=s).start()
        assert "X-OAUTH" in c.mechanisms
        c.send("<auth xmlns='%s' mechanism='X-OAUTH'>%s</auth>" % (NS.SASL, text(tokens, kind, TOKEN)))
        c.expect("success", NS.SASL)
        c.open()
        assert c.bind().startswith(a.bare + "/")
