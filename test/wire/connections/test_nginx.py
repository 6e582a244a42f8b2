"""Behind a real nginx and a real Caddy, with the configurations that docs/install/http.md gives."""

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
CADDY = shutil.which("caddy")
SIC, UPLOAD = "urn:xmpp:sic:1", "urn:xmpp:http:upload:0"
PUBLIC, VISITOR = "chat.example.org", "127.0.7.7"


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


def caddy_conf(s):
    """The same two ports. Caddy gets the test's certificate, and so contacts no CA."""
    with open(os.path.join(ROOT, "docs/install/http.md")) as f:
        site = re.search(r"(?ms)^chat.example.org \{\n(.*?)^\}", f.read()).group(1)
    return """{{
            admin off
            auto_https off
            default_bind 127.0.0.1
        }}
        https://:{s.front} {{
            tls {s.certs}/fullchain.pem {s.certs}/privkey.pem
            {site}
        }}
        http://:{s.bare} {{
            reverse_proxy 127.0.0.1:{s.http}
        }}
        """.format(s=s, site=site.replace(":5280", ":%d" % s.http))


def start_proxy(s, name):
    conf = s.path(name + ".conf")
    with open(conf, "w") as f:
        f.write(nginx_conf(s) if name == "nginx" else caddy_conf(s))
    if name == "nginx":
        return subprocess.Popen([NGINX, "-e", "stderr", "-c", conf])
    return subprocess.Popen([CADDY, "run", "--adapter", "caddyfile", "--config", conf],
                            env={"HOME": s.path("caddy")})


def manual_has(setting):
    with open(os.path.join(ROOT, "docs/install/http.md")) as f:
        return setting in f.read()


def wait_for(proxy, port):
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return socket.create_connection(("127.0.0.1", port)).close()
        except ConnectionError:
            assert proxy.poll() is None and time.monotonic() < deadline
            time.sleep(0.02)


@pytest.fixture(scope="module", params=[
    pytest.param("nginx", marks=pytest.mark.skipif(not NGINX, reason="no nginx")),
    pytest.param("caddy", marks=[pytest.mark.skipif(not CADDY, reason="no caddy"),
                                 pytest.mark.outside("starts Caddy")])])
def s(request):
    s = mk.Server({"host_types": {"people": {"plugins": {
        "invite": {"page": "https://%s/invite/@HOST@/" % PUBLIC},
        "register": {"without_tls": manual_has("register: { without_tls: yes }")},
        "bosh": {}, "client-api": {}, "websocket": {}, "upload": {"url": "https://" + PUBLIC}}}}})
    s.http = s.add_http(unsafe_plain_without_tls=True, public_url="https://" + PUBLIC)
    s.ws_port = s.bosh_port = s.front = s.new_port()
    s.bare = s.new_port()
    s.start()
    proxy = start_proxy(s, request.param)
    try:
        wait_for(proxy, s.front)
        wait_for(proxy, s.bare)
        yield s
    finally:
        proxy.terminate()
        proxy.wait(TIMEOUT)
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


@pytest.mark.skipif(not NGINX, reason="no nginx")
@pytest.mark.parametrize("s", ["nginx"], indirect=True)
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
