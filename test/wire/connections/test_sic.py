"""XEP-0279 0.2: a client asks for its own address."""

import pytest

from mk import child, text
from mk.light import error

SIC = "urn:xmpp:sic:1"


@pytest.fixture
def server(make_server):
    return make_server({"host_types": {"people": {"plugins": {"sic": {}}}}})


def test_ones_own_address(server, connect):
    """2, 3: from the server, and from the own account; MongooseIM's clients say <ip/>."""
    c = connect(server.account(), server=server)
    address, port = c.sock.getsockname()
    for to in (None, c.bare, server.domain):
        for word in ("address", "ip"):
            a = child(c.iq("get", "<%s xmlns='%s'/>" % (word, SIC), to=to), word, SIC)
            assert (text(a, "ip"), text(a, "port")) == (address, str(port))
    assert SIC in c.disco()


def test_nobody_elses(server, connect):
    """4"""
    a, b = (connect(server.account(), server=server) for _ in range(2))
    assert error(a.iq("get", "<address xmlns='%s'/>" % SIC, to=b.bare)) == ("auth", "forbidden")
