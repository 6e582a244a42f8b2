"""`storage export`, the answer to a request under the GDPR (docs/security/personal-data.md)."""

import json
import os
import re
import subprocess

from mk.api import Api, basic
from mk.muc import Room

# These name an account, but are no part of its data.
NOT_HERS = {
    "sm_spool": "copies of stanzas, while a session is interrupted",
    "webhook": "belongs to a room",
    "api_token_maker": "an index of other people's tokens",
    "admin_password_setter": "belongs to a domain",
    "muc_room": "belongs to a room",
    "login_ban": "a short ban of somebody who has tried the name",
    "quarantine": "messages that are still under way",
    "import_aside": "a former holder's data, for `aside export`",
    "import_aside_item": "the same",
    "account_removing": "the account is gone",
}
SECRET = re.compile(r"(^|_)(keys|seed|secret|sealed|hash|token)$")
PLUGINS = {"host_types": {"people": {"plugins": {
    "groups": {}, "mam": {}, "device-passwords": {}, "invite": {"accounts": True},
    "http-api": {"accounts": True}}}}}


def test_each_table_with_an_accounts_rows_is_exported_without_its_secrets(make_server):
    """`meerkatd --describe` loads all shipped plugins. See MK_TRAIT_EXPORTED in meerkat/export.h."""
    s = make_server(start=False)
    s.write_config()
    p = subprocess.run([os.path.join(s.build, "meerkatd"), "--describe", "-c", s.path("meerkat.yml")],
                       input='{"command": "storage addresses"}\n', capture_output=True, text=True, timeout=60)
    columns = json.loads(p.stdout)["rows"]
    left_out = {c["table"] for c in columns if c["removal"] == "erased" and c["export"] == "no"}
    assert left_out <= set(NOT_HERS), left_out
    assert [c for c in columns if c["export"] == "yes" and SECRET.search(c["column"])] == []
    assert {("push_device", "enable"), ("http_session", "id"), ("http_session_limited", "id")} <= {
        (c["table"], c["column"]) for c in columns if c["export"] == "secret"}


def test_an_export_has_devices_rights_and_invitations(make_server):
    s = make_server(PLUGINS)
    anna = s.account()
    s.ctl("device-password", "create", anna.jid, "her-laptop")
    s.ctl("admin", "grant", anna.jid)
    invitation = str(s.ctl_json("invite", "own-create", anna.jid))
    rows = {row["table"]: row for row in s.ctl_json("storage", "export", anna.jid)}
    assert rows["device_password"]["name"] == "her-laptop" and "keys" not in rows["device_password"]
    assert rows["account"]["created"] > 0 and "keys" not in rows["account"]
    assert rows["admin_grant"]["account"] == rows["invite"]["inviter"] == anna.jid
    assert re.search(r"preauth=([\w-]+)", invitation)[1] not in str(rows)
    assert {row["table"] for row in s.ctl_json("storage", "export", s.account().jid)}.isdisjoint(
        {"device_password", "admin_grant", "invite"})


def test_her_own_download_has_contacts_from_groups_and_what_she_wrote_in_rooms(make_server, connect):
    s = make_server(PLUGINS, start=False)
    port = s.add_http()
    s.start()
    anna, bert, colleague = connect(s.account(), server=s), connect(s.account(), server=s), s.account()
    s.ctl("group", "create", s.domain, "staff")
    for jid in anna.bare, colleague.jid:
        s.ctl("group", "add", s.domain, "staff", jid)
    room = Room("talk@conference." + s.domain)
    room.create(anna, "anna", persistentroom=1)
    room.join(bert, "bert")
    room.said(anna, "her words")
    room.said(bert, "his words")
    room.settled(anna, bert)
    with Api(port, basic(anna.bare, anna.account.password)) as api:
        rows = api("GET", "/api/v1/accounts/%s/data" % anna.bare)[1]["items"]
    assert [row["contact"] for row in rows if row["table"] == "group_contact"] == [colleague.jid]
    archived = str([row for row in rows if row["table"] == "archive_box"])
    assert "her words" in archived and "his words" not in archived
