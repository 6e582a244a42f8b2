"""The data in releases/RELEASE/imported.tar.xz: the tables that came with 0.4.0, mostly for syncs."""

import pathlib
import subprocess
import time

import mk
from mk.server import DOMAIN
from support import upload

import faults
import story
from newer_plugins import Notes

TABLES = {"import_aside", "import_aside_item", "import_domain", "import_marks", "site_settings",
          "upload_lowered"}
BERT, TENANT, SETTINGS = "bert@" + DOMAIN, "tenant.test", "generated for a container\n"
LISTED = "<domain xmlns='urn:meerkat:portable:domain' jid='%s' type='people'/>" % TENANT


def configure(server: mk.Server, keep: str = "1d") -> mk.Server:
    server.http = server.add_http()
    for host_type in server.config["host_types"].values():
        host_type["plugins"] = {p: {} for p in ("disco", "mam", "message", "ping", "portable", "stanza-id")}
    server.config["host_types"]["people"]["plugins"]["upload"] = {"url": "https://@HOST@:5281", "keep": keep}
    return server


def site_settings(server: mk.Server, action: str, text: str = "") -> str:
    return subprocess.run([server.build + "/meerkatd", "-c", server.path("meerkat.yml"), "--site-settings",
                           action], input=text, text=True, capture_output=True, check=True).stdout


def sync(server: mk.Server, holder: int, said: str, *flags: str, after: int = 0, domains: str = "") -> str:
    """The source's Bert has one message, which follows the mark `after`."""
    day = time.strftime("%Y-%m-%dT00:00:00Z", time.gmtime(1700000000 + (holder + after) * 86400))
    path = pathlib.Path(server.path("source.xml"))
    path.write_text(f"""<server-data xmlns='urn:xmpp:pie:0' meerkat-source='sql:one'>{domains}
        <host jid='{DOMAIN}'><user name='bert' password='secret-bert' meerkat-created='{holder}'
          meerkat-archive='{holder}'>
        <mark xmlns='urn:meerkat:portable:account' source='one' after='{after}' at='{after + 1}'/>
        <archive xmlns='urn:xmpp:pie:0#mam'><result xmlns='urn:xmpp:mam:2' id='{said}'>
        <forwarded xmlns='urn:xmpp:forward:0'><delay xmlns='urn:xmpp:delay' stamp='{day}'/>
        <message xmlns='jabber:client' type='chat' from='far@far.test/r'><body>{said}</body></message>
        </forwarded></result></archive></user></host></server-data>""")
    return server.ctl("account", "import", str(path), "--sync", *flags).stdout


def fill(server: mk.Server) -> Notes:
    """Starts the server, and stops it."""
    configure(server, "60d").start()
    sync(server, 1, "former", domains=LISTED)
    sync(server, 2, "present", domains=LISTED)
    server.ctl("retention", "apply")
    server.config["host_types"]["people"]["plugins"]["upload"]["keep"] = "1d"
    server.restart()
    with story.client(server, server.account("anna").user) as anna:
        link = upload.upload(server, anna, b"short-lived")
    server.stop()
    site_settings(server, "put", SETTINGS)
    assert [table for table in TABLES if not faults.has_rows(server, table)] == []
    return {"file": link, "written": time.time()}


def check(server: mk.Server, notes: Notes) -> None:
    """Within a day of the writing, by the server's clock."""
    assert site_settings(server, "get") == SETTINGS
    server.ctl("aside", "export", server.path("aside.xml"), BERT)
    assert "former" in pathlib.Path(server.path("aside.xml")).read_text()
    assert "older messages" not in sync(server, 2, "later", "--close-gone", after=1)
    with story.client(server, "bert") as bert:
        assert story.archive(bert) == ["present", "later"]
    assert [row["domain"] for row in server.ctl_json("domain", "list") if not row["enabled"]] == [TENANT]
    assert upload.get(server, notes["file"]).status == 200
