"""The shipped configuration, as `meerkatctl setup` finds it after an installation."""

import contextlib
import glob
import os
import shutil
import subprocess

from .server import ROOT, Server
from .split import Machines

DOMAIN = "home.test"
ADDRESS = "203.0.113.7"


def add_address(address):
    """To the machine of own_network."""
    subprocess.run(["ip", "address", "add", address, "dev", "eth0", *["nodad"] * (":" in address)],
                   check=True)


@contextlib.contextmanager
def machines(count):
    try:
        made = Machines(count)
    except OSError as e:
        import pytest                  # not needed by what is no test
        pytest.skip(str(e))
    with contextlib.closing(made):
        yield made


@contextlib.contextmanager
def own_network():
    """Meanwhile this thread is in a network namespace with no way out, and has ADDRESS and all ports."""
    with machines(1) as made, made.inside(0):
        subprocess.run(["ip", "address", "flush", "dev", "eth0"], check=True)
        add_address(ADDRESS)
        yield


class Installed(Server):
    """A server with etc/meerkat.yml, in a folder of the test's own."""

    def __init__(self, domain=DOMAIN):
        super().__init__()
        self.domain, self.coturn = domain, None
        self.cafile = self.path("certs", domain, "fullchain.pem")
        for old in glob.glob(self.path("certs", "*")):
            os.unlink(old)
        with open(os.path.join(ROOT, "etc", "meerkat.yml")) as f:
            text = f.read()
        for old, new in (("/var/lib/meerkat", self.path("data")), ("/run/meerkat", self.folder),
                         ("/etc/meerkat", self.folder), ("port: 5222", "port: %d" % self.port),
                         ("port: 5223", "port: %d" % self.port_tls),
                         ("# plugin_dirs: [ the one of the installation ]",
                          "plugin_dirs: [ %s/modules ]" % self.build)):
            assert old in text
            text = text.replace(old, new)
        self.write(text, "meerkat.yml")

    def write(self, text, *where):
        os.makedirs(os.path.dirname(self.path(*where)), exist_ok=True)
        with open(self.path(*where), "w") as f:
            f.write(text)

    def read(self, *where):
        with open(self.path(*where)) as f:
            return f.read()

    def write_config(self):
        pass

    def setup(self, *words, status=0, **kw):
        kw.setdefault("input", "")
        p = subprocess.run(
            [os.path.join(self.build, "meerkatctl"), "-c", self.path("meerkat.yml"), "setup", *words],
            capture_output=True, text=True, timeout=60, **kw)
        assert p.returncode == status, p
        return p.stdout + p.stderr

    def files(self):
        """What setup made or might change."""
        return {path: (os.stat(path).st_mtime_ns, self.read(path)) for path in
                glob.glob(self.path("**", "*.*"), recursive=True) if os.path.isfile(path) and
                path.endswith((".yml", ".pem"))}

    def ctl(self, *words, **kw):
        return super().ctl("-s", self.path("meerkat.sock"), *words, **kw)

    def turn(self, verb):
        """Runs meerkat-turn, as its package and its service do."""
        shutil.copytree(os.path.join(ROOT, "etc", "turn"), self.path("turn"), dirs_exist_ok=True)
        words = ["sh", os.path.join(ROOT, "etc", "turn", "meerkat-turn"), verb]
        env = dict(os.environ, PATH=self.build + ":" + os.environ["PATH"], MEERKAT_GROUP=str(os.getgid()),
                   MEERKAT_CONFIG=self.path("meerkat.yml"), RUNTIME_DIRECTORY=self.path("coturn"))
        env.pop("CREDENTIALS_DIRECTORY", None)
        if verb == "run":
            self.coturn = subprocess.Popen(words, env=env, stdin=subprocess.DEVNULL)
        else:
            subprocess.run(words, env=env, check=True, stdin=subprocess.DEVNULL, timeout=60)

    def close(self):
        if self.coturn:
            self.coturn.kill()
            self.coturn.wait()
        super().close()
