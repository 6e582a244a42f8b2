"""Generates a grown site from a seed.

Real clients leave one sample of each kind of row, and SQL multiplies it, which takes seconds. Ann has the
large archive, the long lists, and the large rooms and nodes. The numbered accounts are ordinary.
"""

import calendar
import contextlib
import random
import sqlite3
import subprocess
import time
from typing import Any

from mk import Account, Client, Server, light, muc, off
from mk.backends import uid_at
from mk.contacts import befriend
from mk.inbox import say
from mk.pubsub import Node, ok

DOMAIN, PASSWORD = "grown.test", "a long secret"
ANN, BOB = "ann@" + DOMAIN, "bob@" + DOMAIN
HALL, TEAM = muc.Room("hall@conference." + DOMAIN), light.Room("team@muclight." + DOMAIN)
NEWS, BLOG = Node("pubsub." + DOMAIN, "news"), Node(ANN, "urn:example:blog")
DAY_MS, DAYS = 86_400_000, 360
SAMPLE = "u100000"                     # account number k is called u(100000 + k)
PLUGINS = {"s2s": off("all traffic stays on this server"), "pubsub": {"create": "anybody"}, "chat": {},
           "mam": {"search": True, "retention": "365d", "quota": "1GB"}}


def user(number: str) -> str:
    return f"'u' || (100000 + {number})"


def jid(number: str) -> str:
    return f"{user(number)} || '@{DOMAIN}'"


class Site:
    """server: not yet started. postgres: None for SQLite. All sizes are divided by `divisor`."""

    def __init__(self, server: Server, postgres: Any, seed: int, divisor: int) -> None:
        self.s, self.postgres, self.dice, self.divisor = server, postgres, random.Random(seed), divisor
        self.accounts, self.members, self.contacts, self.archived = (
            n // divisor for n in (5000, 2000, 900, 200_000))
        self.first_ms = int(time.time() * 1000) - (DAYS + 1) * DAY_MS
        self.schema, self.serial = f"grown_{time.time_ns()}", 0
        local = {"plugin": "sqlite", "synchronous": "normal"}
        main = postgres.settings_for(self.schema) if postgres else local
        server.config["storage"] = {
            "default": "main", "backends": {"main": main, "spare": local | {"file": "spare.db"}}}
        server.add_http()

    def login(self, name: str, resource: str = "desk", domain: str = DOMAIN) -> Client:
        c = Client(self.s, Account(name, domain, PASSWORD))
        c.connect(self.s.port_plain).open()
        c.scram()
        c.bind(resource)
        c.available()
        return c

    def register(self, name: str, domain: str = DOMAIN) -> Client:
        self.s.account(name, domain, PASSWORD)
        return self.login(name, domain=domain)

    def sql(self, statement: str) -> list[str]:
        if self.postgres:
            words = self.postgres.psql_words("-c", f"SET search_path = {self.schema}; {statement}")
            return subprocess.check_output(words, text=True, cwd="/").split()
        with contextlib.closing(sqlite3.connect(self.s.path("data", "meerkat.db"), timeout=60)) as db, db:
            db.executescript("PRAGMA synchronous = OFF; PRAGMA cache_size = -200000")
            return [str(row[0]) for row in db.execute(statement)]

    def generate(self, domains: int = 0) -> None:
        """domains: how many small ones are added beside the large one."""
        self._leave_samples()
        self.s.stop(hang_up=True)
        if self.postgres:
            self._add_months()
        self._grow_accounts()
        self._grow_archives()
        self._grow_rooms()
        self._grow_nodes()
        if domains:
            self._add_domains(domains)
        self.s.start()

    def _leave_samples(self) -> None:
        self.s.start().command("domain add", domain=DOMAIN, type="people")
        ann, bob, sample = map(self.register, ("ann", "bob", SAMPLE))
        befriend(ann, sample)
        say(ann, sample)
        say(sample, ann)
        for c in ann, sample:
            ok(c.iq("set", "<vCard xmlns='vcard-temp'><NICKNAME>Otter</NICKNAME></vCard>"))
            ok(c.iq("set", "<query xmlns='jabber:iq:private'><x xmlns='urn:example:x'/></query>"))
            ok(c.iq("set", f"<block xmlns='urn:xmpp:blocking'><item jid='spam@{DOMAIN}'/></block>"))
        ok(Node(sample.bare, "urn:example:keys").publish(
            sample, "current", f"<keys xmlns='urn:example'>{self.dice.randbytes(2000).hex()}</keys>"))
        HALL.create(ann, "ann", persistentroom="1")
        ok(HALL.affiliation(ann, sample.bare, "member"))
        assert TEAM.set(ann, "create") is None and TEAM.affect(ann, member=[sample]) is None
        for node in NEWS, BLOG:
            ok(node.create(ann, access_model="open", max_items="max"))
            ok(node.affiliate(ann, sample=(sample, "member")))
            ok(node.subscribe(sample))
            ok(node.publish(ann, "first"))
        self.s.command("group create", domain=DOMAIN, group="staff")
        self.s.command("group add", domain=DOMAIN, group="staff", jid=sample.bare)
        sample.send(f"<message to='{ANN}' type='chat'><displayed xmlns='urn:xmpp:chat-markers:0' id='m1'/>"
                    "</message>")
        sample.close()
        TEAM.say(ann, "This one waits.")
        ann.until(lambda e: e.findtext("{*}body") == "This one waits.")
        for c in ann, sample:
            self.s.command("inbox settle", user=c.bare)
        ann.close()
        bob.close()

    def _add_months(self) -> None:
        """The server has made the partitions from this month on."""
        first, now = (t.tm_year * 12 + t.tm_mon - 1 for t in map(time.gmtime, (self.first_ms / 1000, None)))
        starts = [uid_at(1000 * calendar.timegm((m // 12, m % 12 + 1, 1, 0, 0, 0)))
                  for m in range(first, now + 1)]
        self.sql(";".join(
            f"CREATE TABLE IF NOT EXISTS {table}_{m // 12}_{m % 12 + 1:02} PARTITION OF {table} "
            f"FOR VALUES FROM ({start}) TO ({end})" for table in ("archive_box", "archive_text")
            for m, start, end in zip(range(first, now), starts, starts[1:])))

    def _copy(self, table: str, n: int, where: str = "true", /, **changes: str) -> None:
        """Adds n copies of a row. The changes are SQL, in which k is the number of the copy, from 1 on."""
        columns = self.sql(
            f"SELECT attname FROM pg_attribute WHERE attrelid = '{table}'::regclass AND attnum > 0 "
            "AND attgenerated = '' ORDER BY attnum" if self.postgres
            else f"SELECT name FROM pragma_table_info('{table}') WHERE name != '_rowid'")
        sample = f'FROM "{table}" WHERE {where} LIMIT 1'
        assert set(changes) <= set(columns) and self.sql("SELECT 1 " + sample), table
        values = {f'"{c}"': changes.get(c, f'"{c}"') for c in columns}
        self.sql(f"WITH RECURSIVE n(k) AS (SELECT CAST(1 AS BIGINT) UNION ALL SELECT k + 1 FROM n WHERE "
                 f"k < {n}) INSERT INTO \"{table}\" ({', '.join(values)}) SELECT {', '.join(values.values())}"
                 f" FROM (SELECT * {sample}) AS sample CROSS JOIN n WHERE true ON CONFLICT DO NOTHING")

    def _random(self, n: int) -> str:
        """SQL for a number from 1 to n that follows from k and the seed."""
        return f"(1 + (k * k % 1000003 + k) * {self.dice.randrange(10 ** 8, 10 ** 9)} % 2147483647 % {n})"

    def _grow_accounts(self) -> None:
        n, own, anns = self.accounts, f"\"user\" = '{SAMPLE}'", "\"user\" = 'ann'"
        for table in "account", "private", "privacy_lists", "roster_version", "inbox_owner", "pubsub_used":
            self._copy(table, n, own, user=user("k"))
        for table in "pubsub_node", "pubsub_item", "pubsub_place":
            self._copy(table, n, "node = 'urn:example:keys'", user=user("k"))
        for table in "vcard", "vcard_person":
            self._copy(table, n, name=user("k"), user=jid("k"))
        self._copy("last", n, name=user("k"), user=jid("k"), time=f'"time" - {self._random(DAYS)} * {DAY_MS}')
        # Everybody knows the ten accounts before and after their own.
        owner, other = f"1 + k % {n}", f"1 + (k + 1 + (k - 1) / {n}) % {n}"
        for turn, (a, b) in enumerate(((owner, other), (other, owner))):
            self._copy("roster", 10 * n, own, user=user(a), contact=jid(b))
            self._copy("antispam_known", 10 * n, own, user=user(a), other=jid(b))
            self._copy("inbox_entry", 10 * n, own, user=user(a), peer=jid(b), id=f"id - 2 * k - {turn}")
        self._copy("marker", 10 * n, user=jid(owner), sender=jid(owner), peer=jid(other))
        self._copy("roster", self.contacts, anns, contact=jid("k"))
        self._copy("roster", self.contacts, own, user=user("k"))
        self.sql('UPDATE roster_version SET items = (SELECT count(*) FROM roster WHERE roster.domain = '
                 'roster_version.domain AND roster."user" = roster_version."user")')
        self._copy("inbox_entry", n, anns, peer=jid("k"), id="id - k")
        self._copy("offline_message", 4 * n, user=user(self._random(n)), uid="uid - k")
        self._copy("offline_message", self.contacts, user="'ann'", uid="uid - k")
        self._copy("group_member", self.contacts, address=jid("k"), account=jid("k"))

    def _add_messages(self, n: int, each: int, sender: str, recipient: str | None) -> None:
        """Each run of `each` messages is spread over the year. Without a recipient, they go to the hall."""
        id_ = f"{uid_at(self.first_ms) + self.serial} + k + (k - 1) % {each} * {DAYS * DAY_MS // each << 22}"
        self.serial += n
        # One in eight has the size of an encrypted message.
        body = (f"'word' || {self._random(1000)} || ' ' || substr('{self.dice.randbytes(600).hex()}', 1, "
                f"CASE WHEN {self._random(8)} = 1 THEN 1200 ELSE 40 END)")
        from_, to = (f"{name} || '@{DOMAIN}'" for name in (sender, recipient))
        head = (f"type=\"chat\" to=\"' || {to} || '\" from=\"' || {from_} || '/phone\"" if recipient
                else f"type=\"groupchat\" from=\"{HALL.jid}/' || {sender} || '\"")
        stanza = (f"'<message xmlns=\"jabber:client\" id=\"m' || k || '\" {head}><body>' || {body} || "
                  "'</body></message>'").replace('"', "''")
        row = {"id": id_, "size": f"length({stanza})", "stanza": stanza, "flags": "0", "peer": from_}
        if recipient is None:
            self._copy("archive_box", n, **row, user=f"'{HALL.jid}'")
            return
        self._copy("archive_box", n, **row | {"flags": "1", "peer": to}, user=sender)
        self._copy("archive_box", n, **row | {"stanza": "NULL"}, user=recipient)
        if sender == "'ann'":
            self._copy("archive_text", n, user=sender, id=id_, peer=to, words=f"substr({body}, 1, 20)")

    def _grow_archives(self) -> None:
        """A million messages: 700,000 between neighbours, 200,000 of Ann, and 100,000 in the hall."""
        half, n = self.archived // 2, self.accounts
        self._add_messages(140 * n, 140, user("1 + (k - 1) / 140"),
                           user(f"1 + ((k - 1) / 140 + {self._random(10)}) % {n}"))
        self._add_messages(half, half, "'ann'", user(self._random(self.contacts)))
        self._add_messages(half, half, user(self._random(self.contacts)), "'ann'")
        self._add_messages(half, half, user(self._random(self.members)), None)
        self.sql('INSERT INTO archive_days (domain, "user", peer, day, _version) SELECT domain, "user", peer,'
                 f" ((id >> 22) + {-uid_at(0) >> 22}) / {DAY_MS}, 1 FROM archive_box WHERE true "
                 "ON CONFLICT DO NOTHING")

    def _grow_rooms(self) -> None:
        member, rooms = f"jid = '{SAMPLE}@{DOMAIN}'", self.accounts // 10
        self._copy("muc_affiliation", self.members, member, jid=jid("k"), user=jid("k"))
        self._copy("muc_light_occupant", self.contacts, member, jid=jid("k"), user=jid("k"))
        for tables, service in ((("muc_room", "muc_affiliation"), "conference"),
                                (("muc_light_room", "muc_light_occupant"), "muclight")):
            room, somebody = f"'room' || (k % {rooms}) || '@{service}.{DOMAIN}'", self._random(self.accounts)
            self._copy(tables[0], rooms, room=room)
            self._copy(tables[1], rooms, f"jid = '{ANN}'", room=room)
            self._copy(tables[1], 10 * rooms, member, room=room, jid=jid(somebody), user=jid(somebody))

    def _add_domains(self, n: int) -> None:
        """Each has a certificate, an account with an old and a new message, and rooms and nodes."""
        domain = "'d' || k || '.test'"
        address, own = f"'{SAMPLE}@' || {domain}", f"\"user\" = '{SAMPLE}'"

        def copy(table: str, where: str = "true", **changes: str) -> None:
            self._copy(table, n, f"domain = '{DOMAIN}' AND {where}", domain=domain, **changes)

        copy("domain")
        self.sql("INSERT INTO domain_certificate (domain, certificate, key, _version) "
                 f"SELECT domain, '{self.s.certs}', '', 1 FROM domain")
        for table in "account", "private", "privacy_lists", "pubsub_used":
            copy(table, own)
        for table in "pubsub_node", "pubsub_item", "pubsub_place":
            copy(table, own)
        for table in "vcard", "vcard_person", "last":
            copy(table, name=f"'{SAMPLE}'", user=address)
        copy("antispam_known", own, other=address)
        copy("marker", user=address, sender=address, peer=address)
        copy("offline_message", own)
        copy("pubsub_node", "node = 'news'", creator=address, items="0", last="0")
        for table in "pubsub_subscription", "pubsub_affiliation":
            copy(table, "node = 'news'", jid=address, user=address)
        for rooms, members, service in (("muc_room", "muc_affiliation", "conference"),
                                        ("muc_light_room", "muc_light_occupant", "muclight")):
            room = f"'room@{service}.' || {domain}"
            copy(rooms, room=room)
            copy(members, f"jid = '{ANN}'", room=room, jid=address, user=address)
        for ms in self.first_ms, self.first_ms + DAYS * DAY_MS:
            copy("archive_box", own + " AND stanza IS NOT NULL", id=f"{uid_at(ms)} + k", peer=address)
            copy("archive_days", own, day=str(ms // DAY_MS), peer=address)

    def _grow_nodes(self) -> None:
        for node, items in (NEWS, 4 * self.accounts), (BLOG, self.contacts):
            where = f"node = '{node.node}'"
            self._copy("pubsub_subscription", self.accounts, where, jid=jid("k"), user=jid("k"))
            self._copy("pubsub_affiliation", self.members, where, jid=jid("k"), user=jid("k"))
            for table in "pubsub_item", "pubsub_place":
                self._copy(table, items, where, seq="seq - k * 4096", item="'i' || k")
            self.sql(f"UPDATE pubsub_node SET items = items + {items} WHERE {where}")
