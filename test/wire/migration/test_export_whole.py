"""What only Meerkat has also moves to another Meerkat. test_moves.py has what all servers have."""

import contextlib
import json
import pathlib
import shutil
import time

import pytest

from mk import child, to_str
from mk.light import Light
from mk.muc import Room, error
from mk.pubsub import OWNER, Node, form, items, ok
from support.bucket import Bucket
from support.lived_in import archive, bodies, enter, found
from support.portable import rows, users
from support.upload import files_of, get, upload, with_upload

DOMAIN = "meerkat.test"
ROOM = Room("club@conference." + DOMAIN)


class Sites:
    """`now` is the server with the people."""

    def __init__(self, stack, connect):
        self.stack, self.connect = stack, connect
        self.now = self.start()
        self.accounts = [self.now.account(user) for user in ("anna", "bert", "carl")]

    def start(self):
        s = self.stack.enter_context(contextlib.closing(with_upload()))
        s.config["host_types"]["people"]["plugins"].update(mam={"user_deletion": True},
                                                           inbox={"groupchat": ["muc"]})
        return s.start()

    def people(self):
        return [self.connect(a, server=self.now) for a in self.accounts]

    def move(self, prepare=lambda new: None):
        file = self.now.path("all.xml")
        self.now.ctl("account", "export", file)
        self.now = self.start()
        prepare(self.now)
        assert {result for _, result in rows(self.now.ctl_json("account", "import", file))} == {"stored"}
        self.now.ctl("account", "verify", file)
        return self.people()


@pytest.fixture
def sites(connect):
    with contextlib.ExitStack() as stack:
        yield Sites(stack, connect)


def test_rooms(sites, connect):
    anna, bert, carl = sites.people()
    ROOM.create(anna, "anna", persistentroom=1, membersonly=1, roomsecret="old", slow_mode_duration=7,
                whois="moderators")
    for c in bert, carl:
        ok(ROOM.affiliation(anna, c.bare, "member", nick=c.account.user))
    ROOM.configure(anna, roomsecret="new")
    occupant = child(enter(carl, ROOM, "new")[-1], "occupant-id").get("id")
    ROOM.said(anna, "anonymous")
    ROOM.configure(anna, whois="anyone")
    sites.now.command("mam retention-set", address=ROOM.jid, days=30)
    gone = Room("gone@conference." + DOMAIN)
    gone.create(anna, "anna", persistentroom=1)
    ok(gone.destroy(anna, ROOM.jid))
    owner = connect(sites.accounts[0], server=sites.now, presence="")
    light = Light(sites.now, sites.now.account, connect).room(owner, sites.accounts[1])
    light.say(owner, "light")
    owner.until(lambda e: bodies([e]) == ["light"])
    config = ROOM.config(anna)

    anna, bert, carl = sites.move()
    assert ROOM.config(anna) == config
    assert sorted(i.get("nick") for i in ROOM.list(anna, affiliation="member")) == ["bert", "carl"]
    assert enter(anna, ROOM, "new")
    ROOM.said(anna, "for inboxes")
    ROOM.settled(anna, bert, carl)
    exports = [sites.now.ctl("account", "export", "-", c.bare).stdout for c in (bert, carl)]
    assert ["for inboxes" in export for export in exports] == [False, True]
    assert child(enter(carl, ROOM, "new")[-1], "occupant-id").get("id") == occupant
    assert [anna.bare in to_str(result) for result in archive(carl, ROOM.jid)] == [False, True]
    assert [row["days"] for row in sites.now.ctl_json("mam", "retention", ROOM.jid)] == [30]
    refusal = gone.refused(bert, "bert")
    assert "gone" in error(refusal) and ROOM.jid in to_str(refusal) and enter(anna, gone)
    assert [[b for b in bodies(archive(c, light.jid)) if b] for c in (bert, carl)] == [["light"], []]


def test_hats_and_nicknames_of_other_domains(sites, tmp_path):
    hats = "<hats xmlns='urn:xmpp:hats:0'><hat uri='urn:chef' title='Chef'><user>anna@%s</user></hat></hats>"
    (tmp_path / "more.xml").write_text(users(
        "<room xmlns='urn:meerkat:portable:room' jid='%s'>%s</room>" % (ROOM.jid, hats % DOMAIN),
        "<service xmlns='urn:meerkat:portable:service' jid='%s'><nickname jid='b@far.test'>bert</nickname>"
        "</service>" % ROOM.service))
    sites.now.ctl("account", "import", tmp_path / "more.xml")
    anna, bert, _ = sites.move()
    assert [hat.get("title") for hat in found(enter(anna, ROOM)[-1], "hat")] == ["Chef"]
    assert not enter(bert, ROOM)


def test_a_group_still_gives_and_takes_its_rooms(sites):
    anna, bert, carl = sites.people()
    hall = Room("hall@conference." + DOMAIN)
    sites.now.ctl("group", "create", DOMAIN, "staff")
    sites.now.ctl("group", "create", DOMAIN, "everybody", "--everybody")
    for group, room in ("staff", ROOM), ("everybody", hall):
        room.create(anna, "anna", persistentroom=1, membersonly=1)
        sites.now.ctl("group", "add", DOMAIN, group, room.jid)
    sites.now.ctl("group", "add", DOMAIN, "staff", bert.bare)
    anna, bert, carl = sites.move(lambda new: new.ctl("group", "create", DOMAIN, "everybody", "--everybody"))
    sites.now.ctl("group", "remove", DOMAIN, "staff", bert.bare)
    sites.now.ctl("group", "add", DOMAIN, "staff", carl.bare)
    assert not enter(bert, ROOM) and enter(carl, ROOM) and enter(bert, hall)


def test_the_exporting_server_has_the_nodes_of_its_export(sites):
    anna, _, _ = sites.people()
    news, file = Node("pubsub." + DOMAIN, "news"), sites.now.path("all.xml")
    ok(news.create(anna))
    ok(news.publish(anna, "first"))
    sites.now.ctl("account", "export", file)
    sites.now.ctl("account", "verify", file)
    ok(news.do(anna, "purge", xmlns=OWNER))
    assert sites.now.ctl("account", "verify", file, check=False).stdout.count("missing") == 1


def test_collections_and_subscriptions(sites):
    anna, bert, carl = sites.people()
    papers, news = Node("pubsub." + DOMAIN, "papers"), Node("pubsub." + DOMAIN, "news")
    ok(papers.create(anna, node_type="collection"))
    ok(news.create(anna, collection="papers"))
    end = time.strftime("%FT%TZ", time.gmtime(time.time() + 86400))
    ok(news.subscribe(bert, after="<options>%s</options>" % form("subscribe_options", {"expire": end})))
    diary = Node(news.at, "diary")
    ok(diary.create(anna, access_model="presence"))
    ok(diary.do(anna, "subscriptions", xmlns=OWNER,
                inside="<subscription jid='%s' subscription='subscribed'/>" % carl.bare))
    before = papers.config(anna), news.config(anna)
    anna, bert, carl = sites.move()
    assert (papers.config(anna), news.config(anna)) == before
    carl.available()
    ok(diary.publish(anna, "granted"))
    assert items(diary.next(carl))[0][0] == "granted"
    assert end[:-1] in to_str(news.do(bert, "options", "jid='%s'" % bert.bare, type_="get"))


def test_links_survive_two_moves(sites):
    anna = sites.people()[0]
    contents = [bytes(range(251)) * 7000] + [b"%d" % k for k in range(16)]
    paths = [upload(sites.now, anna, content) for content in contents]
    for _ in range(2):
        old = sites.now
        sites.move()
        assert [get(sites.now, path).body for path in paths] == contents
        old.ctl("account", "import", old.path("all.xml"), "--update")
        assert len(files_of(old)) == len(contents)


def test_files_come_out_of_a_bucket(sites):
    with Bucket() as bucket:
        sites.now.config["host_types"]["people"]["plugins"]["s3"] = bucket.settings
        sites.now.restart()
        path = upload(sites.now, sites.people()[0], b"in the bucket")
        assert b"in the bucket" in bucket.contents()
        sites.move()
        assert get(sites.now, path).body == b"in the bucket"


def test_what_an_export_leaves_out_is_named(sites, connect):
    s, anna = sites.now, sites.people()[0]
    ROOM.create(anna, "anna", persistentroom=1)
    upload(s, anna, b"kept")
    small = s.ctl("account", "export", "-", "--accounts-only")
    assert "<room" not in small.stdout and "<files" not in small.stdout and "upload_file" in small.stderr
    file = pathlib.Path(s.path("all.xml"))
    s.ctl("account", "export", file)
    complete = file.read_bytes()
    shutil.rmtree(s.path("data", "upload", DOMAIN))
    assert s.ctl("account", "export", "-", check=False).returncode == 1
    s.ctl("domain", "add", "off.test", "people")
    s.ctl("muc", "create", "club@conference.off.test", anna.bare)
    s.ctl("domain", "disable", "off.test")
    made = s.ctl("--json", "account", "export", file, check=False)
    assert made.returncode == 1 and file.read_bytes() == complete
    assert sorted(what for what, result in rows(json.loads(made.stdout)["rows"])
                  if result != "written") == ["disabled domains", "rooms", "uploaded files"]
    made = s.ctl("account", "export", s.path("off.xml"), "off.test", check=False)
    assert made.returncode == 1 and "disable them on both servers" in made.stdout
    new = sites.start()
    new.ctl("account", "import", s.path("all.xml.incomplete"), DOMAIN)
    connect(anna.account, server=new)


def test_the_invited_administrator_is_told_how_to_get_her_data(sites, connect):
    anna, new, file = sites.people()[0], sites.start(), sites.now.path("all.xml")
    ok(anna.iq("set", "<query xmlns='jabber:iq:roster'><item jid='friend@far.test'/></query>"))
    sites.now.ctl("account", "export", file)
    new.account("anna", password="a new password")
    new.ctl("admin", "grant", anna.bare)
    advice = new.ctl("import", file, check=False).stderr.partition("'meerkatctl ")[2].partition("'")[0]
    new.ctl(*advice.replace("SOURCE", file).split())
    assert list(connect(anna.account, server=new).roster()) == ["friend@far.test"]
    assert anna.bare in new.ctl("admin", "grants").stdout
