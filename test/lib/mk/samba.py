"""Starts Samba as an Active Directory for tests. Only its LDAP service runs.

Samba's ports are fixed, so it needs root, and each instance listens on a loopback address of its own.
An empty domain takes many seconds to make, so it is made once for each version of Samba, and copied.
"""

import base64
import fcntl
import os
import shutil
import signal
import subprocess
import tempfile
import time
from typing import Any, Optional, Union

from . import certs
from .server import Ports

PROGRAM = shutil.which("samba", path="/usr/sbin")
# Why tests must be skipped, or "".
MISSING = ("no Samba" if not PROGRAM or not os.path.isdir("/usr/share/samba/setup") else
           "only root can run Samba" if os.getuid() else "")

REALM, WORKGROUP = "company.test", "COMPANY"
BASE = "dc=company,dc=test"
USERS = "cn=Users," + BASE
ADMIN, ADMIN_PASSWORD = "cn=Administrator," + USERS, "Admin-secret-1"
SERVICE, SERVICE_PASSWORD = "cn=service," + USERS, "service-secret"
ENABLED, DISABLED = 512, 514  # of userAccountControl

CONFIG = """[global]
server role = active directory domain controller
realm = {realm}
workgroup = {workgroup}
netbios name = DC
server services = ldap
interfaces = {address}/8
bind interfaces only = yes
old password allowed period = 0
vfs objects = dfs_samba4 acl_xattr xattr_tdb
private dir = {folder}/private
binddns dir = {folder}/bind-dns
state directory = {folder}/state
cache directory = {folder}
lock directory = {folder}
pid directory = {folder}
ncalrpc dir = {folder}/rpc
log file = {folder}/log
tls keyfile = {folder}/certs/privkey.pem
tls certfile = {folder}/certs/fullchain.pem
tls cafile =
[sysvol]
path = {folder}/state/sysvol
[netlogon]
path = {folder}/state/sysvol/{realm}/scripts
"""


def dn(name: str) -> str:
    return "cn=%s,%s" % (name, USERS)


def line(attribute: str, value: Union[str, bytes, int]) -> str:
    """A line of LDIF."""
    data = value if isinstance(value, bytes) else str(value).encode()
    return "%s:: %s" % (attribute, base64.b64encode(data).decode())


def _quoted(password: str) -> bytes:
    return ('"%s"' % password).encode("utf-16-le")


def person(name: str, password: str, *more: str) -> str:
    return "\n".join(["dn: " + dn(name), "objectClass: user", "sAMAccountName: " + name,
                      line("unicodePwd", _quoted(password)), line("userAccountControl", ENABLED), *more, ""])


def group(name: str, *members: str) -> str:
    """members: names of people or groups."""
    return "\n".join(["dn: " + dn(name), "objectClass: group", "sAMAccountName: " + name,
                      *("member: " + dn(m) for m in members), ""])


def _configure(folder: str, address: str) -> str:
    path = os.path.join(folder, "smb.conf")
    with open(path, "w") as f:
        f.write(CONFIG.format(realm=REALM.upper(), workgroup=WORKGROUP, address=address, folder=folder))
    return path


def _empty_domain() -> str:
    """Returns the folder with the databases of a new domain."""
    version = subprocess.check_output([str(PROGRAM), "--version"], text=True).split()[1]
    cache = os.environ.get("MEERKAT_CACHE") or os.path.expanduser("~/.cache/meerkat")
    made = os.path.join(cache, "samba-" + version)
    os.makedirs(cache, exist_ok=True)
    with open(made + ".lock", "w") as lock, tempfile.TemporaryDirectory(dir=cache) as folder:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if os.path.isdir(made):
            return made
        conf = _configure(folder, "127.0.0.1")
        for words in (["provision", "--realm", REALM.upper(), "--domain", WORKGROUP, "--host-name=dc",
                       "--host-ip=127.0.0.1", "--dns-backend=NONE", "--adminpass", ADMIN_PASSWORD],
                      ["passwordsettings", "set", "--complexity=off", "--min-pwd-length=0",
                       "--history-length=0", "--min-pwd-age=0", "--max-pwd-age=0"]):
            p = subprocess.run(["samba-tool", "domain", *words, "-s", conf], capture_output=True, text=True)
            assert p.returncode == 0, p.stderr[-4000:]
        os.rename(os.path.join(folder, "private"), made)
    return made


class Samba:
    """Samba(entries).start() ... close(). entries: LDIF texts (person(), group()). As in a company,
    passwords are accepted only over TLS."""

    def __init__(self, *entries: str) -> None:
        self.folder = tempfile.mkdtemp(prefix="mk-samba-")
        self.process: Optional[subprocess.Popen[bytes]] = None
        self.entries = [person("service", SERVICE_PASSWORD), *entries]
        number, self.lock = Ports.take()
        self.address = "127.89.%d.%d" % divmod(number, 256)
        self.url, self.url_tls = "ldap://" + self.address, "ldaps://" + self.address
        self.cafile = self.path("certs", "fullchain.pem")
        certs.make(self.path("certs"), self.address)
        os.mkdir(self.path("state"))
        shutil.copytree(_empty_domain(), self.path("private"), ignore=shutil.ignore_patterns("msg.sock"))
        self.conf = _configure(self.folder, self.address)

    def path(self, *parts: str) -> str:
        return os.path.join(self.folder, *parts)

    def settings(self, **more: Any) -> dict[str, Any]:
        """Of the plugin ldap."""
        return {"servers": [self.url_tls], "ca_file": self.cafile, "bind_dn": SERVICE, "base": USERS,
                "bind_password": SERVICE_PASSWORD, "filter": "(&(objectClass=user)(sAMAccountName=%u))",
                "user_attribute": "sAMAccountName", "timeout": "30s", **more}

    def start(self) -> "Samba":
        with open(self.path("log"), "ab") as log:
            self.process = subprocess.Popen(
                [str(PROGRAM), "-F", "--no-process-group", "-M", "single", "-s", self.conf],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        deadline = time.monotonic() + 90
        while not self.accepts("Administrator", ADMIN_PASSWORD):
            assert self.process.poll() is None and time.monotonic() < deadline, self.log()[-4000:]
            time.sleep(0.3)
        self.add(*self.entries)
        self.entries = []
        return self

    def stop(self) -> None:
        if self.process and self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self.process = None

    def close(self) -> None:
        self.stop()
        self.lock.close()
        shutil.rmtree(self.folder, ignore_errors=True)

    def log(self) -> str:
        with open(self.path("log"), errors="replace") as f:
            return f.read()

    def _run(self, tool: str, *words: str, ldif: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run([tool, "-x", "-H", self.url_tls, *words], input=ldif, text=True, timeout=300,
                              capture_output=True, env={**os.environ, "LDAPTLS_CACERT": self.cafile})

    def accepts(self, name: str, password: str) -> bool:
        return self._run("ldapsearch", "-D", dn(name), "-w", password, "-b", "", "-s", "base").returncode == 0

    def ldap(self, tool: str, *words: str, ldif: str = "") -> str:
        """Runs one of OpenLDAP's tools as the administrator."""
        p = self._run(tool, "-D", ADMIN, "-w", ADMIN_PASSWORD, *words, ldif=ldif)
        assert p.returncode == 0, p.stderr
        return p.stdout

    def add(self, *entries: str) -> None:
        self.ldap("ldapadd", ldif="\n".join(entries))

    def set(self, name: str, attribute: str, *values: Union[str, bytes, int]) -> None:
        """Without values, removes the attribute."""
        self.ldap("ldapmodify", ldif="\n".join(
            ["dn: " + dn(name), "changetype: modify", "replace: " + attribute,
             *(line(attribute, v) for v in values), ""]))

    def password(self, name: str, password: str) -> None:
        self.set(name, "unicodePwd", _quoted(password))

    def remove(self, name: str) -> None:
        self.ldap("ldapdelete", dn(name))
