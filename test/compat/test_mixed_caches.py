"""Nodes of this version and of the last release keep each other's copies in memory current."""

import contextlib

import pytest

from mk.nodes import Nodes
from mk.server import DOMAIN
from support import caches
from support.releases import LAST_BUILD, RELEASES, install

pytestmark = [pytest.mark.heavy, pytest.mark.simulated(only=True),
              pytest.mark.skipif(not RELEASES, reason="no build of an older release")]


@pytest.fixture(scope="module")
def nodes():
    with contextlib.closing(Nodes(2, caches.SETTINGS)) as n:
        install(n[0], LAST_BUILD)
        for s in n:
            caches.prepare(s)
        n.start().agree()
        yield n


@pytest.fixture(params=[0, 1], ids=["old-writes", "new-writes"])
def w(request, nodes, connect):
    world = caches.World(nodes[request.param], nodes[1 - request.param], connect)
    yield world
    for c in world.components:
        c.close()


def last_jid(w):
    return w.writer.accounts[-1].jid


UNDO = {
    caches.suspension: lambda w: ("account", "resume", last_jid(w)),
    caches.domain: lambda w: ("domain", "remove", w.word + ".test"),
    caches.administrator: lambda w: ("admin", "revoke", last_jid(w)),
    caches.group_member: lambda w: ("group", "remove", DOMAIN, w.word, last_jid(w)),
    caches.group_room: lambda w: ("group", "delete", DOMAIN, w.word),
    caches.ban: lambda w: ("login-bans", "lift", "192.0.2.0/24"),
    caches.nick: lambda w: ("account", "unregister", last_jid(w)),
    caches.motd: lambda w: ("announce", "motd-remove", DOMAIN),
    caches.token: lambda w: ("api-token", "revoke", w.writer.ctl_json("api-token", "list")[0]["id"]),
}


@pytest.mark.parametrize("case", UNDO, ids=lambda case: case.__name__)
def test_a_command_reaches_the_other_version(w, case):
    question = case(w)
    caches.until(question, True, "done")
    w.writer.ctl(*UNDO[case](w))
    caches.until(question, False, "undone")


def import_for(w, account, xml):
    with open(w.writer.path("in.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='%s'>%s</user></host>"
                "</server-data>" % (DOMAIN, account.user, xml))
    w.writer.ctl("account", "import", f.name, "--update")


def test_an_imported_block_list_reaches_the_other_version(w):
    c, other = w.user(), w.user()
    assert caches.received(other, c) is not None
    import_for(w, c.account, "<query xmlns='jabber:iq:privacy'><default name='l'/><list name='l'>"
               "<item type='jid' value='%s' action='deny' order='1'/></list></query>" % other.bare)
    caches.until(lambda: caches.received(other, c) is None, True, "blocked")


def test_an_imported_device_reaches_the_other_version(w):
    is_notified = caches.device(w)
    account = w.writer.accounts[-2]
    w.writer.command("push remove", user=account.jid, service=caches.SERVICE, node="n")
    caches.until(is_notified, False, "removed")
    import_for(w, account, "<enable xmlns='urn:xmpp:push:0' jid='%s' node='n'/>" % caches.SERVICE)
    caches.until(is_notified, True, "imported")
