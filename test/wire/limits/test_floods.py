"""One sender can't take the server from the others.

Each way in x what is short x the flood. A cell has servers of its own, with small limits. Two quiet users
chat, read their history and log in: once during the shortage alone, and once during shortage and flood.

  memory    No server's heap has ever exceeded limits.memory.
  ledger    Each accepted message arrives once, or its sender gets an error. None arrives twice.
  refusal   HTTP refuses only by 429 or 503 with Retry-After, and no stream is closed.
  quiet     Each answer that the quiet users get within PATIENCE without the flood, they also get with it.
  recovery  Afterwards the sender is served again, and the quiet users get all their answers.

The number in .ci/share chooses the cells of a run. The whole table runs with CI_FULL=1.
"""

import contextlib
import itertools
import pathlib
import re
import threading
import time

import pytest

import mk
from mk import NS, child, ns
from support.chat import changes
from support.flood_site import MEMORY, SHORTAGES, LockedTable, Reader, Site, happens, in_background
from support.flood_ways import NO_ROW, WAYS
from support.mam import MAM, Result

pytestmark = pytest.mark.simulated(only=True)

SOURCES = pathlib.Path(mk.server.ROOT)
PATIENCE, RECOVERY = 5, 120
# How many messages are offered at most, and their size. A way may allow less.
FLOODS = {"small": (1500, 20), "large": (400, 60000), "group": (3, 20000)}
CELLS = ["%s:%s:%s" % cell for cell in itertools.product(WAYS, SHORTAGES, FLOODS)
         if cell[2] != "group" or WAYS[cell[0]].reaches_group]
SHARES = 61


class QuietUsers:
    def __init__(self, site, domain, has_events):
        self.site, self.has_events, self.sent = site, has_events, []
        ann, self.bob, self.returning = (site.account(n, site.home, domain) for n in ("ann", "bob", "cleo"))
        self.ann, self.stanzas = site.log_in(site.home, ann, "tcp+sm"), 0
        self.reader = Reader().start(site.log_in(site.home, self.bob).available())
        self.heard = Reader(keeps_all=True).start(self.ann)
        self.refused = self.heard.errors

    def hears(self, is_wanted):
        return happens(lambda: any(map(is_wanted, self.heard.elements)), PATIENCE)

    def chat(self):
        label, began = "quiet%d" % len(self.sent), time.monotonic()

        def in_time(condition):
            return happens(condition, began + PATIENCE - time.monotonic())

        self.sent.append(self.ann.message(self.bob.jid, label, id_=label))
        self.stanzas += 1
        self.ann.request()
        ack = self.hears(lambda el: ns(el) == NS.SM and int(el.get("h", 0)) >= self.stanzas)
        answers = {"acknowledgement": ack, "delivery": in_time(lambda: self.reader.got[label])}
        return answers | ({"event": in_time(lambda: label in self.site.told)} if self.has_events else {})

    def history(self):
        self.stanzas += 1
        id_ = "history%d" % self.stanzas
        self.ann.send("<iq type='set' id='%s'><query xmlns='%s' queryid='%s'/></iq>" % (id_, MAM, id_))
        if not self.hears(lambda el: el.get("id") == id_):
            return False
        results = [Result(el) for el in self.heard.elements if child(el, "result", MAM) is not None]
        return ([r.body for r in results if r.queryid == id_] ==
                [label for label in self.sent if label not in self.refused])

    def login(self):
        is_done = threading.Event()

        def log_in():
            refusals = AssertionError, OSError, mk.AuthFailed, mk.client.StreamClosed
            with contextlib.suppress(*refusals), mk.Client(self.site.home, self.returning) as c:
                c.login().roster()
                is_done.set()
                c.close()

        in_background(log_in)
        return is_done.wait(PATIENCE)

    def answers(self):
        """The names of what has worked. The history comes last, since it may hold up the account."""
        first = self.chat()
        time.sleep(1)
        login, second = self.login(), self.chat()
        worked = {what: first[what] and second[what] for what in first} | {"login": login}
        return {what for what, has in (worked | {"history": self.history()}).items() if has}


class Flood:
    """Offers messages as fast as they are taken, until the count is reached or `is_over` is set."""

    def __init__(self, sender, count, size):
        self.sender, self.padding = sender, "x" * size
        self.batch = sender.batch if size < 1000 else 1
        self.numbers, self.left = itertools.count(), iter(range(0, count, self.batch))
        self.is_over, self.threads, self.failures = False, [], []

    def offer(self, count, padding):
        labels = ["flood%d" % next(self.numbers) for _ in range(count)]
        self.sender.offer({label: label + " " + padding for label in labels})
        return labels

    def run(self, work):
        def guarded():
            try:
                work()
            except Exception as e:
                self.failures.append(e)
        self.threads.append(in_background(guarded))

    def start(self):
        def pour():
            while not self.is_over and next(self.left, None) is not None:
                self.offer(self.batch, self.padding)
        for _ in range(self.sender.connections):
            self.run(pour)

    def has_ended(self):
        return happens(lambda: not any(thread.is_alive() for thread in self.threads), RECOVERY)

    def send_one(self):
        """Returns its label once the way in has accepted a short message, or None."""
        accepted, deadline = [], time.monotonic() + RECOVERY

        def repeat():
            while not accepted and time.monotonic() < deadline:
                accepted.extend(label for label in self.offer(1, "short") if label in self.sender.accepted)
        self.run(repeat)
        return accepted[0] if self.has_ended() and accepted else None


def play(way, shortage, amount, *settings):
    """The faults of a cell: for each rule that is broken, what was seen."""
    def prepare(site, server):
        way.prepare(site, server)
        shortage.prepare(site, server)

    with contextlib.ExitStack() as stack:
        site = Site(stack, way.layout, *settings, prepare=prepare)
        quiet = QuietUsers(site, site.home.other if way.is_for_all else site.home.domain, shortage.has_events)
        sender = way.make(site)
        got, errors = site.reader.got, sender.reader.errors
        sender.aim(amount is FLOODS["group"])
        site.reader.start(site.client)
        count, size = amount
        flood = Flood(sender, min(count, way.most), min(size, way.largest))
        first = flood.send_one()
        assert happens(lambda: got[first], RECOVERY), (flood.failures, sender.bad_refusals, errors)
        site.until_written()
        everything = quiet.answers()
        assert everything >= {"acknowledgement", "delivery", "history", "login"}

        with shortage.lasting(site):
            alone = quiet.answers()
        site.until_written()
        with shortage.lasting(site):
            flood.start()
            time.sleep(2)
            site.measure_heap()
            beside = quiet.answers()
            site.measure_heap()
            flood.is_over = True

        # A MUC room keeps nothing for one occupant. While he does not read, the other one stands in.
        is_excused = shortage is SHORTAGES["unread"] and "@conference." in sender.to

        def unanswered():
            return sender.accepted - {*got, *(sender.reader.got if is_excused else ())} - errors

        has_ended = flood.has_ended()
        # These are dropped while their recipient's queue is full, so he first reads what waits there.
        while (way.is_headline or is_excused) and happens(lambda before=got.total(): got.total() > before, 1):
            pass
        last = has_ended and flood.send_one()
        if last:
            sender.finish()
        happens(lambda: got[last] and (way.is_headline or not unanswered()), RECOVERY)
        site.until_written()
        afterwards = quiet.answers()
        site.measure_heap()
        lost = set() if way.is_headline else unanswered()
        lost |= set(quiet.sent) - set(quiet.reader.got) - quiet.refused
        repeated = [label for label, times in (got + quiet.reader.got).items() if times > 1]
        ends = [r.end for r in (sender.reader, site.reader, quiet.reader, quiet.heard) if r.end]
        ends += flood.failures
        print("accepted %d, arrived %d, errors %d; heap %d MB; without the flood: %s" % (
            len(sender.accepted), len(got), len(errors), site.heap >> 20, " ".join(sorted(alone))), end="; ")
        faults = {
            "memory": ["heap"] * (site.heap > MEMORY),
            "ledger": ["%s is lost" % k for k in sorted(lost)] + ["%s came twice" % k for k in repeated],
            "refusal": sorted(sender.bad_refusals)[:3] + [repr(end) for end in ends],
            "quiet": sorted(alone - beside),
            "recovery": sorted(everything - afterwards) + ["sender"] * (not got[last]),
        }
        return {rule: seen for rule, seen in faults.items() if seen}


def check(cell):
    way, shortage, flood = cell.split(":")
    faults = play(WAYS[way], SHORTAGES[shortage], FLOODS[flood])
    print(faults or "ok")
    assert not faults


def share():
    """Neighbours differ in all three axes, because SHARES is a prime. A tarball has no .ci."""
    file = SOURCES / ".ci" / "share"
    return CELLS[(int(file.read_text()) if file.exists() else 0) % SHARES::SHARES]


@pytest.mark.parametrize("cell", share())
def test_a_share_of_the_table(cell):
    check(cell)


@pytest.mark.heavy
@pytest.mark.parametrize("cell", [
    pytest.param(c, marks=pytest.mark.simulated(only=True, part=c.partition(":")[0])) for c in CELLS])
def test_stress_the_whole_table(cell):
    check(cell)


# ---- the table is complete ----------------------------------------------------------------------


def test_each_way_in_has_a_row(make_server):
    """Commands with a text, mutations and REST paths that send, and plugins that open streams, take a POST or
    send in a user's name."""
    commands = make_server(changes()).command("commands")["rows"]
    found = {c["name"] for c in commands if {"text", "body", "stanza"} & {a["name"] for a in c["args"]}}
    graphql = SOURCES / "plugins" / "graphql"
    for role in "admin", "user":
        schema = (graphql / "schema" / (role + ".graphql")).read_text()
        categories = {type_: field for field, type_ in re.findall(r"^\t(\w+): (\w+Mutation)\b", schema, re.M)}
        for type_, fields in re.findall(r"^type (\w+Mutation)\b(.*?)^}", schema, re.M | re.S):
            found |= {"%s %s.%s" % (role, categories[type_], field)
                      for field in re.findall(r"^\t(send\w*)", fields, re.M)}
    found |= {"rest " + path for path in re.findall(r'{ POST, "([^"]+)", "\w+", "send',
                                                    (graphql / "admin-rest.c").read_text())}
    takes_input = re.compile(r"MK_HTTP_POST|\bmk_(xmlstream_open|stream_new|admit_\w+|send_(as_\w+|for|"
                             r"checked|and_wait|incoming))\(")
    files = [f for top in ("plugins", "auth") for f in (SOURCES / top).glob("*/*.c")]
    found |= {f.parent.name for f in files if "_test" not in f.name and takes_input.search(f.read_text())}
    rows = {name for way in WAYS.values() for name in way.sends} | {way.plugin for way in WAYS.values()}
    assert found - rows == {name for names in NO_ROW.values() for name in names}
    assert {name for way in WAYS.values() for name in way.sends} <= found


# ---- the oracle can fail ------------------------------------------------------------------------


@pytest.mark.heavy
def test_a_queue_without_a_limit_breaks_the_rule_of_memory():
    unlimited = {"limits": {"memory": "4GB"}, "storage": {"append_queue": 200000}}
    assert "memory" in play(WAYS["tcp"], SHORTAGES["locked-table"], (150, 60000), unlimited)


@pytest.mark.heavy
def test_a_message_that_is_dropped_breaks_the_ledger():
    firewall = {"rules": {"one": {"text": ["flood7 "], "action": "drop"}}}
    faults = play(WAYS["tcp"], SHORTAGES["unread"], (50, 20), changes(firewall=firewall))
    assert faults == {"ledger": ["flood7 is lost"]}


@pytest.mark.heavy
def test_a_lock_that_comes_with_the_flood_breaks_the_rule_of_the_quiet_users():
    class LockedTheSecondTime(LockedTable):
        turns = itertools.count()

        def lasting(self, site):
            return super().lasting(site) if next(self.turns) else contextlib.nullcontext()

    assert play(WAYS["tcp"], LockedTheSecondTime(), (50, 20)) == {"quiet": ["history"]}
