"""A request takes a few storage calls, and not one for each day or contact."""

import time

import pytest

import mk
from mk.backends import metric
from mk.server import DOMAIN
from support.mam import query

DAY = 86400
PASSWORD = "geheim12"
MOTHER = "mother@" + DOMAIN
LAST_PAGE = ("<x xmlns='jabber:x:data' type='submit'><field var='with'><value>%s</value></field></x>"
             "<set xmlns='http://jabber.org/protocol/rsm'><max>30</max><before/></set>" % MOTHER)


@pytest.fixture
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"groups": {}}}}}).start()
    yield server
    server.close()


def load(s, users):
    with open(s.path("in.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>%s</host></server-data>"
                % (DOMAIN, users))
    s.ctl("account", "import", s.path("in.xml"))


def anna_with(s, messages):
    """messages: seconds ago, and the sender. The text of each is its age."""
    rows = "".join(
        "<result xmlns='urn:xmpp:mam:2' id='h%d'><forwarded xmlns='urn:xmpp:forward:0'>"
        "<delay xmlns='urn:xmpp:delay' stamp='%s'/><message xmlns='jabber:client' type='chat' from='%s/r' "
        "to='anna@%s'><body>%d</body></message></forwarded></result>"
        % (ago, time.strftime("%FT%TZ", time.gmtime(time.time() - ago)), sender, DOMAIN, ago)
        for ago, sender in sorted(messages, reverse=True))
    load(s, "<user name='anna' password='%s'><archive xmlns='urn:xmpp:pie:0#mam'>%s</archive></user>"
         % (PASSWORD, rows))
    return s.client(mk.Account("anna", DOMAIN, PASSWORD)).login()


def calls(s, step):
    before = metric(s, "storage_operations_total")
    step()
    return metric(s, "storage_operations_total") - before


def ages(page):
    return [int(body) for body in page.bodies]


@pytest.mark.parametrize("every", [1, 2])
def test_a_page_of_a_quiet_conversation(s, every):
    hers = [day * DAY for day in range(80, 0, -every)]
    others = [(day * DAY - 60 * k, "friend@" + DOMAIN) for day in range(1, 81) for k in range(1, 6)]
    c = anna_with(s, [(ago, MOTHER) for ago in hers] + others)
    assert ages(query(c, LAST_PAGE)) == hers[-30:]
    assert calls(s, lambda: query(c, LAST_PAGE)) <= 12


def test_a_quiet_conversation_in_a_busy_archive(s):
    hers = [day * DAY for day in (2, 3, 4, 20, 40, 41, 70)]
    others = [(30 * DAY - k, "bot@" + DOMAIN) for k in range(1000)]
    page = query(anna_with(s, [(ago, MOTHER) for ago in hers] + others), LAST_PAGE)
    assert ages(page) == hers[::-1]


@pytest.mark.simulated(only=True)
def test_coming_online_with_contacts_from_a_group(s):
    load(s, "".join("<user name='u%d' password='%s'/>" % (k, PASSWORD) for k in range(61)))
    s.command("group create", domain=DOMAIN, group="all", everybody=True)
    time.sleep(5)
    c = s.client(mk.Account("u0", DOMAIN, PASSWORD)).login()

    def come_online():
        c.send("<presence/>")
        time.sleep(1)

    assert calls(s, come_online) <= 30
