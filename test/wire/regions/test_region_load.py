"""A region that is short of room slows down those who write to it (plugins/region/README.md)."""

import contextlib
import os
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from mk import database, name, text
from mk.dqlite import eventually
from mk.regions import Regions
from support.slow_database import held_rows, queued, writing

pytestmark = pytest.mark.simulated(only=True)
MEMORY = 2 << 20
BODY = "x" * 20000


@pytest.fixture
def regions() -> Iterator[Regions]:
    def prepare(s: Any) -> None:
        if s.region == "us":
            s.db, s.schema = database.shared("pgsql"), "region" + os.urandom(4).hex()
            backends = {"pgsql": s.db.settings_for(s.schema)}
            s.config["storage"] = {"default": "pgsql", "backends": backends, "append_memory": MEMORY}

    with Regions(2, {"host_types": {"people": {"plugins": {"mam": {}}}}}, prepare=prepare) as made:
        yield made


def stanza(to: str, k: int) -> str:
    return "<message type='chat' to='%s'><body>%d %s</body></message>" % (to, k, BODY)


@contextlib.contextmanager
def expecting(c: Any, count: int) -> Iterator[None]:
    got: list[int] = []

    def read() -> None:
        while len(got) < count:
            got.append(int(str(text(c.until(lambda e: name(e) == "message"), "body")).split()[0]))

    thread = threading.Thread(target=read, daemon=True)
    thread.start()
    yield
    thread.join()
    assert got == list(range(count))


def test_only_the_bulk_sender_waits(regions: Regions, connect: Any) -> None:
    eu, us = regions["eu"], regions["us"]
    bulk, ann = (connect(eu.account(), server=eu) for _ in range(2))
    target, bob = (connect(us.account(), server=us, presence="") for _ in range(2))
    with expecting(target, 250), contextlib.ExitStack() as stack:
        with held_rows(us.db, us.schema, target.account.user):
            stack.enter_context(writing(bulk, [stanza(target.bare, k) for k in range(250)]))
            eventually(lambda: queued(us, "bytes") >= MEMORY)
            time.sleep(3)
            assert queued(us, "bytes") < 2 * MEMORY
            for k in range(5):
                ann.message(bob.jid, str(k))
                bob.until(lambda e: text(e, "body") == str(k), timeout=1)


def test_a_backlog_waits_for_an_overfull_region(regions: Regions, connect: Any) -> None:
    eu, us = regions["eu"], regions["us"]
    bulk, target = connect(eu.account(), server=eu), connect(us.account(), server=us, presence="")
    regions.cut("eu", "us")
    with writing(bulk, [stanza(target.bare, k) for k in range(500)]):
        pass
    bulk.barrier()
    with expecting(target, 500), held_rows(us.db, us.schema, target.account.user):
        regions.heal()
        eventually(lambda: queued(us, "bytes") >= 2 * MEMORY)
        time.sleep(2)
        # A window of 2 MB may be under way, and a row takes three times the memory of its text.
        assert queued(us, "bytes") < 2 * MEMORY + 3.5 * (2 << 20)
