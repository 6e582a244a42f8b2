"""An upgrade with the shipped plugins in use disconnects nobody and loses no state."""

from mk import name, text
from mk.light import Light


def test_a_muc_light_room_in_memory_disconnects_nobody(make_server, connect):
    s = make_server({"host_types": {"people": {"plugins": {"muc-light": {}}}}})
    alice, bob = (connect(s.account(), server=s, presence="") for _ in range(2))
    room = Light(s, s.account, connect).address()
    assert room.set(alice, "create") is None
    for word in "before", "after":
        alice.send("<message type='groupchat' to='%s'><body>%s</body></message>" % (room.jid, word))
        alice.until(lambda e: name(e) == "message" and text(e, "body") == word)
        s.ctl("upgrade")
        bob.ping()
