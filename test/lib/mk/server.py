"""Starts the built daemon for tests: a folder, free ports, a certificate, a
configuration made of Python values (JSON, which is YAML), and a clean end."""

import contextlib
import fcntl
import functools
import itertools
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import weakref

from . import certs, database, plugins, results, sim, workarounds
from .client import Client, Timeout
from .process import kill_and_wait, named

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__)))))
# The folder of the installed test kit has links to the programs and the plugins, as a build folder has them.
KIT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
IS_INSTALLED = os.path.islink(os.path.join(KIT, "meerkatd"))
BUILD = os.path.abspath(os.environ.get("MEERKAT_BUILD", KIT if IS_INSTALLED else os.path.join(ROOT, "build")))
# Folders with plugins under test, which go before the shipped ones (fixtures.py).
PLUGIN_DIRS = []
# Storage backends with few capabilities (test/plugins/weak.c).
WEAK = ("weak", "weak-serial")
# A sanitizer build is some ten times slower.
START_TIMEOUT = float(os.environ.get("MEERKAT_START_TIMEOUT", "60"))

DOMAIN = "meerkat.test"
# The same host type; another one; one where anybody may log in as nobody.
OTHER, STRANGE, ANON = "second.test", "strange.test", "anon.test"
# With MEERKAT_TEST_INTERNATIONAL=1, the first two domains and generated user names are not Latin.
IS_INTERNATIONAL = os.environ.get("MEERKAT_TEST_INTERNATIONAL") == "1"
if IS_INTERNATIONAL:
    DOMAIN, OTHER = "сурикат.test", "第二.test"

# What a sanitizer, or a failed promise of the server's own, leaves in the log.
BAD_LINES = re.compile(
    r"ERROR: \w+Sanitizer|WARNING: \w+Sanitizer|runtime error:|SUMMARY: \w+Sanitizer|"
    r"assertion failed|Assertion .* failed|mk_assert", re.I)

_users = itertools.count(1)


@functools.cache
def is_sanitized(build):
    with open(os.path.join(build, "meerkatd"), "rb") as f:
        program = f.read()
    return b"__asan_init" in program or b"__tsan_init" in program


class Account:
    def __init__(self, user, domain, password):
        self.user, self.domain, self.password = user, domain, password

    @property
    def jid(self):
        return "%s@%s" % (self.user, self.domain)

    def __repr__(self):
        return "<Account %s>" % self.jid


class Ports:
    """Ports that no other test of this machine takes: below those that the
    kernel gives out, and locked by a file, since SO_REUSEPORT would let two
    servers listen on one."""

    folder = os.path.join(tempfile.gettempdir(), "meerkat-test-ports-%d" % os.getuid())
    _next = itertools.count(20000 + os.getpid() % 10000)

    @classmethod
    def lock(cls, port):
        """The lock of that port, or None if it is taken."""
        os.makedirs(cls.folder, exist_ok=True)
        lock = open(os.path.join(cls.folder, str(port)), "w")
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with socket.socket() as s:
                s.bind(("127.0.0.1", port))
            return lock
        except OSError:
            lock.close()
            return None

    @classmethod
    def take(cls):
        for _ in range(10000):
            port = 20000 + (next(cls._next) - 20000) % 11000
            if lock := cls.lock(port):
                return port, lock
        raise RuntimeError("no free port")


class Server:
    """
    Server(changes).start() ... stop(). changes is merged into the default
    configuration: maps recursively, None removes, everything else replaces.
    A plugin is removed by mk.off(why) instead of None (plugins.py).

    The default: host types `people` (domains meerkat.test, second.test),
    `strangers` (strange.test) with the same plugins, `anonymous` (anon.test);
    listeners with STARTTLS (port), direct TLS (port_tls), and one without TLS
    (port_plain).
    """

    def __init__(self, changes=None, folder=None, env=None, build=None):
        self.build = build or BUILD
        self.folder = folder or tempfile.mkdtemp(prefix="mk-")
        self.own_folder = folder is None
        self.domain = DOMAIN
        self.other, self.strange, self.anon = OTHER, STRANGE, ANON
        self.env = dict(env or {})
        self.process = None
        self.ready_socket = None
        self.locks = []
        self.accounts = []             # those that the test made
        self.own_clients = weakref.WeakKeyDictionary()     # the order of a set would depend on addresses
        self.port, self.port_tls, self.port_plain = (self.new_port() for _ in range(3))
        self.certs = self.path("certs")
        if not os.path.exists(self.certs):
            certs.recycle(self.certs, DOMAIN, OTHER, STRANGE, ANON)
        self.cafile = os.path.join(self.certs, "fullchain.pem")
        self.nodes = []          # all of its cluster, if clients are to go to each
        self.app_server = None   # if there is one, each new account gets a device there
        self.config = self.default_config()
        if self.config.get("storage", {}).get("backends", {}).keys() & set(WEAK):
            self.allow_weak()
        for host_type in (changes or {}).get("host_types", {}).values():
            for name, settings in (host_type or {}).get("plugins", {}).items():
                assert settings is not None, "turn %s off by mk.off(why)" % name
        merge(self.config, changes or {})
        workarounds.apply_environment(self.config, self.build)

    def allow_weak(self, base="sqlite"):
        """Lets it load the backends of WEAK, which then work on top of that one. Before start."""
        self.env["MEERKAT_WEAK_BASE"] = os.path.join(self.build, "modules", base + ".so")
        self.config["server"]["plugin_dirs"].append(os.path.join(self.build, "modules-test"))

    def new_port(self):
        port, lock = Ports.take()
        self.locks.append(lock)
        return port

    def add_http(self, **settings):
        """Adds a listener for HTTP, without TLS unless told; returns its port. Before start."""
        port = self.new_port()
        self.config["listeners"].append(dict(
            {"kind": "http", "address": "127.0.0.1", "port": port, "tls": "none"}, **settings))
        return port

    def add_websocket(self, plain=False, **settings):
        """A listener for WebSocket on ws_port; plain: passwords go without TLS. Before start."""
        self.ws_port = self.add_http(**{"unsafe_plain_without_tls": True} if plain else {})
        self.config["host_types"]["people"]["plugins"]["websocket"] = settings

    def next_node(self):
        """Where the next client goes, if this is one of several nodes."""
        if not self.nodes:
            return self
        self.nodes.append(self.nodes.pop(0))
        return self.nodes[-1]

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def default_config(self):
        def cert(type_):
            return {"type": type_, "certificate": self.certs}
        return {
            "server": {"data_dir": self.path("data"), "run_dir": self.folder,
                       "control_socket": self.path("ctl"), "workers": 2, "jobs": 4,
                       "plugin_dirs": [*PLUGIN_DIRS, os.path.join(self.build, "modules")],
                       "shutdown": "5s", "watchdog": "2s"},
            "log": {"level": os.environ.get("MEERKAT_TEST_LOG", "info")},
            "storage": self.storage(),
            "host_types": {
                "people": {"auth": ["internal"], "plugins": plugins.defaults(first=True)},
                "strangers": {"auth": ["internal"], "plugins": plugins.defaults(first=False)},
                "anonymous": {"auth": ["internal"], "mechanisms": ["ANONYMOUS"],
                              "plugins": plugins.defaults(first=False)},
            },
            "domains": {DOMAIN: cert("people"), OTHER: cert("people"),
                        STRANGE: cert("strangers"), ANON: cert("anonymous")},
            "limits": {"preauth_per_address": 1000, "auth_attempts": 5,
                       "password_hashes": 100000},
            "listeners": [
                {"kind": "c2s", "address": "127.0.0.1", "port": self.port, "tls": "starttls"},
                {"kind": "c2s", "address": "127.0.0.1", "port": self.port_tls,
                 "tls": "direct"},
                {"kind": "c2s", "address": "127.0.0.1", "port": self.port_plain,
                 "tls": "none", "unsafe_plain_without_tls": True},
            ],
        }

    def storage(self):
        default, *features = os.environ.get("MEERKAT_TEST_STORAGE", "sqlite").split(",")
        chosen = {"default": default, **dict(f.split("=") for f in features)}
        # a schema for each folder: a second server there finds the first one's
        backends = {kind: database.shared(kind).settings_for(os.path.basename(self.folder))
                    for kind in chosen.values() if kind not in ("sqlite", "memory", "dqlite", *WEAK)}
        backends.update({kind: {"file": kind + ".db"} for kind in chosen.values() if kind in WEAK})
        if "dqlite" in chosen.values():
            backends["dqlite"] = {"max_size": "1GB"}
        return {**chosen, "backends": backends} if backends else chosen

    def backend_of(self, feature):
        return self.config["storage"].get(feature, self.config["storage"]["default"])

    # ---- life ---------------------------------------------------------------

    def write_config(self):
        os.makedirs(self.path("data"), exist_ok=True)
        with open(self.path("meerkat.yml"), "w") as f:
            json.dump(self.config, f, indent=1)

    def start(self, wait=True):
        if "dqlite" in str(self.config.get("storage")):
            sim.refuse("starts dqlite")
        self.write_config()
        notify = self.path("notify")
        if os.path.exists(notify):
            os.unlink(notify)
        if self.ready_socket:
            self.ready_socket.close()
        self.ready_socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.ready_socket.bind(notify)
        # Memory images allowed: leak checks and rss() look into the process.
        env = dict(os.environ, NOTIFY_SOCKET=notify, MEERKAT_ALLOW_CORE="1", **self.env)
        if "PYTEST_CURRENT_TEST" in env:                # benchmarks run without the check
            env.setdefault("MEERKAT_CHECK_JOBS", "16")  # megabytes that a job may hold
        self.log_start = os.path.getsize(self.log_path) if os.path.exists(self.log_path) else 0
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(
                [os.path.join(self.build, "meerkatd"), "-f", "-c", self.path("meerkat.yml")],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=env)
        if wait:
            self.wait_ready()
        return self

    def wait_ready(self):
        deadline = time.monotonic() + START_TIMEOUT
        self.ready_socket.settimeout(0.05)
        while time.monotonic() < deadline:
            try:
                state = self.ready_socket.recv(4096)
                if b"READY=1" in state and b"STATUS=Waiting for storage" not in state:
                    return
            except socket.timeout:
                pass
            if self.process.poll() is not None:
                status, self.process = self.process.returncode, None
                self.check_log()
                raise AssertionError("meerkatd ended with status %d:\n%s" % (
                    status, self.log()[-4000:]))
        self.kill()
        raise Timeout("meerkatd was not ready in time:\n" + self.log()[-4000:])

    def stop(self, timeout=60, hang_up=False):
        """Orderly, and it must have been: status 0, nothing bad in the log.

        The daemon waits two seconds for clients that do not answer the end of their stream. With
        hang_up they answer it by closing their side."""
        if self.process is None:
            return
        self.process.send_signal(signal.SIGTERM)
        if hang_up:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(0.1)
            for client in list(self.own_clients):
                client.hang_up()
        try:
            status = self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            self.kill()
            status = "none: it did not end within %g s" % timeout
        self.process = None
        self.check_log()
        assert status == 0, "exit status %s:\n%s" % (status, self.log()[-4000:])

    def kill(self):
        """kill -9, also for the processes that upgrades have started."""
        if self.process:
            helpers = named("meerkat-dqlite", self.process.pid)
            for pid, _ in [*reversed(self._daemons()), *helpers]:
                kill_and_wait(pid)
            self.process.kill()
            self.process.wait()
            self.process = None
            self.after_kill()

    def after_kill(self):
        """mk.nodes replaces this for the nodes of a cluster."""

    def restart(self, hard=False):
        self.kill() if hard else self.stop()
        return self.start()

    def close(self):
        """Stops it and removes the folder (which is kept if that failed, or with
        MEERKAT_TEST_KEEP set)."""
        try:
            self.stop(hang_up=True)
        except BaseException:
            self.own_folder = False
            print("kept:", self.folder)
            raise
        finally:
            self.kill()
            if self.ready_socket:
                self.ready_socket.close()
            for lock in self.locks:
                lock.close()
            if self.own_folder and not os.environ.get("MEERKAT_TEST_KEEP"):
                # A simulation keeps the logs for --keep, and its files end with it.
                shutil.rmtree(self.path("data") if sim.is_active() else self.folder, ignore_errors=True)

    def _daemons(self):
        """Its meerkatd processes, as (pid, whether it has ended). The last one serves.

        self.process stays after an upgrade, but only passes signals on (core/main/follow.c). This
        reads /proc instead of asking the server, which may be frozen."""
        if self.process is None or self.process.poll() is not None:
            return []
        return named("meerkatd", self.process.pid)

    def alive(self):
        daemons = self._daemons()
        if daemons and daemons[-1][1]:
            return False
        return self.process is not None and self.process.poll() is None

    @property
    def pid(self):
        """The process that serves. After an upgrade, that is not self.process."""
        daemons = self._daemons()
        return daemons[-1][0] if daemons else self.process.pid

    # ---- looking at it ------------------------------------------------------

    @property
    def log_path(self):
        return self.path("log")

    def log(self):
        with open(self.log_path, errors="replace") as f:
            return f.read()

    def check_log(self):
        bad = [line for line in self.log().splitlines() if BAD_LINES.search(line)]
        assert not bad, "in %s:\n%s" % (self.log_path, self.log()[-20000:])

    def wait_log(self, pattern, timeout=20):
        """Until the log since the last start holds the pattern; the match."""
        deadline = time.monotonic() + timeout
        while True:
            with open(self.log_path, errors="replace") as f:
                f.seek(self.log_start)
                found = re.search(pattern, f.read(), re.M)
            if found:
                return found
            assert time.monotonic() < deadline, "%r is not in the log:\n%s" % (
                pattern, self.log()[-4000:])
            time.sleep(0.02)

    @property
    def sanitized(self):
        """A sanitizer's memory, and its speed, say nothing about ours."""
        return is_sanitized(self.build)

    def rss(self):
        """Bytes of its own memory, with mapped data files such as the journal. Code is left out, because the
        kernel calls its pages private whenever no other server runs."""
        total, counted = 0, ()
        with open("/proc/%d/smaps" % self.pid) as f:
            for name, value, *_ in map(str.split, f):
                if not name.endswith(":"):         # a mapping's addresses and permissions
                    counted = ("Private_Clean:", "Private_Dirty:") if value.endswith("s") else ("Anonymous:",)
                elif name in counted:
                    total += int(value) * 1024
        return total

    def descriptors(self):
        """Changes by itself: pools open database files and connections when they first need them."""
        return len(os.listdir("/proc/%d/fd" % self.pid))

    def connections(self, listener):
        """How many accepted sockets it holds of a listener: an IPv4 port, or the path of a Unix socket."""
        pid, held = self.pid, set()
        for fd in os.listdir("/proc/%d/fd" % pid):
            with contextlib.suppress(FileNotFoundError):
                held.add(os.readlink("/proc/%d/fd/%s" % (pid, fd)))
        is_unix = isinstance(listener, str)
        with open("/proc/%d/net/%s" % (pid, "unix" if is_unix else "tcp")) as f:
            rows = [line.split() for line in f][1:]
        if is_unix:
            inodes = {r[6] for r in rows if r[-1] == listener and int(r[3], 16) == 0}
        else:
            inodes = {r[9] for r in rows if r[1].endswith(":%04X" % listener) and r[3] != "0A"}
        return sum("socket:[%s]" % inode in held for inode in inodes)

    def until_connections(self, listener, count):
        deadline = time.monotonic() + 60
        while (now := self.connections(listener)) != count:
            assert time.monotonic() < deadline, "%d connections instead of %d" % (now, count)
            time.sleep(0.02)

    def assert_leaks_no_descriptors(self, work):
        """Pools are bounded and a leak is not: fails if each of 40 calls of work() adds descriptors."""
        work()
        counts = [self.descriptors()]
        while len(counts) < 2 or counts[-1] > counts[-2]:
            assert len(counts) <= 40, "descriptors leak: %s" % counts
            work()
            counts.append(self.descriptors())

    def cpu_seconds(self):
        sim.refuse("measures CPU time")
        with open("/proc/%d/stat" % self.pid) as f:
            fields = f.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    # ---- meerkatctl ---------------------------------------------------------

    def ctl(self, *words, check=True, **kw):
        """Runs a command; the finished process (stdout, stderr as text)."""
        p = subprocess.run([os.path.join(self.build, "meerkatctl"), "-s", self.path("ctl"),
                            *map(str, words)], capture_output=True, text=True,
                           timeout=60, stdin=subprocess.DEVNULL, **kw)
        if check:
            assert p.returncode == 0, "meerkatctl %s: status %d\n%s%s" % (
                " ".join(map(str, words)), p.returncode, p.stdout, p.stderr)
        return p

    def ctl_json(self, *words):
        rows = json.loads(self.ctl(*words, "--json").stdout)
        if isinstance(rows, list):
            results.check(self, words, rows)
        return rows

    def request(self, name, /, **args):
        """The answer of the control socket, also if it is an error."""
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(60)
            s.connect(self.path("ctl"))
            s.sendall(json.dumps({"command": name, "args": args}).encode() + b"\n")
            with s.makefile("rb") as f:
                return json.loads(f.readline())

    def command(self, name, **args):
        """Runs a command on the control socket, which costs less than starting meerkatctl; the answer."""
        answer = self.request(name, **args)
        assert answer["ok"], "%s: %s" % (name, answer["error"])
        results.check(self, name.split(), answer.get("rows"), answer.get("record", False))
        return answer

    def account(self, user=None, domain=None, password=None):
        """Registers an account: by default a user that nobody else has."""
        prefix = "гость" if IS_INTERNATIONAL else "user"
        user = user or "%s%05d" % (prefix, next(_users))     # in this order in lists, too
        a = Account(user, domain or self.domain, password or "secret-" + user)
        self.command("account register", jid=a.jid, password=a.password)
        self.accounts.append(a)
        if self.app_server and a.domain in (DOMAIN, OTHER, STRANGE):
            self.app_server.add_device(self, a)
        return a

    def client(self, account=None, domain=None):
        return Client(self, account, domain)


def merge(into, changes):
    for key, value in changes.items():
        if value is None or isinstance(value, plugins.Off):
            into.pop(key, None)
        elif isinstance(value, dict) and isinstance(into.get(key), dict):
            merge(into[key], value)
        else:
            into[key] = value
