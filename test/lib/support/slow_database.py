"""Makes PostgreSQL slow for the archive rows of some users, and watches the queue before it."""

import contextlib
import threading
import time
from collections.abc import Iterator
from typing import Any


def _for_each_row(db: Any, schema: str, user: str, statement: str) -> None:
    db.psql(
        """CREATE OR REPLACE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN %s; RETURN NEW; END $$;
        CREATE OR REPLACE TRIGGER slow BEFORE INSERT ON archive_box
            FOR EACH ROW WHEN (NEW."user" LIKE '%s') EXECUTE FUNCTION slow()"""
        % (statement, user),
        schema=schema,
    )


def slow_rows(db: Any, schema: str, seconds: float, user: str) -> None:
    """user, here and below: a pattern of LIKE."""
    _for_each_row(db, schema, user, "PERFORM pg_sleep(%f)" % seconds)


@contextlib.contextmanager
def held_rows(db: Any, schema: str, user: str) -> Iterator[None]:
    """Meanwhile a batch with a row of that user hangs."""
    db.psql("CREATE TABLE IF NOT EXISTS gate ()", schema=schema)
    _for_each_row(db, schema, user, "PERFORM FROM gate")
    with db.locked(schema, "gate"):
        yield


def queued(server: Any, what: str = "rows") -> int:
    return int(server.request("stats")["rows"][0][what + "_to_be_written"])


@contextlib.contextmanager
def writing(c: Any, pieces: list[str]) -> Iterator[None]:
    """One each 10 ms. In a thread, because the server may stop reading."""

    def write() -> None:
        for piece in pieces:
            c.sock.sendall(piece.encode())
            time.sleep(0.01)

    c.sock.settimeout(600)
    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    yield
    thread.join()
