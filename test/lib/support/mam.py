"""Fills and queries message archives (XEP-0313)."""

import time

import pytest

import mk
from mk import NS, child, children, name, text, to_str

MAM = "urn:xmpp:mam:2"
RSM = "http://jabber.org/protocol/rsm"
DATA = "jabber:x:data"
FORWARD = "urn:xmpp:forward:0"
DELAY = "urn:xmpp:delay"
SID = "urn:xmpp:sid:0"
RETRACT = "urn:xmpp:message-retract:1"
FULLTEXT = "urn:xmpp:fulltext:0"


@pytest.fixture(scope="module")
def _mam():
    s = mk.Server({"host_types": {"people": {"plugins": {"mam": {"search": True}}}}}).start()
    yield s
    s.close()


@pytest.fixture
def mam(_mam):
    _mam.accounts.clear()
    yield _mam
    assert _mam.alive(), _mam.log()[-4000:]


@pytest.fixture
def new(mam, connect):
    """A client of a new account, online."""
    def make(domain=None, **kw):
        kw.setdefault("presence", "")
        return connect(mam.account(domain=domain), server=mam, **kw)
    return make


def form(**fields):
    """The names are Python's: with_, before_id; a list makes several values."""
    def field(var, value):
        values = value if isinstance(value, (list, tuple)) else [value]
        return "<field var='%s'>%s</field>" % (
            var, "".join("<value>%s</value>" % v for v in values))
    names = {"with_": "with", "before_id": "before-id", "after_id": "after-id",
             "groupchat": "include-groupchat", "words": "{%s}fulltext" % FULLTEXT}
    return ("<x xmlns='%s' type='submit'><field var='FORM_TYPE' type='hidden'>"
            "<value>%s</value></field>%s</x>" % (
                DATA, MAM, "".join(field(names.get(k, k), v) for k, v in fields.items())))


def rsm(max_=None, after=None, before=None, index=None):
    return "<set xmlns='%s'>%s%s%s%s</set>" % (
        RSM, "" if max_ is None else "<max>%d</max>" % max_,
        "" if index is None else "<index>%s</index>" % index,
        "" if after is None else "<after>%s</after>" % after,
        "" if before is None else "<before>%s</before>" % before)


class Result:
    def __init__(self, el):
        self.el = el
        self.result = child(el, "result", MAM)
        self.id, self.queryid = self.result.get("id"), self.result.get("queryid")
        forwarded = child(self.result, "forwarded", FORWARD)
        self.stamp = child(forwarded, "delay", DELAY).get("stamp")
        self.message = child(forwarded, "message", NS.CLIENT)
        body = None if self.message is None else child(self.message, "body", NS.CLIENT)
        self.body = None if body is None else text(body)


class Page:
    def __init__(self, results, fin):
        self.results, self.fin = results, fin
        self.bodies = [r.body for r in results]
        self.ids = [r.id for r in results]
        set_ = child(fin, "set", RSM)
        first, last, count = (child(set_, n, RSM) for n in ("first", "last", "count"))
        self.first = None if first is None else text(first)
        self.index = None if first is None else first.get("index")
        self.last = None if last is None else text(last)
        self.count = None if count is None else int(text(count))
        self.complete = fin.get("complete") == "true"


_n = iter(range(1, 10 ** 9))


def ask(c, payload="", queryid=None, to=None, type_="set", tag="query"):
    """The results that came, and the IQ; what else came before is lost."""
    id_ = "mam%d" % next(_n)
    c.send("<iq type='%s' id='%s'%s><%s xmlns='%s'%s>%s</%s></iq>" % (
        type_, id_, " to='%s'" % to if to else "", tag, MAM,
        " queryid='%s'" % queryid if queryid else "", payload, tag))
    results = []
    while True:
        el = c.recv()
        if name(el) == "iq" and el.get("id") == id_ and el.get("type") in ("result", "error"):
            return results, el
        if name(el) == "message" and child(el, "result", MAM) is not None:
            results.append(Result(el))


def query(c, payload="", queryid=None, to=None):
    results, iq = ask(c, payload, queryid, to)
    assert iq.get("type") == "result", to_str(iq)
    fin = child(iq, "fin", MAM)
    assert fin is not None and len(iq) == 1, to_str(iq)
    return Page(results, fin)


def refused(c, payload, condition, to=None, type_="set", tag="query"):
    results, iq = ask(c, payload, to=to, type_=type_, tag=tag)
    assert not results and iq.get("type") == "error", to_str(iq)
    error = child(iq, "error")
    assert child(error, condition, NS.STANZAS) is not None, to_str(iq)
    return error


def all_bodies(c, payload="", size=250):
    """Of a query, page by page."""
    bodies, after = [], None
    while True:
        page = query(c, payload + rsm(size, after=after))
        bodies += page.bodies
        if page.complete:
            return bodies
        after = page.last


def talk(a, b, n, prefix="n"):
    """a writes to b n times; the ids that b saw."""
    for k in range(n):
        a.message(b.jid, "%s%d" % (prefix, k))
    ids = []
    while len(ids) < n:
        m = b.until(lambda e: name(e) == "message")
        ids.append(child(m, "stanza-id", SID).get("id"))
    return ids


def place(p):
    """Where a page says that it stands."""
    return None if p.index is None else int(p.index), p.count


def old_messages(execute, a, n, days):
    """Copies of a's newest sent message, as if they had been there for so long."""
    columns = 'domain, "user", peer, flags, size, stanza, _version'
    for k in range(n):
        execute("INSERT INTO archive_box (%s, id) SELECT %s, id - %d FROM archive_box WHERE "
                "\"user\" = '%s' AND stanza IS NOT NULL ORDER BY id DESC LIMIT 1" % (
                    columns, columns, (days * 86400000 << 22) - k, a.user))


def make_old(a, b, execute):
    """An archive with 3 new and 600 old messages."""
    talk(a, b, 3)
    assert len(query(a).results) == 3
    execute("BEGIN IMMEDIATE")
    old_messages(execute, a.account, 301, 17)
    old_messages(execute, a.account, 299, 10)
    execute("COMMIT")


def check_counts(s, a, b, execute):
    """Of what make_old() made."""
    def runs():
        return execute("SELECT count(*) FROM archive_runs WHERE n = 128")

    def counted():
        talk(a, b, 1)                  # what was counted for the last page is no longer true
        p = query(a, rsm(2, before=""))
        index, count = place(p)
        assert index == count - 2 and len(p.results) == 2
        assert place(query(a, rsm(2, after=p.first))) == (count - 1, count)
        return count

    assert counted() == 604 and runs() == 4
    assert counted() == 605 and runs() == 4
    middle = query(a, rsm(1, index=300))
    assert place(query(a, rsm(2, before=middle.last))) == (298, 605)
    # A crash kept two from the archive until now: the server marks them.
    old_messages(execute, a.account, 2, 17)
    execute("INSERT INTO archive_runs (domain, \"user\", id, last, n, _version) SELECT domain, "
            "\"user\", id, id, 0, 1 FROM archive_box WHERE \"user\" = '%s' ORDER BY id LIMIT 2 "
            "OFFSET 301" % a.account.user)
    assert counted() == 608 and runs() == 4
    assert counted() == 609 and runs() == 4
    # The oldest go, in the middle of a run.
    s.ctl("mam", "purge", a.bare, "15")
    assert counted() == 307


def retract(a, b, what, id_):
    a.send("<message type='chat' to='%s' id='%s'><retract id='%s' xmlns='%s'/>"
           "<fallback xmlns='urn:xmpp:fallback:0' for='%s'/>"
           "<body>/me retracted a previous message</body><store xmlns='urn:xmpp:hints'/>"
           "</message>" % (b.jid, id_, what, RETRACT, RETRACT))
    b.until(lambda e: name(e) == "message" and e.get("id") == id_)


def prefs(c, default=None, always=(), never=()):
    """Asks, or sets; (default, always, never)."""
    if default is None:
        _, iq = ask(c, type_="get", tag="prefs")
    else:
        iq = c.iq("set", "<prefs xmlns='%s' default='%s'><always>%s</always><never>%s</never>"
                  "</prefs>" % (MAM, default, "".join("<jid>%s</jid>" % j for j in always),
                                "".join("<jid>%s</jid>" % j for j in never)))
    assert iq.get("type") == "result", to_str(iq)
    p = child(iq, "prefs", MAM)

    def jids(tag):
        return [text(j) for j in children(child(p, tag, MAM), "jid", MAM)]
    return p.get("default"), jids("always"), jids("never")


def bodies_of(server, word):
    import sqlite3
    if server.backend_of("archive") != "sqlite":
        pytest.skip("looks into the SQLite file")
    db = sqlite3.connect(server.path("data", "meerkat.db"))
    try:
        return sum(db.execute("SELECT COUNT(*) FROM %s WHERE stanza LIKE ?" % t,
                              ("%%%s%%" % word,)).fetchone()[0]
                   for t in ("archive_box",))
    finally:
        db.close()


def until(what, seconds=60):
    deadline = time.monotonic() + seconds
    while not what():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def set_quota(server, messages):
    """Quotas are applied soon after a change, and then hourly. So the messages come first."""
    server.config["host_types"]["people"]["plugins"]["mam"]["quota_messages"] = messages
    server.write_config()
    server.ctl("reload")
    server.ctl("retention", "apply")
