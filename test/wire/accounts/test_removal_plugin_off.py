"""Accounts and rooms that are removed while a plugin is off leave nothing to the name's next owner."""

import contextlib

import pytest

import mk
from mk.api import Api, basic
from mk.server import DOMAIN

OFF = "groups", "admin", "invite", "webhook", "api-token"
NAMES = "kept", "gone"


def user(name):
    return "%s@%s" % (name, DOMAIN)


def room(name):
    return "%s@conference.%s" % (name, DOMAIN)


def group(s, verb, **args):
    return s.command("group " + verb, domain=DOMAIN, group="staff", **args).get("rows")


def webhook(s, name):
    return s.ctl_json("webhook", "create", room(name), "CI")[0]["url"].removeprefix("https://" + DOMAIN)


def post(s, path):
    with Api(s.http) as api:
        return api("POST", path, b"hello", Content_Type="text/plain")[0]


def get(s, path, token=None):
    with Api(s.http, token and "Bearer " + token) as api:
        return api("GET", path)[0]


def create(s, name):
    s.command("muc create", room=room(name), owner=user("owner"), fields="membersonly=1", force=True)
    return s.account(name)


def grant_everything(s, name):
    account = create(s, name)
    group(s, "add", jid=user(name))
    group(s, "add", jid=room(name))
    s.command("admin grant", jid=user(name))
    with Api(s.http, basic(account.jid, account.password)) as api:
        made = api("POST", "/api/v1/tokens", {"name": "made"})[1]["token"]
    return {"made": made, "own": s.request("api-token create", name="t", user=user(name))["rows"][0]["token"],
            "link": s.command("invite reset", jid=user(name))["rows"][0]["token"], "hook": webhook(s, name)}


@pytest.fixture(scope="module")
def s():
    """The account and the room "gone" have been replaced, and "kept" are the originals."""
    with contextlib.closing(mk.Server({"host_types": {"people": {"plugins": {
            "http-api": {"accounts": True}}}}})) as s:
        s.http = s.add_http()
        group(s.start(), "create")
        s.secrets = {name: grant_everything(s, name) for name in NAMES}
        types = s.config["host_types"]
        s.config["host_types"] = {
            name: dict(t, plugins={k: v for k, v in t["plugins"].items() if k not in OFF})
            for name, t in types.items()}
        s.restart()
        s.command("account unregister", jid=user("gone"))
        s.command("muc destroy", room=room("gone"))
        create(s, "gone")
        s.config["host_types"] = types
        yield s.restart()


def test_groups(s):
    assert [row["jid"] for row in group(s, "show")] == [room("kept"), user("kept")]
    group(s, "add", jid=user("gone"))
    group(s, "add", jid=room("gone"))
    for name in NAMES:
        assert {row["jid"] for row in s.command("muc affiliation", room=room(name))["rows"]} == {
            user("owner"), user("kept"), user("gone")}
    assert len(group(s.restart(), "show")) == 4


def test_administrators_and_api_tokens(s):
    assert [row["jid"] for row in s.command("admin grants")["rows"]] == [user("kept")]
    s.command("admin grant", jid=user("gone"))
    for kind in "own", "made":
        assert [get(s, "/api/v1/accounts/%s/contacts" % user(name), s.secrets[name][kind])
                for name in NAMES] == [200, 401]


def test_reset_links(s):
    assert [get(s, "/invite/" + s.secrets[name]["link"]) for name in NAMES] == [200, 404]


def test_webhooks(s):
    assert [post(s, s.secrets[name]["hook"]) for name in NAMES] == [200, 404]
    assert [row["room"] for row in s.ctl_json("webhook", "list", DOMAIN)] == [room("kept")]
    assert post(s, webhook(s, "gone")) == 200
