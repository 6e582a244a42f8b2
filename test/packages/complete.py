"""A family's first day: `meerkatctl setup`, the records that it prints, and what people do then.

Needs a network namespace of its own that has ADDRESS. nsd is the DNS, pebble the CA, and Prosody the rest of
the world. test_complete.py runs the story on the build; as a program, it uses the installed packages.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
import types
import urllib.parse

import mk
from mk import certs, muc, others, push
from mk.dns import Dns
from mk.installed import ADDRESS
from mk.turn_client import Turn, offered

DOMAIN, FRIENDS, PUSH = "family.example", "friends.example", "push.friends.example"
ALICE = mk.Account("alice", DOMAIN, "seven green lanterns")


def eventually(action):
    """Repeats it while it can't connect, or does not trust the certificate."""
    deadline = time.monotonic() + 180
    while True:
        try:
            return action()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def https(cafile, url, method="GET", body=None, headers=None):
    """Every host is this machine."""
    u = urllib.parse.urlsplit(url)
    with contextlib.closing(http.client.HTTPConnection(u.netloc)) as c:
        c.sock = ssl.create_default_context(cafile=cafile).wrap_socket(
            socket.create_connection(("127.0.0.1", u.port or 443), 30), server_hostname=u.hostname)
        c.request(method, url.split(u.netloc, 1)[1], body, headers or {})
        answer = c.getresponse()
        return answer.status, answer.read()


class Friends(others.Prosody):
    """It insists on valid certificates, and has a phone app's push service."""
    settings = "s2s_secure_auth = true"

    def configure(self, dns):
        super().configure(dns)
        with open(self.path("prosody.cfg.lua"), "a") as f:
            f.write('Component "%s"\n    component_secret = "shared"\n' % PUSH)


class World(contextlib.ExitStack):
    def start(self, folder):
        """The server must be able to read the folder."""
        self.dns = Dns({"example": ""}, signed=["example"])
        self.callback(self.dns.close)
        self.dns.start()
        resolver = "127.0.0.1:%d" % self.dns.port
        self.cafile, anchor = os.path.join(folder, "root.pem"), os.path.join(folder, "anchor")
        shutil.copy(self.dns.anchor, anchor)
        api = self.start_ca(certs.make(os.path.join(folder, "pebble"), "127.0.0.1"), resolver)
        self.options = ["--resolver", resolver, "--trust-anchor", anchor, "--acme-ca-file", api,
                        "--acme-directory", "https://127.0.0.1:14000/dir"]
        own = certs.make(os.path.join(folder, "friends"), FRIENDS, PUSH)
        self.friends = Friends(FRIENDS, ADDRESS, own, self.cafile)
        self.callback(self.friends.close)
        self.bob = self.friends.account("bob")
        self.publish("")
        self.friends.start(self.dns)

    def start_ca(self, folder, resolver):
        api = folder + "/fullchain.pem"
        with open(folder + "/config", "w") as f:
            json.dump({"pebble": {
                "listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
                "certificate": api, "privateKey": folder + "/privkey.pem",
                "httpPort": 80, "tlsPort": 443}}, f)
        pebble = self.enter_context(subprocess.Popen(
            ["pebble", "-config", folder + "/config", "-dnsserver", resolver], stdout=subprocess.DEVNULL,
            env=dict(os.environ, PEBBLE_VA_NOSLEEP="1", PEBBLE_WFE_NONCEREJECT="0")))
        self.callback(pebble.kill)
        with open(self.cafile, "wb") as f:
            f.write(eventually(lambda: https(api, "https://127.0.0.1:15000/roots/0"))[1])
        return api

    def publish(self, said):
        records = re.findall(r"(?m)^ *(\S+\. .*\b(?:A|AAAA|CNAME|SRV) .*\n)", said)
        self.dns.replace("example", "".join(records) + others.zone(self.friends) +
                         "_xmpp-server._tcp.%s. SRV 0 0 %d host-friends\n" % (PUSH, self.friends.s2s_port))


def register(server, link):
    status, page = https(server.cafile, link)
    assert status == 200
    token = re.search(r"xmpp:%s\?register;preauth=([\w-]+)" % DOMAIN, page.decode()).group(1)
    with mk.Client(server).start("direct") as c:
        for request in ("<preauth xmlns='urn:xmpp:pars:0' token='%s'/>" % token,
                        "<query xmlns='jabber:iq:register'><username>%s</username><password>%s</password>"
                        "</query>" % (ALICE.user, ALICE.password)):
            answer = c.iq("set", request, to=DOMAIN)
            assert answer.get("type") == "result", mk.to_str(answer)


def administer(cafile):
    for path in "console/", "account/":
        assert https(cafile, "https://%s/%s" % (DOMAIN, path))[0] == 200, path
    login = base64.b64encode(("alice@%s:%s" % (DOMAIN, ALICE.password)).encode()).decode()
    url = "https://%s/api/v1/domains" % DOMAIN
    assert https(cafile, url)[0] == 401
    assert https(cafile, url, headers={"Authorization": "Basic " + login})[0] == 200


def upload(cafile, alice):
    slot, = alice.iq("get", "<request xmlns='urn:xmpp:http:upload:0' filename='a.txt' size='5' "
                     "content-type='text/plain'/>", to="upload." + DOMAIN)
    put, get = (mk.child(slot, name).get("url") for name in ("put", "get"))
    assert get.startswith("https://%s/" % DOMAIN)
    assert https(cafile, put, "PUT", b"hello", {"Content-Type": "text/plain"})[0] == 201
    assert https(cafile, get) == (200, b"hello")


def call(alice):
    with Turn(ADDRESS, offered(alice)["turn", "udp"]) as turn:
        assert turn.allocate() == 0 and turn.relay_to(ADDRESS) == 0


def meet(alice, bob):
    room = muc.Room("kitchen@conference." + DOMAIN)
    room.join(alice, "Alice")
    assert alice.iq("set", "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' "
                    "type='submit'/></query>", to=room.jid).get("type") == "result"
    assert muc.error(room.refused(bob, "Bob"))[1] == "registration-required"
    alice.send("<message to='%s'><x xmlns='%s'><invite to='%s'/></x></message>" % (
        room.jid, muc.MUC.USER, bob.bare))
    room.settled(alice)
    assert room.join(bob, "Bob").nicks == ["Alice"]
    bob.message(room.jid, "Hello!", "groupchat")
    alice.until(lambda e: mk.text(e, "body") == "Hello!")
    rooms = bob.iq("get", "<query xmlns='http://jabber.org/protocol/disco#items'/>",
                   to="conference." + DOMAIN)
    assert rooms.get("type") == "result" and "kitchen" not in mk.to_str(rooms)
    bob.send("<presence to='his@conference.%s/Bob'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
             % DOMAIN)
    bob.until(lambda e: e.get("from", "").startswith("his@") and e.get("type") == "error")
    room.leave(alice)


def wake(world, alice, bob):
    with eventually(lambda: push.App(world.friends, 5347, PUSH).login("shared")) as app:
        push.enable(alice, "her-phone", service=PUSH)
        alice.close()
        bob.message(alice.bare, "Are you awake?")
        assert push.node(app.published()) == "her-phone"


def story(world, said, ctl):
    """said: the output of setup, whose records are published. ctl runs meerkatctl, and returns its output."""
    server = types.SimpleNamespace(domain=DOMAIN, port=5222, port_tls=443, cafile=world.cafile)
    eventually(lambda: https(world.cafile, "https://conference.%s/health" % DOMAIN))
    register(server, re.search(r"https://\S+/invite/\S+", said).group())
    administer(world.cafile)
    with mk.Client(server, ALICE) as alice, mk.Client(world.friends, world.bob) as bob:
        alice.login(tls="direct", presence="")
        bob.login(presence="")
        upload(world.cafile, alice)
        call(alice)
        meet(alice, bob)
        wake(world, alice, bob)
    assert "/invite/" not in ctl("setup", DOMAIN)
    return server


def main():
    def ctl(*words):
        p = subprocess.run(["meerkatctl", *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                           text=True)
        print("$ meerkatctl", *words, "\n" + p.stdout, flush=True)
        p.check_returncode()
        return p.stdout

    with World() as world:
        folder = tempfile.mkdtemp(dir="/etc/meerkat")
        os.chmod(folder, 0o755)
        world.start(folder)
        shutil.copy(world.cafile, "/usr/local/share/ca-certificates/pebble.crt")
        subprocess.run(["update-ca-certificates"], check=True)
        said = ctl("setup", DOMAIN, "--kind", "family", *world.options)
        world.publish(said)
        server = story(world, said, ctl)
        ctl("check")
        with mk.Client(server, ALICE).login(tls="direct") as alice:
            ctl("upgrade")
            upload(world.cafile, alice)


if __name__ == "__main__":
    main()
