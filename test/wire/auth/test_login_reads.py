"""The reads from storage that a login and a resumption do without."""

from collections.abc import Callable, Sequence
from typing import Any

from mk import Server, name, text
from mk.contacts import befriend
from mk.backends import metric
from mk.sm import SmClient

MakeServer = Callable[..., Server]


def reads(server: Server, ops: Sequence[str] = ("get", "query", "count")) -> int:
    return sum(int(line.split()[-1]) for line in server.ctl("metrics").stdout.splitlines()
               if line.startswith("meerkat_storage_operations_total") and
               any('op="%s"' % op in line for op in ops))


def settle(client: SmClient) -> None:
    """The second request waits for a delivery of stored messages that began during the first."""
    for _ in range(2):
        client.settle(client.bare)


def log_in(server: Server, sm: Any) -> Any:
    phone = sm(server.account(), server).login()
    phone.enable()
    phone.send("<presence/>")
    settle(phone)
    return phone


def resume(old: SmClient, sm: Any) -> Any:
    old.kill()
    phone = sm(old.account, old.server)
    phone.authenticate()
    assert name(phone.resume_of(old)) == "resumed"
    return phone


def test_a_resumption_reads_nothing(make_server: MakeServer, sm: Any) -> None:
    server = make_server()
    phone = log_in(server, sm)
    before = reads(server)
    settle(resume(phone, sm))
    assert reads(server) == before


def test_a_resumption_brings_what_was_imported_meanwhile(make_server: MakeServer, sm: Any) -> None:
    server = make_server()
    phone = log_in(server, sm)
    user, domain = phone.bare.split("@")
    with open(server.path("import.xml"), "w") as file:
        file.write(f"<server-data xmlns='urn:xmpp:pie:0'><host jid='{domain}'><user name='{user}'>"
                   f"<offline-messages><message xmlns='jabber:client' type='chat' from='romeo@{domain}/a' "
                   f"to='{phone.bare}'><body>late</body></message></offline-messages>"
                   "</user></host></server-data>")
    server.ctl("import", server.path("import.xml"), "--update")
    assert text(resume(phone, sm).until(lambda e: name(e) == "message"), "body") == "late"


def test_a_login_does_not_look_for_lists_that_are_known_to_be_absent(make_server: MakeServer,
                                                                     connect: Any) -> None:
    """Those of the user, who has asked for her block list, and those of her offline contact."""
    server = make_server({"log": {"level": "debug"}})
    juliet, romeo = (connect(server.account(), server=server) for _ in range(2))
    befriend(juliet, romeo)
    juliet.close()
    romeo.close()
    server.restart()
    server.wait_log("accounts with lists are known")
    juliet = connect(juliet.account, server=server)
    juliet.send("<iq type='get' id='b'><blocklist xmlns='urn:xmpp:blocking'/></iq>")
    juliet.until(lambda e: e.get("id") == "b")
    juliet.send("<presence/>")
    juliet.until(lambda e: e.get("from") == romeo.bare and e.get("type") == "unavailable")
    assert metric(server, "blocking_loads_total") == 0


def test_the_probes_of_a_login_share_a_read(make_server: MakeServer, connect: Any) -> None:
    server = make_server({"server": {"workers": 1}})
    juliet, *contacts = (connect(server.account(), server=server) for _ in range(9))
    for contact in contacts:
        befriend(juliet, contact)
        contact.close()
    juliet.send("<presence type='unavailable'/>")
    settle(juliet)
    before = reads(server, ["get"])
    juliet.send("<presence/>")
    answers = [juliet.until(lambda e: e.get("type") == "unavailable") for _ in contacts]
    assert {e.get("from") for e in answers} == {contact.bare for contact in contacts}
    assert reads(server, ["get"]) - before < len(contacts) / 2
