"""How long `meerkatctl import` takes for the people of a large server.

    MEERKAT_BUILD=build python3 test/bench/moving.py [--accounts 100000] [--contacts 20] [--messages 10]
        [--again]

Writes a document of XEP-0227, in which each account has SCRAM keys, contacts and archived messages, and
imports it into a new server; --again also times `import --sync` and `import verify` after that. It stores in
SQLite, or as MEERKAT_TEST_STORAGE says. The exit status is 1 if the counts disagree, if an account can't log
in and find its contacts, or if it takes more than 2 minutes.
"""

import argparse
import base64
import hashlib
import hmac
import json
import os
import resource
import subprocess
import sys
import time
from contextlib import closing

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import mk  # noqa: E402
from mk.server import DOMAIN  # noqa: E402

mk.plugins.basic_only()

LEVEL, PASSWORD = 120, "secret"
CONTACT = "<item jid='user%d@%s' name='User %d' subscription='both'><group>Friends</group></item>"
MESSAGE = ("<result xmlns='urn:xmpp:mam:2' id='%d'><forwarded xmlns='urn:xmpp:forward:0'>"
           "<delay xmlns='urn:xmpp:delay' stamp='%s'/><message xmlns='jabber:client' from='%s/phone' "
           "to='%s' type='chat' id='m%d'><body>%s</body></message></forwarded></result>")


def credentials() -> str:
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha1", PASSWORD.encode(), salt, 4096)
    keys = (salt, hmac.digest(salted, b"Server Key", "sha1"),
            hashlib.sha1(hmac.digest(salted, b"Client Key", "sha1")).digest())
    return ("<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'><iter-count>4096"
            "</iter-count><salt>%s</salt><server-key>%s</server-key><stored-key>%s</stored-key>"
            "</scram-credentials>" % tuple(base64.b64encode(key).decode() for key in keys))


def write(path: str, o: argparse.Namespace) -> None:
    """The accounts are not in the order of their names, as a server's tables seldom are."""
    keys, first = credentials(), int(time.time()) - 365 * 86400
    with open(path, "w") as f:
        f.write("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>" % DOMAIN)
        for n in sorted(range(o.accounts), key=lambda n: hashlib.sha1(b"%d" % n).digest()):
            others = [(n + k + 1) % o.accounts for k in range(o.contacts)]
            f.write("<user name='user%d'>%s<query xmlns='jabber:iq:roster'>%s</query>" % (
                n, keys, "".join(CONTACT % (k, DOMAIN, k) for k in others)))
            f.write("<archive xmlns='urn:xmpp:pie:0#mam'>")
            for k in range(o.messages):
                pair = ["user%d@%s" % (who, DOMAIN) for who in (n, others[k % o.contacts])]
                stamp = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(first + n + 60 * k))
                f.write(MESSAGE % (k, stamp, pair[k % 2], pair[1 - k % 2], k, os.urandom(50).hex()))
            f.write("</archive></user>\n")
        f.write("</host></server-data>")


def cpu_of_children() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def peak_mb(pid: int) -> int:
    with open("/proc/%d/status" % pid) as f:
        return next(int(line.split()[1]) >> 10 for line in f if line.startswith("VmHWM"))


def again(s: mk.Server, *words: str) -> None:
    begin, server = time.monotonic(), s.cpu_seconds()
    subprocess.run([os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), "import", *words], check=True)
    print("%.1f s; CPU: %.1f s of the server; its peak memory: %d MB" % (
        time.monotonic() - begin, s.cpu_seconds() - server, peak_mb(s.pid)))


def main() -> bool:
    p = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    p.add_argument("--accounts", type=int, default=100_000)
    p.add_argument("--contacts", type=int, default=20, help="of each account")
    p.add_argument("--messages", type=int, default=10, help="in the archive of each account")
    p.add_argument("--again", action="store_true", help="also run a second import and a comparison")
    o = p.parse_args()
    with closing(mk.Server({"log": {"level": "notice"},
                            "host_types": {"people": {"plugins": {"mam": {}}}}})) as s:
        s.start()
        write(s.path("people.xml"), o)
        begin, server, others = time.monotonic(), s.cpu_seconds(), cpu_of_children()
        out = subprocess.run([os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), "import",
                              s.path("people.xml"), "--json"], check=True, stdout=subprocess.PIPE).stdout
        seconds = time.monotonic() - begin
        print("%d accounts, %d contacts and %d messages each: %.1f s (level: %d s); CPU: %.1f s of the "
              "server, %.1f s of meerkatctl and meerkat-convert; the server's peak memory: %d MB" % (
                  o.accounts, o.contacts, o.messages, seconds, LEVEL, s.cpu_seconds() - server,
                  cpu_of_children() - others, peak_mb(s.pid)))
        counts = {(row["what"], row["result"]): row["count"] for row in json.loads(out)}
        if counts != {("accounts", "stored"): o.accounts, ("contacts", "stored"): o.accounts * o.contacts,
                      ("archived messages", "stored"): o.accounts * o.messages}:
            sys.exit("moving: the counts disagree: %r" % counts)
        if o.again:
            again(s, s.path("people.xml"), "--sync")
            again(s, "verify", s.path("people.xml"))
        with s.client(mk.Account("user%d" % (o.accounts - 1), DOMAIN, PASSWORD)) as c:
            c.login()
            return len(c.roster()) == o.contacts and seconds <= LEVEL


if __name__ == "__main__":
    sys.exit(not main())
