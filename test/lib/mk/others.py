"""Other XMPP servers from packages, each in a folder and on ports of its own, on loopback. They ask
no DNS server but the test's: the machine's resolver sees no more than a file here."""

import glob
import os
import re
import shutil
import socket
import subprocess
import tempfile
import time

from .server import Account, Ports

HIDE = 'for f in hosts nsswitch.conf; do mount --bind "$0/$f" "/etc/$f"; done; exec "$@"'


def _can_hide():
    return shutil.which("unshare") is not None and subprocess.run(
        ["unshare", "-rm", "mount", "--bind", "/etc/hosts", "/etc/hosts"],
        capture_output=True).returncode == 0


def _find_prosody():
    """Without lua-unbound it would ask whom /etc/resolv.conf names."""
    return shutil.which("prosody") if _can_hide() and glob.glob("/usr/lib/*/lua/*/lunbound.so") else None


def _find_ejabberd():
    """Where its libraries are."""
    found = glob.glob("/usr/lib/*/ejabberd-*/ebin/ejabberd.app")
    return found[0].partition("/ejabberd-")[0] if found and shutil.which("erl") and _can_hide() else None


# When there is a file `go`.
EXPORT = '''io:format("all are registered~n"), spawn(fun() -> (fun Wait() ->
case filelib:is_file("%s/go") of true -> ejabberd_piefxis:export_server(<<"%s/export">>),
ejabberd_admin:dump_mnesia("%s/dump.txt"), io:format("all are exported~n");
false -> timer:sleep(100), Wait() end end)() end).'''
PROSODY, EJABBERD = _find_prosody(), _find_ejabberd()
MIGRATOR = shutil.which("prosody-migrator")


def zone(*servers):
    """How they find each other: lines of the zone that all of their domains are in."""
    lines = ""
    for s in servers:
        label = s.domain.partition(".")[0]
        lines += "host-%s A %s\n" % (label, s.s2s_host)
        for name in (label, "conference." + label):
            lines += "_xmpp-server._tcp.%s SRV 0 0 %d host-%s\n" % (name, s.s2s_port, label)
    return lines


class Other:
    """What a mk.Client needs to know of a server."""

    def __init__(self, domain, host, certificate, trusted):
        self.domain, self.s2s_host = domain, host
        self.folder = tempfile.mkdtemp(prefix="mk-other-")
        (self.port, c2s), (self.s2s_port, s2s) = Ports.take(), Ports.take()
        self.locks = [c2s, s2s]
        self.process = None
        self.modules = []                              # besides those that all tests have
        self.pem = self.path("cert.pem")
        with open(self.pem, "w") as out:
            for part in ("fullchain.pem", "privkey.pem"):
                with open(os.path.join(certificate, part)) as f:
                    out.write(f.read())
        shutil.copy(trusted, self.path("trusted.pem"))
        self.cafile = self.path("clients.pem")         # for tests: its own, or who has signed it
        with open(self.cafile, "w") as out:
            for path in (trusted, os.path.join(certificate, "fullchain.pem")):
                with open(path) as f:
                    out.write(f.read())
        self.write("hosts", "127.0.0.1 localhost\n")
        self.write("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n")

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def write(self, name, text):
        with open(self.path(name), "w") as f:
            f.write(text)
        return self.path(name)

    def run(self, *words, **environment):
        with open(self.path("log"), "ab") as log:
            self.process = subprocess.Popen(["unshare", "-rm", "sh", "-ec", HIDE, self.folder, *words],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            cwd=self.folder, env=dict(os.environ, **environment))
        deadline = time.monotonic() + 60
        while True:
            try:
                socket.create_connection(("127.0.0.1", self.port), 1).close()
                return self
            except OSError:
                assert self.process.poll() is None and time.monotonic() < deadline, self.log()
                time.sleep(0.05)

    def kill(self):
        """kill -9"""
        self.process.kill()
        self.process.wait()

    def log(self):
        with open(self.path("log"), errors="replace") as f:
            return f.read()[-6000:]

    def wait(self, words):
        deadline = time.monotonic() + 60
        while words not in self.log():
            assert self.process.poll() is None and time.monotonic() < deadline, self.log()
            time.sleep(0.05)

    def close(self):
        if self.process:
            self.process.terminate()
            try:
                self.process.wait(20)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        for lock in self.locks:
            lock.close()
        if not os.environ.get("MEERKAT_TEST_KEEP"):
            shutil.rmtree(self.folder, ignore_errors=True)


class Prosody(Other):
    auth = "internal_plain"
    settings = ""                                      # more lines of its configuration

    def configure(self, dns):
        with open(self.path("prosody.cfg.lua"), "w") as f:
            f.write("""
run_as_root = true
data_path = "{folder}"
plugin_server = ""
log = {{ debug = "*console" }}
unbound = {{ resolvconf = false, hoststxt = false, forward = "127.0.0.1@{dns}",
             options = {{ ["do-not-query-localhost:"] = "no" }} }}
use_ipv6 = false
{settings}
c2s_interfaces = {{ "127.0.0.1" }}
c2s_ports = {{ {c2s} }}
s2s_interfaces = {{ "{host}" }}
s2s_ports = {{ {s2s} }}
authentication = "{auth}"
storage = "internal"
modules_enabled = {{ "roster", "saslauth", "tls", "dialback", "disco", "ping", "posix", "offline",
                   "smacks", "mam", {modules} }}
ssl = {{ certificate = "{pem}", key = "{pem}", cafile = "{folder}/trusted.pem" }}
VirtualHost "{domain}"
Component "conference.{domain}" "muc"
    modules_enabled = {{ "muc_mam" }}
""".format(folder=self.folder, dns=dns.port, c2s=self.port, s2s=self.s2s_port, host=self.s2s_host,
                pem=self.pem, domain=self.domain, auth=self.auth, settings=self.settings,
                modules=", ".join('"%s"' % m for m in self.modules)))

    def account(self, user):
        folder = self.path(self.domain.replace(".", "%2e"), "accounts")
        os.makedirs(folder, exist_ok=True)
        with open(os.path.join(folder, user + ".dat"), "w") as f:
            f.write('return { ["password"] = "secret"; };\n')
        return Account(user, self.domain, "secret")

    def start(self, dns):
        self.configure(dns)
        return self.again()

    def again(self):
        return self.run(PROSODY, "--config", self.path("prosody.cfg.lua"), "-F")

    def export(self):
        """A folder with what its migrator writes by XEP-0227: a file for each user. The server has ended."""
        folder = self.path("export")
        os.mkdir(folder)
        # It writes into the data folder that it was built with, and as the owner of that.
        with open(MIGRATOR) as f:
            program = re.sub(r"(?m)^CFG_DATADIR=.*", "CFG_DATADIR='%s';" % folder, f.read())
        self.write("migrator", program.replace("startup.switch_user();", ""))
        self.write("migrator.cfg.lua", """
input { type = "internal", path = "%s", hosts = { ["%s"] = {
    "accounts", "roster", "vcard", "private", "archive-archive", "pep-pubsub" } } }
output { type = "xep0227" }
""" % (self.folder, self.domain))
        os.chmod(self.path("migrator"), 0o700)
        p = subprocess.run([self.path("migrator"), "--config", self.path("migrator.cfg.lua")],
                           capture_output=True, text=True, timeout=120)
        assert p.returncode == 0, p.stdout + p.stderr
        return folder


class Ejabberd(Other):
    """It asks for SRV records by Erlang's resolver, which knows the test's DNS server alone, and for
    addresses by that of the machine."""

    def __init__(self, *words):
        super().__init__(*words)
        self.users = []
        self.setup = ""                # Erlang that runs after the accounts exist; ends with a comma

    def account(self, user):
        self.users.append(user)
        return Account(user, self.domain, "secret")

    def start(self, dns):
        config = self.write("ejabberd.yml", """
hosts: ["{domain}"]
loglevel: info
certfiles: ["{pem}"]
ca_file: "{folder}/trusted.pem"
acme: {{ auto: false }}
auth_method: internal
s2s_use_starttls: required
listen:
  - {{ port: {c2s}, ip: "127.0.0.1", module: ejabberd_c2s, starttls: true }}
  - {{ port: {s2s}, ip: "{host}", module: ejabberd_s2s_in }}
modules:
  mod_disco: {{}}
  mod_mam: {{ default: always }}
  mod_muc: {{ default_room_options: {{ mam: true }} }}
  mod_ping: {{}}
  mod_roster: {{}}
  mod_s2s_dialback: {{}}
{modules}""".format(domain=self.domain, pem=self.pem, folder=self.folder, c2s=self.port, s2s=self.s2s_port,
                    host=self.s2s_host, modules="".join("  %s\n" % (m if ":" in m else m + ": {}")
                                                        for m in self.modules)))
        resolver = self.write("inetrc", """{lookup, [file, dns]}.
{resolv_conf, ""}.
{hosts_file, ""}.
clear_ns.
{nameserver, {127,0,0,1}, %d}.
""" % dns.port)
        hosts = re.findall(r"(?m)^(\S+) A (\S+)$", dns.zones["example"])
        self.write("hosts", "127.0.0.1 localhost\n" + "".join("%s %s.example\n" % (a, h) for h, a in hosts))
        register = '[ok = ejabberd_auth:try_register(U, <<"%s">>, <<"secret">>) || U <- [%s]], ' % (
            self.domain, ", ".join('<<"%s">>' % u for u in self.users))
        self.run("erl", "-noinput", "-mnesia", "dir", '"%s"' % self.path("db"), "-s", "ejabberd", "-eval",
                 register + self.setup + EXPORT % ((self.folder,) * 3), HOME=self.folder,
                 ERL_LIBS=EJABBERD, ERL_INETRC=resolver, ERL_CRASH_DUMP="/dev/null",
                 EJABBERD_CONFIG_PATH=config, EJABBERD_LOG_PATH=self.path("ejabberd.log"))
        self.wait("all are registered")
        return self

    def export(self):
        """As `ejabberdctl export_piefxis`, and `dump` into dump.txt; it would look for a server of the
        machine's."""
        folder = self.path("export")
        os.mkdir(folder)
        self.write("go", "")
        self.wait("all are exported")
        return folder
