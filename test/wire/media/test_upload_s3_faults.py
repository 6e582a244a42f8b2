"""The plugin s3 with a store that fails on demand, and that shows the requests it got. test_upload_s3.py has
a real store."""

import contextlib
import http.server
import os
import re
import threading
import time
import urllib.parse
import xml.etree.ElementTree as ET

import pytest

import mk
from mk import aws
from mk.hook import BadDayHandler
from support.bucket import Bucket
from support.upload import ask, get, put, slot, upload, with_upload
from support.upload_deployed import ready, wait_until_ready

MB = 1 << 20

pytestmark = pytest.mark.skipif(not os.path.exists(os.path.join(mk.server.BUILD, "modules", "s3.so")),
                                reason="built without libcurl")


class Handler(BadDayHandler):
    """server.faults has, for each operation, the results of its next requests: None to succeed, "close", or
    a status and a code."""

    protocol_version = "HTTP/1.1"

    def handle_any(self):
        store = self.server
        path, _, query = self.path.partition("?")
        query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        operation = {"POST": "complete", "PUT": "part", "DELETE": "abort"}[self.command] \
            if query.get("uploadId") == "a+b/c" else "begin" if "uploads" in query else self.command.lower()
        fault = store.always
        if "/owner-" not in path:
            store.requests.append((operation, self.headers))
            fault = store.faults[operation].pop(0) if store.faults.get(operation) else fault
        if fault == "close":
            self.close_connection = True
            return
        status, text = (fault[0], b"<Error><Code>%s</Code></Error>" % fault[1].encode()) if fault else \
            self.perform(operation, path, query, body)
        self.send_response(status)
        self.send_header("ETag", '"tag%s"' % query.get("partNumber"))
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = do_POST = do_DELETE = handle_any

    def perform(self, operation, path, query, body):
        objects, parts = {} if "/owner-" in path else self.server.objects, self.server.parts
        if "list-type" in query:
            return 200, b"<ListBucketResult/>"
        if operation == "get":
            if path not in objects:
                return 404, b"<Error><Code>NoSuchKey</Code></Error>"
            first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
            return 206, objects[path][first:last + 1]
        if operation == "put":
            objects[path] = body
        elif operation == "delete":
            objects.pop(path, None)
        elif operation == "part":
            parts['"tag%s"' % query["partNumber"]] = body
        elif operation == "complete":
            objects[path] = b"".join(parts.pop(e.text) for e in ET.fromstring(body).iterfind(".//{*}ETag"))
        elif operation == "abort":
            parts.clear()
        return 200, b"<Result><UploadId>a+b/c</UploadId></Result>" if operation == "begin" else b""

    def log_message(self, *args):
        pass


@pytest.fixture(scope="module")
def module_server():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as store:
        thread = threading.Thread(target=store.serve_forever)
        thread.start()
        s = with_upload()
        s.store = store
        s.config["host_types"]["people"]["plugins"]["s3"] = {
            "url": "http://127.0.0.1:%d/b" % store.server_port, "key": "k", "secret": "s",
            "session_token": "first", "part_size": "5MB"}
        try:
            yield s.start()
        finally:
            store.shutdown()
            thread.join()
            s.close()


@pytest.fixture
def s(module_server):
    vars(module_server.store).update(objects={}, parts={}, requests=[], faults={}, always=None)
    return module_server


@pytest.fixture
def alice(s, connect):
    return connect(s.account(), server=s)


def operations(s):
    return [operation for operation, _ in s.store.requests]


@pytest.mark.parametrize("fault", [(500, "InternalError"), (503, "SlowDown"), (400, "RequestTimeout"),
                                   "close"])
def test_temporary_errors_are_retried(s, alice, fault):
    s.store.faults = {"put": [fault], "get": [fault], "delete": [fault]}
    from_ = upload(s, alice, b"12345")
    assert get(s, from_, Range="bytes=1-1").body == b"2"
    s.ctl("upload", "remove", from_)
    assert operations(s) == ["put", "put", "get", "get", "get", "delete", "delete"] and not s.store.objects


def test_retries_end(s, alice):
    from_ = upload(s, alice, b"12345")
    s.store.always = (500, "InternalError")
    assert get(s, from_).status == 503
    assert operations(s) == ["put"] + ["get"] * 4
    s.wait_log("status=500 reason=InternalError")


def test_a_large_file_goes_in_parts_and_comes_in_few_requests(s, alice):
    body = os.urandom(11 * MB)
    s.store.faults = {"part": [None, (500, "InternalError")], "complete": [(200, "InternalError")],
                      "get": [None, (503, "SlowDown")]}
    assert get(s, upload(s, alice, body)).body == body
    assert operations(s) == ["begin"] + ["part"] * 4 + ["complete"] * 2 + ["get"] * 3


@pytest.mark.parametrize("faults", [{"part": [None, (403, "AccessDenied")]},
                                    {"complete": [(200, "InvalidPart")]}])
def test_a_failed_multipart_upload_is_aborted(s, alice, faults):
    s.store.faults = faults
    to, from_ = slot(alice, size=5 * MB + 1)
    assert put(s, to, bytes(5 * MB + 1)).status == 503
    assert operations(s)[-1] == "abort" and not s.store.parts and get(s, from_).status == 404


def test_the_session_token_is_signed_and_renewed_by_a_reload(s, alice):
    from_ = upload(s, alice, b"12345")
    s.config["host_types"]["people"]["plugins"]["s3"]["session_token"] = "second"
    s.write_config()
    s.ctl("reload")
    assert get(s, from_).body == b"12345"
    assert [h["x-amz-security-token"] for _, h in s.store.requests] == ["first", "second"]
    assert all("x-amz-security-token" in h["Authorization"] for _, h in s.store.requests)


def test_a_refusal_has_the_file_of_the_secret_read_again(s, alice, tmp_path):
    file, settings = tmp_path / "secret", s.config["host_types"]["people"]["plugins"]["s3"]

    def reload(secret):
        settings["secret"] = secret
        s.write_config()
        s.ctl("reload")

    file.write_text("outdated")
    reload({"file": str(file)})
    try:
        file.write_text("renewed")
        s.store.faults = {"put": [(403, "SignatureDoesNotMatch")], "get": [(403, "AccessDenied")]}
        from_ = upload(s, alice, b"12345")
        s.wait_log("its file has a new secret")
        assert get(s, from_).status == 503
        assert operations(s) == ["put", "put", "get"]
        (path,) = s.store.objects
        assert aws.is_signed(s.store.requests[0][1], None, "outdated", path, "PUT")
        assert aws.is_signed(s.store.requests[1][1], None, "renewed", path, "PUT")
    finally:
        reload("s")


def test_an_object_that_the_store_has_lost(s, alice):
    from_ = upload(s, alice, b"12345")
    s.store.objects.clear()
    assert get(s, from_).status == 404
    s.wait_log("an uploaded file is missing")


def test_ready_follows_the_store(s, alice):
    s.store.always = (403, "ExpiredToken")
    assert put(s, slot(alice)[0], b"12345").status == 503
    assert operations(s) == ["put"]
    assert ready(s) == (503, "the store for uploads takes no files")
    s.store.always = None
    wait_until_ready(s)


@pytest.mark.parametrize("public_url", [None, "https://files.test"])
def test_direct_slots(s, alice, public_url):
    bucket = s.config["host_types"]["people"]["plugins"]["s3"]
    if public_url:
        for wrong in "files.test", public_url + "/", public_url + "?a":
            bucket["public_url"] = wrong
            s.write_config()
            assert "public_url': expected https://" in s.request("reload")["error"]
        bucket["public_url"] = public_url
    settings = s.config["host_types"]["people"]["plugins"]["upload"]
    settings.update(direct=True, max_files=2)
    s.write_config()
    s.ctl("reload")
    try:
        (to, first), (to_2, second) = ([e.get("url") for e in ask(alice, "ä +.png")[0]] for _ in range(2))
        assert to.startswith(bucket["url"] + first.removeprefix(public_url or bucket["url"]) + "?")
        assert aws.is_presigned(to, {"content-length": 5, "content-type": "image/png"}, "s")
        assert ask(alice).get("type") == "error"
        s.store.objects.update({urllib.parse.urlsplit(url).path: b"12345" for url in (to, to_2)})
        s.ctl("upload", "remove", first)
        assert len(s.store.objects) == 1
        assert s.ctl_json("upload", "list", s.domain)[0]["url"] == second
        s.ctl("account", "unregister", alice.account.jid)
        assert not s.store.objects
    finally:
        del settings["direct"], settings["max_files"]
        bucket.pop("public_url", None)
        s.write_config()
        s.ctl("reload")


@pytest.mark.simulated(only=True)
def test_the_error_of_check_ends_without_another_upload(connect):
    with Bucket() as bucket, contextlib.closing(with_upload()) as s:
        s.config["host_types"]["people"]["plugins"]["s3"] = bucket.settings
        c = connect(s.start().account(), server=s)
        bucket.refuses = True
        assert put(s, slot(c)[0], b"12345").status == 503
        c.close()
        assert "refused the last file" in str(s.command("check", local=True))
        bucket.refuses = False
        time.sleep(310)
        assert "refused the last file" not in str(s.command("check", local=True))
        assert bucket.contents() == []
