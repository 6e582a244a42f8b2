"""The data in releases/RELEASE/company.tar.xz: the tables that came with 0.2.0, mostly for outside logins and
for what users delete themselves."""

import contextlib
import time
from typing import Any

import mk
from mk import slapd, to_str
from mk.dqlite import eventually
from mk.server import ANON, DOMAIN
from support import device_passwords, oidc, upload, web_login
from support.bucket import Bucket

import faults
import story
from all_plugins import ROOM, chat, online, result
from newer_plugins import Notes, call, exported

TABLES = {"account_person", "anonymous_guest", "device_password", "former_member", "history_deletion",
          "history_retention", "http_session_limited", "ldap_profile", "oidc_person", "person_doubt",
          "s2s_blocked", "upload_deleted", "upload_owner", "upload_removal"}
ANNA, BERT, OLGA = (user + "@" + DOMAIN for user in ("anna", "bert", "olga"))
LEAVERS = ["leaver%d" % k for k in range(11)]          # too many for the server to believe


def configure(server: mk.Server, bucket: Bucket, ldap: Any = None, issuer: str = "") -> mk.Server:
    """Without `ldap` and `issuer`, the directory and the provider are at a port where nobody listens."""
    closed = "127.0.0.1:%d" % server.new_port()
    ldap = ldap or {"servers": ["ldap://" + closed], "base": "dc=test"}
    server.http = server.add_http()
    types = server.config["host_types"]
    for host_type in types.values():
        host_type["plugins"] = {p: {} for p in (
            "disco", "message", "offline", "ping", "presence", "roster", "sm", "stanza-id", "vcard")}
    types["strangers"]["auth"] = ["ldap"]
    types["strangers"]["plugins"].update({"ldap": ldap, "ldap-profiles": dict(ldap)})
    types["people"]["auth"] = ["oidc", "internal"]
    types["people"]["plugins"].update({
        "account-page": {}, "device-passwords": {}, "http-api": {"accounts": True}, "muc": {},
        "inbox": {"groupchat": ["muc"]}, "mam": {"user_deletion": True},
        "s2s": {}, "names": {"resolver": [closed], "dnssec": False},
        "s3": bucket.settings, "upload": {"url": "https://@HOST@:5281"},
        "oidc": {"issuer": issuer or "http://" + closed, "client_id": oidc.CLIENT,
                 "client_secret": oidc.SECRET,
                 "redirect_url": "http://127.0.0.1:%d/oidc/callback" % server.http}})
    return server


def fill(server: mk.Server) -> Notes:
    """Starts the server, and kills it."""
    people = [slapd.person(user, "secret-" + user, "title: Buyer") for user in ("lena", *LEAVERS)]
    with (Bucket() as bucket, contextlib.closing(oidc.Provider()) as provider,
          contextlib.closing(slapd.Slapd(*people)) as directory):
        directory.start()
        ldap = {key: value for key, value in directory.settings().items() if key != "capture_keys"}
        configure(server, bucket, ldap, provider.issuer).start()
        notes = {"subject": provider.person("olga")}
        oidc.Visitor(server, provider).log_in(notes["subject"])
        fill_directory(server, directory)
        fill_accounts(server, notes)
        fill_files(server, bucket, notes)
        guest = server.client(domain=ANON)
        guest.start().auth("ANONYMOUS", b"trace")
        guest.sasl_result()
        guest.bind()
        result(guest.iq("set", "<vCard xmlns='vcard-temp'><FN>Guest</FN></vCard>"))
        for table in sorted(TABLES):
            eventually(lambda: faults.has_rows(server, table), 240)
        server.kill()
    faults.remove(server)
    return {**notes, "written": time.time()}


def fill_directory(server: mk.Server, directory: slapd.Slapd) -> None:
    for user in "lena", *LEAVERS:
        story.client(server, user, server.strange).close()
    server.ctl("ldap-profiles", "read", server.strange)
    directory.ldap("ldapdelete", *map(slapd.person_dn, LEAVERS))


def fill_accounts(server: mk.Server, notes: Notes) -> None:
    anna, bert = (online(server, server.account(user).user) for user in ("anna", "bert"))
    notes["device"] = device_passwords.add(server, anna.account).password
    notes["session"] = web_login.log_in(server, anna.account)
    server.ctl("s2s", "block", "spam.test", "--reason", "advertises")
    server.ctl("muc", "create", ROOM.jid, ANNA)
    for affiliation in "member", "none":
        ROOM.affiliation(anna, BERT, affiliation)
    chat(anna, bert, "regretted")
    assert story.archive(anna) == story.archive(bert) == ["regretted"]
    for client in anna, bert:
        client.ack()
        client.close()
    server.ctl("mam", "retention-set", BERT, 7)
    faults.refuse(server, "DELETE", "archive_box")
    server.ctl("mam", "delete", ANNA)


def fill_files(server: mk.Server, bucket: Bucket, notes: Notes) -> None:
    with story.client(server, "anna") as anna, story.client(server, "bert") as bert:
        notes["files"] = [upload.upload(server, anna, b"deleted"), upload.upload(server, bert, b"kept")]
    server.ctl("upload", "clean")
    bucket.refuses = True
    server.ctl("upload", "delete-file", ANNA, server.ctl_json("upload", "files", ANNA)[0]["id"])
    notes["bucket"] = {name: body.decode() for name, body in bucket.objects.items()}


def check(server: mk.Server, bucket: Bucket, notes: Notes) -> None:
    """Within an hour of the writing, by the server's clock."""
    with server.client(mk.Account("anna", DOMAIN, notes["device"])) as phone:
        phone.connect(server.port_plain).open()
        assert device_passwords.outcome(phone.scram) == "ok"
    call(server, notes["session"], "GET", "/api/v1/accounts/%s/usage" % ANNA)
    assert notes["subject"] in server.ctl("oidc", "show", OLGA).stdout
    assert "advertises" in server.ctl("s2s", "blocked").stdout
    assert server.ctl_json("mam", "retention", BERT)[0]["days"] == 7
    assert "former_member" in exported(server, "bert")
    with story.client(server, "anna") as anna, story.client(server, "bert") as bert:
        eventually(lambda: story.archive(anna) == [], 120)
        assert story.archive(bert) == ["regretted"]
        assert "Buyer" in to_str(anna.iq("get", "<vCard xmlns='vcard-temp'/>", to="lena@" + server.strange))
    assert [upload.get(server, link).status for link in notes["files"]] == [404, 200]
    server.ctl("upload", "claim")
    server.ctl("upload", "clean")
    assert bucket.contents() == [b"kept"]
