"""XEP-0175: guests and accounts on one domain."""

import pytest

import mk
from mk.muc import Stage


@pytest.fixture(scope="module")
def s():
    config = {"host_types": {"people": {"mechanisms": ["SCRAM-SHA-1", "ANONYMOUS"]}}}
    with mk.nodes.one_or_all(lambda s: None, config) as s:
        yield s


@pytest.fixture
def guest(s, sm):
    c = sm(None, s).start()
    c.auth("ANONYMOUS", b"trace")
    c.sasl_result()
    c.bind()
    return c.available()


def test_an_account_replaces_its_session(s, connect):
    old = connect(s.account(), "phone", server=s)
    assert connect(old.account, "phone", server=s).jid == old.jid
    old.expect_stream_error("conflict")


def test_a_guest_gets_a_contact_request(s, connect, guest):
    agent = connect(s.account(), server=s, presence="")
    agent.send("<presence type='subscribe' to='%s'/>" % guest.bare)
    assert guest.until(lambda e: e.get("type") == "subscribe").get("from") == agent.bare


def test_a_lost_guest_leaves_her_rooms(s, connect, guest):
    muc = Stage(s, s.account, connect)
    room = muc.room()
    guest.enable()
    room.join(guest, "erika")
    guest.kill()
    assert muc.owner.until(lambda e: e.get("type") == "unavailable").get("from") == room.at("erika")
