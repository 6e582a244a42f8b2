"""What tests do to a database server of their own, whichever it is: postgres.py, mariadb.py."""

import atexit
import ctypes
import glob
import importlib
import os
import pwd
import shutil
import signal
import subprocess
import tempfile
import time

from .process import descendants
from .relay import Relay

# Which database the tests of databases use.
KIND = "mysql" if os.environ.get("MEERKAT_TEST_STORAGE") == "mysql" else "pgsql"
START_TIMEOUT = float(os.environ.get("MEERKAT_START_TIMEOUT", "60"))


def find(named, patterns, programs):
    """The folder that has all programs: a named one, or the newest of a pattern; or None."""
    places = [named or ""]
    for pattern in patterns:
        places += sorted(glob.glob(pattern), reverse=True)
    for place in places:
        if all(os.access(os.path.join(place, p), os.X_OK) for p in programs):
            return place
    return None


class Database:
    """
    A server in a folder of its own. What a kind of server has: kind, the backend for it; user,
    who runs it if we are root, as they refuse to; ends, the signal that ends it in order; crashes,
    the one that doesn't; run(), which starts its process; sql(), which may fail while it starts.
    """

    kind, user, ends, crashes = "", None, signal.SIGTERM, signal.SIGKILL
    start_timeout, start_pause = START_TIMEOUT, 0.02

    def __init__(self, prefix):
        self.folder = tempfile.mkdtemp(prefix=prefix)
        self.process = None
        self.own(self.folder)
        atexit.register(self.close)

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    @classmethod
    def other_user(cls):
        if os.getuid() != 0:
            return None
        for name in (cls.user, "nobody"):
            try:
                return pwd.getpwnam(name)
            except KeyError:
                pass
        return None

    def own(self, folder):
        user = self.other_user()
        if user:
            for root, _, files in os.walk(folder):
                for name in [root] + [os.path.join(root, f) for f in files]:
                    os.chown(name, user.pw_uid, user.pw_gid)

    def spawn(self, *words):
        user = self.other_user()
        who = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []} if user else {}
        crashes = self.crashes

        def die_with_parent():
            ctypes.CDLL(None).prctl(1, crashes)        # PR_SET_PDEATHSIG
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)      # see limit_files
        with open(self.path("log"), "ab") as log:
            return subprocess.Popen(words, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log,
                                    stderr=log, preexec_fn=die_with_parent, **who)

    def command(self, *words):
        assert self.spawn(*words).wait(120) == 0, self.log()

    def log(self):
        with open(self.path("log"), errors="replace") as f:
            return f.read()[-4000:]

    # ---- life ---------------------------------------------------------------

    def start(self):
        self.process = self.run()
        return self.wait()

    def wait(self):
        deadline = time.monotonic() + self.start_timeout
        while not self.answers():
            assert self.process.poll() is None and time.monotonic() < deadline, self.log()
            time.sleep(self.start_pause)
        return self

    def answers(self):
        return self.sql("SELECT 1", check=False) == "1"

    def stop(self, how=None):
        """In order, or by a signal: `crashes`, as if it had crashed."""
        if self.process is None:
            return
        self.thaw()
        self.process.send_signal(how or self.ends)
        self.process.wait(60)
        self.process = None

    def close(self):
        self.stop(self.crashes)
        shutil.rmtree(self.folder, ignore_errors=True)

    def become_copy_of(self, other):
        """As if this server had been the other one's standby until now, and were promoted."""
        self.stop()
        other.stop()
        shutil.rmtree(self.path("data"))
        subprocess.run(["cp", "-a", other.path("data"), self.path("data")], check=True)
        other.start()
        return self.start()

    def processes(self):
        return [self.process.pid, *descendants(self.process.pid)]

    def _signal(self, number):
        for pid in self.processes():
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                pass

    def freeze(self):
        self._signal(signal.SIGSTOP)

    def thaw(self):
        self._signal(signal.SIGCONT)

    def limit_files(self, size):
        """The bytes that a file may have, to those who now run and what they start;
        "unlimited" ends it."""
        user = self.other_user()
        who = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []} if user else {}
        for pid in self.processes():
            subprocess.run(["prlimit", "--pid", str(pid), "--fsize=%s:" % size], cwd="/", **who)


class JavaDatabase(Database):
    """A start takes about 25 s of CPU time, and the machine may be busy."""

    start_timeout, start_pause = 600, 0.2


def start_all(nodes):
    """For nodes that wait for each other."""
    for node in nodes:
        node.process = node.run()
    for node in nodes:
        node.wait()


class Proxy(Relay):
    """Stands before a server's socket, as a socket of its own: `host` is what settings_for()
    takes."""

    def __init__(self, database):
        import socket
        self.folder = tempfile.mkdtemp(prefix="mk-proxy-")
        path, self.host = database.socket_in(self.folder)
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(path)
        super().__init__(listener, database.socket_in(database.folder)[0])

    def close(self):
        super().close()
        shutil.rmtree(self.folder, ignore_errors=True)


def of(kind, **more):
    """A new server of a backend's kind: pgsql or mysql."""
    from .mariadb import MariaDB
    from .postgres import Postgres
    return {"pgsql": Postgres, "mysql": MariaDB}[kind](**more)


_shared = {}


def shared(kind):
    """The one of this process. Other kinds than pgsql and mysql have a module of their name."""
    if kind not in _shared:
        _shared[kind] = (of(kind) if kind in ("pgsql", "mysql")
                         else importlib.import_module("." + kind, __package__).shared())
    return _shared[kind]
