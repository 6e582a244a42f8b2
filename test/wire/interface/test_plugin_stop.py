"""A plugin stops while it holds handles, or while others hold its instance."""

import base64
import os

import pytest

import mk
from mk.http import Http

URL = "https://meerkat.test"


@pytest.fixture(scope="module")
def s():
    s = mk.Server()
    s.http = s.add_http(body_timeout="10m")
    s.env.update(MALLOC_PERTURB_="165", GLIBC_TUNABLES="glibc.malloc.tcache_count=0")
    s.config["server"]["plugin_dirs"] = [os.path.join(s.build, d) for d in ("modules", "modules-test")]
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins.update({"holding": {}, "client-api": {}, "upload": {"url": URL}})
    yield s.start()
    s.close()


@pytest.mark.parametrize("until", ["worker_stop", "stop"])
def test_timers_and_requests_stay_valid_until_the_plugin_releases_them(s, connect, until):
    c = connect(s.account(), server=s)
    c.send("<iq type='get' id='held' to='%s'><hold xmlns='urn:test:holding' until='%s'/></iq>" % (
        s.domain, until))
    c.ping()
    s.ctl("plugin", "reload", "holding")
    assert mk.child(mk.child(c.answer("held"), "error"), "service-unavailable") is not None
    s.wait_log("released.* until=%s$" % until)
    c.expect_nothing()


def test_a_reload_ends_an_event_stream_in_order(s):
    a = s.account()
    login = base64.b64encode(("%s:%s" % (a.jid, a.password)).encode()).decode()
    with Http(s.http) as h:
        h.send("GET /api/sse HTTP/1.1\r\nHost: %s\r\nAuthorization: Basic %s\r\n\r\n" % (s.domain, login))
        h.more()
        s.ctl("plugin", "reload", "client-api")
        assert h.answer().status == 200


def begin_upload(c, h):
    a = c.iq("get", "<request xmlns='urn:xmpp:http:upload:0' filename='a' size='5'/>",
             to="upload.meerkat.test")
    h.send("PUT %s HTTP/1.1\r\nHost: meerkat.test\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n"
           % mk.child(mk.child(a, "slot"), "put").get("url").removeprefix(URL))
    assert h.answer().status == 100


def test_a_reload_ends_an_upload_that_is_under_way(s, connect):
    c = connect(s.account(), server=s)
    with Http(s.http) as h:
        begin_upload(c, h)
        s.ctl("plugin", "reload", "upload")
        h.expect_end()
    with Http(s.http) as h:
        begin_upload(c, h)
        h.send("12345")
        assert h.answer().status == 201
