"""XEP-0313 once more: what its rules say beyond the examples of test_mam.py; groupchat messages in
a user's own archive (4.1.4); retractions (XEP-0424) from elsewhere and to who is away."""

import time

import pytest

import mk
from mk import NS, child, children, name, text, to_str
from mk.muc import Stage
from support.mam import (  # noqa: F401
    DATA, FULLTEXT, MAM, RETRACT, SID, _mam, ask, form, mam, new, prefs, query, refused, retract, rsm,
    set_quota, talk)


def message(c):
    return c.until(lambda e: name(e) == "message")


COMMANDS = "http://jabber.org/protocol/commands"


# ---- 3.4: the archive's id -----------------------------------------------------------

def test_senders_id_is_not_told_to_others(new):
    """3.4: not "a user's outgoing messages to their contacts"."""
    a, b = new(), new()
    a.message(b.jid, "x")
    sid, = children(message(b), "stanza-id", SID)
    assert sid.get("by") == b.bare


def test_carbons_have_the_id(new, mam, connect):
    """3.4: "servers SHOULD include the element as a child of the forwarded message when using"
    carbons (XEP-0280)."""
    a, b = new(), new()
    others = {}
    for c in (a, b):
        others[c] = connect(c.account, server=mam, presence="")
        others[c].iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    a.message(b.jid, "x")
    for c, direction in ((b, "received"), (a, "sent")):
        m = others[c].until(lambda e: child(e, direction, "urn:xmpp:carbons:2") is not None)
        forwarded = child(child(m, direction, "urn:xmpp:carbons:2"), "forwarded",
                          "urn:xmpp:forward:0")
        inner = child(forwarded, "message", NS.CLIENT)
        ids = {s.get("by"): s.get("id") for s in children(inner, "stanza-id", SID)}
        assert ids == {c.bare: query(c).ids[0]}, direction


# ---- 4: queries ------------------------------------------------------------------------

def test_archive_of_the_domain(new, mam):
    """4, its last example: another entity's archive is asked by its address; the server itself
    has none."""
    a = new()
    _, iq = ask(a, to=mam.domain)
    assert iq.get("type") == "error" and iq.get("from") == mam.domain


def test_two_matching_messages(new):
    """4.2, "Server returns two matching messages": one that came, one that went."""
    juliet, romeo = new(), new()
    romeo.send("<message to='%s' type='chat'><body>Call me but love</body></message>" % juliet.jid)
    message(juliet)
    juliet.send("<message to='%s' type='chat' id='8a54s'><body>What man art thou</body></message>"
                % romeo.jid)
    message(romeo)
    p = query(juliet, form(with_=romeo.bare), queryid="f27 <&'\">".replace(
        "&", "&amp;").replace("<", "&lt;").replace("'", "&apos;").replace('"', "&quot;"))
    one, two = p.results
    assert one.queryid == two.queryid == "f27 <&'\">"
    assert (one.message.get("from"), one.message.get("to")) == (romeo.jid, juliet.jid)
    assert (two.message.get("from"), two.message.get("to")) == (juliet.jid, romeo.jid)
    assert one.message.get("id") is None and two.message.get("id") == "8a54s"
    for r in p.results:
        assert r.el.get("to") == juliet.jid and r.el.get("type") in (None, "normal")
        assert children(r.el, "body") == []


def test_all_filters_together(new):
    """4.1: each one narrows the set."""
    a, b, c = new(), new(), new()
    ids = []
    for k in range(4):
        ids += talk(a, b, 1, "a%d-" % k) + talk(c, b, 1, "c%d-" % k)
    everything = dict(with_=a.bare, start="2010-08-07T00:00:00Z", end="2099-08-07T00:00:00Z",
                      after_id=ids[0], before_id=ids[7], groupchat="true")
    p = query(b, form(**everything))
    assert p.bodies == ["a1-0", "a2-0", "a3-0"] and p.complete and p.count == 3
    p = query(b, form(**everything) + rsm(2, before=""))
    assert p.bodies == ["a2-0", "a3-0"] and p.index == "1"
    assert query(b, form(words="a2", **everything)).bodies == ["a2-0"]
    assert query(b, form(**dict(everything, end="2010-09-07T00:00:00Z"))).bodies == []


def test_field_said_twice(new):
    """What can't be meant is refused, and nothing breaks."""
    a = new()
    for var in ("ids", "after-id"):
        fields = "".join("<field var='%s'><value>%d</value></field>" % (var, k) for k in (1, 2, 3))
        results, iq = ask(a, "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'>"
                          "<value>%s</value></field>%s</x>" % (MAM, fields))
        assert iq.get("type") == "error"
    assert query(a, form(with_=["a@b", "c@d"])).results == []
    assert query(a, form(ids=[])).results == []


def test_pages_at_any_time(new, mam, connect):
    """4.3.2: there is no "open query": any session may ask for any page."""
    a, b = new(), new()
    ids = talk(a, b, 9)
    last = query(b, rsm(3)).last
    account = b.account
    b.close()
    b = connect(account, server=mam)
    p = query(b, rsm(3, after=last))
    assert p.ids == ids[3:6] and p.index == "3" and not p.complete
    assert query(b, rsm(3, before=ids[2])).ids == ids[:2]


def test_ids_of_what_was_deleted_are_not_found(make_server, connect):
    """3.2, 4.3.2: what is gone is the oldest, and no page begins at it; its id never
    comes again (6.2)."""
    s = make_server({"host_types": {"people": {"plugins": {"mam": {}}}}})
    a, b = (connect(s.account(), server=s, presence="") for _ in range(2))
    ids = talk(a, b, 9)
    set_quota(s, 3)
    deadline = time.monotonic() + 60
    while query(b).ids != ids[6:]:
        assert time.monotonic() < deadline
        time.sleep(0.1)
    refused(b, rsm(3, after=ids[2]), "item-not-found")
    refused(b, form(after_id=ids[2]), "item-not-found")
    refused(b, form(ids=ids[2]), "item-not-found")
    p = query(b, rsm(2))
    assert p.ids == ids[6:8] and p.index == "0" and p.count == 3
    more = talk(a, b, 2)
    assert not set(more) & set(ids)


def test_query_with_a_field_that_was_discovered(new):
    """4.1.5, "Client uses two discovered query fields": those of the form it was given can be used,
    with their types; one that is not in it can't."""
    a, b = new(), new()
    talk(a, b, 2, "Juliet ")
    _, iq = ask(b, type_="get")
    offered = {f.get("var"): f.get("type") for f in child(child(iq, "query", MAM), "x")}
    var = "{%s}fulltext" % FULLTEXT
    field = "<field type='%s' var='%s'><value>%s</value></field>"
    x = ("<x xmlns='jabber:x:data' type='submit'><field type='hidden' var='FORM_TYPE'><value>%s"
         "</value></field>%%s</x>" % MAM)
    assert query(b, x % (field % (offered[var], var, "Where art thou"))).bodies == []
    assert len(query(b, x % (field % (offered[var], var, "juliet"))).bodies) == 2
    refused(b, x % (field % (offered[var], var, "juliet") + field % (
        "text-single", "{http://example.com/}stanza-content",
        "{http://jabber.org/protocol/mood}mood/lonely")), "feature-not-implemented")


# ---- XEP-0334 -----------------------------------------------------------------------------

def test_off_the_record(new, mam, connect):
    """XEP-0334 3.1, its example: delivered to whom it is for, and to nobody and nothing else."""
    romeo, juliet = new(), new()
    tablet = connect(juliet.account, server=mam, presence="")
    tablet.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    romeo.send("""<message from='%s' to='%s'>
  <body>V unir avtug'f pybnx gb uvqr zr sebz gurve fvtug</body>
  <no-copy xmlns="urn:xmpp:hints"/>
  <no-store xmlns="urn:xmpp:hints"/>
</message>""" % (romeo.jid, juliet.jid))
    assert child(message(juliet), "no-copy", "urn:xmpp:hints") is not None
    mk.fence(romeo, juliet)
    assert [e for e in tablet.settle(juliet.bare) if "avtug" in to_str(e)] == []
    for c in (romeo, juliet):
        assert [b for b in query(c).bodies if b] == []


def test_hints_of_errors_are_ignored(new):
    """XEP-0334 5: an error often holds what caused it."""
    a, b = new(), new()
    a.send("<message to='%s' type='error' id='e'><body>x</body><store xmlns='urn:xmpp:hints'/>"
           "<error type='cancel'><gone xmlns='%s'/></error></message>" % (b.jid, NS.STANZAS))
    message(b)
    assert query(a).results == query(b).results == []


# ---- 4.1.4: groupchat messages -----------------------------------------------------------

@pytest.fixture(scope="module")
def _rooms():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "mam": {"groupchat": True}, "muc": {}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def stage(_rooms, connect):
    yield Stage(_rooms, _rooms.account, connect)
    assert _rooms.alive(), _rooms.log()[-4000:]


@pytest.mark.workaround("mam.skip-messages")
def test_with_compatibility_a_rooms_history_stays_out_of_a_users_archive(make_server, connect):
    """After a move, her archive has those messages already, under other ids."""
    s = make_server({"host_types": {"people": {"compatibility": "mongooseim",
                                               "plugins": {"mam": {"groupchat": True}}}}})
    stage = Stage(s, s.account, connect)
    room, witch = stage.room(), stage.person("witch")
    room.said(stage.owner, "earlier")
    assert len(room.join(witch).history) == 1
    room.say(stage.owner, "later")
    room.settled(stage.owner, witch)
    assert [b for b in query(witch).bodies if b] == ["later"]


def test_groupchat_messages_in_a_users_archive(stage):
    """4.1.4, both examples; 6.1.1: each once, under the account's own id."""
    room, witch = stage.populated("witch")
    other = stage.person("other")
    room.say(stage.owner, "thrice")
    room.settled(stage.owner, witch)
    other.message(witch.jid, "chat")
    message(witch)
    seen = query(witch, form(groupchat="true"))
    assert [b for b in seen.bodies if b] == ["thrice", "chat"]
    m = [r.message for r in seen.results if r.body == "thrice"][0]
    assert m.get("type") == "groupchat" and m.get("from") == room.jid + "/owner"
    assert query(witch, form(groupchat="false")).bodies == ["chat"]
    assert query(witch, form(with_=room.jid, groupchat="1")).bodies == ["thrice"]
    assert query(witch, form(with_=room.jid, groupchat="0")).bodies == []
    # With and without: pages are full, and are told to be complete, by what is asked for.
    for k in range(5):
        room.say(stage.owner, "g%d" % k)
    other.message(witch.jid, "chat 2")
    room.settled(stage.owner, witch)
    other.settle(witch.bare)
    p = query(witch, form(groupchat="false") + rsm(2))
    assert p.bodies == ["chat", "chat 2"] and p.complete
    p = query(witch, form(groupchat="true") + rsm(3))
    assert len(p.results) == 3 and not p.complete and p.count == 8
    # Who sent it has it once, as it came back.
    mine = [r for r in query(stage.owner, form(groupchat="true")).results if r.body == "thrice"]
    assert len(mine) == 1 and mine[0].message.get("from") == room.jid + "/owner"
    assert {MAM + "#groupchat-field", MAM + "#groupchat-available"} <= witch.disco(witch.bare)


# ---- XEP-0424 -------------------------------------------------------------------------------

def test_retraction_from_another_device(new, mam, connect):
    """XEP-0424 6: "from the same bare JID"."""
    a, b = new(), new()
    two = connect(a.account, server=mam, presence="")
    a.message(b.jid, "oops", id_="d-1")
    message(b)
    retract(two, b, "d-1", "d-2")
    for c in (a, b):
        gone, wish = query(c).results
        assert child(gone.message, "retracted", RETRACT).get("id") == "d-2"
        assert child(wish.message, "retract", RETRACT).get("id") == "d-1"


def test_retraction_before_its_recipient_comes(new, mam, connect):
    """XEP-0424 6: a retracted message is not distributed further; the retraction is."""
    a, b = new(), mam.account()
    a.message(b.jid, "not for your eyes", id_="e-1")
    a.settle(b.jid)
    a.send("<message type='chat' to='%s' id='e-2'><retract id='e-1' xmlns='%s'/>"
           "<store xmlns='urn:xmpp:hints'/></message>" % (b.jid, RETRACT))
    a.settle(b.jid)
    c = connect(b, server=mam, presence="")
    got = [e for e in c.barrier() if name(e) == "message"]
    while not any(e.get("id") == "e-2" for e in got):
        got.append(message(c))
    for e in got:
        assert "not for your eyes" not in to_str(e)
    gone, wish = query(c).results
    assert child(gone.message, "retracted", RETRACT) is not None and gone.body is None
    assert child(wish.message, "retract", RETRACT) is not None


def test_retraction_of_what_is_not_there(new):
    """Of nothing, of the retraction itself, twice: it is kept, and changes nothing else."""
    a, b = new(), new()
    a.message(b.jid, "stays", id_="s-1")
    message(b)
    retract(a, b, "nothing", "s-2")
    retract(a, b, "s-2", "s-3")
    retract(a, b, "s-3", "s-3")
    assert query(b).results[0].body == "stays"
    a.message(b.jid, "goes", id_="g-1")
    message(b)
    retract(a, b, "g-1", "g-2")
    retract(a, b, "g-1", "g-3")
    tomb = [r for r in query(b).results if r.message.get("id") == "g-1"]
    assert len(tomb) == 1
    assert child(tomb[0].message, "retracted", RETRACT).get("id") in ("g-2", "g-3")


@pytest.mark.parametrize("is_corrected", [False, True])
def test_a_retraction_that_does_not_reach_its_message_gets_an_error(new, is_corrected):
    a, b = new(), new()
    for id_ in "far", "near":
        a.message(b.jid, id_, id_=id_)
        message(b)
    for _ in range(10):
        talk(a, b, 99)
    talk(a, b, 9)
    retract(a, b, "near", "r-1")
    if is_corrected:
        a.send("<message type='chat' to='%s' id='e'><body>new</body>"
               "<replace xmlns='urn:xmpp:message-correct:0' id='far'/></message>" % b.jid)
    retract(a, b, "far", "r-2")
    error, = [e for e in a.settle(b.bare) if e.get("type") == "error" and name(e) == "message"]
    assert error.get("id") == "r-2" and error.find("{*}error/{*}not-acceptable") is not None
    assert [r.body for r in query(a).results[:2]] == ["far", None]


def test_newest_of_one_id_is_retracted(new):
    """XEP-0424 7.1: ids need not be unique; what was said last is meant."""
    a, b = new(), new()
    for body in ("old", "new"):
        a.message(b.jid, body, id_="same")
        message(b)
    retract(a, b, "same", "r")
    assert [r.body for r in query(b).results][:2] == ["old", None]


# ---- XEP-0441 ---------------------------------------------------------------------------

def test_preferences_survive_a_restart(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"mam": {}}}}})
    if s.config["storage"]["default"] == "memory":
        pytest.skip("memory is not durable")
    a = connect(s.account(), server=s)
    wanted = ("never", ["romeo@montague.lit", "mercutio@montague.lit/x"], [])
    assert prefs(a, *wanted) == wanted
    s.restart()
    assert prefs(connect(a.account, server=s)) == wanted


def test_preferences_that_are_wrong(new):
    """2.1: one of the three values, JIDs, once each; nothing is changed by what is refused."""
    a = new()
    wanted = ("roster", ["x@y"], [])
    assert prefs(a, *wanted) == wanted
    for payload, condition in (("<prefs xmlns='%s'/>", "bad-request"),
                               ("<prefs xmlns='%s' default='ALWAYS'/>", "bad-request"),
                               ("<prefs xmlns='%s' default='never'><always><jid/></always></prefs>",
                                "jid-malformed")):
        iq = a.iq("set", payload % MAM)
        assert child(child(iq, "error"), condition, NS.STANZAS) is not None, payload
    assert prefs(a) == wanted
    # Prepared as addresses are.
    assert prefs(a, "never", ["RoMeo@Montague.LIT/Orchard"])[1] == ["romeo@montague.lit/Orchard"]


@pytest.fixture(scope="module")
def _menu():
    s = mk.Server({"host_types": {"people": {"plugins": {"mam": {}, "adhoc": {}}}}}).start()
    yield s
    s.close()


def test_preferences_by_a_command(_menu, connect):
    """2.2: on the well-known node; what it says counts at once, and is what <prefs/> tells."""
    a, b = (connect(_menu.account(), server=_menu, presence="") for _ in range(2))
    items = child(a.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items' node='%s'/>"
                       % COMMANDS, to=a.bare), "query")
    assert [(i.get("jid"), i.get("node")) for i in items] == [(a.bare, "urn:xmpp:mam#configure")]
    assert prefs(a, "never", ["x@y"], [b.bare]) == ("never", ["x@y"], [b.bare])

    def configure(fields=None, session=None):
        x = "" if fields is None else "<x xmlns='jabber:x:data' type='submit'>%s</x>" % "".join(
            "<field var='%s'>%s</field>" % (k, "".join("<value>%s</value>" % v for v in values))
            for k, values in fields.items())
        iq = a.iq("set", "<command xmlns='%s' node='urn:xmpp:mam#configure'%s>%s</command>" % (
            COMMANDS, " sessionid='%s'" % session if session else "", x))
        if iq.get("type") == "error":
            return child(iq, "error")
        return child(iq, "command", COMMANDS)
    command = configure()
    form_ = {f.get("var"): [text(v) for v in children(f, "value")]
             for f in children(child(command, "x"), "field")}
    assert form_ == {"FORM_TYPE": ["urn:xmpp:mam#configure"], "default": ["never"],
                     "always": ["x@y"], "never": [b.bare]}
    session = command.get("sessionid")
    b.message(a.jid, "not kept")
    message(a)
    for wrong, condition in (({"default": ["sometimes"]}, "bad-request"), ({}, "bad-request"),
                             ({"default": ["never"], "never": ["@"]}, "jid-malformed")):
        assert child(configure(wrong, session), condition, NS.STANZAS) is not None
    done = configure({"default": ["always"], "never": ["Some@Body", ""]}, session)
    assert done.get("status") == "completed" and child(done, "note") is not None
    b.message(a.jid, "kept")
    message(a)
    assert query(a).bodies == ["kept"]
    assert prefs(a) == ("always", [], ["some@body"])


# ---- meerkatctl mam -----------------------------------------------------------------------

def fails(server, *words):
    p = server.ctl(*words, check=False)
    assert p.returncode != 0
    return p.stderr


def test_ctl_info(new, mam):
    a, b = new(), new()
    row, = mam.ctl_json("mam", "info", a.bare)
    assert (row["messages"], row["bytes"], row["first"], row["last"]) == (0, 0, None, None)
    talk(a, b, 5)
    stamps = [r.stamp for r in query(b).results]
    for c in (a, b):
        row, = mam.ctl_json("mam", "info", c.bare)
        assert row["messages"] == 5 and 5 * 50 < row["bytes"] < 5 * 1000
        assert (row["first"], row["last"]) == (stamps[0], stamps[-1])
    assert "no such account" in fails(mam, "mam", "info", "nobody-at-all@" + mam.domain)
    for bad in (mam.domain, "a@elsewhere.example", a.jid):
        assert "address of an account" in fails(mam, "mam", "info", bad)


def test_ctl_preferences(new, mam):
    a = new()
    assert mam.ctl_json("mam", "preferences", a.bare) == [
        {"default": "always", "always": "", "never": ""}]
    prefs(a, "roster", ["a@b", "c@d/e"], ["x@y"])
    assert mam.ctl_json("mam", "preferences", a.bare) == [
        {"default": "roster", "always": "a@b\nc@d/e\n", "never": "x@y\n"}]


def test_ctl_purge(new, mam):
    """All, by age, and of one contact; the other side keeps its own."""
    a, b, c = new(), new(), new()
    ids = talk(a, b, 3) + talk(c, b, 2, "c")
    b.message(a.jid, "back")
    message(a)
    assert mam.ctl_json("mam", "purge", b.bare, "1")[0]["removed"] == 0
    assert mam.ctl_json("mam", "purge", b.bare, "0", a.bare)[0]["removed"] == 4
    # No hole: what was said is gone, that something was said is not (XEP-0313 3.2).
    p = query(b)
    assert p.bodies == [None] * 3 + ["c0", "c1", None] and p.ids[:5] == ids
    assert [len(r.message) == 0 for r in p.results] == [True] * 3 + [False, False, True]
    assert query(b, form(words="n1")).bodies == [] and query(b, form(ids=ids[0])).bodies == [None]
    assert query(a).bodies == ["n0", "n1", "n2", "back"]
    assert mam.ctl_json("mam", "purge", b.bare, "0", a.bare)[0]["removed"] == 0
    assert mam.ctl_json("mam", "purge", b.bare, "0")[0]["removed"] == 6
    assert query(b).results == [] and query(c).bodies == ["c0", "c1"]
    assert mam.ctl_json("mam", "purge", a.bare, "0")[0]["removed"] == 4
    # It goes on as before.
    talk(a, b, 2)
    assert len(query(b, form(with_=a.bare)).results) == 2
    assert "days" in fails(mam, "mam", "purge", a.bare, "--", "-1")


def test_ctl_purge_of_what_waits(new, mam, connect):
    """What is gone is not delivered either; the rest is."""
    a, c, b = new(), new(), mam.account()
    for k in range(2):
        a.message(b.jid, "x", id_="a%d" % k)
        c.message(b.jid, "x", id_="c%d" % k)
    a.settle(b.jid)
    c.settle(b.jid)
    assert mam.ctl_json("mam", "purge", b.jid, "0", a.bare)[0]["removed"] == 2
    client = connect(b, server=mam, presence="")
    got = client.settle(b.jid) + client.barrier()
    assert [e.get("id") for e in got if name(e) == "message"] == ["c0", "c1"]


def test_ctl_of_a_room(stage):
    room = stage.room(enablelogging=1, persistentroom=1)
    for k in range(3):
        room.say(stage.owner, "said %d" % k)
    room.settled(stage.owner)
    row, = stage.server.ctl_json("mam", "info", room.jid)
    assert row["messages"] == len(query(stage.owner, to=room.jid).results) >= 3
    assert "is a room" in fails(stage.server, "mam", "preferences", room.jid)
    removed, = stage.server.ctl_json("mam", "purge", room.jid, "0")
    assert removed["removed"] == row["messages"]
    assert query(stage.owner, to=room.jid).results == []


# ---- 7: a server without ------------------------------------------------------------------

@mk.without("mam", why="it is about a server without archives")
def test_without_an_archive(server, connect, account):
    """7: only who hosts archives says so; and who asks all the same is told."""
    a = connect(account())
    have = a.disco(a.bare) | a.disco()
    assert not {MAM, MAM + "#extended", FULLTEXT, RETRACT + "#tombstone"} & have
    for tag in ("query", "metadata", "prefs"):
        _, iq = ask(a, type_="get", tag=tag)
        assert child(child(iq, "error"), "service-unavailable", NS.STANZAS) is not None


# ---- what clients that come from MongooseIM send and expect --------------------------------

MAM_1 = "urn:xmpp:mam:1"
RETRACT_0, RETRACT_ESL = "urn:xmpp:message-retract:0", "urn:esl:message-retract-by-stanza-id:0"


def test_a_form_without_its_type(new):
    a, b = new(), new()
    talk(a, b, 2)
    x = "<x xmlns='%s' type='submit'><field var='with'><value>%s</value></field></x>"
    assert query(b, x % (DATA, a.bare)).bodies == ["n0", "n1"]
    assert query(b, x % (DATA, "a@b.test")).bodies == []


def test_a_set_without_its_namespace(new):
    """It then has that of the query."""
    a, b = new(), new()
    ids = talk(a, b, 4)
    assert query(b, "<set><max>2</max></set>").bodies == ["n0", "n1"]
    assert query(b, "<set><max>2</max><after>%s</after></set>" % ids[1]).bodies == ["n2", "n3"]


def test_an_empty_after_means_from_the_start(new):
    a, b = new(), new()
    talk(a, b, 4)
    p = query(b, rsm(3, after=""))
    assert p.bodies == ["n0", "n1", "n2"] and p.index == "0" and p.count == 4


def test_more_fields(new):
    """from-id and to-id belong to the range; `simple` makes no count; a page can be flipped by a
    field; two more names of the search."""
    a, b = new(), new()
    ids = talk(a, b, 5)
    assert query(b, form(**{"from-id": ids[1], "to-id": ids[3]})).bodies == ["n1", "n2", "n3"]
    refused(b, form(**{"from-id": "x"}), "item-not-found")
    p = query(b, form(simple="true") + rsm(2))
    assert p.bodies == ["n0", "n1"] and p.count is None and not p.complete
    assert query(b, form(**{"flip-page": "true"}) + rsm(2)).bodies == ["n1", "n0"]
    for var in "full-text-search", "fulltext", "withtext":
        assert query(b, form(**{var: "N3"})).bodies == ["n3"]
        assert len(query(b, form(**{var: "N"})).bodies) == 5, "beginnings of words"


def test_the_namespace_before(new, mam):
    """urn:xmpp:mam:1 is announced and answered in kind."""
    a, b = new(), new()
    talk(a, b, 1)
    assert {MAM, MAM_1} <= b.disco(b.bare) & b.disco()
    q = ("<query xmlns='%s'><x xmlns='%s' type='submit'><field var='FORM_TYPE'><value>%s</value>"
         "</field></x></query>")
    b.send("<iq type='set' id='old'>%s</iq>" % (q % (MAM_1, DATA, MAM_1)))
    result = child(b.until(lambda e: name(e) == "message"), "result", MAM_1)
    assert text(child(child(child(result, "forwarded"), "message"), "body")) == "n0"
    fin = child(b.until(lambda e: e.get("id") == "old"), "fin", MAM_1)
    assert fin.get("complete") == "true"
    p = child(b.iq("set", "<prefs xmlns='%s' default='always'><never><jid>a@b.test</jid></never>"
                   "</prefs>" % MAM_1), "prefs", MAM_1)
    assert text(child(child(p, "never"), "jid")) == "a@b.test"


def take_back(a, b, id_, xmlns):
    a.send("<message type='chat' to='%s' id='back'><apply-to xmlns='urn:xmpp:fasten:0' id='%s'>"
           "<retract xmlns='%s'/></apply-to></message>" % (b.jid, id_, xmlns))
    b.until(lambda e: name(e) == "message" and e.get("id") == "back")


def say(a, b, body, origin):
    """Its id in the archive."""
    a.send("<message type='chat' to='%s' id='m'><body>%s</body><origin-id xmlns='%s' id='%s'/>"
           "</message>" % (b.jid, body, SID, origin))
    m = b.until(lambda e: name(e) == "message")
    return child(m, "stanza-id", SID).get("id")


@pytest.mark.parametrize("across", [False, True])
def test_retraction_by_origin_id(new, mam, across):
    """XEP-0424 0.3. Of several messages with that id the newest is retracted."""
    a, b = new(), new(domain=mam.other if across else None)
    for body in "first", "second":
        say(a, b, body, "o-1")
    take_back(b, a, "o-1", RETRACT_0)          # b did not send it
    take_back(a, b, "o-1", RETRACT_0)
    for c in a, b:
        first, tomb, *retractions = query(c).results
        assert first.body == "first" and tomb.body is None and len(retractions) == 2
        gone = child(tomb.message, "retracted", RETRACT_0)
        assert gone.get("stamp") and child(gone, "origin-id", SID).get("id") == "o-1"


@pytest.mark.parametrize("across", [False, True])
def test_retraction_by_the_archives_id(new, mam, across):
    a, b = new(), new(domain=mam.other if across else None)
    first, second = say(a, b, "first", "o-1"), say(a, b, "second", "o-2")
    take_back(b, a, second, RETRACT_ESL)
    take_back(a, b, first, RETRACT_ESL)
    take_back(a, b, "nothing", RETRACT_ESL)
    for c in a, b:
        tomb, other, *_ = query(c).results
        assert other.body == "second" and tomb.body is None
        gone = child(tomb.message, "retracted", RETRACT_ESL)
        id_ = child(gone, "stanza-id", SID)
        assert (id_.get("id"), id_.get("by")) in ((first, a.bare), (first, b.bare))


def test_markers_are_kept_or_not(make_server, connect):
    """XEP-0333, by the setting `markers`. Who is away gets them all the same."""
    s = make_server({"host_types": {"people": {"plugins": {
        "mam": {"markers": False}, "offline": {}}}}})
    acc = s.account()
    a, b = (connect(x, server=s, presence="") for x in (s.account(), acc))
    marker = ("<message type='chat' to='%s' id='%s'><displayed xmlns='urn:xmpp:chat-markers:0' "
              "id='x'/></message>")
    a.send(marker % (b.jid, "one"))
    a.message(b.jid, "words")
    b.until(lambda e: name(e) == "message" and child(e, "body") is not None)
    assert query(b).bodies == ["words"] == query(a).bodies
    b.close()
    a.send(marker % (b.bare, "two"))
    a.settle(b.bare)
    b = connect(acc, server=s, presence="")
    m = b.until(lambda e: name(e) == "message")
    assert m.get("id") == "two" and child(m, "displayed") is not None, to_str(m)


def test_all_of_a_rooms_messages_are_with_the_room(muc):
    room, witch = muc.populated("witch", persistentroom=1, enablelogging=1)
    id_ = room.said(witch, "thrice", muc.owner)
    for reader in muc.owner, witch:
        assert id_ in room.query(reader, form(with_=room.jid))[1]
