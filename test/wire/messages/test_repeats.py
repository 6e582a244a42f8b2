"""A session gets a message once, whichever way it comes again (core/session/delivered.h)."""

import time

import pytest

from mk import NS, name


def texts_until(client, sender):
    """Of messages and carbon copies, up to one that the sender sends now."""
    sender.settle(client.bare)
    sender.message(client.jid, "end")
    got = []
    while "end" not in got:
        got += [body.text for body in client.until(lambda e: name(e) == "message").iterfind(".//{*}body")]
    return got[:-1]


@pytest.fixture
def server(make_server):
    return make_server({"host_types": {"people": {"plugins": {"sm": {"resume_timeout": "5m"}}}}})


@pytest.fixture
def devices(server, sm, connect):
    """Ann, and Bob's phone and laptop, which acknowledge nothing. The laptop has the copy of a message."""
    ann, bob = connect(server.account(), server=server), server.account()
    phone, laptop = (sm(bob, server=server).login(presence="") for _ in range(2))
    for c in (phone, laptop):
        c.iq("set", "<enable xmlns='%s'/>" % NS.CARBONS)
        c.enable()
        c.answers = False
    ann.message(phone.jid, "hello")
    assert laptop.until(lambda e: name(e) == "message").find("{%s}received" % NS.CARBONS) is not None
    return ann, phone, laptop


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_a_message_that_a_session_gives_back_does_not_follow_its_copy(server, devices, is_upgraded):
    ann, phone, laptop = devices
    laptop.answers = True
    laptop.ack()
    phone.kill()
    time.sleep(200)
    if is_upgraded:
        assert server.ctl("upgrade").returncode == 0
    time.sleep(110)
    assert texts_until(laptop, ann) == []


def test_the_message_takes_the_place_of_a_copy_that_is_not_acknowledged(server, devices, sm):
    """XEP-0198 5: the laptop has missed the copy, and gets one of the two."""
    ann, phone, laptop = devices
    laptop.kill()
    laptop.handled -= 1
    phone.close()
    ann.settle(phone.bare)
    back = sm(laptop.account, server=server).authenticate()
    assert name(back.resume_of(laptop)) == "resumed"
    assert texts_until(back, ann) == ["hello"]


def test_a_message_is_stored_if_no_device_acknowledges_it_or_its_copy(server, devices, connect):
    ann, phone, laptop = devices
    for c in (phone, laptop):
        c.close()
        ann.settle(c.bare)
    later = connect(phone.account, server=server)
    later.send("<presence/>")
    assert texts_until(later, ann) == ["hello"]
