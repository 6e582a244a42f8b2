"""Behind a real nginx, with the configuration that docs/install/http.md gives."""

import os
import re
import shutil
import socket
import subprocess
import time

import pytest

import mk
from mk import child, text
from mk.api import basic
from mk.bosh import BoshClient
from mk.client import TIMEOUT
from mk.federation import NOBODY
from mk.http import Http
from mk.server import ROOT
from mk.ws import WsClient

NGINX = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
SIC, UPLOAD = "urn:xmpp:sic:1", "urn:xmpp:http:upload:0"
PUBLIC, VISITOR = "chat.example.org", "127.0.7.7"

pytestmark = pytest.mark.skipif(not NGINX, reason="no nginx")


def nginx_conf(s):
    """s.front has the manual's location and TLS; s.bare has nothing but proxy_pass."""
    with open(os.path.join(ROOT, "docs/install/http.md")) as f:
        location = re.search(r"(?ms)^location / \{.*?^\}", f.read()).group()
    folders = "".join("%s_temp_path %s;" % (kind, s.path("nginx-" + kind))
                      for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    return """daemon off; master_process off; pid {pid}; events {{}}
        http {{ access_log off; {folders}
            server {{ listen 127.0.0.1:{s.front} ssl; ssl_certificate {s.certs}/fullchain.pem;
                ssl_certificate_key {s.certs}/privkey.pem; {location} }}
            server {{ listen 127.0.0.1:{s.bare}; location / {{ proxy_pass http://127.0.0.1:{s.http}; }} }}
        }}""".format(s=s, pid=s.path("nginx.pid"), folders=folders,
                     location=location.replace(":5280", ":%d" % s.http))


def manual_has(setting):
    with open(os.path.join(ROOT, "docs/install/http.md")) as f:
        return setting in f.read()


def wait_for(nginx, port):
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return socket.create_connection(("127.0.0.1", port)).close()
        except ConnectionError:
            assert nginx.poll() is None and time.monotonic() < deadline
            time.sleep(0.02)


@pytest.fixture(scope="module")
def s():
    s = mk.Server({"host_types": {"people": {"plugins": {
        "invite": {"page": "https://%s/invite/@HOST@/" % PUBLIC},
        "register": {"without_tls": manual_has("register: { without_tls: yes }")},
        "bosh": {}, "client-api": {}, "websocket": {}, "upload": {"url": "https://" + PUBLIC}}}}})
    s.http = s.add_http(unsafe_plain_without_tls=True, public_url="https://" + PUBLIC)
    s.ws_port = s.bosh_port = s.front = s.new_port()
    s.bare = s.new_port()
    with open(s.path("nginx.conf"), "w") as f:
        f.write(nginx_conf(s))
    s.start()
    nginx = subprocess.Popen([NGINX, "-e", "stderr", "-c", s.path("nginx.conf")])
    try:
        wait_for(nginx, s.front)
        yield s
    finally:
        nginx.terminate()
        nginx.wait(TIMEOUT)
        s.close()


def visit(s):
    return Http(s.front, s.cafile, s.domain, source=VISITOR)


def test_the_home_page_and_an_invitation(s):
    link = s.command("invite create", domain=s.domain)["rows"][0]["page"]
    with visit(s) as h:
        assert b"Install an app" in h.get("/", host=PUBLIC).body
        page = h.get(link.removeprefix("https://" + PUBLIC), host=PUBLIC).body
        assert b"You are invited" in page and b"<form" in page


class WsVisitor(WsClient):
    def raw(self, port=None):
        self.sock = visit(self.server).sock


class BoshVisitor(BoshClient):
    path = "/http-bind/"

    def connection(self):
        return self.free.pop() if self.free else visit(self.server)


@pytest.mark.parametrize("kind", [WsVisitor, BoshVisitor])
def test_a_web_client_has_its_own_address(s, connect, kind):
    bob = connect(s.account(), server=s, presence="")
    with kind(s, s.account()) as c:
        c.login()
        assert text(child(c.iq("get", "<address xmlns='%s'/>" % SIC), "address", SIC), "ip") == VISITOR
        bob.message(c.jid, "x" * 70000)
        assert text(c.expect("message"), "body") == "x" * 70000


def test_metrics_are_not_public(s):
    with visit(s) as h:
        assert h.get("/health").status == 200
        assert h.get("/metrics").status == h.get("/metrics", X_Forwarded_For="127.0.0.1").status == 403
    with Http(s.bare) as h:
        assert (h.get("/health").status, h.get("/metrics").status) == (200, 403)
    with Http(s.http) as h:
        assert h.get("/metrics").status == 200


def test_the_api_takes_passwords_and_logs_the_visitor(s):
    account = s.account()
    with visit(s) as h:
        right = basic(account.jid, account.password)
        assert h.get("/api/contacts", PUBLIC, Authorization=right).status == 200
        assert h.get("/api/contacts", PUBLIC, Authorization=basic(account.jid, "wrong"),
                     X_Forwarded_For="192.0.2.1", Forwarded="for=192.0.2.1").status == 401
    s.wait_log("a wrong password or token came.* remote=" + VISITOR)


def test_host_meta_names_the_proxy(s):
    with visit(s) as h:
        assert b"wss://%s/xmpp-websocket" % PUBLIC.encode() in h.get("/.well-known/host-meta").body


def test_a_file_goes_there_and_back(s, connect):
    body = os.urandom(3000000)
    slot = child(connect(s.account(), server=s).iq(
        "get", "<request xmlns='%s' filename='très 100%%.bin' size='%d'/>" % (UPLOAD, len(body)),
        to="upload." + s.domain), "slot", UPLOAD)
    put, get = (child(slot, name, UPLOAD).get("url").split(PUBLIC, 1)[1] for name in ("put", "get"))
    with visit(s) as h:
        h.send("PUT %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n" % (put, PUBLIC, len(body)))
        h.send(body)
        assert h.answer().status == 201
        assert h.get(get, PUBLIC).body == body


def test_check_notices_the_size_limit_of_nginx(s):
    def upload(url):
        s.config["host_types"]["people"]["plugins"]["upload"]["url"] = url
        s.write_config()
        s.ctl("reload")
    s.config["check"] = {"resolver": NOBODY, "timeout": "20s"}
    upload("http://127.0.0.1:%d" % s.bare)
    try:
        assert "client_max_body_size" in s.ctl("check", s.domain, check=False).stdout
    finally:
        upload("https://" + PUBLIC)
