"""What the tests against a running server share.

fixtures.py the pytest plugin with the fixtures
hook.py     a web service that records requests
server.py   starts the built daemon with a configuration, and stops it
plugins.py  the plugins that it runs, and how a test turns one off
peers.py    a web hook for its events, and an app server for its push notifications
client.py   a blocking XMPP client that shows every byte it is asked to show
xml.py      an incremental reader of streams
scram.py    the client's side of RFC 5802
fast.py     clients that log in by tokens (XEP-0484)
http.py     HTTP/1.1 as bytes on a socket
ws.py       XMPP over WebSocket, frame by frame
bosh.py     XMPP over HTTP requests (BOSH)
browser.py  chromium, driven; strophe.js, xmpp.js
axe.py, keyboard.py  a page's accessibility, and its use by keys alone
certs.py    certificates by the openssl command
federation.py  servers that talk with each other, and one that a test plays itself
others.py   Prosody, on loopback
muc.py      rooms (XEP-0045)
pubsub.py   nodes of PubSub and PEP
component.py components (XEP-0114)
contacts.py subscriptions between two users
blocking.py block lists (XEP-0191)
light.py    rooms of MUC Light
disk.py     records writes and syncs, and computes what a power cut leaves of them
regions.py  servers that are regions of one domain, and the network between them
relay.py    spoils connections that go through it
sim.py      faults of disks, clocks and the network, inside a simulation
terminal.py programs in a terminal, and what a person types there
database.py what tests do to a database server; postgres.py, mariadb.py and redis.py start one
backends.py  what the tests of storage backends share, such as a ledger of messages
cassandra.py  starts nodes of Cassandra, and asks them
opensearch.py  starts OpenSearch, and asks it
riak.py     a stand-in for Riak
"""

from .client import Client, StreamClosed, StreamError, Timeout, AuthFailed, fence, settled
from .plugins import off, without
from .server import Server, Account
from .xml import NS, child, children, element, messages, name, ns, text, to_str

__all__ = ["Client", "StreamClosed", "StreamError", "Timeout", "AuthFailed", "fence",
           "settled", "Server", "Account", "NS", "child", "children", "element", "messages", "name",
           "ns", "text", "to_str", "off", "without"]
