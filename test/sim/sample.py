"""Tests for test_replay.py to run. The file's name keeps them out of normal runs."""

import os

import pytest

import mk.sim

pytestmark = pytest.mark.simulated(seed=7)


def test_passes(account, connect):
    assert connect(account()).iq("get", "<ping xmlns='urn:xmpp:ping'/>").get("type") == "result"


def test_fails():
    pytest.fail("simulated: %s, token %s" % (mk.sim.is_active(), os.urandom(8).hex()))


def test_exits():
    os._exit(0)
