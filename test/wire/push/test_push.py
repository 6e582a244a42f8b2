"""XEP-0357: Push Notifications: who is told of a message, what, and when that ends."""

import time

import pytest

import mk
import mk.component
from mk import child, name, text
from mk.inbox import until
from mk.nodes import Nodes
from mk.play import is_as
from mk.push import NS, SECRET, SERVICE, STANZAS, enable, node, start_app, summary
from mk.xml import to_str


def with_push(**settings):
    """Without retries by default, which would reach the app server of the next test."""
    settings.setdefault("retries", 0)
    s = mk.Server({"host_types": {"people": {"plugins": {
        "push": settings, "csi": {}, "pubsub": {}, "component": {"secret": "shared"}}}}})
    mk.component.listen(s)
    return s.start()


@pytest.fixture(scope="module")
def module_server():
    s = with_push()
    yield s
    s.close()


@pytest.fixture
def s(request):
    """The shared server; with a parameter, one of its own with that many retries."""
    is_own = hasattr(request, "param")
    server = with_push(retries=request.param) if is_own else request.getfixturevalue("module_server")
    yield server
    assert server.alive()
    if is_own:
        server.close()


@pytest.fixture
def app(s):
    a = start_app(s)
    yield a
    a.close()
    mk.component.wait_until_gone(s)


@pytest.fixture
def romeo(s, connect):
    return connect(s.account(), server=s, presence="")


@pytest.fixture
def phone(s, connect):
    """phone(node): one that has enabled notifications, and is offline since."""
    def make(node="n", inner=SECRET, account=None):
        account = account or s.account()
        c = connect(account, server=s, presence="")
        enable(c, node, inner)
        c.close()
        return account
    return make


# ---- 4 ---------------------------------------------------------------------------------

def test_example_6_and_7_discovery(s, connect):
    c = connect(s.account(), server=s)
    assert NS in c.disco(c.bare) and NS in c.disco()


# ---- 5, 7 --------------------------------------------------------------------------------

def test_examples_9_to_11_and_15(app, phone, romeo):
    """What was given with <enable/> comes back as publish options."""
    user = phone("yxs32uqsflafdk3iuqo")
    romeo.message(user.jid, "Wherefore art thou, Romeo?")
    iq = app.published()
    assert (iq.get("from"), iq.get("to")) == (user.jid, SERVICE)
    is_as(iq[0], """
  <pubsub xmlns='http://jabber.org/protocol/pubsub'>
    <publish node='yxs32uqsflafdk3iuqo'>
      <item>
        <notification xmlns='urn:xmpp:push:0'>
          <x xmlns='jabber:x:data'>
            <field var='FORM_TYPE'><value>urn:xmpp:push:summary</value></field>
            <field var='message-count'><value>1</value></field>
            <field var='last-message-sender' absent=''/>
            <field var='last-message-body'><value>New message</value></field>
          </x>
        </notification>
      </item>
    </publish>
    <publish-options>
      <x xmlns='jabber:x:data'>
        <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>
        <field var='secret'><value>eruio234vzxc2kla-91</value></field>
      </x>
    </publish-options>
  </pubsub>""")


def test_example_14_sender_and_body(connect):
    """9: only if the operator wants it."""
    s = with_push(sender=True, body=True)
    try:
        app, romeo = start_app(s), connect(s.account(), server=s, presence="")
        c = connect(s.account(), server=s, presence="")
        enable(c, inner="")
        c.close()
        romeo.message(c.bare, "Wherefore art thou, Romeo?")
        iq = app.published()
        assert summary(iq) == {"FORM_TYPE": "urn:xmpp:push:summary", "message-count": "1",
                               "last-message-sender": romeo.bare,
                               "last-message-body": "Wherefore art thou, Romeo?"}
        assert child(iq[0], "publish-options") is None
        app.close()
    finally:
        s.close()


@pytest.mark.parametrize("attrs,inner", [
    ("jid='push.example'", ""), ("node='a'", ""), ("jid='@' node='a'", ""),
    ("jid='push.example' node=''", ""),
    ("jid='push.example' node='a'", "<x xmlns='jabber:x:data' type='submit'/>")])
def test_requests_that_make_no_sense(romeo, attrs, inner):
    a = romeo.iq("set", "<enable xmlns='%s' %s>%s</enable>" % (NS, attrs, inner))
    assert name(child(a, "error")[0]) == "bad-request"


def test_the_last_options_count(app, phone, romeo):
    """5: the same node may be enabled again; other nodes are other devices."""
    user = phone(inner="")
    phone(account=user)
    phone("m", account=user)
    romeo.message(user.jid, "a")
    both = {node(iq): iq for iq in (app.published(), app.published())}
    assert set(both) == {"n", "m"} and child(both["n"][0], "publish-options") is not None
    app.has_nothing(romeo)


# ---- 6 ---------------------------------------------------------------------------------

def test_examples_12_and_13_disabling(s, app, romeo, connect):
    c = connect(s.account(), server=s)                        # no presence: it sees nothing
    for n in "abc":
        enable(c, n)

    def nodes(n):
        romeo.message(c.bare, "x")
        return sorted(node(app.published()) for _ in range(n))
    assert nodes(3) == ["a", "b", "c"]
    for _ in range(2):                                        # the second time it is gone already
        a = c.iq("set", "<disable xmlns='%s' jid='%s' node='b'/>" % (NS, SERVICE))
        assert a.get("type") == "result"
    assert nodes(2) == ["a", "c"]
    c.iq("set", "<disable xmlns='%s' jid='%s'/>" % (NS, SERVICE))
    assert nodes(0) == []
    romeo.settle(c.bare)
    app.has_nothing(romeo)


# ---- who is told ---------------------------------------------------------------------------

def test_who_sees_it_is_not_told(s, app, romeo, connect):
    """A device of its own: other clients of the user do not matter, unless the operator says so."""
    user = s.account()
    c = connect(user, server=s, presence="")
    enable(c, "phone")
    desk = connect(user, server=s, presence="")
    enable(desk, "desk")
    romeo.message(c.bare, "a")
    romeo.settle(c.bare)
    app.has_nothing(romeo)
    c.send("<inactive xmlns='urn:xmpp:csi:0'/>")
    c.ping()
    romeo.message(c.bare, "b")
    assert node(app.published()) == "phone"
    c.send("<active xmlns='urn:xmpp:csi:0'/>")
    c.unavailable()
    romeo.message(c.bare, "c")
    assert node(app.published()) == "phone"
    app.has_nothing(romeo)


def test_one_client_is_enough(connect):
    s = with_push(when="account")
    try:
        app, romeo, user = start_app(s), connect(s.account(), server=s, presence=""), s.account()
        c = connect(user, server=s, presence="")
        enable(c)
        desk = connect(user, server=s, presence="")
        c.close()
        romeo.message(user.jid, "a")
        romeo.settle(user.jid)
        app.has_nothing(romeo)
        desk.close()
        romeo.message(user.jid, "b")
        app.published()
        app.close()
    finally:
        s.close()


def test_a_connection_that_breaks(s, sm, app, romeo):
    """XEP-0198: what the device did not acknowledge is told at once, then what comes while it is away."""
    c = sm(s.account(), server=s)
    c.login()
    c.enable()
    c.available()
    enable(c)
    c.ping()
    c.ack()
    c.answers = False
    for k in range(3):
        romeo.message(c.bare, str(k))
    for k in range(3):
        c.until(lambda e: name(e) == "message")
    app.has_nothing(romeo)
    c.reset()
    assert summary(app.published())["message-count"] == "3"
    romeo.message(c.bare, "4")
    assert summary(app.published())["message-count"] == "1"
    app.has_nothing(romeo)


@pytest.mark.parametrize("inner,is_told", [
    ("<body>a</body>", True), ("<propose xmlns='urn:xmpp:jingle-message:0' id='1'/>", True),
    ("<encrypted xmlns='eu.siacs.conversations.axolotl'/><store xmlns='urn:xmpp:hints'/>", True),
    ("<openpgp xmlns='urn:xmpp:openpgp:0'>YQ==</openpgp>", True),
    ("<x xmlns='jabber:x:conference' jid='coven@chat.shakespeare.lit'/>", True),
    ("<body>a</body><no-store xmlns='urn:xmpp:hints'/>", False),
    ("<composing xmlns='http://jabber.org/protocol/chatstates'/>", False),
    ("<received xmlns='urn:xmpp:receipts' id='1'/>", False)])
def test_what_is_worth_it(app, phone, romeo, inner, is_told):
    user = phone()
    romeo.send("<message to='%s' type='chat'>%s</message>" % (user.jid, inner))
    if is_told:
        app.published()
    romeo.settle(user.jid)
    app.has_nothing(romeo)


def test_muted_chats(s, app, phone, romeo, connect):
    other = connect(s.account(), server=s, presence="")
    user = phone(inner="<muted xmlns='tigase:push:filter:muted:0'><item jid='%s'/></muted>" % romeo.bare)
    romeo.message(user.jid, "a")
    romeo.settle(user.jid)
    other.message(user.jid, "b")
    app.published()
    app.has_nothing(romeo)


@pytest.fixture
def enter():
    """enter(room, client=nick ...): the first one makes the room."""
    def make(room, *people):
        for k, (who, nick) in enumerate(people):
            who.send("<presence to='%s/%s'><x xmlns='http://jabber.org/protocol/muc'/></presence>" % (
                room, nick))
            who.until(lambda e: name(e) == "message" and child(e, "subject") is not None)
            if k == 0:
                who.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'>"
                              "<x xmlns='jabber:x:data' type='submit'/></query>", to=room)
    return make


def test_rooms(s, app, romeo, connect, enter):
    """A device that is in a room, but nobody looks at it; in one room it wants mentions only."""
    c = connect(s.account(), server=s, presence="")
    loud, quiet = ["%s-%s@conference.meerkat.test" % (c.account.user, n) for n in ("loud", "quiet")]
    enable(c, inner="<groupchat xmlns='tigase:push:filter:groupchat:0'>"
                    "<room jid='%s' allow='mentioned' nick='Juliet'/></groupchat>" % quiet)
    for room in loud, quiet:
        enter(room, (romeo, "romeo"), (c, "Juliet"))
    c.send("<inactive xmlns='urn:xmpp:csi:0'/>")
    c.ping()
    for room, body in (quiet, "a"), (quiet, "juliet, come"), (loud, "b"):
        romeo.message(room, body, type_="groupchat")
    for _ in range(2):
        app.published()
    romeo.until(lambda e: text(e, "body") == "b")
    romeo.settle(c.bare)
    app.has_nothing(romeo)


def test_an_invitation_through_a_room(app, phone, romeo, enter):
    user, room = phone(), "%s@conference.meerkat.test" % romeo.account.user
    enter(room, (romeo, "romeo"))
    romeo.send("<message to='%s'><x xmlns='http://jabber.org/protocol/muc#user'><invite to='%s'/></x>"
               "</message>" % (room, user.jid))
    assert app.published().get("from") == user.jid


@pytest.mark.parametrize("is_named", [True, False])
def test_being_added_to_a_light_room(app, phone, romeo, is_named):
    """The new member is notified; the creator's phone and the other members are not."""
    first, second = phone(), phone()
    phone(account=romeo.account)
    member = "<user affiliation='member'>%s</user>"
    a = romeo.iq("set", "<query xmlns='urn:xmpp:muclight:0#create'><occupants>%s</occupants></query>" % (
        member % first.jid), to=(romeo.account.user + "@" if is_named else "") + "muclight.meerkat.test")
    assert app.published().get("from") == first.jid
    room = a.get("from") if is_named else romeo.until(lambda e: e.get("type") == "groupchat").get("from")
    romeo.iq("set", "<query xmlns='urn:xmpp:muclight:0#affiliations'>%s</query>" % (member % second.jid),
             to=room)
    assert app.published().get("from") == second.jid
    romeo.settle(first.jid)
    app.has_nothing(romeo)


def test_many_own_words_from_another_client(s, app, romeo, connect, enter):
    user = s.account()
    c, desk = (connect(user, server=s, presence="") for _ in range(2))
    room = "%s@conference.meerkat.test" % user.user
    enable(c)
    enter(room, (desk, "Juliet"), (c, "Juliet"))
    c.send("<inactive xmlns='urn:xmpp:csi:0'/>")
    c.ping()
    desk.send("".join("<message to='%s' type='groupchat' id='%d'><body>%d</body></message>" % (room, k, k)
                      for k in range(40)))
    c.until(lambda e: text(e, "body") == "39")
    romeo.settle(user.jid)
    app.has_nothing(romeo)


def test_a_room_that_writes_to_who_is_not_there(app, phone, romeo):
    """As rooms of Prosody and Tigase do for members who ask for it (muc#offline)."""
    user = phone()
    app.send("<message type='groupchat' id='m' from='coven@%s/nurse' to='%s'><body>a</body></message>" % (
        SERVICE, user.jid))
    assert node(app.published()) == "n"
    romeo.settle(user.jid)
    app.has_nothing(romeo)                                    # no error either


def test_members_who_are_not_in_the_room(s, app, romeo, connect, enter):
    """They are told of what is said there, unless they are, or look at another client."""
    c = connect(s.account(), server=s, presence="")
    room = "%s@conference.meerkat.test" % c.account.user
    enable(c)
    enter(room, (romeo, "romeo"))
    romeo.iq("set", "<query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='member' "
                    "jid='%s'/></query>" % c.bare, to=room)
    romeo.message(room, "a", type_="groupchat")
    romeo.settle(room)
    romeo.settle(c.bare)
    app.has_nothing(romeo)
    c.close()
    romeo.message(room, "b", type_="groupchat")
    assert node(app.published()) == "n"
    romeo.settle(c.bare)
    app.has_nothing(romeo)


@pytest.mark.parametrize("groupchat", [["muclight"], ["muc"]])
def test_a_phone_without_a_session_while_the_desktop_is_in_the_room(connect, enter, groupchat):
    """So it is after each restart of the server. The inbox may ask the room for notices, too."""
    s = mk.Server({"host_types": {"people": {"plugins": {
        "push": {}, "inbox": {"groupchat": groupchat}, "component": {"secret": "shared"}}}}})
    mk.component.listen(s)
    try:
        app, user = start_app(s.start()), s.account()
        romeo, desk, phone, tablet = (connect(a, server=s, presence="") for a in [s.account()] + [user] * 3)
        room = "%s@conference.meerkat.test" % user.user
        enable(phone, "phone")
        enable(tablet, "tablet")
        phone.close()
        enter(room, (desk, "Juliet"), (tablet, "Juliet"), (romeo, "romeo"))
        tablet.send("<inactive xmlns='urn:xmpp:csi:0'/>")
        tablet.ping()
        romeo.message(room, "a", type_="groupchat")
        assert sorted(node(app.published()) for _ in range(2)) == ["phone", "tablet"]
        desk.message(room, "her own", type_="groupchat")
        romeo.until(lambda e: text(e, "body") == "her own")
        romeo.settle(user.jid)
        app.has_nothing(romeo)
    finally:
        s.close()


def test_a_file_without_a_body(app, phone, romeo):
    romeo.send("<message to='%s' type='chat'><file-sharing xmlns='urn:xmpp:sfs:0'/></message>" % phone().jid)
    assert node(app.published()) == "n"


def test_settings_in_bookmarks(s, app, romeo, connect, enter):
    """XEP-0492: what the user sets for a room counts at once, for all devices."""
    c = connect(s.account(), server=s, presence="")
    room = "%s@conference.meerkat.test" % c.account.user
    enable(c)
    enter(room, (romeo, "romeo"), (c, "Juliet"))
    c.send("<inactive xmlns='urn:xmpp:csi:0'/>")
    for setting, body, is_told in (("always", "a", True), ("never", "b", False),
                                   ("on-mention", "c", False), ("on-mention", "Juliet: d", True)):
        a = c.iq("set", """<pubsub xmlns='http://jabber.org/protocol/pubsub'>
  <publish node='urn:xmpp:bookmarks:1'><item id='%s'><conference xmlns='urn:xmpp:bookmarks:1'>
    <nick>Juliet</nick>
    <extensions><notify xmlns='urn:xmpp:notification-settings:1'><%s/></notify></extensions>
  </conference></item></publish></pubsub>""" % (room, setting))
        assert a.get("type") == "result", to_str(a)
        romeo.message(room, body, type_="groupchat")
        romeo.until(lambda e: text(e, "body") == body)
        if is_told:
            app.published()
        romeo.settle(c.bare)
        app.has_nothing(romeo)


@mk.without("webpush", why="it has the address that the app server takes")
def test_an_app_server_at_another_server(network, connect):
    """4: that is where most of them are; its answers count as well."""
    home = network.server("home.example", plugins={"push": {}})
    there = network.server("there.example", plugins={"component": {"secret": "shared"}})
    mk.component.listen(there)
    network.start()
    app = start_app(there, "app.there.example")
    romeo, c = [connect(home.account(), server=home, presence="") for _ in range(2)]
    enable(c, service="app.there.example")
    c.close()
    romeo.message(c.bare, "a")
    assert app.published().get("from") == c.bare
    romeo.message(c.bare, "b")
    app.refuses("cancel", "item-not-found")
    home.wait_log("a device gets no more notifications.*%s" % c.bare)
    app.close()


def test_three_nodes(connect):
    """One notification, wherever the sender, the device and the app server are connected."""
    nodes = Nodes(3, {"host_types": {"people": {"plugins": {
        "push": {}, "component": {"secret": "shared"}}}}})
    try:
        mk.component.listen(nodes.servers[0])
        nodes.start().agree()
        app = start_app(nodes[0])
        people = [connect(nodes[0].account(), server=s, presence="") for s in nodes]
        for k, romeo in enumerate(people):
            c = connect(nodes[0].account(), server=nodes[(k + 1) % 3], presence="")
            enable(c, node=str(k))
            c.close()
            for _ in range(2):
                romeo.message(c.bare, "a")
                assert node(app.published()) == str(k)
            romeo.settle(c.bare)
            app.has_nothing(romeo)
        app.close()
    finally:
        nodes.close()


# ---- 7.1, 8 ---------------------------------------------------------------------------------

def test_an_error_ends_it(s, app, phone, romeo):
    user = phone()
    romeo.message(user.jid, "a")
    app.refuses("cancel", "item-not-found")
    s.wait_log("a device gets no more notifications.*%s" % user.jid)
    romeo.message(user.jid, "b")
    romeo.settle(user.jid)
    app.has_nothing(romeo)


def test_errors_that_pass(connect):
    """Several in a row end it, but not temporary ones; a success in between begins the count anew."""
    s = with_push(max_errors=2)
    try:
        app, romeo = start_app(s), connect(s.account(), server=s, presence="")
        c = connect(s.account(), server=s, presence="")
        enable(c)
        c.close()

        def tell(errors, *error):
            romeo.message(c.bare, "a")
            app.refuses(*error) if error else app.published()
            deadline = time.monotonic() + 20
            while [d["errors"] for d in s.ctl_json("push", "list", c.bare)] != errors:
                assert time.monotonic() < deadline
                time.sleep(0.05)
        tell([0], "wait", "item-not-found")
        # bad-request is what Monal's app server says when Apple's service fails.
        # not-allowed is what s2s says while its settings exclude the app server.
        for condition in ("service-unavailable", "remote-server-not-found", "remote-server-timeout",
                          "internal-server-error", "recipient-unavailable", "bad-request", "not-allowed"):
            tell([0], "cancel", condition)
        tell([1], "cancel", "policy-violation")
        tell([0])
        tell([1], "cancel", "undefined-condition")
        tell([], "cancel", "policy-violation")
        romeo.message(c.bare, "b")
        romeo.settle(c.bare)
        app.has_nothing(romeo)
        app.close()
    finally:
        s.close()


def counter(s, what):
    lines = s.ctl("metrics").stdout.splitlines()
    return sum(int(x.split()[-1]) for x in lines if x.startswith("meerkat_push_%s_total" % what))


@pytest.mark.parametrize("s", [6], indirect=True)
def test_a_notification_is_published_again(s, app, phone, romeo, connect):
    """But not for a device that has connected or was disabled. A second retry comes after all first ones."""
    sleeps, disables, returns = phone("sleeps"), phone("disabled"), s.account()
    c = connect(returns, server=s, presence="")
    enable(c, "returned")
    resource = c.jid.partition("/")[2]
    c.close()
    other = connect(disables, server=s)
    for user in returns, disables:
        romeo.message(user.jid, "a")
        iq = app.until(lambda e: name(e) == "iq" and e.get("type") == "set")
        if user is disables:
            other.iq("set", "<disable xmlns='%s' jid='%s'/>" % (NS, SERVICE))
        else:
            connect(returns, server=s, resource=resource, presence="")
        app.answer_to(iq, "error", "<error type='wait'><resource-constraint xmlns='%s'/></error>" % STANZAS)
    romeo.message(sleeps.jid, "a")
    first = app.refuses("wait", "resource-constraint")
    assert node(app.refuses("cancel", "service-unavailable")) == "sleeps"
    assert to_str(app.published()[0]) == to_str(first[0])
    app.has_nothing(romeo)


def test_an_app_server_that_is_away_for_a_moment(connect):
    s = with_push(retries=100)
    try:
        romeo, c = (connect(s.account(), server=s, presence="") for _ in range(2))
        enable(c)
        c.close()
        romeo.message(c.bare, "a")
        romeo.settle(c.bare)
        until(lambda: counter(s, "failed") > 0)
        app = start_app(s)
        assert app.refuses("wait", "resource-constraint").get("from") == c.bare
        # The server stops while the next retry waits.
        app.close()
    finally:
        s.close()


def test_retries_end(connect):
    s = with_push(retries=1)
    try:
        romeo, c = (connect(s.account(), server=s, presence="") for _ in range(2))
        enable(c)
        c.close()
        romeo.message(c.bare, "a")
        s.wait_log("a notification was given up.*%s" % c.bare)
        assert counter(s, "sent") == 2
        assert len(s.ctl_json("push", "list", c.bare)) == 1
    finally:
        s.close()


def test_example_16_remote_disabling(s, app, phone, romeo):
    user = phone("yxs32uqsflafdk3iuqo")
    app.send("""<message from='%s' to='%s'>
  <pubsub xmlns='http://jabber.org/protocol/pubsub' node='yxs32uqsflafdk3iuqo'>
    <affiliation jid='%s' affiliation='none' /></pubsub></message>""" % (SERVICE, user.jid, user.jid))
    s.wait_log("a device gets no more notifications.*%s" % user.jid)
    romeo.message(user.jid, "b")
    romeo.settle(user.jid)
    app.has_nothing(romeo)
