"""An app and its scripts, with a converted mongooseim.toml. The answers are those of a running 6.8."""

import contextlib
import zipfile

import pytest

import mk
from mk import child, inbox, light, text
from mk.push_services import enable
from support.mam import query
from support.mongooseim.servers import DOMAIN, Converted
from support.mongooseim.story import MARKER, REACTION, RECEIPT, STORE


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with contextlib.closing(mk.Server()) as s:
        with contextlib.closing(Converted(tmp_path_factory.mktemp("site"), s)) as site:
            yield site


@pytest.fixture
def online(site, connect):
    return lambda account=None: connect(
        account or site.server.account(domain=DOMAIN), server=site, mechanism="PLAIN", presence="")


def send(c, to, id_, payload, type_="chat"):
    c.send("<message to='%s' type='%s' id='%s'>%s</message>" % (to, type_, id_, payload.format(old="text")))
    return c.settle(to)


def room_of(site, *clients):
    return light.Light(site, None, None).room(*clients)


def test_the_archive_needs_a_body_or_a_hint(online):
    ann, bob = online(), online()
    for id_, payload in dict(text="<body/>", a=RECEIPT, b=REACTION, c=MARKER, hint=MARKER + STORE).items():
        send(ann, bob.bare, id_, payload)
    assert [r.message.get("id") for r in query(ann).results] == ["text", "hint"]


def test_corrections_and_stored_reactions_count_in_the_inbox(online):
    ann, bob = online(), online()
    correction = "<body/><replace xmlns='urn:xmpp:message-correct:0' id='text'/>"
    for id_, payload in dict(text="<body/>", a=correction, b=REACTION + STORE, c=REACTION).items():
        send(ann, bob.bare, id_, payload)
    entry = inbox.one(bob)
    assert (entry.unread, entry.message.get("id")) == (3, "b")


def test_waiting_messages_come_in_order_whether_archived_or_not(site, online):
    ann, bob = online(), site.server.account(domain=DOMAIN)
    for k in range(400):
        send(ann, bob.jid, k, "<body/>" if k % 3 else MARKER)
    c = online(bob)
    assert [int(c.expect("message").get("id")) for _ in range(400)] == list(range(400))
    c.close()
    online(bob).expect_nothing()


def test_a_burst_in_a_room_reaches_the_inbox_but_does_not_wait(site, online):
    ann, bob = online(), site.server.account(domain=DOMAIN)
    room = room_of(site, ann, bob)
    for k in range(120):
        room.say(ann, str(k))
    assert [ann.expect("message").get("type") for _ in range(120)] == ["groupchat"] * 120
    c = online(bob)
    c.expect_nothing()
    assert inbox.one(c).unread == 121


@pytest.mark.workaround("muc-light.notice-ids")
def test_a_notice_of_a_room_has_ids(site, online):
    ann = online()
    room = room_of(site, ann)
    site.ask("muc_light.inviteUser", room=room.jid, sender=ann.bare, recipient=online().bare)
    notice = ann.expect("message")
    assert notice.get("id") and child(notice, "stanza-id").get("id") == query(ann, to=room.jid).results[-1].id


def test_pages_of_one_millisecond_overlap_by_one_message(site, online):
    ann, bob = online(), online()
    ann.send("".join("<message to='%s'><body>%d</body></message>" % (bob.bare, k) for k in range(21)))
    bob.until(lambda e: text(e, "body") == "20")
    before = None
    for newest in range(20, -1, -2):
        page = site.ask("stanza.getLastMessages", "stanzas { stanza timestamp }", caller=bob.bare, limit=3,
                        before=before)["stanzas"]
        assert [m["stanza"].split("body>")[1] for m in page] == [
            "%d</" % k for k in range(max(newest - 2, 0), newest + 1)]
        before = page[0]["timestamp"]


def test_a_domain_is_added_once(site):
    assert [site.ask("domain.addDomain", "domain", domain="a.test", hostType="tenants") for _ in "12"] == [
        {"domain": "a.test"}, "!duplicate"]


def test_a_single_server_is_a_healthy_cluster(site):
    assert site.ask("cets.systemInfo", "joinedNodes unavailableNodes discoveryWorks") == {
        "joinedNodes": ["meerkat@localhost"], "unavailableNodes": [], "discoveryWorks": True}


def test_personal_data_goes_into_the_operators_folder(site, tmp_path):
    s, user = site.server, site.server.account(domain=DOMAIN).user
    s.config["host_types"][DOMAIN]["plugins"]["graphql"]["export_folder"] = str(tmp_path)
    s.write_config()
    s.ctl("reload")

    def export(name):
        return site.ask("gdpr.retrievePersonalData", username=user, domain=DOMAIN,
                        resultFilepath="%s/%s" % (tmp_path, name))
    export("data.zip")
    assert zipfile.is_zipfile(tmp_path / "data.zip")
    assert export("data.zip") == "!file_already_exist_error"
    assert export("../data.zip") == "!file_creation_permission_denied_error"


def test_a_message_outside_the_archive_has_no_id_to_continue_from(site, online):
    account = site.server.account(domain=DOMAIN)
    ann, desk, bob = online(account), online(account), online()
    desk.iq("set", "<enable xmlns='urn:xmpp:carbons:2'/>")
    for payload, ids in (RECEIPT, 0), (RECEIPT + STORE, 1):
        send(ann, bob.bare, "m", payload)
        for c in bob, desk:
            assert len(c.until(mk.client.is_message).findall(".//{*}stanza-id")) == ids


def test_an_approval_without_a_request_has_no_effect(online):
    ann, bob = online(), online()
    ann.send("<presence type='subscribed' to='%s'/>" % bob.bare)
    assert ann.roster() == {}
    bob.send("<presence type='subscribe' to='%s'/>" % ann.bare)
    ann.expect("presence", type_="subscribe")


def test_removing_an_unknown_contact_succeeds(online):
    assert light.error(online().iq(
        "set", "<query xmlns='jabber:iq:roster'><item jid='b.test' subscription='remove'/></query>")) is None


def test_a_new_user_has_no_vcard(online):
    assert light.error(online().iq("get", "<vCard xmlns='vcard-temp'/>")) == ("cancel", "item-not-found")


def test_a_room_that_was_left_is_not_in_the_bin(site, online):
    ann, bob = online(), online()
    room = room_of(site, ann, bob)
    assert room.affect(bob, none=[bob]) is None
    bob.until(lambda e: e.get("from") == room.jid)
    assert inbox.entries(bob, box="all") == []


def test_a_muted_conversation_still_notifies(site, online):
    ann, bob = online(), online()
    inbox.say(ann, bob)
    inbox.change(bob, ann, "<mute>3600</mute>")
    bob.iq("set", enable({"service": "fcm", "device_id": "muted"}, "push." + DOMAIN))
    bob.close()
    ann.message(bob.bare, "Hello again")
    site.web.wait(lambda requests: "/v3/notification/muted" in [r.path for r in requests], "requests")


def test_a_reload_within_a_mixed_page_repeats_and_loses_nothing(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {
        "mam": {"markers": False}, "sm": {"max_unacked": 20}}}}})
    ann, bob = connect(s.account(), server=s), connect(s.account(), server=s)
    for k in range(30):
        send(ann, bob.bare, k, "<body/>" if k % 2 else MARKER)
    bob.send("<enable xmlns='urn:xmpp:sm:3'/><presence/>")
    got, handled = [], 0
    while len(got) < 30:
        e = bob.recv()
        handled += mk.name(e) in ("message", "presence", "iq")
        if mk.name(e) == "message":
            got.append(int(e.get("id")))
            if len(got) == 1:
                s.ctl("plugin", "reload", "offline")
            bob.send("<a xmlns='urn:xmpp:sm:3' h='%d'/>" % handled)
    assert got == list(range(30))
