"""XEP-0363: HTTP File Upload: slots, uploads, downloads, limits, and how long files stay."""

import datetime
import os
import shutil
import time
import urllib.parse

import pytest

from mk import child, ns, text
from mk.disk import Recorder
from mk.http import Http
from mk.nodes import Nodes
from mk.play import is_as
from mk.xml import children
from support.upload import NS, ask, condition, files_of, get, put, slot, upload, with_upload

PURPOSE = "urn:xmpp:http:upload:purpose:0"
STANZAS = "urn:ietf:params:xml:ns:xmpp-stanzas"


@pytest.fixture(scope="module")
def module_server():
    s = with_upload(max_size="5MB", types=["image/*", "text/*", "application/*"]).start()
    yield s
    s.close()


@pytest.fixture
def s(module_server):
    yield module_server
    assert module_server.alive()


@pytest.fixture
def alice(s, connect):
    return connect(s.account(), server=s)


# ---- 3 ---------------------------------------------------------------------------------

def test_examples_1_to_4(alice):
    """The server lists the service, which tells its largest file."""
    items = child(alice.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>",
                           to="meerkat.test"), "query")
    assert {"jid": "upload.meerkat.test", "name": "HTTP File Upload"} in [dict(i.attrib) for i in items]
    a = alice.iq("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", to="upload.meerkat.test")
    info = child(a, "query")
    assert {"category": "store", "type": "file", "name": "HTTP File Upload"} in [
        dict(i.attrib) for i in children(info, "identity")]
    assert {f.get("var") for f in children(info, "feature")} >= {
        NS, PURPOSE + "#message", PURPOSE + "#profile", PURPOSE + "#ephemeral"}
    form = child(info, "x", "jabber:x:data")
    assert {f.get("var"): text(f, "value") for f in form} == {
        "FORM_TYPE": NS, "max-file-size": str(5 << 20)}


# ---- 4 ---------------------------------------------------------------------------------

def test_examples_5_and_6(s, alice):
    """A slot keeps the name; what is sent to it can be got by anybody."""
    body = os.urandom(23456)
    to, from_ = slot(alice, "très cool.jpg", 23456, "image/jpeg")
    assert from_.endswith("/tr%C3%A8s%20cool.jpg")
    a = put(s, to, body, "image/jpeg")
    assert a.status == 201
    a = get(s, from_)
    assert (a.status, a.body, a["content-type"]) == (200, body, "image/jpeg")
    assert a["content-disposition"] == "inline; filename*=UTF-8''tr%C3%A8s%20cool.jpg"


@pytest.mark.parametrize("attrs", [
    "filename='a'", "size='1'", "filename='a' size='0'", "filename='a' size='x'", "filename='' size='1'",
    "filename='a' size='1' content-type='x'"])
def test_requests_that_make_no_sense(alice, attrs):
    a = alice.iq("get", "<request xmlns='%s' %s/>" % (NS, attrs), to="upload.meerkat.test")
    assert condition(a) == "bad-request"


@pytest.mark.parametrize("filename", [
    "../../etc/passwd", "a/b\\c", "..", "x" * 1000 + ".png", "a?b#c&d=e%20"])
def test_names(s, alice, filename):
    """Whatever a file is called, its address works, and the end of the name stays."""
    from_ = upload(s, alice, b"12345", filename)
    assert get(s, from_).body == b"12345"
    assert urllib.parse.unquote(from_).endswith(filename.replace("/", "_").replace("\\", "_")[-10:]) or \
        from_.endswith("/file")


# ---- 5 ---------------------------------------------------------------------------------

def test_purposes(s, alice):
    """Examples 7 to 9: for a message; for a profile, small; and until the client's own time."""
    upload(s, alice, b"12345", inner="<message xmlns='%s'/>" % PURPOSE)
    upload(s, alice, b"12345", inner="<profile xmlns='%s'/>" % PURPOSE)
    a = ask(alice, size=(1 << 20) + 1, inner="<profile xmlns='%s'/>" % PURPOSE)
    assert text(child(child(a, "error"), "file-too-large", NS), "max-file-size", NS) == str(1 << 20)
    soon = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=4)
    from_ = upload(s, alice, b"12345", inner="<ephemeral xmlns='%s' expire-before='%s'/>" % (
        PURPOSE, soon.strftime("%Y-%m-%dT%H:%M:%SZ")))
    while get(s, from_).status == 200:
        time.sleep(0.1)
    assert get(s, from_).status == 404


@pytest.mark.parametrize("inner", ["<permanent xmlns='%s'/>", "<ephemeral xmlns='%s'/>",
                                   "<ephemeral xmlns='%s' expire-before='2017-09-10T23:08:25Z'/>"])
def test_purposes_that_are_refused(alice, inner):
    assert condition(ask(alice, inner=inner % PURPOSE)) == "not-acceptable"


# ---- 6 ---------------------------------------------------------------------------------

def test_example_11_too_large(alice):
    a = ask(alice, size=(5 << 20) + 1)
    is_as(child(a, "error"), """
  <error type='modify'>
    <not-acceptable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas' />
    <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'>File too large. The maximum file size is 5242880 \
bytes</text>
    <file-too-large xmlns='urn:xmpp:http:upload:0'>
      <max-file-size>5242880</max-file-size>
    </file-too-large>
  </error>""")


@pytest.mark.parametrize("setting", ["files_per_day", "max_files"])
def test_the_number_of_files_has_a_limit(connect, setting):
    s = with_upload(per_day=0, quota=0, **{setting: 2}).start()
    try:
        c = connect(s.account(), server=s)
        early, _ = slot(c, size=1)
        for _ in range(2):
            upload(s, c, b"x")
        error = child(ask(c, size=1), "error")
        assert child(error, "resource-constraint", STANZAS) is not None
        assert text(error, "text").endswith(" is 2")
        assert (child(error, "retry", NS) is not None) == (setting == "files_per_day")
        assert put(s, early, b"x").status == 413
    finally:
        s.close()


def test_example_12_quota(make_server, connect):
    """Today's files count; the answer tells when there is room again."""
    s = with_upload(per_day="1KB")
    s.start()
    try:
        c = connect(s.account(), server=s)
        first = time.time()
        late, _ = slot(c, size=600)
        upload(s, c, b"x" * 600)
        error = child(ask(c, size=600), "error")
        assert error.get("type") == "wait" and child(error, "resource-constraint", STANZAS) is not None
        stamp = child(error, "retry", NS).get("stamp")
        again = datetime.datetime.fromisoformat(stamp.replace("Z", "+00:00")).timestamp()
        assert first - 1 <= again - 24 * 3600 <= time.time() + 1
        # A slot from before does not help.
        assert put(s, late, b"x" * 600).status == 413
        upload(s, c, b"x" * 400)
        assert s.ctl_json("upload", "usage", c.account.jid)[0] == {"bytes": 1000, "today": 1000}
        # Others are not concerned.
        upload(s, connect(s.account(), server=s), b"x" * 600)
    finally:
        s.close()


def test_example_13_strangers(s, connect):
    """Only who has an account of this domain may upload."""
    c = connect(s.account(domain=s.other), server=s)
    a = ask(c, to="upload.meerkat.test")
    assert child(a, "error").get("type") == "auth" and condition(a) == "forbidden"
    assert slot(c)


def test_types_that_are_not_wanted(alice):
    assert condition(ask(alice, type_="video/mp4")) == "not-acceptable"


# ---- 7 ---------------------------------------------------------------------------------

def test_what_comes_is_what_the_slot_was_for(s, alice):
    to, from_ = slot(alice, size=5)
    assert put(s, to, b"123456").status == 413
    assert put(s, to, b"1234").status == 400
    assert put(s, to, b"12345", "text/html").status == 415
    with Http(s.http) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: meerkat.test\r\nTransfer-Encoding: chunked\r\n\r\n" % to)
        assert h.answer().status == 411
    assert get(s, from_).status == 404
    assert put(s, to, b"12345", None).status == 201
    assert put(s, to, b"54321").status == 409                 # once
    assert get(s, from_).body == b"12345"


def test_addresses_can_not_be_forged(s, alice):
    to, from_ = slot(alice, size=5)
    for path in (to.replace("size=5", "size=6"), to[:-1] + ("0" if to[-1] != "0" else "1"), from_,
                 to.replace("a.png", "b.png"), "/upload/", "/upload/x", "/upload/meerkat.test/1/a.png"):
        assert put(s, path, b"12345").status == 403
    assert put(s, to, b"12345").status == 201
    key = from_.split("/")[3]
    other = key[:15] + ("0" if key[15] != "0" else "1") + key[16:]
    assert get(s, from_.replace(key, other)).status == 404
    assert get(s, from_.replace("meerkat.test", "second.test")).status == 404


def test_a_slot_ends(make_server, connect):
    s = with_upload(slot_timeout="1s").start()
    try:
        to, _ = slot(connect(s.account(), server=s))
        time.sleep(1.1)
        assert put(s, to, b"12345").status == 403
    finally:
        s.close()


def test_an_upload_that_breaks_off(s, alice):
    """Nothing of it is left, and the slot can be used again."""
    to, from_ = slot(alice, size=1000000)
    body = os.urandom(1000000)
    with Http(s.http) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: meerkat.test\r\nContent-Length: 1000000\r\n\r\n" % to)
        h.send(body[:500000])
    deadline = time.monotonic() + 20
    while True:
        a = put(s, to, body)
        if a.status == 201 or time.monotonic() > deadline:
            break
        assert a.status == 409
    assert a.status == 201 and get(s, from_).body == body


def test_expect_continue(s, alice):
    to, from_ = slot(alice, size=5)
    with Http(s.http) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: meerkat.test\r\nContent-Length: 5\r\n"
               "Expect: 100-continue\r\n\r\n" % to)
        assert h.answer().status == 100
        h.send(b"12345")
        assert h.answer().status == 201
        assert h.get(from_).body == b"12345"                  # the connection goes on


def test_a_host_below_the_domain(s, alice):
    """Who gives the service a name of its own reaches it there."""
    to, from_ = slot(alice, size=5)
    assert put(s, to, b"12345", host="upload.meerkat.test").status == 201
    with Http(s.http) as h:
        assert h.get(from_, host="upload.meerkat.test").body == b"12345"


# ---- 8, 9: downloads ---------------------------------------------------------------------

def test_ranges(s, alice):
    """RFC 9110 14"""
    body = os.urandom(300000)
    from_ = upload(s, alice, body)
    a = get(s, from_, Range="bytes=1000-199999")
    assert (a.status, a.body, a["content-range"]) == (206, body[1000:200000], "bytes 1000-199999/300000")
    assert get(s, from_, Range="bytes=-5").body == body[-5:]
    a = get(s, from_, Range="bytes=300000-")
    assert (a.status, a["content-range"]) == (416, "bytes */300000")
    tag = get(s, from_)["etag"]
    assert get(s, from_, Range="bytes=0-0", If_Range=tag).status == 206
    assert get(s, from_, Range="bytes=0-0", If_Range='"other"').body == body
    assert get(s, from_, If_None_Match=tag).status == 304


def test_head(s, alice):
    from_ = upload(s, alice, b"12345")
    with Http(s.http) as h:
        a = h.get(from_, method="HEAD")
        assert (a.status, a["content-length"], a["content-type"]) == (200, "5", "image/png")
        assert h.get(from_).body == b"12345"


@pytest.mark.parametrize("type_", ["text/html", "image/svg+xml", "application/xhtml+xml", "text/xml"])
def test_browsers_run_nothing(s, alice, type_):
    from_ = upload(s, alice, b"<script>alert(1)</script>", "a.html", type_)
    a = get(s, from_)
    assert a["content-disposition"].startswith("attachment")
    assert a["x-content-type-options"] == "nosniff"
    assert a["content-security-policy"] == "default-src 'none'; frame-ancestors 'none'; sandbox"


def test_no_upload_is_a_script_or_style_sheet_of_our_pages(s, alice):
    for type_ in ("text/javascript", "Application/X-JavaScript; charset=utf-8", "text/ecmascript",
                  "text/javascript1.5", "text/jscript", "text/livescript", "TEXT/CSS"):
        to, from_ = slot(alice, "a.js", 5, type_)
        assert put(s, to, b"12345", None).status == 201
        a = get(s, from_)
        assert (a["content-type"], a["x-content-type-options"]) == ("application/octet-stream", "nosniff")
        assert (a.body, a["content-disposition"]) == (b"12345", "attachment; filename*=UTF-8''a.js")
    other = "application/postscript"
    assert get(s, upload(s, alice, b"%!", "a.ps", other))["content-type"] == other


def test_web_clients(s, alice):
    """8: scripts of any site may send and get files (CORS)."""
    to, from_ = slot(alice, size=5)
    a = get(s, to, "OPTIONS", Origin="https://web.example", Access_Control_Request_Method="PUT",
            Access_Control_Request_Headers="content-type")
    assert (a.status, a["access-control-allow-origin"]) == (204, "*")
    assert "PUT" in a["access-control-allow-methods"] and a["access-control-allow-headers"] == "content-type"
    assert put(s, to, b"12345", Origin="https://web.example")["access-control-allow-origin"] == "*"
    assert get(s, from_, Origin="https://web.example")["access-control-allow-origin"] == "*"


# ---- how long they stay ------------------------------------------------------------------


def test_files_go_with_the_account(s, connect):
    account = s.account()
    from_ = upload(s, connect(account, server=s), b"12345")
    before = len(files_of(s))
    s.ctl("account", "unregister", account.jid)
    assert get(s, from_).status in (404, 503)
    deadline = time.monotonic() + 20
    while len(files_of(s)) != before - 1:
        assert time.monotonic() < deadline
        time.sleep(0.05)
    assert get(s, from_).status == 404


def test_files_expire(make_server, connect):
    s = with_upload(keep="2s").start()
    try:
        c = connect(s.account(), server=s)
        from_ = upload(s, c, b"12345")
        stays = upload(s, c, b"12345", inner="<profile xmlns='%s'/>" % PURPOSE)
        while get(s, from_).status == 200:
            time.sleep(0.1)
        assert s.ctl_json("upload", "clean")[0]["removed"] == 1
        assert len(files_of(s)) == 1
        assert get(s, stays).status == 200
        s.restart()
        assert get(s, stays).body == b"12345"
    finally:
        s.close()


def test_an_operator_removes_a_file(s, alice):
    from_ = upload(s, alice, b"12345")
    s.ctl("upload", "remove", "https://meerkat.test:5281" + from_)
    assert get(s, from_).status == 404
    assert "no such file" in s.ctl("upload", "remove", from_, check=False).stderr
    assert "no address" in s.ctl("upload", "remove", "/upload/x/y/z", check=False).stderr


@pytest.mark.real_time("measures memory")
def test_a_large_file_needs_no_memory(make_server, connect):
    """100 MB up and down: the server holds some pieces of it, never all."""
    s = with_upload(max_size="100MB").start()
    try:
        c = connect(s.account(), server=s)
        piece = os.urandom(1 << 20)
        upload(s, c, piece)
        before = s.rss()
        to, from_ = slot(c, size=100 << 20)
        with Http(s.http) as h:
            h.send("PUT %s HTTP/1.1\r\nHost: meerkat.test\r\nContent-Length: %d\r\n\r\n" % (to, 100 << 20))
            most = 0
            for k in range(100):
                h.send(piece)
                if k % 10 == 0:
                    most = max(most, s.rss())
            assert h.answer().status == 201
            h.send("GET %s HTTP/1.1\r\nHost: meerkat.test\r\n\r\n" % from_)
            while h.line():
                pass
            for k in range(100):
                assert h.take(1 << 20) == piece
                if k % 10 == 0:
                    most = max(most, s.rss())
        if not s.sanitized:
            assert most - before < 4 << 20
    finally:
        s.close()


def test_whichever_node_is_asked(connect):
    """Each node has a folder of its own: one that lacks the file fetches it."""
    nodes = Nodes(2, {"host_types": {"people": {"plugins": {"upload": {}}}}})
    try:
        for s in nodes.servers:
            s.http = s.add_http()
        nodes.start().agree()
        one, other = nodes
        body, account = os.urandom(1000000), one.account()
        to, from_ = slot(connect(account, server=one), size=len(body))
        assert put(other, to, body).status == 201             # a slot is good everywhere
        assert len(files_of(one)) == len(files_of(other)) == 1
        shutil.rmtree(one.path("data", "upload"))
        for s in nodes:
            assert get(s, from_).body == body
            assert get(s, from_, Range="bytes=500000-").body == body[500000:]
        one.ctl("account", "unregister", account.jid)
        deadline = time.monotonic() + 20
        while files_of(other):
            assert time.monotonic() < deadline
            time.sleep(0.05)
    finally:
        nodes.close()


def test_ns_is_not_for_others(alice):
    """What is no request gets an answer, too."""
    a = alice.iq("set", "<request xmlns='%s' filename='a' size='1'/>" % NS, to="upload.meerkat.test")
    assert condition(a) == "service-unavailable" and ns(child(a, "error")[0]) == STANZAS


def test_the_first_file_of_a_user_survives_a_power_cut(connect):
    """The names of the new folders have to be synced, too."""
    s = with_upload()
    try:
        if s.sanitized:
            pytest.skip("a sanitizer wants to be loaded first")
        recorder = Recorder(s)
        s.start()
        path = upload(s, connect(s.account(), server=s), b"a picture")
        recorder.power_cut()
        assert get(s.start(), path).body == b"a picture"
    finally:
        s.close()


def test_check_notices_that_the_files_are_gone(s, alice):
    def findings():
        return [r for r in s.command("check", local=True)["rows"] if "newest file" in r["finding"]]
    upload(s, alice, b"kept")
    folder = s.path("data", "upload")
    os.rename(folder, folder + ".away")
    try:
        assert [r["status"] for r in findings()] == ["warning"]
    finally:
        os.rename(folder + ".away", folder)
    assert findings() == []
