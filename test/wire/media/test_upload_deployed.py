"""XEP-0363 as it is deployed: other host names, real HTTP libraries, gateways, and folders that fail."""

import glob
import os
import shutil
import urllib.parse

import pytest

from mk import child, component
from mk.http import Http
from mk.nodes import Nodes
from support.upload import NS, condition, get, put, slot, upload, with_upload
from support.upload_deployed import ready, wait_until_ready

GATEWAYS = {"components": {"one.meerkat.test": {"secret": "s"}, "two.example.net": {"secret": "s"}}}


@pytest.fixture(scope="module")
def s():
    s = with_upload(per_day="100", component_per_day="1000")
    s.config["host_types"]["people"]["plugins"]["component"] = GATEWAYS
    s.config["host_types"]["strangers"]["plugins"]["upload"] = {"dir": s.path("strange"), "components": False}
    component.listen(s)
    s.start()
    yield s
    s.close()


@pytest.fixture
def alice(s, connect):
    return connect(s.account(), server=s)


def files_of(s):
    return glob.glob(s.path("data", "upload", "*", "*", "*"))


@pytest.mark.parametrize("host", ["chat.example.org", "127.0.0.1:5280", "strange.test"])
def test_any_host_reaches_the_files_of_the_domain(s, alice, host):
    """strange.test is of a host type with another folder."""
    to, from_ = slot(alice)
    assert put(s, to, b"12345", host=host).status == 201
    assert get(s, from_, host=host).body == get(s, from_).body == b"12345"
    assert not os.path.exists(s.path("strange"))


@pytest.mark.parametrize("rewrite", [
    lambda q: q.replace("%2F", "/").replace("%3B", ";").replace("%2B", "+"), str.lower,
    lambda q: urllib.parse.urlencode(sorted(urllib.parse.parse_qsl(q)))])
def test_a_library_rewrites_the_query(s, connect, rewrite):
    type_ = "image/svg+xml; charset=utf-8"
    account = s.account("zoë+" + os.urandom(4).hex())
    to, from_ = slot(connect(account, server=s), type_=type_)
    path, query = to.split("?")
    assert rewrite(query) != query
    assert put(s, path + "?" + rewrite(query).replace("svg", "png"), b"12345", None).status == 403
    assert put(s, path + "?" + rewrite(query), b"12345", type_).status == 201
    assert get(s, from_)["content-type"] == type_
    assert s.ctl_json("upload", "usage", account.jid)[0]["bytes"] == 5


@pytest.mark.parametrize("asked, sent, served", [
    ('video/webm; codecs="vp8, opus"',) * 3,
    ("video/webm;codecs=vp8,opus", "video/webm", 'video/webm;codecs="vp8,opus"'),
    ("audio/ogg; codecs=opus", "audio/ogg;codecs=opus", "audio/ogg; codecs=opus"),
    ("text/plain", "Text/Plain; charset=UTF-8", "text/plain"),
    (None, "image/png;,text/html", "image/png")])
def test_types_with_parameters(s, alice, asked, sent, served):
    to, from_ = slot(alice, type_=asked)
    assert put(s, to, b"12345", sent).status == 201
    assert get(s, from_)["content-type"] == served


def ask_as(gateway, from_, size, to="upload.meerkat.test"):
    gateway.send("<iq type='get' id='1' from='%s' to='%s'><request xmlns='%s' filename='a.png' size='%d'/>"
                 "</iq>" % (from_, to, NS, size))
    return gateway.until(lambda e: e.get("id") == "1")


def paths(answer):
    return ("/" + child(child(answer, "slot", NS), n, NS).get("url").split("/", 3)[3] for n in ("put", "get"))


def test_each_gateway_has_a_quota_for_all_its_addresses(s):
    for host in GATEWAYS["components"]:
        with component.Component(s, s.component_port, host).login("s") as gateway:
            to, from_ = paths(ask_as(gateway, host, 600))
            assert put(s, to, b"x" * 600).status == 201
            assert get(s, from_).body == b"x" * 600
            assert ask_as(gateway, "contact@%s/r" % host, 400).get("type") == "result"
            assert condition(ask_as(gateway, "contact@%s/r" % host, 401)) == "resource-constraint"
            assert condition(ask_as(gateway, host, 1, to="upload.strange.test")) == "forbidden"


def test_a_missing_file(s, alice):
    before = set(files_of(s))
    from_ = upload(s, alice, b"12345")
    os.unlink((set(files_of(s)) - before).pop())
    assert get(s, from_).status == get(s, from_, "HEAD").status == 404
    s.wait_log("an uploaded file is missing.* user=%s" % alice.account.user)
    assert ready(s) == (200, "ready")


def test_ready_follows_the_folder(connect):
    """It is ready again without an upload, since a balancer would send it none."""
    s = with_upload()
    folder = s.config["host_types"]["people"]["plugins"]["upload"]["dir"] = s.path("volume", "files")
    s.start()
    try:
        failing = (503, "uploads cannot be written to their folder")
        assert ready(s) == failing
        os.mkdir(s.path("volume"))
        wait_until_ready(s)
        c = connect(s.account(), server=s)
        upload(s, c, b"12345")
        shutil.rmtree(s.path("volume"))
        assert put(s, slot(c)[0], b"12345").status == 503
        assert ready(s) == ready(s) == failing
        with Http(s.http) as h:
            assert h.get("/health").status == 200
        os.mkdir(s.path("volume"))
        wait_until_ready(s)
        s.stop()
        assert [name for _, _, names in os.walk(folder) for name in names] == []
    finally:
        s.close()


def test_files_on_another_node():
    """Of a gateway and of a domain; one that is lost there; and while that node is away."""
    nodes = Nodes(2, {"host_types": {"people": {"plugins": {"upload": {}, "component": GATEWAYS}}}})
    try:
        for s in nodes.servers:
            s.http = s.add_http()
            component.listen(s)
        nodes.start().agree()
        one, other = nodes
        with component.Component(one, one.component_port, "one.meerkat.test").login("s") as gateway:
            slots = [tuple(paths(ask_as(gateway, "contact%d@one.meerkat.test" % k, 5))) for k in range(4)]
        given = one.ctl_json("upload", "slot", one.domain, "a.png", "5")[0]
        slots.append(tuple("/" + given[n].split("/", 3)[3] for n in ("put", "get")))
        for to, from_ in slots:
            assert put(other, to, b"12345").status == 201
            assert get(one, from_).body == b"12345"
        for name in files_of(one) + files_of(other):
            os.unlink(name)
        assert get(one, from_).status == get(other, from_).status == 404
        one.wait_log("an uploaded file is missing")
        other.stop()
        assert get(one, from_).status == 503
        one.wait_log("the node that has an uploaded file is away|another node did not send a part")
    finally:
        nodes.close()
