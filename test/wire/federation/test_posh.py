"""RFC 7711: certificates that a domain's own web server names. The other server is played by the tests."""

import base64
import hashlib
import http.server
import json
import os
import random
import ssl
import threading

import pytest

from mk import NS, child, name
from mk.dns import HAS_TOOLS, Dns
from mk.federation import SERVER, Played
from mk.server import BUILD

HERE, THERE, HOSTING = "here.example", "there.example", "hosting.example"
PATH = "/.well-known/posh/xmpp-server.json"
HAS_PLUGIN = os.path.exists(os.path.join(BUILD, "modules", "posh.so"))
pytestmark = pytest.mark.skipif(not HAS_TOOLS or not HAS_PLUGIN, reason="no nsd, or no libcurl")


class Web(http.server.ThreadingHTTPServer):
    """A web server on an address of its own, at port 443."""
    daemon_threads = True

    def __init__(self, certificate):
        for _ in range(20):
            try:
                host = "127.%d.%d.9" % (random.randrange(1, 250), random.randrange(250))
                super().__init__((host, 443), Page)
                break
            except PermissionError:
                pytest.skip("port 443 is not for us")
            except OSError:
                continue
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate + "/fullchain.pem", certificate + "/privkey.pem")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.pages, self.asked = {}, []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        pass                   # who does not trust the certificate


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        url = "https://" + self.headers["Host"] + self.path
        self.server.asked.append(url)
        page = self.server.pages.get(url)
        if isinstance(page, str):
            self.send_response(302)
            self.send_header("Location", page)
        else:
            self.send_response(200 if page else 404)
        body = json.dumps(page).encode()
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format, *args):
        pass


def names(certificate, expires=600):
    """The document that names it."""
    with open(certificate + "/fullchain.pem") as f:
        der = ssl.PEM_cert_to_DER_cert(f.read())
    return {"fingerprints": [{"sha-256": base64.b64encode(hashlib.sha256(der).digest()).decode()}],
            "expires": expires}


@pytest.fixture
def stage(network, connect):
    """A server, which takes nothing less than a certificate, and a user there; there.example, whose
    certificate is that of its hosting company; and the web server of both."""
    web = Web(network.certificate(THERE, HOSTING))
    there = Played(THERE, network.certificate(HOSTING, known=False))
    dns = Dns({"example": "there A %s\nhosting A %s\nhost A 127.0.0.1\n"
               "_xmpp-server._tcp.there SRV 0 0 %s host\n" % (
                   web.server_address[0], web.server_address[0], there.place.split(":")[1])}).start()
    s = network.server(HERE, require="certificate", retry="0",
                       plugins={"names": dns.settings(), "posh": {"trusted": network.trusted}})
    yield s, connect(s.start().account("juliet"), server=s, presence=""), there, web
    web.shutdown()
    web.server_close()
    there.close()
    dns.close()


@pytest.mark.parametrize("way", ["possession", "reference", "redirect"])
def test_the_web_server_names_the_certificate(stage, way):
    """3.1, 3.2, 10; and 6: it is asked once."""
    s, juliet, there, web = stage
    document, other = names(there.certificate), "https://%s/elsewhere.json" % HOSTING
    at = "https://" + THERE + PATH
    web.pages = {"possession": {at: document},
                 "reference": {at: {"url": other, "expires": 86400}, other: document},
                 "redirect": {at: other, other: document}}[way]
    for _ in range(2):
        juliet.message("romeo@" + THERE, "hello")
        c = there.accept()
        c.expect("result")
        c.send("<db:result from='%s' to='%s' type='valid'/>" % (THERE, HERE))
        c.expect("message", SERVER)
        s.ctl("s2s", "reset", THERE)
        assert c.event()[0] == "close"
        c.send("</stream:stream>")
        c.expect_end()
    c = there.connect(s, certificate=there.certificate)
    assert child(c.features, "mechanisms", NS.SASL) is not None
    assert web.asked == list(web.pages)


@pytest.mark.parametrize("document", [
    None, {"fingerprints": [{"sha-256": "4/mggdlVx8A3pvHAWW5sD+qJyMtUHgiRuPjVC48N0XQ="}], "expires": 9},
    {"url": "https://%s%s" % (THERE, PATH), "expires": 9}, {"url": "http://%s/" % HOSTING, "expires": 9},
    "https://%s%s" % (THERE, PATH)])
def test_nobody_names_it(stage, document):
    s, juliet, there, web = stage
    web.pages = {"https://" + THERE + PATH: document}
    sent = juliet.message("romeo@" + THERE, "hello")
    there.accept().expect_closed()
    e = juliet.until(lambda e: e.get("id") == sent)
    assert child(child(e, "error"), "remote-server-timeout") is not None
    assert "POSH: http" in s.ctl("s2s", "why", THERE).stdout
    c = there.connect(s, certificate=there.certificate)
    assert child(c.features, "mechanisms", NS.SASL) is None


def test_a_web_server_that_nobody_trusts(stage, network):
    """4: its own certificate has to be right."""
    s, juliet, there, web = stage
    web.pages = {"https://" + THERE + PATH: names(there.certificate)}
    s.config["host_types"]["people"]["plugins"]["posh"]["trusted"] = there.certificate + "/fullchain.pem"
    s.restart()
    juliet.login(None, presence="")
    juliet.message("romeo@" + THERE, "hello")
    there.accept().expect_closed()
    assert name(juliet.until(lambda e: e.get("type") == "error")) == "message"
    assert web.asked == []
