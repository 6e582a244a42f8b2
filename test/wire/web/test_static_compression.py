"""Static files are sent with gzip to clients that take it (RFC 9110 8.4, 12.5.3)."""

import contextlib
import gzip
import os

import pytest

import mk
from mk.http import Http

SCRIPT = b"".join(b"let n%d = %d;\n" % (k, k * k) for k in range(30000))


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    root = tmp_path_factory.mktemp("compressed")
    (root / "converse.min.js").write_bytes(SCRIPT)
    server = mk.Server({"host_types": {"people": {"plugins": {
        "static": {"sites": {"files": {"path": "/files", "folder": str(root)}}},
        "webchat": {"folder": str(root)}}}}})
    server.root, server.http = root, server.add_http()
    with contextlib.closing(server.start()):
        yield server


def get(s, path, accepted="gzip, br", **more):
    with Http(s.http) as h:
        return h.get(path, Accept_Encoding=accepted, **more)


@pytest.mark.parametrize("path", ["/files/converse.min.js", "/chat/dist/converse.min.js",
                                  "/console/lib/style.css"])
def test_text_is_compressed(s, path):
    plain = get(s, path, "identity")
    for accepted in "gzip", "br;q=0, GZIP ; q=0.5", "gzip,br;q=0":
        a = get(s, path, accepted)
        assert a.get("content-encoding") == "gzip" and gzip.decompress(a.body) == plain.body
    assert len(a.body) < len(plain.body) / 2 and a.get("vary") == plain.get("vary") == "Accept-Encoding"
    assert get(s, path, method="HEAD").get("content-length") == str(len(a.body))
    assert a.get("etag") != plain.get("etag") and get(s, path, If_None_Match=a.get("etag")).status == 304
    for accepted in "", "gzip;q=0", "gzip;q=0.000, br;q=1", "gzipped", ",":
        assert get(s, path, accepted).body == plain.body, accepted


def test_a_changed_file_gets_a_new_copy(s):
    for text in b"old " * 500, b"newer " * 500:
        (s.root / "news.txt").write_bytes(text)
        assert gzip.decompress(get(s, "/files/news.txt").body) == text


def test_other_files_are_sent_as_they_are(s):
    for name, data in {"tiny.js": b"1", "picture.png": SCRIPT, "noise.txt": os.urandom(99999),
                       "huge.txt": bytes(9 << 20)}.items():
        (s.root / name).write_bytes(data)
        for _ in range(2):
            a = get(s, "/files/" + name)
            assert (a.get("content-encoding"), a.body == data) == (None, True), name
