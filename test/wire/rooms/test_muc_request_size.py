"""The largest request that a room takes from its admins."""

from mk import child, text
from mk.muc import admin_item, error


def test_more_than_500_items_are_refused_for_good(muc):
    room = muc.room()
    items = [admin_item(affiliation="member", jid=f"u{k}@elsewhere.test") for k in range(501)]
    answer = room.admin(muc.owner, *items)
    assert error(answer)[:2] == ("modify", "policy-violation")
    assert "500" in text(child(answer, "error"), "text")
    assert room.admin(muc.owner, *items[:500]).get("type") == "result"
