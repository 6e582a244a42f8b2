"""XEP-0055: people find each other by their vCards."""

import pytest

import mk
from mk import NS, child, children, name, text, to_str

SEARCH, DATA, RSM = "jabber:iq:search", "jabber:x:data", "http://jabber.org/protocol/rsm"


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {"vcard": {}, "search": {"matches": 5}}}}}).start()
    people = [("juliet", "Juliet", "Capulet", "JuliC"), ("tybalt", "Tybalt", "Capulet", "ty"),
              ("romeo", "Romeo", "Montague", "Romeo"), ("benvolio", "Benvolio", "Montague", "")]
    people += [("servant%d" % k, "Servant", "Verona", "") for k in range(12)]
    for user, first, last, nick in people:
        a = s.account(user)
        s.ctl("vcard", "set", a.jid, "<vCard xmlns='vcard-temp'><FN>%s %s</FN><N><GIVEN>%s</GIVEN><FAMILY>%s"
              "</FAMILY></N><NICKNAME>%s</NICKNAME><EMAIL><USERID>%s@shakespeare.lit</USERID></EMAIL></vCard>"
              % (first, last, first, last, nick, user))
    yield s
    s.close()


@pytest.fixture
def c(s, connect):
    return connect(s.account(), server=s)


def ask(c, content, type_="set"):
    a = c.iq(type_, "<query xmlns='%s'>%s</query>" % (SEARCH, content), to="vjud." + c.domain)
    assert a.get("type") == "result", to_str(a)
    return child(a, "query", SEARCH)


def form(**fields):
    filled = "".join("<field var='%s'><value>%s</value></field>" % f for f in fields.items())
    return "<x xmlns='%s' type='submit'><field var='FORM_TYPE'><value>%s</value></field>%s</x>" % (
        DATA, SEARCH, filled)


def users(q):
    return [i.get("jid").split("@")[0] for i in children(q, "item", SEARCH)]


def found(q):
    """Users in a form's items."""
    return [text(child(i, "field", DATA), "value").split("@")[0]
            for i in children(child(q, "x", DATA), "item", DATA)]


def test_search_fields(c):
    """Examples 1, 2 and 8: simple ones, and a form."""
    q = ask(c, "", "get")
    assert {"instructions", "first", "last", "nick", "email"} <= {name(e) for e in q}
    x = child(q, "x", DATA)
    assert x.get("type") == "form"
    assert {"FORM_TYPE", "first", "last", "nick", "email", "locality"} <= {
        f.get("var") for f in children(x, "field", DATA)}


def test_simple_search(c):
    """Examples 3 to 5."""
    q = ask(c, "<last>Capulet</last>")
    assert users(q) == ["juliet", "tybalt"]
    juliet = q[0]
    assert [text(juliet, t) for t in ("first", "last", "nick", "email")] == [
        "Juliet", "Capulet", "JuliC", "juliet@shakespeare.lit"]
    assert len(ask(c, "<last>Nobody</last>")) == 0


@pytest.mark.parametrize("fields,who", [
    ("<last>capul</last>", ["juliet", "tybalt"]), ("<last>capul*</last>", ["juliet", "tybalt"]),
    ("<first>juliet</first><last>Capulet</last>", ["juliet"]), ("<first>Capulet</first>", []),
    ("<last>apulet</last>", []), ("", []), ("<last>*</last>", []), ("<nick/>", [])])
def test_what_matches(c, fields, who):
    assert users(ask(c, fields)) == who


def test_data_form(c):
    """Examples 9 and 10."""
    q = ask(c, form(fn="montague"))
    x = child(q, "x", DATA)
    assert x.get("type") == "result" and found(q) == ["benvolio", "romeo"]
    reported = [f.get("var") for f in child(x, "reported", DATA)]
    assert reported[0] == "jid" and [f.get("var") for f in child(x, "item", DATA)] == reported


def test_pages(c):
    """XEP-0059: forwards, from the end, and how many there are."""
    def page(set_):
        q = ask(c, "<last>Verona</last><set xmlns='%s'>%s</set>" % (RSM, set_))
        return users(q), child(q, "set", RSM)
    assert len(users(ask(c, "<last>Verona</last>"))) == 5, "no more than `matches`"
    all_, after = [], ""
    while True:
        some, set_ = page("<max>4</max>" + after)
        if not some:
            break
        assert text(set_, "first") == some[0] and text(set_, "last") == some[-1]
        all_ += some
        after = "<after>%s</after>" % some[-1]
    assert all_ == sorted("servant%d" % k for k in range(12))
    some, set_ = page("<max>3</max><before/>")
    assert some == all_[-3:]
    assert page("<max>3</max><before>%s</before>" % some[0])[0] == all_[-6:-3]
    some, set_ = page("<max>0</max>")
    assert some == [] and text(set_, "count") == "12"


def test_service_discovery(c):
    items = c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=c.domain)[0]
    assert ("vjud." + c.domain, "User Search") in [(i.get("jid"), i.get("name")) for i in items]
    info = c.iq("get", "<query xmlns='%s'/>" % NS.DISCO_INFO, to="vjud." + c.domain)[0]
    assert ("directory", "user") in [(i.get("category"), i.get("type")) for i in children(info, "identity")]
    assert SEARCH in [f.get("var") for f in children(info, "feature")]


@pytest.mark.parametrize("domain", [mk.server.OTHER, mk.server.STRANGE])
def test_users_of_other_domains_can_not_search(s, connect, domain):
    stranger = connect(s.account(domain=domain), server=s)
    for type_, content in ("get", ""), ("set", "<last>Capulet</last>"), ("set", form(last="Capulet")), (
            "set", "<last>Capulet</last><set xmlns='%s'><max>0</max></set>" % RSM):
        a = stranger.iq(type_, "<query xmlns='%s'>%s</query>" % (SEARCH, content), to="vjud." + s.domain)
        assert a.get("type") == "error" and name(child(a, "error")[0]) == "forbidden"


def test_guests_can_not_search(make_server, connect):
    s = make_server({"host_types": {"people": {"mechanisms": ["PLAIN", "ANONYMOUS"], "plugins": {
        "anonymous": {}, "vcard": {}, "search": {}}}}})
    guest = connect(server=s).start()
    guest.auth("ANONYMOUS", b"")
    guest.sasl_result()
    guest.bind()
    a = guest.iq("set", "<query xmlns='%s'><last>a</last></query>" % SEARCH, to="vjud." + s.domain)
    assert a.get("type") == "error" and name(child(a, "error")[0]) == "forbidden"
    assert users(ask(connect(s.account(), server=s, mechanism="PLAIN"), "<last>a</last>")) == []


def test_who_goes_is_not_found(s, c):
    a = s.account("mercutio")
    s.ctl("vcard", "set", a.jid, "<vCard xmlns='vcard-temp'><FN>Mercutio</FN></vCard>")
    assert found(ask(c, form(fn="mercutio"))) == ["mercutio"]
    s.ctl("account", "unregister", a.jid)
    assert found(ask(c, form(fn="mercutio"))) == []
