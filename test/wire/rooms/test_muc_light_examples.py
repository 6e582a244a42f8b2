"""MUC Light: each exchange of the protocol, played by the members of a hiking club. Section numbers
are those of MongooseIM's specification."""

import pytest

from mk import child, text
from mk.light import Room, change

AFFS, CONFIG, INFO, CREATE, DESTROY, BLOCKING = (
    "urn:xmpp:muclight:0#" + x
    for x in ("affiliations", "configuration", "info", "create", "destroy", "blocking"))


@pytest.fixture
def play(light):
    play = light.play("ada", "ben", "cleo", "dora", "emil", "finn", "gus", "hana")
    play.names.update(club=light.address().jid, nowhere=light.address().jid)
    return play


def cast(play, owner, *members):
    """The club has these people; nothing is unread."""
    for who in (owner, *members):
        play.names[who]
    play.send(owner, "<iq id='cast' to='{club}' type='set'><query xmlns='%s'><configuration>"
              "<roomname>Hill walks</roomname></configuration><occupants>%s</occupants></query></iq>" % (
                  CREATE, "".join("<user affiliation='member'>{%s.bare}</user>" % m for m in members)))
    for who in (owner, *members):
        play.gets(who, "<message id='cast' from='{club}'/>")
    play.gets(owner, "<iq id='cast' from='{club}' type='result'/>")
    return Room(play.names["club"])


def test_the_service_is_found(play):
    """3.1, 3.2"""
    play.send("dora", "<iq id='items' to='{domain}' type='get'>"
              "<query xmlns='http://jabber.org/protocol/disco#items'/></iq>")
    play.gets("dora", "<iq from='{domain}' id='items' type='result'>"
              "<query xmlns='http://jabber.org/protocol/disco#items'>"
              "<item jid='{service}' name='MUC Light'/></query></iq>")
    for node in ("", " node='urn:xmpp:muclight:0'"):
        play.send("dora", "<iq id='info' to='{service}' type='get'>"
                  "<query xmlns='http://jabber.org/protocol/disco#info'%s/></iq>" % node)
        play.gets("dora", "<iq from='{service}' id='info' type='result'>"
                  "<query xmlns='http://jabber.org/protocol/disco#info'%s>"
                  "<identity category='conference' name='MUC Light' type='text'/>"
                  "<feature var='urn:xmpp:muclight:0'/></query></iq>" % node)


def test_a_message_goes_to_all(play):
    """4.1: also to who has sent it."""
    cast(play, "dora", "ada", "ben")
    play.send("dora", "<message id='start' to='{club}' type='groupchat'>"
              "<body>The bus leaves at seven.</body></message>")
    for who in ("ada", "ben", "dora"):
        play.gets(who, "<message id='start' type='groupchat' from='{club}/{dora.bare}' to='{%s.bare}'>"
                  "<body>The bus leaves at seven.</body></message>" % who)


def test_a_member_changes_the_subject(play):
    """4.2"""
    club = cast(play, "ada", "dora")
    old = club.version(play["dora"])
    play.send("dora", "<iq id='topic' to='{club}' type='set'><query xmlns='%s'>"
              "<subject>Ridge or valley?</subject></query></iq>" % CONFIG)
    for who in ("ada", "dora"):
        el = play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat' id='topic'>"
                       "<x xmlns='%s'><prev-version>%s</prev-version><version/>"
                       "<subject>Ridge or valley?</subject></x><body/></message>" % (who, CONFIG, old))
        assert change(el, "configuration")[1] != old
    play.gets("dora", "<iq to='{dora}' id='topic' from='{club}' type='result'/>")


def test_what_is_known_is_not_sent_again(play):
    """4.3"""
    club = cast(play, "ben", "ada")
    for ns in (CONFIG, AFFS, INFO):
        play.send("ada", "<iq id='cached' to='{club}' type='get'><query xmlns='%s'><version>%s"
                  "</version></query></iq>" % (ns, club.version(play["ada"])))
        answer = play.gets("ada", "<iq from='{club}' id='cached' to='{ada}' type='result'/>")
        assert len(answer) == 0


def test_configuration_and_occupants_are_read(play):
    """4.3.1 to 4.3.3"""
    club = cast(play, "gus", "hana", "ada")
    version = club.version(play["ada"])
    config = "<roomname>Hill walks</roomname><subject/>"
    people = ("<user affiliation='owner'>{gus.bare}</user><user affiliation='member'>{hana.bare}</user>"
              "<user affiliation='member'>{ada.bare}</user>")
    for ns, content in ((CONFIG, config), (AFFS, people),
                        (INFO, "<configuration>%s</configuration><occupants>%s</occupants>" % (
                            config, people))):
        for known in ("<version>outdated</version>", "<version/>", ""):
            play.send("ada", "<iq id='get' to='{club}' type='get'><query xmlns='%s'>%s</query></iq>" % (
                ns, known))
            play.gets("ada", "<iq from='{club}' id='get' to='{ada}' type='result'><query xmlns='%s'>"
                      "<version>%s</version>%s</query></iq>" % (ns, version, content))


def test_somebody_leaves(play):
    """4.4"""
    club = cast(play, "emil", "finn", "ada")
    old = club.version(play["emil"])
    play.send("ada", "<iq id='quit' to='{club}' type='set'><query xmlns='%s'>"
              "<user affiliation='none'>{ada.bare}</user></query></iq>" % AFFS)
    el = play.gets("ada", "<message from='{club}' to='{ada.bare}' type='groupchat' id='quit'>"
                   "<x xmlns='%s'><user affiliation='none'>{ada.bare}</user></x><body/></message>" % AFFS)
    assert change(el)[:2] == (None, None)
    for who in ("emil", "finn"):
        play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat' id='quit'><x xmlns='%s'>"
                  "<prev-version>%s</prev-version><version/><user affiliation='none'>{ada.bare}</user>"
                  "</x><body/></message>" % (who, AFFS, old))
    play.gets("ada", "<iq to='{ada}' id='quit' from='{club}' type='result'/>")


def test_who_blocks_is_not_added(play):
    """4.5"""
    club = cast(play, "ben", "finn")
    play.send("ada", "<iq id='block' to='{service}' type='set'><query xmlns='%s'>"
              "<room action='deny'>{club}</room></query></iq>" % BLOCKING)
    play.gets("ada", "<iq id='block' from='{service}' type='result'/>")
    play.send("ben", "<iq id='add-two' to='{club}' type='set'><query xmlns='%s'>"
              "<user affiliation='member'>{ada.bare}</user>"
              "<user affiliation='member'>{cleo.bare}</user></query></iq>" % AFFS)
    for who in ("ben", "finn"):
        el = play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat'><x xmlns='%s'>"
                       "<user affiliation='member'>{cleo.bare}</user></x><body/></message>" % (who, AFFS))
        assert len(change(el)[2]) == 3
    play.gets("ben", "<iq to='{ben}' id='add-two' from='{club}' type='result'/>")
    assert len(club.get(play["ben"], "affiliations")) == 4
    play["ada"].expect_nothing()


def test_blocking_lists(play):
    """4.5.1 to 4.5.4"""
    def list_is(content):
        play.send("ada", "<iq id='list' to='{service}' type='get'><query xmlns='%s'>"
                  "</query></iq>" % BLOCKING)
        el = play.gets("ada", "<iq type='result' id='list' to='{ada}' from='{service}'>"
                       "<query xmlns='%s'>%s</query></iq>" % (BLOCKING, content))
        assert len(child(el, "query")) == content.count("action")

    def set_(id_, content):
        play.send("ada", "<iq id='%s' to='{service}' type='set'><query xmlns='%s'>%s</query></iq>" % (
            id_, BLOCKING, content))
        play.gets("ada", "<iq type='result' id='%s' to='{ada}' from='{service}'/>" % id_)

    list_is("")
    rooms = "<room action='deny'>{club}</room><room action='deny'>choir@rooms.test</room>"
    people = "<user action='deny'>{dora.bare}</user><user action='deny'>{emil.bare}</user>"
    set_("deny-rooms", rooms)
    set_("deny-users", people)
    list_is(rooms + people)
    set_("allow", "<room action='allow'>{club}</room><user action='allow'>{dora.bare}</user>"
         "<user action='allow'>nobody@elsewhere.test</user>")
    list_is("<room action='deny'>choir@rooms.test</room><user action='deny'>{emil.bare}</user>")


def test_a_room_is_made(play):
    """5.1: all hear of it before the answer comes."""
    for who in ("ada", "gus", "hana"):
        play.names[who]
    play.send("ada", "<iq id='new' to='{club}' type='set'><query xmlns='%s'><configuration>"
              "<roomname>Hill walks</roomname></configuration><occupants>"
              "<user affiliation='member'>{gus.bare}</user><user affiliation='member'>{hana.bare}</user>"
              "</occupants></query></iq>" % CREATE)
    el = play["ada"].recv()
    assert el.get("id") == "new" and change(el)[1]
    for who, as_, el in (("ada", "owner", el), ("gus", "member", None), ("hana", "member", None)):
        if el is None:
            el = play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat' id='new'>"
                           "<x xmlns='%s'><version/><user affiliation='%s'>{%s.bare}</user></x>"
                           "<body/></message>" % (who, AFFS, as_, who))
        assert change(el)[0] is None and len(change(el)[2]) == 2
    play.gets("ada", "<iq to='{ada}' id='new' from='{club}' type='result'/>")


def test_the_service_names_a_room(play):
    """5.1.1"""
    play.send("ada", "<iq id='unnamed' to='{service}' type='set'><query xmlns='%s'>"
              "<configuration><roomname>Day trip</roomname></configuration></query></iq>" % CREATE)
    el = play["ada"].expect("message", type_="groupchat", id="unnamed")
    assert change(el)[2][1].get("affiliation") == "owner"
    play.gets("ada", "<iq to='{ada}' id='unnamed' from='{service}' type='result'/>")
    room = Room(el.get("from"))
    assert room.jid.endswith("@" + play.names["service"])
    assert text(room.get(play["ada"], "configuration"), "roomname") == "Day trip"


def test_there_is_one_already(play):
    """5.1.2"""
    cast(play, "dora")
    for who in ("ada", "dora"):
        play.send(who, "<iq id='again' to='{club}' type='set'><query xmlns='%s'><configuration>"
                  "<roomname>Hill walks</roomname></configuration></query></iq>" % CREATE)
        play.gets(who, "<iq to='{%s}' id='again' from='{club}' type='error'><error type='cancel'>"
                  "<conflict xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>" % who)


def test_a_room_is_destroyed(play):
    """5.2"""
    club = cast(play, "ada", "emil", "finn")
    play.send("ada", "<iq id='end' to='{club}' type='set'><query xmlns='%s'/></iq>" % DESTROY)
    for who in ("ada", "emil", "finn"):
        el = play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat'><x xmlns='%s'>"
                       "<user affiliation='none'>{%s.bare}</user></x><x xmlns='%s'/><body/></message>" % (
                           who, AFFS, who, DESTROY))
        assert change(el)[:2] == (None, None)
    play.gets("ada", "<iq to='{ada}' id='end' from='{club}' type='result'/>")
    assert club.set(play["ada"], "destroy") == ("cancel", "item-not-found")


def test_the_configuration_changes(play):
    """5.3"""
    club = cast(play, "ada", "dora")
    old = club.version(play["ada"])
    play.send("ada", "<iq id='rename' to='{club}' type='set'><query xmlns='%s'>"
              "<roomname>Night walks</roomname></query></iq>" % CONFIG)
    for who in ("ada", "dora"):
        play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat'><x xmlns='%s'>"
                  "<prev-version>%s</prev-version><version/><roomname>Night walks</roomname></x><body/>"
                  "</message>" % (who, CONFIG, old))
    play.gets("ada", "<iq to='{ada}' id='rename' from='{club}' type='result'/>")


def test_several_affiliations_change(play):
    """5.4: ada hands the room to emil, adds dora and removes finn."""
    club = cast(play, "ada", "emil", "finn")
    old = club.version(play["ada"])
    play.names["dora"]
    play.send("ada", "<iq id='handover' to='{club}' type='set'><query xmlns='%s'>"
              "<user affiliation='member'>{dora.bare}</user><user affiliation='owner'>{emil.bare}</user>"
              "<user affiliation='none'>{finn.bare}</user></query></iq>" % AFFS)
    for who in ("ada", "emil"):
        play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat'><x xmlns='%s'>"
                  "<prev-version>%s</prev-version><version/><user affiliation='member'>{ada.bare}</user>"
                  "<user affiliation='member'>{dora.bare}</user>"
                  "<user affiliation='owner'>{emil.bare}</user>"
                  "<user affiliation='none'>{finn.bare}</user></x><body/></message>" % (who, AFFS, old))
    for who, as_, n in (("dora", "member", 2), ("finn", "none", 1)):
        el = play.gets(who, "<message from='{club}' to='{%s.bare}' type='groupchat'><x xmlns='%s'>"
                       "<user affiliation='%s'>{%s.bare}</user></x><body/></message>" % (who, AFFS, as_, who))
        assert len(change(el)[2]) == n and change(el)[0] is None
    play.gets("ada", "<iq to='{ada}' id='handover' from='{club}' type='result'/>")


ERROR = "<error type='%s'><%s xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>"


def test_strangers_find_no_room(play):
    """7.1"""
    cast(play, "emil")
    play.send("ada", "<iq id='handover' to='{club}' type='set'><query xmlns='%s'>"
              "<user affiliation='member'>{dora.bare}</user></query></iq>" % AFFS)
    play.gets("ada", "<iq to='{ada}' id='handover' from='{club}' type='error'>%s</iq>" % (
        ERROR % ("cancel", "item-not-found")))
    for to in ("club", "nowhere"):
        play.send("dora", "<message id='outsider' to='{%s}' type='groupchat'>"
                  "<body>The bus leaves at seven.</body></message>" % to)
        play.gets("dora", "<message to='{dora}' id='outsider' from='{%s}' type='error'>%s</message>" % (
            to, ERROR % ("cancel", "item-not-found")))


def test_what_is_invalid_is_refused(play):
    """7.2, 7.3"""
    cast(play, "ada", "dora")
    play.send("ada", "<presence to='{club}/ada'/><presence to='{service}'/>")
    play.send("ada", "<iq id='wrong-element' to='{club}' type='set'><query xmlns='%s'>"
              "<item role='participant'>{dora.bare}</item></query></iq>" % AFFS)
    el = play["ada"].recv()
    assert el.get("id") == "wrong-element" and child(child(el, "error"), "bad-request") is not None
    play.send("dora", "<message id='wrong-type' to='{club}' type='chat'>"
              "<body>The bus leaves at seven.</body></message>")
    play.gets("dora", "<message to='{dora}' id='wrong-type' from='{club}' type='error'>%s</message>" % (
        ERROR % ("modify", "bad-request")))


def test_members_may_not_do_all(play):
    """7.4"""
    cast(play, "ada", "dora")
    for ns, content in ((AFFS, "<user affiliation='owner'>{dora.bare}</user>"),
                        (AFFS, "<user affiliation='none'>{ada.bare}</user>"),
                        (AFFS, "<user affiliation='member'>{emil.bare}</user>"),
                        (CONFIG, "<roomname>Mine</roomname>"), (DESTROY, "")):
        play.send("dora", "<iq id='too-much' to='{club}' type='set'><query xmlns='%s'>%s</query>"
                  "</iq>" % (ns, content))
        play.gets("dora", "<iq to='{dora}' id='too-much' from='{club}' type='error'>%s</iq>" % (
            ERROR % ("cancel", "not-allowed")))
