"""A push service on loopback, and a browser's subscription there (RFC 8030, 8291)."""

import base64
import hashlib
import hmac
import http.server
import json
import os
import queue
import ssl
import threading
import time

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec as crypto
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

import mk
from mk import certs
from mk.push import OPTIONS
from mk.xml import esc


def unb64(s):
    return base64.urlsafe_b64decode(s + "=" * (-len(s) % 4))


def b64(b):
    return base64.urlsafe_b64encode(b).rstrip(b"=").decode()


class PushService:
    """Takes messages for browsers, and answers what the test says. Its answers are late, and it closes a
    connection after five of them."""

    def __init__(self, folder):
        self.got, self.status, self.peers = queue.Queue(), 201, set()
        self.headers = {}
        self.go_on = threading.Event()         # for requests to /slow
        service = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version, answered = "HTTP/1.1", 0

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                status, headers = service.status, service.headers
                service.peers.add(self.client_address)
                service.got.put((self.path, self.headers, body))
                if self.path == "/slow":
                    service.go_on.wait(120)
                time.sleep(0.02)
                self.answered += 1
                self.send_response(status)
                for header in headers.items():
                    self.send_header(*header)
                if self.answered == 5:
                    self.send_header("Connection", "close")
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *args):
                pass

        self.cafile = os.path.join(certs.make(folder, "127.0.0.1"), "fullchain.pem")
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.server.socket.listen(64)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.cafile, os.path.join(folder, "privkey.pem"))
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True,
                                                 do_handshake_on_connect=False)
        self.origin = "https://127.0.0.1:%d" % self.server.server_port
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def take(self):
        return self.got.get(timeout=mk.client.TIMEOUT)

    def close(self):
        self.server.shutdown()
        self.server.server_close()


class Browser:
    """A subscription, and the keys to read what comes for it."""

    def __init__(self, service, path="/push/abc"):
        self.endpoint = service.origin + path
        self.key = crypto.generate_private_key(crypto.SECP256R1())
        self.public = self.key.public_key().public_bytes(
            serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
        self.secret = os.urandom(16)

    def form(self, **changed):
        fields = dict({"FORM_TYPE": OPTIONS, "endpoint": self.endpoint, "p256dh": b64(self.public),
                       "auth": b64(self.secret)}, **changed)
        return "<x xmlns='jabber:x:data' type='submit'>%s</x>" % "".join(
            "<field var='%s'><value>%s</value></field>" % (k, esc(v)) for k, v in fields.items())

    def read(self, body):
        """RFC 8291 3.4, RFC 8188 2"""
        salt, sender = body[:16], body[21:21 + body[20]]
        shared = self.key.exchange(crypto.ECDH(), crypto.EllipticCurvePublicKey.from_encoded_point(
            crypto.SECP256R1(), sender))

        def derive(salt, key, info, n):
            return hmac.new(hmac.new(salt, key, hashlib.sha256).digest(), info + b"\1",
                            hashlib.sha256).digest()[:n]
        key = derive(self.secret, shared, b"WebPush: info\0" + self.public + sender, 32)
        plain = AESGCM(derive(salt, key, b"Content-Encoding: aes128gcm\0", 16)).decrypt(
            derive(salt, key, b"Content-Encoding: nonce\0", 12), body[21 + len(sender):], None)
        assert plain.rstrip(b"\0")[-1:] == b"\2"
        return json.loads(plain.rstrip(b"\0")[:-1])
