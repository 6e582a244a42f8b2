"""A DNS server (nsd) for tests, on loopback, with zones of their own, signed ones too.

    dns = Dns({"test": "there SRV ...", "signed.example": "..."}, signed=["signed.example"]).start()
    s.config["host_types"]["people"]["plugins"]["names"] = dns.settings()

Nothing is asked elsewhere: names outside the zones are refused.
"""

import os
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time

from .process import descendants, kill_and_wait
from .server import Ports

PROGRAM = shutil.which("nsd") or shutil.which("nsd", path="/usr/sbin:/sbin")
HAS_TOOLS = PROGRAM is not None and shutil.which("ldns-signzone") is not None

HEAD = """$ORIGIN {name}.
$TTL 60
@ SOA ns hostmaster 1 3600 600 86400 60
@ NS ns
ns A 127.0.0.1
"""
CONFIG = """server:
  ip-address: 127.0.0.1@{port}
  server-count: 1
  rrl-ratelimit: 0
  username: ""
  zonesdir: "{folder}"
  database: ""
  pidfile: ""
  xfrdir: "{folder}"
  xfrdfile: ""
  zonelistfile: "{folder}/zone.list"
  logfile: "{folder}/log"
remote-control:
  control-enable: no
"""
ZONE = """zone:
  name: {name}
  zonefile: {name}.zone
"""


def tlsa_record(host, port, pem):
    """A line of a zone: the certificate of this server, by its key (DANE-EE, RFC 7671)."""
    key = subprocess.run("openssl x509 -in %s -noout -pubkey | openssl pkey -pubin -outform DER | "
                         "openssl dgst -sha256 -r" % pem, shell=True, check=True, text=True,
                         capture_output=True)
    return "_%d._tcp.%s TLSA 3 1 1 %s\n" % (port, host, key.stdout.split()[0])


class Dns:
    """zones: names, and lines of zone files. signed: names of zones. changed: pairs of texts, the
    first of which the second replaces when the zones are signed."""

    def __init__(self, zones, signed=(), changed=()):
        self.folder = tempfile.mkdtemp(prefix="mk-dns-")
        self.zones = zones
        self.process = None
        self.port, self.lock = Ports.take()
        self.anchor, self.keys = None, {}
        for name, lines in zones.items():
            with open(self.path(name + ".zone"), "w") as f:
                f.write(HEAD.format(name=name.rstrip(".")) + lines + "\n")
        for name in signed:
            self.sign(name)
        for name in zones:
            with open(self.path(name + ".zone")) as f:
                text = f.read()
            for old, new in changed:
                text = text.replace(old, new)
            with open(self.path(name + ".zone"), "w") as f:
                f.write(text)
        with open(self.path("nsd.conf"), "w") as f:
            f.write(CONFIG.format(port=self.port, folder=self.folder))
            f.write("".join(ZONE.format(name=name) for name in zones))

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def sign(self, name):
        def run(*words):
            return subprocess.run(words, cwd=self.folder, check=True, capture_output=True,
                                  text=True).stdout.strip()
        key = self.keys[name] = self.keys.get(name) or run("ldns-keygen", "-a", "ECDSAP256SHA256", "-k", name)
        run("ldns-signzone", "-o", name, "-f", "signed", name + ".zone", key)
        os.replace(self.path("signed"), self.path(name + ".zone"))
        self.anchor = self.path("anchor")
        with open(self.anchor, "a") as f, open(self.path(key + ".ds")) as ds:
            f.write(ds.read())

    def replace(self, name, lines):
        """Restarts with other records in a zone. Its key stays."""
        with open(self.path(name + ".zone"), "w") as f:
            f.write(HEAD.format(name=name) + lines + "\n")
        if name in self.keys:
            self.sign(name)
        children = descendants(self.process.pid)
        self.process.terminate()
        self.process.wait(20)
        for pid in children:
            kill_and_wait(pid)
        os.unlink(self.path("log"))
        self.start()

    def settings(self, **more):
        """Of the plugin `names`."""
        return {"resolver": ["127.0.0.1:%d" % self.port], "dnssec": self.anchor is not None,
                **({"trust_anchor": self.anchor} if self.anchor else {}), **more}

    def start(self):
        self.process = subprocess.Popen([PROGRAM, "-d", "-c", self.path("nsd.conf")],
                                        stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                                        stderr=subprocess.DEVNULL)
        deadline = time.monotonic() + 60
        while "nsd started" not in self.log():
            assert self.process.poll() is None and time.monotonic() < deadline, self.log()
            time.sleep(0.02)
        return self

    def log(self):
        if not os.path.exists(self.path("log")):
            return ""
        with open(self.path("log"), errors="replace") as f:
            return f.read()

    def close(self):
        if self.process:
            self.process.send_signal(signal.SIGTERM)
            try:
                self.process.wait(20)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        self.lock.close()
        shutil.rmtree(self.folder, ignore_errors=True)


SRV, TLSA = 33, 52


class Stub:
    """A resolver on loopback that passes questions on to `dns`, and changes the answers: `change(type, name,
    answer)` returns another one, or None for silence."""

    def __init__(self, dns, change=lambda type_, name, answer: answer):
        self.dns, self.change = dns, change
        self.sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.sock.bind(("127.0.0.1", 0))
        self.place = "127.0.0.1:%d" % self.sock.getsockname()[1]
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    @staticmethod
    def _question(packet):
        """Its name and type, and where it ends."""
        labels, at = [], 12
        while packet[at]:
            labels.append(packet[at + 1:at + 1 + packet[at]].decode().lower())
            at += 1 + packet[at]
        return ".".join(labels), struct.unpack_from("!H", packet, at + 1)[0], at + 5

    @classmethod
    def bare(cls, answer, rcode=None):
        """The answer without any record."""
        return (answer[:3] + bytes([answer[3] if rcode is None else rcode]) + answer[4:6] + bytes(6) +
                answer[12:cls._question(answer)[2]])

    @classmethod
    def without_proof(cls, answer):
        """An answer that there is no record loses what proves that."""
        return cls.bare(answer) if answer[6:8] == b"\0\0" else answer

    def _run(self):
        while (got := self.sock.recvfrom(4096))[0]:
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as upstream:
                upstream.settimeout(30)
                upstream.sendto(got[0], ("127.0.0.1", self.dns.port))
                name, type_, _ = self._question(got[0])
                answer = self.change(type_, name, upstream.recv(65535))
            if answer is not None:
                self.sock.sendto(answer, got[1])

    def close(self):
        self.sock.sendto(b"", self.sock.getsockname())
        self.thread.join()
        self.sock.close()
