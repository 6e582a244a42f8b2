"""Scripts in the web chat can read its login, so that must delete nothing, by HTTP or by XMPP."""

import contextlib

import mk
from mk import element
from support import upload
from support.admin import COMMANDS
from support.device_passwords import is_forbidden
from support.history import DELETE, DELETE_FILE, RETENTION, SETTINGS, items
from support.tombstones import archive, send
from support.web_login import call, chat_account, log_in


def test_the_web_chats_login_deletes_nothing(connect):
    s = mk.Server(SETTINGS)
    s.config["host_types"]["people"]["plugins"]["webchat"] = {}
    s.http = s.add_http()
    with contextlib.closing(s.start()):
        a = connect(s.account(), server=s)
        send(a, s.account().jid, "stays")
        path, files = upload.upload(s, a, b"12345"), "/accounts/%s/files" % a.bare
        session, own = log_in(s, a.account), "/archives/" + a.bare
        for method, rest, body in (("DELETE", own, None), ("PUT", own + "/retention", {"days": 1}),
                                   ("DELETE", files + "/" + items(s, a, files, "id")[0], None)):
            assert call(s, session, method, "/api/v1" + rest, body)[1]["code"] == "password-needed"

        chat = connect(chat_account(s, session), server=s)
        for to in s.domain, a.bare, None:
            for node in DELETE, RETENTION, DELETE_FILE:
                command = element("command", COMMANDS, node=node)
                assert is_forbidden(chat.iq("set", command, to=to))
                assert a.iq("set", command, to=to).get("type") == "result"
        assert archive(a) == ["stays"] and upload.get(s, path).status == 200
        assert items(s, a, own + "/retention", "days") == [0]
