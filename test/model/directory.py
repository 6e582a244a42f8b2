"""Stories of a company whose directory locks, deletes and replaces people.

They have steps and seeds of their own. After each step four minutes pass, and every credential that was
ever issued under that name must work exactly if the model says so.
"""

import dataclasses
import itertools
import random
import time

from mk import child, element
from mk.slapd import person
from support.leavers import DOMAIN, GRANTS, PASSWORD, Person, minutes_pass, suspended

from .failure import Failure

NAMES = ["anna", "ben", "carl"]
REASONS = [None, "locked", "missing", "replaced", "manual"]  # a later one replaces an earlier one
NOTE = "urn:example:note"


@dataclasses.dataclass
class Entry:
    id: int
    password: str
    is_locked: bool = False


@dataclasses.dataclass
class Record:
    """What the server keeps under a name."""
    owner: int
    password: str
    suspension: str | None = None
    is_admin: bool = False
    notes: int = 0


@dataclasses.dataclass
class Phone:
    name: str
    password: str
    has_grants: bool = True
    is_online: bool = True


class DirectoryModel:
    def __init__(self):
        self.numbers = itertools.count()
        self.entries = {name: Entry(next(self.numbers), PASSWORD) for name in NAMES}
        self.records, self.phones = {}, []

    def may_log_in(self, name):
        entry, record = self.entries.get(name), self.records.get(name)
        return bool(entry) and not entry.is_locked and not (record and record.suspension)

    def possible_steps(self, name):
        entry, record = self.entries.get(name), self.records.get(name)
        if not record:
            return ["hire" if not entry else "unlock" if entry.is_locked else "log_in"]
        is_active = entry and not entry.is_locked
        is_owner = is_active and entry.id == record.owner
        conditions = {
            "log_in": self.may_log_in(name), "promote": self.may_log_in(name), "new_password": is_active,
            "lock": is_active, "unlock": entry and entry.is_locked, "delete": entry, "replace": entry,
            "hire": not entry, "confirm": is_active and record.suspension == "replaced",
            "unregister": not is_owner, "suspend": is_owner,
            "resume": is_owner and record.suspension == "manual"}
        return [step for step, is_possible in conditions.items() if is_possible] * 3 + ["outage", "restart"]

    def end(self, name, grants=False, sessions=False):
        for phone in self.phones:
            if phone.name == name:
                phone.has_grants &= not grants
                phone.is_online &= not sessions

    def take(self, step, name):
        entry, record, number = self.entries.get(name), self.records.get(name), next(self.numbers)
        match step:
            case "log_in":
                self.records.setdefault(name, Record(entry.id, entry.password)).notes += 1
                self.phones.append(Phone(name, entry.password))
            case "promote":
                record.is_admin = True
            case "new_password":
                entry.password = "secret-%d" % number
            case "lock" | "unlock":
                entry.is_locked = step == "lock"
            case "delete":
                del self.entries[name]
            case "hire" | "replace":
                self.entries[name] = Entry(number, "secret-%d" % number)
            case "confirm":
                record.owner, record.password = entry.id, entry.password
            case "unregister":
                del self.records[name]
                self.end(name, grants=True, sessions=True)
            case "suspend" | "resume":
                record.suspension = "manual" if step == "suspend" else None
            case "restart":
                for each in NAMES:
                    self.end(each, sessions=True)
        if name in self.records:
            self.follow(name, self.entries.get(name), self.records[name])

    def follow(self, name, entry, record):
        if not entry or entry.is_locked or entry.id != record.owner:
            reason = "missing" if not entry else "locked" if entry.is_locked else "replaced"
            record.suspension = max(record.suspension, reason, key=REASONS.index)
        else:
            is_new = entry.password != record.password
            self.end(name, grants=is_new, sessions=is_new)
            record.password = entry.password
            if record.suspension != "manual":
                record.suspension = None
        self.end(name, grants=record.suspension == "replaced", sessions=record.suspension is not None)

    def access(self, phone):
        if not self.may_log_in(phone.name):
            return set()
        ways = {"session": phone.is_online, "password": phone.password == self.entries[phone.name].password,
                **dict.fromkeys(GRANTS, phone.has_grants)}
        return {way for way, works in ways.items() if works}


def generate(seed, length=30):
    rng, model = random.Random(seed), DirectoryModel()
    for _ in range(length):
        name = rng.choice(NAMES)
        step = rng.choice(model.possible_steps(name))
        model.take(step, name)
        yield step, name


class DirectoryStory:
    def __init__(self, directory, server):
        self.directory, self.server, self.model, self.people = directory, server, DirectoryModel(), []

    def log_in(self, name):
        """Each login counts itself in the account's private storage, which shows whose data it has."""
        p = Person(self.server, name, self.model.entries[name].password).equip()
        self.people.append(p)

        def private(type_, inner=""):
            return p.session.iq(type_, element("query", "jabber:iq:private", element("note", NOTE, inner)))
        notes = int(child(private("get")[0], "note", NOTE).text or 0) + 1
        self.compare("the data of " + name, notes, self.model.records[name].notes)
        private("set", str(notes))

    def act(self, step, name):
        d, entry, jid = self.directory, self.model.entries.get(name), f"{name}@{DOMAIN}"
        match step:
            case "log_in":
                self.log_in(name)
            case "promote":
                self.server.command("admin grant", jid=jid)
            case "new_password":
                d.password(name, entry.password)
            case "lock" | "unlock":
                getattr(d, step)(name)
            case "delete":
                d.remove(name)
            case "hire":
                d.add(person(name, entry.password))
            case "replace":
                d.replace(name, password=entry.password)
            case "outage":
                d.stop()
                minutes_pass(11, *self.people)
                d.start()
            case "restart":
                self.server.restart(hard=True)
            case _:
                self.server.command("account " + step, jid=jid)

    @staticmethod
    def compare(what, found, expected):
        if found != expected:
            raise Failure("directory", f"{what}: {found}, but the model has {expected}")

    def check(self, names):
        records = self.model.records
        # Without a record, a locked name is suspended only if somebody shows a credential for it.
        self.compare("suspended", {n: why for n, why in suspended(self.server).items() if n in records},
                     {n: r.suspension for n, r in records.items() if r.suspension})
        admins = {row["jid"].split("@")[0] for row in self.server.command("admin grants").get("rows", [])}
        self.compare("administrators", admins, {n for n, r in records.items() if r.is_admin})
        for k, (p, phone) in enumerate(zip(self.people, self.model.phones)):
            self.compare(f"login {k} of {p.user} is online", p.is_online(), phone.is_online)
            if p.user in names:
                self.compare(f"login {k} of {p.user}", p.access(), self.model.access(phone))

    def play(self, steps):
        for step, name in steps:
            print(time.strftime("%T"), step, name)
            self.model.take(step, name)
            self.act(step, name)
            minutes_pass(4, *self.people)
            self.check([name])
        self.check(NAMES)
