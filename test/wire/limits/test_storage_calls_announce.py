"""The copies of an announcement share their storage calls, and each account still gets what it asked for."""

import pytest

from mk import Account
from mk.backends import metric, until
from mk.server import DOMAIN
from support.mam import query

PEOPLE = 400
PASSWORD = "geheim12"


@pytest.mark.simulated(only=True)
@pytest.mark.parametrize("command, more", [("all", []), ("broadcast", ["--name", "n", "--rate", 1000])])
def test_an_announcement_to_accounts_that_are_offline(make_server, command, more):
    s = make_server({"host_types": {"people": {"plugins": {"announce": {}}}}})
    own = {7: "<prefs xmlns='urn:xmpp:mam:2' default='never'/>"}
    users = "".join(
        "<user name='u%d'%s>%s</user>" % (k, " password='%s'" % PASSWORD * (k < 9), own.get(k, ""))
        for k in range(PEOPLE))
    with open(s.path("in.xml"), "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>%s</host></server-data>"
                % (DOMAIN, users))
    s.ctl("account", "import", s.path("in.xml"))

    before = metric(s, "storage_operations_total")
    s.ctl("announce", command, DOMAIN, "--text", "Hello", *more)
    until(lambda: metric(s, "offline_stored_total") >= PEOPLE)
    calls = metric(s, "storage_operations_total") - before

    waiting = [s.command("offline count", user="u%d@%s" % (k, DOMAIN))["rows"][0] for k in (6, 7)]
    assert [row["messages"] for row in waiting] == [1, 1]
    for k, archived in (6, ["Hello"]), (7, []):
        assert query(s.client(Account("u%d" % k, DOMAIN, PASSWORD)).login()).bodies == archived
    assert calls <= PEOPLE
