"""The data in releases/RELEASE/postponed.tar.xz: work that waits for a plugin, a lookup or the operator."""

import os
import time

import mk
from mk import text
from mk.dqlite import eventually
from mk.server import DOMAIN

import faults
import story
from all_plugins import chat, inbox, online, result
from newer_plugins import Notes, exported

TABLES = {"archive_undecided", "erasure_missed", "quarantine", "quarantine_crash", "retraction_postponed"}


def configure(server: mk.Server, more: tuple[str, ...] = ("inbox", "private")) -> mk.Server:
    for host_type in server.config["host_types"].values():
        host_type["plugins"] = {p: {} for p in (
            "disco", "mam", "message", "offline", "ping", "presence", "roster", "sm", "stanza-id", *more)}
    server.config["server"]["plugin_dirs"] = [os.path.join(server.build, folder)
                                              for folder in ("modules", "modules-test")]
    return server


def rename(server: mk.Server, table: str, to: str) -> None:
    with faults.database(server) as db:
        db.execute("ALTER TABLE %s RENAME TO %s" % (table, to))


def fill(server: mk.Server) -> Notes:
    """Stops the server."""
    anna, bert, gone = (online(server, server.account(user).user) for user in ("anna", "bert", "gone"))
    result(gone.iq("set", "<query xmlns='jabber:iq:private'><x xmlns='urn:test'>left over</x></query>"))
    sent = chat(anna, bert, "regretted").get("id")
    assert inbox(bert, "all") == ["regretted"]
    bert.ack()
    bert.ping()
    server.account("carl")

    configure(server, ("fragile",)).restart()
    online(server, "anna").message("carl@" + DOMAIN, "in")      # test/plugins/fragile.c crashes
    server.process.wait(60)
    server.start()
    eventually(lambda: faults.has_rows(server, "quarantine_crash") and faults.has_rows(server, "quarantine"))
    server.ctl("account", "unregister", gone.bare)
    anna = online(server, "anna")
    anna.message(bert.bare, "retracted", more="<retract xmlns='urn:xmpp:message-retract:1' id='%s'/>" % sent)
    anna.settle(bert.bare)
    server.account("dora")
    rename(server, "archive_prefs", "hidden")
    anna.message("dora@" + DOMAIN, "undecided")
    eventually(lambda: all(faults.has_rows(server, table) for table in TABLES), 60)
    server.stop()
    rename(server, "hidden", "archive_prefs")
    return {"written": time.time()}


def check(server: mk.Server) -> None:
    assert not faults.has_rows(server, "private")
    with story.client(server, "bert") as bert, story.client(server, "dora") as dora:
        assert "regretted" not in inbox(bert, "all")
        assert story.archive(dora) == ["undecided"]
    assert "regretted" not in exported(server, "bert")
    (row,) = server.ctl_json("quarantine", "list")
    assert (row["from"], row["plugin"]) == ("anna@" + DOMAIN, "fragile")
    with online(server, "carl") as carl:
        server.command("quarantine retry", id=row["id"])
        carl.until(lambda e: text(e, "body") == "in")
