"""Guests and expired credentials leave storage, although nobody comes back for them."""

import contextlib
import sqlite3
import time

import pytest

from mk import sim
from mk.api import Api, basic
from mk.fast import Device
from mk.server import ANON

pytestmark = pytest.mark.simulated(only=True)
DAY = 86400
VCARD = "<vCard xmlns='vcard-temp'><FN>Erika</FN></vCard>"


@pytest.fixture
def s(make_server):
    server = make_server(start=False)
    server.config["storage"] = {"default": "sqlite", "backends": {"sqlite": {"file": server.path("main.db")}}}
    server.http = server.add_http(admin_user="root", admin_password="secret")
    return server.start()


def rows(server, *tables):
    with contextlib.closing(sqlite3.connect(server.path("main.db"))) as db:
        return [db.execute("select count(*) from " + table).fetchone()[0] for table in tables]


def wait(seconds):
    sim.skip(seconds)
    time.sleep(5)


def guest(server, connect):
    c = connect(server=server, domain=ANON)
    c.start()
    c.auth("ANONYMOUS", b"trace")
    c.sasl_result()
    c.bind()
    assert c.iq("set", VCARD).get("type") == "result"
    return c


def test_expired_credentials(s, connect):
    for days in 1, 100:
        s.ctl("api-token", "create", "test", "--days", days)
    account = s.account()
    Device(connect, account, server=s).password()
    with Api(s.http, basic("root", "secret")) as api:
        assert api("POST", "/api/v1/login", {})[0] == 200
    tables = "api_token", "fast_token", "http_session"
    assert rows(s, *tables) == [2, 1, 1]
    wait(3700)
    assert rows(s, *tables) == [2, 1, 1]
    wait(22 * DAY)
    assert rows(s, *tables) == [1, 0, 0]


def test_guests(s, connect):
    s.command("account unregister", jid=s.account().jid)
    records = rows(s, "account_removed", "tombstone")
    crashed, adopted = guest(s, connect), guest(s, connect)
    s.restart(hard=True)
    s.command("account register", jid=adopted.bare, password="a long secret")
    staying = guest(s, connect)
    wait(2 * DAY)
    staying.ping()
    assert ["Erika" in str(s.command("storage export", jid=c.bare)) for c in (crashed, adopted, staying)] == [
        False, True, True]
    staying.send("</stream:stream>")
    time.sleep(5)
    wait(31 * DAY)
    assert rows(s, "vcard", "anonymous_guest", "account_removed", "tombstone") == [1, 0, *records]


def test_a_stop_erases_guests(s, connect):
    guest(s, connect)
    s.restart()
    assert rows(s, "vcard") == [0]
