"""TLS of Python: channel bindings (RFC 5929, RFC 9266), contexts, first bytes.

Python's ssl module has no exporter. The OpenSSL behind it has: its session is
the second pointer of the C object behind SSLSocket._sslobj, which has been so
since Python 3.6. Where that looks wrong, exporter() says None and the tests
that need it fail.
"""

import _ssl
import ctypes
import functools
import hashlib
import ssl
from typing import Any

_openssl = ctypes.CDLL(getattr(_ssl, "__file__", None))
# A Python whose OpenSSL is linked statically may not export it.
_clear_errors = getattr(_openssl, "ERR_clear_error", lambda: None)


class Socket(ssl.SSLSocket):
    """CPython leaves one connection's error in OpenSSL's queue, and raises it for the next (gh-148594)."""

    def read(self, *args: Any) -> Any:
        _clear_errors()
        return super().read(*args)

    def send(self, *args: Any) -> int:
        _clear_errors()
        return super().send(*args)


ssl.SSLContext.sslsocket_class = Socket


def server_end_point(sock):
    """Hash of the server's certificate; ours are signed with SHA-256."""
    return hashlib.sha256(sock.getpeercert(binary_form=True)).digest()


def exporter(sock):
    """The 32 bytes of tls-exporter, or None if they can't be had."""
    if sock.version() not in ("TLSv1.3", "TLSv1.2"):
        return None
    try:
        lib = ctypes.CDLL(_ssl.__file__)
        export = lib.SSL_export_keying_material
        get_version = lib.SSL_get_version
    except (AttributeError, OSError):
        return None
    offset = object.__basicsize__ + ctypes.sizeof(ctypes.c_void_p)
    session = ctypes.c_void_p.from_address(id(sock._sslobj) + offset)
    get_version.argtypes, get_version.restype = [ctypes.c_void_p], ctypes.c_char_p
    if not session.value or get_version(session) != sock.version().encode():
        return None
    export.argtypes = [ctypes.c_void_p, ctypes.c_char_p, ctypes.c_size_t, ctypes.c_char_p,
                       ctypes.c_size_t, ctypes.c_char_p, ctypes.c_size_t, ctypes.c_int]
    out = ctypes.create_string_buffer(32)
    label = b"EXPORTER-Channel-Binding"
    if export(session, out, 32, label, len(label), b"", 0, 1) != 1:
        return None
    return out.raw


def context(cafile, alpn=None, minimum=None, maximum=None):
    c = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    c.load_verify_locations(cafile)
    if alpn:
        c.set_alpn_protocols(alpn)
    if minimum:
        c.minimum_version = minimum
    if maximum:
        c.maximum_version = maximum
    return c


def shared_context(cafile, alpn=None, minimum=None, maximum=None):
    """As context(), for a caller that does not change it. A new one costs as much as a handshake."""
    with open(cafile, "rb") as f:
        return _context_for(f.read(), cafile, tuple(alpn or ()), minimum, maximum)


@functools.lru_cache(16)
def _context_for(content, *arguments):
    """The content is part of the key, because tests replace certificates."""
    return context(*arguments)


def client_hello(domain):
    """A client's first bytes, for which the server makes keys and signs."""
    c, out = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), ssl.MemoryBIO()
    c.set_alpn_protocols(["xmpp-client"])
    try:
        c.wrap_bio(ssl.MemoryBIO(), out, server_hostname=domain).do_handshake()
    except ssl.SSLWantReadError:
        return out.read()
