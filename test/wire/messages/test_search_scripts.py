"""Searches find words without their accents, and in scripts that have no spaces."""

import pytest

import mk
from support.mam import all_bodies, form

CASES = [("明天在北京开会", ["北京", "会", "明天在北京开会", "开会，北京"], ["京北", "北京人"]),
         ("来週の月曜日に東京で会議があります。", ["会議", "月曜日に東京で会議があります"], ["京都"]),
         ("我的iPhone手机", ["iphone", "手机", "的iPhone手"], ["phone"]),
         ("ไปกรุงเทพพรุ่งนี้", ["กรุงเทพ"], ["ภูเก็ต"]),
         ("José Łukasz Nguyễn Strauß", ["jose", "JOSÉ", "lukasz nguyen", "strauss"], ["ose", "josef"]),
         ("Пётр", ["петр", "пётр"], ["етр"])]


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"mam": {"search": True}, "search": {}}}}})
    yield server.start()
    server.close()


@pytest.mark.parametrize("text, found, missed", CASES, ids=range(len(CASES)))
def test_the_archive_and_the_user_search(s, connect, text, found, missed):
    a, b = (connect(s.account(), server=s) for _ in range(2))
    a.iq("set", "<vCard xmlns='vcard-temp'><NICKNAME>%s</NICKNAME></vCard>" % text)
    a.message(b.jid, text)
    b.expect("message")
    for word in found + missed:
        people = b.iq("set", "<query xmlns='jabber:iq:search'><nick>%s</nick></query>" % word,
                      to="vjud." + s.domain)
        nicks = [mk.text(item, "nick") for item in mk.children(people[0], "item")]
        assert nicks == all_bodies(b, form(words=word)) == [text] * (word in found), word
