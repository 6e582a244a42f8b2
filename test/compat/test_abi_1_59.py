"""Plugins built with the headers of interface 1.59 load and do what they did. Their sources are in
abi/1.59/."""

import json
import os

import pytest

import mk
from mk import NS, child, children, name, text
from mk.api import Api, basic
from mk.http import Http
from mk.muc import fields
from support.releases import needs_old_plugins

pytestmark = needs_old_plugins

STAMPS = "urn:test:stamps"
WORDS = {"ship": {"label": "urgent"}, "rare": {"label": "limited", "per_day": 1}}


@pytest.fixture(scope="module")
def old():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "old-polls": {}, "old-stamps": {"words": WORDS}, "http-api": {}}}}})
    server.config["server"]["plugin_dirs"].append(os.path.join(mk.server.BUILD, "modules-test"))
    server.http = server.add_http(admin_user="root", admin_password="secret", unsafe_plain_without_tls=True)
    server.start().ctl("old-polls", "create", server.domain, "lunch", "Soup or salad?")
    yield server
    server.close()


@pytest.fixture
def person(old, connect):
    return lambda: connect(old.account(), server=old, presence="")


def next_message(client):
    return client.until(lambda e: name(e) == "message")


def vote(client, poll):
    client.message("%s@polls.%s" % (poll, client.domain), "yes")
    return next_message(client)


def votes(client, poll):
    return int(fields(child(vote(client, poll), "x"))["votes"][0])


def stamp(sender, recipient, word):
    sender.message(recipient.jid, word)
    return child(next_message(recipient), "stamp", STAMPS).attrib


def test_a_claim_has_a_name_and_loads_its_entities(old, person):
    a = person()
    items = child(a.iq("get", "<query xmlns='%s'/>" % NS.DISCO_ITEMS, to=old.domain), "query")
    assert "polls." + old.domain in [i.get("jid") for i in items]
    assert fields(child(vote(a, "lunch"), "x"))["question"] == ["Soup or salad?"]
    assert text(child(vote(a, "dinner"), "error"), "text", NS.STANZAS) == "There is no such poll."


def test_http_routes(old):
    with Http(old.http) as h:
        assert json.loads(h.get("/polls/show?name=lunch").body) == {"question": "Soup or salad?"}
        assert h.get("/polls/show?name=dinner").status == 404
        assert h.get("/polls/admin?name=lunch").status == 401


def test_a_command_has_its_rest_path(old):
    path = "/api/v1/domains/%s/old-polls/trip" % old.other
    with Api(old.http, basic("root", "secret")) as root:
        assert root("PUT", path, {"question": "Sea or hills?"})[0] in (200, 204)
        assert root("PUT", path, {"question": "Sea or hills?"})[0] == 409


def test_a_map_of_settings_a_rate_limit_and_steps(old, person):
    a, b = person(), person()
    assert stamp(a, b, "rare")["label"] == "limited"
    a.message(b.jid, "rare")
    assert child(child(next_message(a), "error"), "policy-violation", NS.STANZAS) is not None
    steps = [line for line in old.ctl("metrics").stdout.splitlines()
             if line.startswith("meerkat_old_stamps_steps_total")]
    assert int(steps[0].split()[-1]) >= 1


def test_a_request_to_all_nodes(old, person):
    answer = person().iq("get", "<echo xmlns='%s'>hello</echo>" % STAMPS, to=old.domain)
    assert [text(node) for node in children(child(answer, "echo"))] == ["hello"]


def test_a_message_in_a_users_name(old, person):
    a, b = person(), person()
    old.ctl("old-stamps", "remind", a.bare, b.jid)
    got = next_message(b)
    assert (got.get("from"), text(got, "body")) == (a.bare, "Please vote.")


def test_a_service_of_another_plugin_goes_into_the_export(old, tmp_path):
    old.ctl("account", "export", tmp_path / "one.xml", old.account().jid)
    assert "<polls xmlns='%s' count='1'/>" % STAMPS in (tmp_path / "one.xml").read_text()


def test_slots_across_an_upgrade(old, person):
    """Packed slots go on. A slot without pack starts again, and does not end its session."""
    a, b = person(), person()
    assert stamp(a, b, "ship") == {"label": "urgent", "packed": "1", "unpacked": "1"}
    before = votes(a, "lunch")
    old.ctl("upgrade")
    assert stamp(a, b, "ship") == {"label": "urgent", "packed": "2", "unpacked": "1"}
    assert votes(a, "lunch") == before + 1
