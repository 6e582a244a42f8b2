"""Each state of an address, with each stanza and command for it (meerkat/address_state.h).

Whatever is sent to somebody who returns reaches her, unless its sender was told. The senders are users of
the same domain, so their messages to an unused name return."""

import contextlib
import itertools
import sqlite3
import time

import pytest

from mk import Account, child, sim, to_str
from mk.muc import Room
from mk.regions import Regions
from mk.slapd import BASE, GROUPS, PEOPLE, person as entry, person_dn
from support.grown.commands import VALUES
from support.leavers import (
    DAY, DOMAIN, PASSWORD, Person, Staff, minutes_pass, needs_slapd, serving, settings_for, suspended)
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
MESSAGES = {"message", "unarchived", "to-device", "direct"}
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
    with serving(["internal", "sql"], prepare, sql={"sqlite": file, "find": find},
                 register={"registration": True, "without_tls": True}) as server:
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


def arrived_at(client):
    with client as c:
        c.roster()
        c.send("<presence/>")
        time.sleep(5)
        got = "".join(map(to_str, c.barrier()))
    return {kind for kind in STANZAS if "sent-" + kind in got}


def new_sender(s):
    return Person(s, s.account(password=PASSWORD).user)


@pytest.mark.parametrize("state",
                         ["account", "suspended", "hidden", "undecided", "unused", "removed", "guest"])
def test_stanzas(s, state):
    sender = new_sender(s)
    with in_state(s, state) as person:
        refused = refused_of_all(s, sender, person)
    if state == "guest":
        assert MESSAGES <= refused
        return
    if state == "unused":
        s.sql("INSERT INTO users VALUES (?)", person.user)
    arrived = arrived_at(login(person))
    if state == "undecided":
        assert arrived | refused == set(STANZAS)
    elif state in ("removed", "unused"):
        assert (arrived, refused) == (set(), MESSAGES)
    else:
        assert (arrived, refused) == (set(STANZAS), set())


@needs_slapd
@pytest.mark.parametrize("wrong", [
    {"base": "ou=typo," + BASE}, pytest.param({"base": GROUPS}, marks=pytest.mark.heavy),
    pytest.param({"filter": "(&(uid=%u)(uid=staff0))"}, marks=pytest.mark.heavy)])
def test_stanzas_for_a_newcomer_whom_a_wrong_setting_hides(wrong):
    def configure(**changes):
        s.config["host_types"]["people"]["plugins"]["ldap"] = d.settings(**changes)
        s.write_config()
        s.command("reload")
        minutes_pass(4 if staff else 0)

    staff = ["staff%d" % k for k in range(12) if "filter" in wrong]
    with contextlib.closing(Staff(["new", *staff])) as d, \
            serving(["internal", "ldap"], ldap=d.start().settings()) as s:
        sender = new_sender(s)
        assert all(Person(s, name).logs_in() for name in staff)
        configure(**wrong)
        refused = refused_of_all(s, sender, Person(s, "new"))
        configure(base=PEOPLE)
        assert refused | arrived_at(login(Person(s, "new"))) == set(STANZAS)
        assert refused_of_all(s, sender, Person(s, "unused")) == MESSAGES


def test_stanzas_for_a_disabled_domain(s):
    sender = new_sender(s)
    s.ctl("domain", "add", "off.test", "people")
    ann = s.account("ann", domain="off.test")
    s.ctl("domain", "disable", "off.test")
    for person in ann, Account("unused", "off.test", ""):
        assert refused_of_all(s, sender, person) == set(STANZAS) - {"mediated"}     # a room ignores errors
    assert "disabled" in s.request("account usage", jid=ann.jid)["error"]
    assert {name for name, code in codes_for(s, ann).items() if code is None} <= ANY_ADDRESS


@pytest.mark.heavy
def test_an_account_that_its_region_has_lost(tmp_path):
    with Regions(2) as regions:
        senders = [new_sender(s) for s in regions.servers]
        regions["us"].ctl("backup", tmp_path / "backup")
        lost = regions["us"].account()
        regions["us"].ctl("restore", tmp_path / "backup", "--force")
        regions.until_linked()
        for sender in senders:
            assert refused_of_all(sender.server, sender, lost) >= MESSAGES
            assert refused_of_all(sender.server, sender, Person(None, "unused")) == MESSAGES
        working = {name for name, code in codes_for(regions["eu"], lost).items() if code is None}
        assert working - ANY_ADDRESS == {"account unregister"}


@needs_slapd
@pytest.mark.heavy
def test_a_hidden_person_of_another_region():
    with contextlib.closing(Staff([])) as d, \
            Regions(2, settings_for(["internal", "ldap"], ldap=d.start().settings())) as regions:
        d.add(entry("anna", PASSWORD), entry("ben", PASSWORD))
        anna = Person(regions["eu"], "anna")
        assert anna.logs_in()
        d.ldap("ldapdelete", person_dn("anna"))
        time.sleep(200)
        assert regions["us"].request("message write", to=anna.jid, text="a",
                                     **{"from": regions["us"].account().jid})["ok"]
        assert not regions["us"].request("account register", jid=anna.jid, password=PASSWORD)["ok"]


def test_a_stranger_cannot_register_the_name_of_a_hidden_person(s):
    def register(name):
        with person.client().start() as c:
            return c.iq("set", "<query xmlns='jabber:iq:register'><username>%s</username><password>"
                        "a long secret</password></query>" % name).get("type")

    with in_state(s, "hidden") as person:
        assert [register(person.user), register(next(names))] == ["error", "result"]


# ---- commands ------------------------------------------------------------------------------------

PEOPLE_ARGUMENTS = {"jid", "user", "address", "to", "from", "owner"}
ORDER = {"muc create": -1, "muc-light create": -1, "account suspend": 1, "account resume": 2,
         "storage erase": 3, "account unregister": 4}
# These let her log in, or ask whether she could.
NEED_HER_SOURCE = {"account check", "account confirm", "invite reset", "device-password create"}
# These also take a former account, a service, a domain's administrator or a user of another server.
ANY_ADDRESS = {"storage export", "storage erase", "extdisco list", "pubsub list", "http logins", "admin code",
               "admin code-prepare", "admin code-status", "admin code-remove",
               "muc-light member", "muc-light invite", "muc-light configure",
               "muc-light joined", "muc-light members", "muc-light leave", "muc-light kick"}
# These find nothing to undo if an earlier command has failed.
UNDO = {"admin revoke", "group remove"}


def codes_for(s, person):
    """Runs each command that needs a person's address, and returns its error code."""
    group, found = next(names), {}
    s.ctl("group", "create", DOMAIN, group)
    values = {**VALUES, "domain": DOMAIN, "group": group, "days": 300, "size": 1,
              **dict.fromkeys(("to", "contact", "guest", "person", "member"), "other@" + DOMAIN)}
    for c in sorted(s.command("commands")["rows"], key=lambda c: ORDER.get(c["name"], 0)):
        needed = [a["name"] for a in c["args"] if not a["optional"] or a["name"] == "text"]
        hers = [a["name"] for a in c["args"] if a["type"] == "jid" and a["name"] in PEOPLE_ARGUMENTS
                and not a["optional"]]
        if hers and c["name"] not in ("account register", "account put"):
            values["room"] = "%s@%s.%s" % (group, "muclight" if "light" in c["name"] else "conference",
                                           DOMAIN)
            args = {**{name: values.get(name, "word") for name in needed}, hers[0]: person.jid}
            found[c["name"]] = s.request(c["name"], **args).get("code")
            if ORDER.get(c["name"]) == -1 and found[c["name"]] not in (None, "not-found"):
                s.command(c["name"], **args, force=True)       # the other commands need the room
    return found


def test_commands(s):
    def codes(state):
        with in_state(s, state) as person:
            return codes_for(s, person)

    s.account("other")
    account, hidden, undecided, unused, guest = map(
        codes, ("account", "hidden", "undecided", "unused", "guest"))
    working = {name for name, code in account.items() if code is None}
    assert len(working) > 50 and guest == unused
    assert None not in (undecided["muc create"], undecided["muc-light create"])
    assert {name for name in working if unused[name] is None} <= ANY_ADDRESS
    assert {name for name in working if hidden[name] is not None} <= NEED_HER_SOURCE
    assert {name for name, code in account.items() if code != "not-found" == undecided[name]} <= UNDO
    assert {name for name, code in account.items() if code != "not-found" == hidden[name]} <= NEED_HER_SOURCE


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
