"""room.py PID - alice and bob talk in a room, with two clients each, while the room's node is killed

Runs on the node `one` of nodes.sh. Each of them has a client there, and one on the node `two`.
PID is the server of the node `three`.
"""

import os
import signal
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import mk  # noqa: E402
from mk.muc import Room  # noqa: E402


class Installed:
    port, domain = 5222, "chat.example"
    cafile = "/etc/meerkat/certs/chat.example/fullchain.pem"


class Client(mk.Client):
    def __init__(self, user, node):
        super().__init__(Installed, mk.Account(user, Installed.domain, "secret of " + user))
        self.node, self.nick = node, "%s on %s" % (user, node)

    def connect(self):
        return super().connect(host=self.node)


def home(room):
    return subprocess.check_output(["meerkatctl", "cluster", "where", room.jid], text=True).strip()


def talk(room, clients, words):
    for c in clients:
        said = "%s: %s" % (c.nick, words)
        room.say(c, said)
        for other in clients:
            other.until(lambda e: mk.text(e, "body") == said, keeps=room.is_mine)


def main():
    clients = [Client(user, node).login(presence="") for user, node in (
        ("alice", "one"), ("bob", "two"), ("alice", "two"), ("bob", "one"))]
    rooms = (Room("cave%d@conference.chat.example" % k) for k in range(1000))
    room = next(r for r in rooms if home(r) == "three")
    room.create(clients[0])
    room.enter(*clients[1:])
    room.settled(*clients)
    talk(room, clients, "before")
    assert home(room) == "three"
    os.kill(int(sys.argv[1]), signal.SIGKILL)
    talk(room, clients, "after")
    assert not [e for got in room.settled(*clients) for e in got if mk.name(e) == "presence"]


main()
