"""An export reads tables in pages, and writes for each account what it writes for that account alone."""

import re
import time

import pytest

from mk import database
from mk.backends import metric
from mk.server import DOMAIN
from support.upload import upload

# Their order differs from that of their addresses, and some end in the lowest byte that UTF-8 has there.
ODD = ["u1", "u1!", "u1.a", "u10", "u100", "u1a", "u1\u00e0", "u1\u00e1", "\u0440", "\u043f\u0440", "!", "zz"]
CROWD = ["u%d" % k for k in range(101, 400)]
SERVERS = [pytest.param(kind, marks=pytest.mark.real_time("uses a database")) for kind in ("pgsql", "mysql")]


def node(k):
    return "urn:example:%02d" % k + "x" * 10 * k


def user(name, contacts):
    items = "".join("<item jid='c%d@example.org' name='of %s' subscription='both'/>" % (k, name)
                    for k in range(contacts))
    archive = "".join(
        "<result xmlns='urn:xmpp:mam:2' id='h%d'><forwarded xmlns='urn:xmpp:forward:0'>"
        "<delay xmlns='urn:xmpp:delay' stamp='%s'/><message xmlns='jabber:client' type='chat' "
        "from='c@example.org/r' to='%s@%s'><body>%d for %s</body></message></forwarded></result>"
        % (k, time.strftime("%FT%TZ", time.gmtime(time.time() - 1000 + k)), name, DOMAIN, k, name)
        for k in range(contacts))
    nodes = "".join("<items node='%s'><item id='a'><x xmlns='urn:example'>item %d of %s</x></item></items>"
                    % (node(k), k, name) for k in range(min(contacts + 1, 30)))
    return ("<user name='%s'><query xmlns='jabber:iq:roster'>%s</query>"
            "<vCard xmlns='vcard-temp'><FN>card of %s</FN></vCard>"
            "<query xmlns='jabber:iq:private'><note xmlns='urn:example'>note of %s</note></query>"
            "<pubsub xmlns='http://jabber.org/protocol/pubsub'>%s</pubsub>"
            "<archive xmlns='urn:xmpp:pie:0#mam'>%s</archive></user>"
            % (name, items, name, name, nodes, archive))


def room(k):
    return ("<room xmlns='urn:meerkat:portable:room' jid='r%d@muclight.%s'>"
            "<query xmlns='urn:xmpp:muclight:0#create'><configuration><roomname>room %d</roomname>"
            "</configuration><occupants><user affiliation='owner'>%s@%s</user></occupants></query></room>"
            % (k, DOMAIN, k, CROWD[k], DOMAIN))


def users_of(export):
    export = re.sub(r" seconds='\d+'", "", export)
    return {m[1]: m[0] for m in re.finditer(r"<user name='([^']*)'.*?</user>\n", export, re.S)}


@pytest.mark.parametrize("kind", ["sqlite", *SERVERS])
def test_an_export_of_many_accounts_and_rooms(make_server, connect, kind):
    s = make_server(start=False)
    s.http = s.add_http()
    s.config["host_types"]["people"]["plugins"]["upload"] = {"url": "https://@HOST@:5281"}
    settings = {} if kind == "sqlite" else database.shared(kind).settings_for("export_%d" % time.time_ns())
    s.config["storage"] = {"default": kind, "backends": {kind: settings}}
    s.start()
    users = [user(n, 150 if n == "u10" else 2) for n in ODD] + [user(n, 1) for n in CROWD]
    for k in range(40):
        s.command("domain add", domain="d%d.test" % k, type="people")
    with open(s.path("in.xml"), "w", encoding="utf-8") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='d33.test'><user name='far'/>%s</host>"
                "<host jid='%s'>%s%s</host></server-data>"
                % (room(0).replace(DOMAIN, "d33.test").replace(CROWD[0], "far"), DOMAIN, "".join(users),
                   "".join(room(k) for k in range(100))))
    s.ctl("account", "import", s.path("in.xml"))
    c = connect(s.account("u2"), server=s)
    upload(s, c, b"a photo", filename="beach.png")

    before = metric(s, "storage_operations_total")
    export = s.ctl("account", "export", "-").stdout
    calls = metric(s, "storage_operations_total") - before
    print(calls, "calls")

    found = users_of(export)
    assert sorted(found) == sorted(ODD + CROWD + ["u2", "far"]) and "r0@muclight.d33.test" in export
    for name in ODD + CROWD:
        assert all(text % name in found[name]
                   for text in ("card of %s<", "note of %s<", ">0 for %s<", ">item 1 of %s<"))
    assert re.findall("<items node='(urn:example[^']*)'", found["u10"]) == [node(k) for k in range(30)]
    for name in ODD + ["u2", "u200", "u399"]:
        assert found[name] == users_of(s.ctl("account", "export", "-", name + "@" + DOMAIN).stdout)[name]
    assert "beach.png" in found["u2"]
    for k in range(100):
        assert re.search("jid='r%d@[^\n]*>room %d<[^\n]*>%s@" % (k, k, CROWD[k]), export)
    assert calls <= 1000
