"""The plugin webchat: Converse with a generated configuration."""

import json
import os

import pytest

import mk
from mk import npm, text
from mk.backends import until
from mk.browser import Browser, missing
from mk.http import Http

VERSION = "14.0.0"
BUNDLES = ("<pubsub xmlns='http://jabber.org/protocol/pubsub'>"
           "<items node='urn:xmpp:omemo:2:bundles'/></pubsub>")


def start(make_server, tls="none", **plugins):
    s = make_server({"host_types": {"people": {"plugins": plugins}}}, start=False)
    s.http = s.add_http(tls=tls)
    return s.start()


def finding(s):
    return next(row for row in s.request("check", local=True)["rows"] if row["check"] == "webchat")


def test_before_and_after_converse_is_installed(make_server, tmp_path):
    s = start(make_server, websocket={"path": "/ws"},
              webchat={"folder": str(tmp_path), "options": '{"view_mode": "overlayed"}'})
    with Http(s.http) as h:
        assert h.get("/chat").get("location") == "chat/"
        page = h.get("/chat/")
        assert page.status == 503 and "meerkatctl webchat install" in page.body.decode()
        assert finding(s)["status"] == "warning" and "--folder '%s'" % tmp_path in finding(s)["advice"]
        (tmp_path / "converse.min.js").write_text("// script")
        assert finding(s)["status"] == "ok"
        assert b"dist/converse.min.js" in h.get("/chat/").body
        assert h.get("/chat/dist/converse.min.js").body == b"// script"
        assert h.get("/chat/dist/").status == h.get("/chat/other").status == 404
        config = json.loads(h.get("/chat/config.json", host="www." + s.domain).body)
        assert config.items() >= {"websocket_url": "/ws", "default_domain": s.domain,
                                  "view_mode": "overlayed", "muc_domain": "conference." + s.domain}.items()
        assert config["muc_nickname_from_jid"] is True and config["autocomplete_providers_url"] == ""
        assert "default_domain" not in json.loads(h.get("/chat/config.json", host="unknown.example").body)
    s.config["host_types"]["people"]["plugins"]["webchat"]["options"] = "[]"
    s.write_config()
    assert "expected a JSON object" in s.ctl("reload", check=False).stderr


def test_converse_is_optional_unless_a_folder_is_named(make_server):
    row = finding(start(make_server, websocket={}, webchat={}))
    is_installed = os.path.exists(os.path.join(row["subject"], "converse.min.js"))
    assert row["status"] == ("ok" if is_installed else "skipped")
    assert is_installed or "webchat install" in row["advice"]


@pytest.mark.outside("starts programs from npm")
@pytest.mark.heavy
@pytest.mark.parametrize("transport", ["websocket", "bosh"])
def test_a_user_logs_in_and_chats(make_server, connect, transport, tmp_path):
    if missing():
        pytest.skip("not installed: " + missing())
    s = start(make_server, "direct", websocket={} if transport == "websocket" else mk.off("BOSH is tested"),
              webchat={"folder": str(tmp_path), "domain": mk.server.DOMAIN})
    s.ctl("webchat", "install", npm.pack(mk.server.BUILD, "converse.js", VERSION), "--folder", str(tmp_path))
    alice, bob = s.account(), connect(s.account(), server=s, presence="")
    with Browser() as b:
        b.open("https://127.0.0.1:%d/chat" % s.http)
        b.until("!!document.querySelector('main [name=password]')")
        assert b.run("return [...document.images].map(i => i.src)"
                     ".filter(u => u.startsWith('http') && !u.startsWith(location.origin))") == []
        b.run("const f = document.querySelector('main form');"
              "[f.elements.name.value, f.password.value] = arguments; f.requestSubmit()",
              alice.user, alice.password)
        b.until("!!document.querySelector('converse-roster')")
        # OMEMO's library loads under the page's security policy.
        until(lambda: "prekeys" in mk.to_str(bob.iq("get", BUNDLES, to=alice.jid)), 90)
        # Converse does not decode a non-Latin address in the URL, so the chat is opened by a click.
        bob.message(alice.jid, "Are you there?")
        b.until("[...document.querySelectorAll('.open-chat')].some(a => a.outerHTML.includes(%r) && "
                "!a.click())" % bob.bare)
        b.until("!!document.querySelector('.chat-textarea')")
        b.run("const t = document.querySelector('.chat-textarea'); t.value = 'Hello'; t.form.requestSubmit()")
        bob.message(bob.until(lambda e: text(e, "body") == "Hello").get("from"), "Welcome aboard")
        b.until("document.body.textContent.includes('Welcome aboard')")
        b.call("POST", b.session + "/refresh", {})
        b.until("!!document.querySelector('.chat-textarea')")
        b.run("const t = document.querySelector('.chat-textarea'); t.value = 'Again'; t.form.requestSubmit()")
        bob.message(bob.until(lambda e: text(e, "body") == "Again").get("from"), "Still here")
        b.until("document.body.textContent.includes('Still here')")
        console = str(b.console())                     # this browser resolves no other site's name
        assert "invalid-from" not in console
        assert "Content Security Policy" not in console and "ERR_NAME_NOT_RESOLVED" not in console
