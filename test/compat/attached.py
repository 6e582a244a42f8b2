"""The data in releases/RELEASE/attached.tar.xz: the tables that came with 0.5.0, for attached files, push
tokens and used invitations."""

import contextlib
import time

import mk
from mk.dqlite import eventually
from mk.http import Http
from mk.nodes import Nodes
from mk.server import DOMAIN
from support import upload
from support.chat import App
from support.releases import LAST_BUILD, install

import faults
import story
from newer_plugins import Notes

TABLES = {"invite_receipt", "push_token", "upload_kept", "upload_mixed"}
UPLOAD = {"url": "https://@HOST@:5281"}
BERT = "bert@" + DOMAIN
DEVICE = {"service": "push." + DOMAIN, "node": "phone", "options": {"device_id": "one"}}
FORM = "username=nora&password=A+long+secret%2C+1234.&repeat=A+long+secret%2C+1234."


def configure(server: mk.Server) -> mk.Server:
    server.http = server.add_http()
    for host_type in server.config["host_types"].values():
        host_type["plugins"] = {p: {} for p in ("disco", "mam", "message", "ping", "stanza-id")}
    server.config["host_types"]["people"]["plugins"].update({
        "chat": {}, "http-api": {"accounts": True}, "invite": {"page": "https://@HOST@/invite/"}, "push": {},
        "register": {"without_tls": True}, "upload": UPLOAD})
    return server


def write_mixed_backup(file: str) -> None:
    """A cluster notes that it has had a node of 0.4.0, which does not record where files are used."""
    with contextlib.closing(Nodes(2)) as nodes:
        new, old = nodes
        for node in nodes:
            node.add_http()
            for host_type in node.config["host_types"].values():
                host_type["plugins"] = {"disco": {}, "upload": UPLOAD}
        install(old, LAST_BUILD)
        nodes.start().agree()
        time.sleep(10)
        new.ctl("backup", file)


def attach(author: mk.Client, id_: str, link: str) -> None:
    author.send("<message type='chat' id='%s' to='%s'><body>.</body><x xmlns='jabber:x:oob'>"
                "<url>https://%s%s</url></x></message>" % (id_, BERT, DOMAIN, link))
    author.ping()


def fill(server: mk.Server) -> Notes:
    """Starts the server, and stops it."""
    write_mixed_backup(server.path("mixed.backup"))
    configure(server).start().ctl("restore", "--force", server.path("mixed.backup"))
    App(server, server.account("anna")).ok("POST", "/push", DEVICE)
    server.account("bert")
    with story.client(server, "anna") as anna:
        files = {"mixed": upload.upload(server, anna, b"photo")}
        time.sleep(61)                 # for so long, the older node counts
        to, files["twice"] = upload.slot(anna)
        attach(anna, "early", files["twice"])
        assert upload.put(server, to, b"photo").status == 201
        files["once"] = upload.upload(server, anna, b"photo")
        for id_, link in files.items():
            attach(anna, id_, link)
    page = "/invite/" + server.command("invite create", domain=DOMAIN)["rows"][0]["token"]
    cookie = "meerkat-invite=" + "n" * 26
    with Http(server.http) as h:
        h.send("POST %s HTTP/1.1\r\nHost: %s\r\nCookie: %s\r\nContent-Length: %d\r\n\r\n%s" % (
            page, DOMAIN, cookie, len(FORM), FORM))
        assert h.answer().status == 200
    server.stop()
    assert [table for table in TABLES if not faults.has_rows(server, table)] == []
    return {"files": files, "page": page, "cookie": cookie, "written": time.time()}


def check(server: mk.Server, notes: Notes) -> None:
    """Within an hour of the writing, by the server's clock."""
    with Http(server.http) as h:
        assert b"nora@" in h.get(notes["page"], Cookie=notes["cookie"]).body
        assert h.get(notes["page"]).status == 404
    first, second = (App(server, story.account(server, user)) for user in ("anna", "bert"))
    assert len(first.ok("GET", "/push")["items"]) == 1
    second.ok("POST", "/push", DEVICE)
    assert first.ok("GET", "/push")["items"] == []
    files = notes["files"]
    with story.client(server, "anna") as anna:
        for id_ in "mixed", "twice", "once":
            anna.message(BERT, "deleted", more="<retract xmlns='urn:xmpp:message-retract:1' id='%s'/>" % id_)
        eventually(lambda: upload.get(server, files["once"]).status == 404, 30)
    assert [upload.get(server, files[id_]).status for id_ in ("mixed", "twice")] == [200, 200]
