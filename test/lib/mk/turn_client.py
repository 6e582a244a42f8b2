"""A TURN client over UDP (RFC 8656), as far as tests need one."""

import hashlib
import hmac
import ipaddress
import os
import socket
import struct

COOKIE = bytes.fromhex("2112a442")
ALLOCATE, CREATE_PERMISSION, SEND = 0x003, 0x008, 0x016
USERNAME, INTEGRITY, ERROR, PEER, DATA, REALM, NONCE, FAMILY, TRANSPORT = 6, 8, 9, 18, 19, 20, 21, 23, 25


def offered(client):
    """The attributes of each service of XEP-0215, by type and transport."""
    answer = client.iq("get", "<services xmlns='urn:xmpp:extdisco:2'/>", to=client.domain)
    return {(s.get("type"), s.get("transport")): s.attrib
            for s in answer.iter("{urn:xmpp:extdisco:2}service")}


def _attribute(kind, value):
    return struct.pack("!HH", kind, len(value)) + value + bytes(-len(value) % 4)


class Turn:
    """Requests return the error code, or 0."""

    def __init__(self, address, service):
        self.server, self.service = (address, int(service["port"])), service
        self.sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.sock.settimeout(0.2)
        self.challenge = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.sock.close()

    def _message(self, method, body, peer):
        tail = COOKIE + os.urandom(12)
        if peer:
            address = ipaddress.ip_address(peer[0]).packed
            body += _attribute(PEER, struct.pack("!HH", 1 if len(address) == 4 else 2, peer[1] ^ 0x2112) +
                               bytes(a ^ b for a, b in zip(address, tail)))
        if self.challenge and method != SEND:
            user, realm = self.service["username"].encode(), self.challenge[REALM]
            body += _attribute(USERNAME, user) + _attribute(REALM, realm)
            body += _attribute(NONCE, self.challenge[NONCE])
            key = hashlib.md5(b":".join((user, realm, self.service["password"].encode()))).digest()
            signed = struct.pack("!HH", method, len(body) + 24) + tail + body
            body += _attribute(INTEGRITY, hmac.digest(key, signed, "sha1"))
        return struct.pack("!HH", method, len(body)) + tail + body

    def _exchange(self, message):
        """Retransmits, so it also waits for a server that is starting."""
        for _ in range(300):
            self.sock.sendto(message, self.server)
            try:
                while (answer := self.sock.recv(2048))[8:20] != message[8:20]:
                    pass
                return answer[20:]
            except TimeoutError:
                pass
        raise AssertionError("the TURN server does not answer")

    def _request(self, method, body=b"", peer=None):
        rest, found = self._exchange(self._message(method, body, peer)), {}
        while rest:
            kind, n = struct.unpack_from("!HH", rest)
            found[kind], rest = rest[4:4 + n], rest[4 + n + -n % 4:]
        code = found[ERROR][2] * 100 + found[ERROR][3] if ERROR in found else 0
        if code == 438 or code == 401 and not self.challenge:
            self.challenge = found
            return self._request(method, body, peer)
        return code

    def allocate(self, ipv6=False):
        return self._request(ALLOCATE, _attribute(TRANSPORT, b"\x11\0\0\0") +
                             _attribute(FAMILY, bytes((1 + ipv6, 0, 0, 0))))

    def relay_to(self, address):
        """Opens a socket on that local address. If the server permits it as a peer, data must arrive."""
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as peer:
            peer.settimeout(30)
            peer.bind((address, 0))
            code = self._request(CREATE_PERMISSION, peer=peer.getsockname())
            if code == 0:
                media = self._message(SEND, _attribute(DATA, b"media"), peer.getsockname())
                self.sock.sendto(media, self.server)
                assert peer.recv(100) == b"media"
            return code
