"""The old process of an upgrade still serves while the plugins of the new one start."""

import concurrent.futures
import time

import pytest

from mk import database, name


@pytest.fixture
def db():
    own = database.of(database.KIND)
    yield own
    own.close()


@pytest.mark.simulated(seed=2)
def test_a_first_block_during_an_upgrade_holds_in_a_later_outage(db, make_server, connect):
    backend = {database.KIND: db.settings_for("upgrade")}
    server = make_server({"storage": {"default": database.KIND, "backends": backend}})
    eve, *users = (connect(server.account(), server=server) for _ in range(40))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        upgrade = pool.submit(server.ctl, "upgrade")
        for c in users:
            answer = c.iq("set", "<block xmlns='urn:xmpp:blocking'><item jid='%s'/></block>" % eve.bare)
            assert answer.get("type") == "result"
            c.close()
            time.sleep(0.01)
        upgrade.result()
    eve.settle(users[0].bare)    # the new process reads her own lists
    time.sleep(1)
    db.stop()
    for c in users:
        eve.message(c.bare, "rude")
        assert [e.get("type") for e in eve.settle(c.bare) if name(e) == "message"] == ["error"]
    db.start()
