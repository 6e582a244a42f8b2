"""Which push registrations a password change in an app ends."""

import contextlib
import sqlite3

import pytest

from mk.push import enable
from support.device_passwords import add
from support.tombstones import stopped


@pytest.fixture
def s(make_server):
    return make_server()


def devices(s, connect, account, *nodes):
    clients = [connect(account, server=s) for _ in nodes]
    for c, node in zip(clients, nodes):
        enable(c, node)
    return clients


def change_password(c, password="river stone 88"):
    c.account.password = password
    return c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>%s</password>"
                "</query>" % (c.account.user, password), to=c.account.domain).get("type")


def registered(s, account):
    return {row["node"] for row in s.command("push list", user=account.jid).get("rows", [])}


def configure(s, plugin, settings):
    """With None, the plugin is left out."""
    plugins = s.config["host_types"]["people"]["plugins"]
    if settings is None:
        del plugins[plugin]
    else:
        plugins[plugin] = settings
    s.write_config()
    s.restart()


def sql(s, statement):
    if s.backend_of("push") != "sqlite":
        pytest.skip("changes the SQLite file")
    with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"), timeout=60)) as db, db:
        db.execute(statement)


def test_registrations_end_while_push_is_stopped(s, connect):
    anna, bob = s.account(), s.account()
    tablet, _ = devices(s, connect, anna, "tablet", "lost")
    devices(s, connect, bob, "phone")
    with stopped(s, "push"):
        assert change_password(tablet) == "result"
    assert (registered(s, anna), registered(s, bob)) == (set(), {"phone"})
    enable(tablet, "tablet")
    assert registered(s, anna) == {"tablet"}


def test_registrations_end_while_push_is_left_out(s, connect):
    anna = s.account()
    devices(s, connect, anna, "lost")
    configure(s, "push", None)
    assert change_password(connect(anna, server=s)) == "result"
    configure(s, "push", {})
    assert registered(s, anna) == set()


def test_the_apps_own_registrations_stay(s, connect):
    anna = s.account()
    tablet, _ = devices(s, connect, anna, "tablet", "lost")
    enable(tablet, "calls")
    for password in "river stone 88", "river stone 89":
        assert change_password(tablet, password) == "result"
        assert registered(s, anna) == {"tablet", "calls"}
    devices(s, connect, anna, "new")
    with stopped(s, "push"):
        s.command("account password", jid=anna.jid, password="river stone 90", **{"keep-logins": True})
    assert registered(s, anna) == {"tablet", "calls", "new"}


def test_a_device_password_that_outlives_the_change_keeps_its_registration(s, connect):
    configure(s, "device-passwords", {"outlive_password": True})
    anna = s.account()
    devices(s, connect, add(s, anna), "phone")
    devices(s, connect, anna, "lost")
    with stopped(s, "push"):
        assert change_password(connect(anna, server=s)) == "result"
    assert registered(s, anna) == {"phone"}


@pytest.mark.parametrize("table, when", [("push_device", "1"), ("account_generation", "NEW.kind = 7")])
def test_a_failed_write_is_reported_and_leaves_the_apps_own_registration(s, connect, table, when):
    anna = s.account()
    tablet, _ = devices(s, connect, anna, "tablet", "lost")
    for verb in "INSERT", "UPDATE":
        sql(s, "CREATE TRIGGER fault_%s BEFORE %s ON %s WHEN %s BEGIN SELECT RAISE(ABORT, 'fault'); END"
            % (verb, verb, table, when))
    assert change_password(tablet) == "error"
    assert registered(s, anna) == {"tablet"}
    for verb in "INSERT", "UPDATE":
        sql(s, "DROP TRIGGER fault_" + verb)
    assert change_password(tablet) == "result"
    assert registered(s, anna) == {"tablet"}
