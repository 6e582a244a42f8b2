"""Each state of an address, with each stanza and command for it (meerkat/address_state.h).

Whatever is sent to somebody who returns reaches her, unless its sender was told. A stranger sees no
difference between an account and an unused name."""

import contextlib
import itertools
import sqlite3
import time

import pytest

from mk import child, sim, to_str
from mk.muc import Room
from support.leavers import DAY, DOMAIN, PASSWORD, Person, minutes_pass, serving, suspended
from support.tombstones import UNARCHIVED

pytestmark = pytest.mark.simulated(only=True)
STANZAS = {
    "message": "<message type='chat' to='{to}' id='{id}'><body>{id}</body></message>",
    "unarchived": "<message type='chat' to='{to}' id='{id}'><body>{id}</body>" + UNARCHIVED + "</message>",
    "to-device": "<message type='chat' to='{to}/phone' id='{id}'><body>{id}</body></message>",
    "request": "<presence type='subscribe' to='{to}' id='{id}'><status>{id}</status></presence>",
    "direct": "<message to='{to}' id='{id}'><x xmlns='jabber:x:conference' jid='{room}' reason='{id}'/>"
              "</message>",
    "mediated": "<message to='{room}' id='{id}'><x xmlns='http://jabber.org/protocol/muc#user'>"
                "<invite to='{to}'><reason>{id}</reason></invite></x></message>"}
names = ("user%d" % k for k in itertools.count())


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    def sql(statement, *values):
        with contextlib.closing(sqlite3.connect(file)) as db, db:
            db.execute(statement, values)

    def prepare(server):
        server.config["storage"] = {"default": "sqlite"}
        server.config["host_types"]["people"]["mechanisms"] = ["PLAIN", "SCRAM-SHA-1", "ANONYMOUS"]

    file = str(tmp_path_factory.mktemp("source") / "users.db")
    sql("CREATE TABLE users (name TEXT)")
    find = "SELECT '{PLAIN}%s' FROM users WHERE name = :user" % PASSWORD
    with serving(["internal", "sql"], prepare, sql={"sqlite": file, "find": find}) as server:
        server.sql = sql
        yield server


def login(person):
    return person.client().login(mechanism="PLAIN")


def guest_who_has_left(s):
    with Person(s, "nobody").client().start() as c:
        c.auth("ANONYMOUS", b"trace")
        c.sasl_result()
        c.bind()
    time.sleep(1)
    return Person(s, c.bare.partition("@")[0])


@contextlib.contextmanager
def in_state(s, state):
    person = guest_who_has_left(s) if state == "guest" else Person(s, next(names))
    if state not in ("guest", "unused"):
        s.sql("INSERT INTO users VALUES (?)", person.user)
        login(person).close()
    with contextlib.ExitStack() as undo:
        if state == "suspended":
            s.ctl("account", "suspend", person.jid)
            undo.callback(s.ctl, "account", "resume", person.jid)
        elif state in ("hidden", "removed"):
            s.sql("DELETE FROM users WHERE name = ?", person.user)
            undo.callback(s.sql, "INSERT INTO users VALUES (?)", person.user)
        elif state == "undecided":
            s.sql("ALTER TABLE users RENAME TO broken")
            undo.callback(s.sql, "ALTER TABLE broken RENAME TO users")
        minutes_pass(4)
        assert (person.user in suspended(s)) == (state in ("suspended", "hidden", "removed"))
        if state == "removed":
            s.ctl("account", "unregister", person.jid)
        s.restart()                    # no cache knows her
        yield person
    minutes_pass(4)


def refused_of_all(s, sender, person):
    """Sends each kind of stanza, and returns the kinds for which an error came."""
    with login(sender) as c:
        c.send("<presence/>")
        room = Room("%s@conference.%s" % (next(names), DOMAIN))
        room.create(c, "sender", persistentroom=1)
        for kind, stanza in STANZAS.items():
            c.send(stanza.format(to=person.jid, id="sent-" + kind, room=room.jid))
        time.sleep(5)
        answers = c.barrier()
    return {e.get("id", "").removeprefix("sent-") for e in answers if e.get("type") == "error"} | {
        "mediated" for e in answers for x in e if child(x, "decline") is not None}


@pytest.mark.parametrize("state",
                         ["account", "suspended", "hidden", "undecided", "unused", "removed", "guest"])
def test_stanzas(s, state):
    sender = Person(s, s.account(password=PASSWORD).user)
    with in_state(s, state) as person:
        refused = refused_of_all(s, sender, person)
    if state == "guest":
        assert {"message", "unarchived", "to-device", "direct"} <= refused
        return
    if state == "unused":
        s.sql("INSERT INTO users VALUES (?)", person.user)
    with login(person) as c:
        c.roster()
        c.send("<presence/>")
        time.sleep(5)
        got = "".join(map(to_str, c.barrier()))
    arrived = {kind for kind in STANZAS if "sent-" + kind in got}
    if state == "undecided":
        assert arrived | refused == set(STANZAS)
    else:
        assert (arrived, refused) == (set() if state in ("unused", "removed") else set(STANZAS), set())


def codes(s, state):
    """Of each command that reads something of one address, and of some that write."""
    other, found = s.account().jid, {}
    with in_state(s, state) as person:
        for c in s.command("commands")["rows"]:
            needed = [a for a in c["args"] if not a["optional"]]
            if (c.get("rest") or "").startswith("GET ") and [a["type"] for a in needed] == ["jid"]:
                found[c["name"]] = s.request(c["name"], **{needed[0]["name"]: person.jid}).get("code")
        found["message send"] = s.request("message send", to=person.jid, text="x").get("code")
        for words in ("roster", "add", person.jid, other), ("group", "add", DOMAIN, "team", person.jid):
            done = s.ctl(*words, check=False)
            found[" ".join(words[:2])] = done.returncode and (
                "not-found" if "no such account" in done.stderr else done.stderr) or None
    return found


def test_commands(s):
    s.ctl("group", "create", DOMAIN, "team")
    account, hidden, undecided, unused = (codes(s, x) for x in ("account", "hidden", "undecided", "unused"))
    working = {name for name, code in account.items() if code is None}
    assert len({name for name in working if unused[name] == "not-found"}) > 15
    # This one asks whether she could log in.
    assert {name for name in working if hidden[name] is not None} <= {"account check"}
    assert {name for name in working if undecided[name] == "not-found"} == set()


def test_a_command_says_that_the_domain_is_disabled(s):
    s.ctl("domain", "add", "off.test", "people")
    s.ctl("account", "register", "ann@off.test", PASSWORD)
    s.ctl("domain", "disable", "off.test")
    assert "disabled" in s.request("account usage", jid="ann@off.test")["error"]


def test_nothing_stays_of_a_guest(s):
    def rows_after_a_month():
        sim.skip(31 * DAY)
        time.sleep(5)
        s.stop()
        with contextlib.closing(sqlite3.connect(s.path("data", "meerkat.db"))) as db:
            counts = {name: db.execute('SELECT count(*) FROM "%s"' % name).fetchone()[0]
                      for name, in db.execute("SELECT name FROM meerkat_tables").fetchall()}
        s.start()
        return counts

    before = rows_after_a_month()
    guest_who_has_left(s)
    assert [name for name, n in rows_after_a_month().items() if n > before[name]] == []
