"""Certificates by the openssl command: one ECDSA certificate for any number of names or addresses,
self-signed or signed by another one."""

import itertools
import os
import pathlib
import re
import subprocess

_places = itertools.cycle(range(16))
_recycled = {}


def dns_name(name):
    """As DNS, certificates and HTTP have it."""
    return name if name.isascii() else name.encode("idna").decode()


def make(folder, *names, days=30, issuer=None):
    """fullchain.pem and privkey.pem in folder; returns the folder. issuer: the folder of the one that
    signs it."""
    os.makedirs(folder, exist_ok=True)
    names = [dns_name(n) for n in names]
    san = ",".join(("IP:" if re.fullmatch(r"[0-9.]+", n) else "DNS:") + n for n in names)
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
         "ec_paramgen_curve:P-256", "-nodes", "-sha256", "-days", str(days),
         "-subj", "/CN=" + names[0], "-addext", "subjectAltName=" + san,
         "-keyout", os.path.join(folder, "privkey.pem"),
         "-out", os.path.join(folder, "fullchain.pem")] + (
             ["-CA", os.path.join(issuer, "fullchain.pem"),
              "-CAkey", os.path.join(issuer, "privkey.pem")] if issuer else []),
        check=True, capture_output=True)
    os.chmod(os.path.join(folder, "privkey.pem"), 0o600)
    return folder


def recycle(folder, *names):
    """As make(), but it takes 16 certificates in turn, which saves the start of openssl. So the servers
    of one test still differ."""
    key = next(_places), names
    if key not in _recycled:
        _recycled[key] = {f.name: (f.read_bytes(), f.stat().st_mode)
                          for f in pathlib.Path(make(folder, *names)).iterdir()}
        return
    os.makedirs(folder)
    for name, (content, mode) in _recycled[key].items():
        file = pathlib.Path(folder, name)
        file.touch(mode)
        file.write_bytes(content)
