"""The plugin static: files from folders."""

import os

import pytest

import mk
from mk.backends import until
from mk.http import Http

LARGE = os.urandom(1000) * 9001


@pytest.fixture(scope="module")
def s(tmp_path_factory):
    root = tmp_path_factory.mktemp("static")
    for name in ("www/index.html", "www/a b/index.html", "www/app.JS", "www/blob", "www/.git/config",
                 "www/a b/.env", "www/.well-known/security.txt", "www-private/key", "other/index.html",
                 "other/health", "www/bare/file"):
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(name)
    (root / "www/large").write_bytes(LARGE)
    (root / "www/empty").touch()
    for name, target in dict(inside="blob", outside="../www-private/key", up=root, loop="loop").items():
        (root / "www" / name).symlink_to(target)
    os.mkfifo(root / "www/fifo")
    s = mk.Server()
    s.root, s.http = root, s.add_http()
    s.sites = {"files": {"path": "/files", "folder": str(root / "www")},
               "other": {"folder": str(root / "other"), "hosts": ["www.test"], "max_age": "1h"}}
    s.config["host_types"]["people"]["plugins"]["static"] = {"sites": s.sites}
    yield s.start()
    s.close()


@pytest.fixture
def get(s):
    def get(path, **more):
        with Http(s.http) as h:
            return h.get(path, **more)
    return get


def test_files_and_their_types_on_one_connection(s):
    with Http(s.http) as h:
        for path, body, media in (("", b"www/index.html", "text/html"), ("empty", b"", "application/octet"),
                                  ("a%20b/", b"www/a b/index.html", "text/html"),
                                  ("large", LARGE, "application/octet"),
                                  ("app.JS?v=1", b"www/app.JS", "text/javascript"),
                                  ("inside", b"www/blob", "application/octet"),
                                  (".well-known/security.txt", b"www/.well-known/security.txt", "text/")):
            assert h.get("/files/" + path, method="HEAD").get("content-length") == str(len(body))
            a = h.get("/files/" + path)
            assert (a.status, a.body == body) == (200, True) and a.get("content-type").startswith(media)
        assert h.get("/files/blob", method="DELETE").status == 405


def test_a_folder_gets_its_slash(get):
    assert [get(p).get("location") for p in ("/files", "/files/a%20b?x=1")] == ["files/", "a%20b/?x=1"]


def test_nothing_outside_hidden_or_special_is_served(s, get):
    for name in ("outside", "up/www-private/key", "up", "loop", "fifo", ".git/config", "a%20b/.env", "bare/",
                 "blob/", "x" * 5000, str(s.root / "www-private/key"), "..\\www-private\\key"):
        assert get("/files/" + name).status in ((400, 404) if "\\" in name else (404,)), name
    for name in "../www-private/key", "%2e%2e/www-private/key", "..%2fwww-private/key", "blob%00":
        assert get("/files/" + name).status == 400, name


def test_conditional_requests(s, get):
    (s.root / "www/news").write_text("old")
    a = get("/files/news")
    tag, date = a.get("etag"), a.get("last-modified")
    assert get("/files/news", If_None_Match='"x", W/' + tag).status == 304
    assert get("/files/news", If_Modified_Since=date).status == 304
    for since in "Sun, 06 Nov 1994 08:49:37 GMT", "yesterday":
        assert get("/files/news", If_Modified_Since=since).status == 200
    (s.root / "www/news").write_text("newer")
    assert get("/files/news", If_None_Match=tag, If_Modified_Since=date).body == b"newer"


def test_a_site_at_the_root_of_one_host_yields_to_other_routes(get):
    a = get("/", host="www.test")
    assert (a.body, a.get("cache-control")) == (b"other/index.html", "max-age=3600")
    assert get("/health", host="www.test").body == b"alive\n"
    assert get("/files/blob", host="www.test").body == b"www/blob"
    assert get("/index.html").status == get("/filesblob").status == 404


def test_an_abandoned_download_closes_its_file(s):
    def is_closed():
        try:
            return not any("/large" in os.readlink(fd) for fd in list(os.scandir("/proc/%d/fd" % s.pid)))
        except FileNotFoundError:
            return False
    with Http(s.http) as h:
        h.send("GET /files/large HTTP/1.1\r\nHost: a\r\n\r\n")
        h.more()
    until(is_closed)


def test_a_reload_adds_a_site_or_says_what_is_wrong(s, get):
    for path, error in ("new/", "site 'new': path"), ("/files", "the same path"), ("/new", ""):
        s.sites["new"] = {"path": path, "folder": str(s.root / "other")}
        s.write_config()
        assert error in s.ctl("reload", check=not error).stderr
    assert get("/new/").body == b"other/index.html"
