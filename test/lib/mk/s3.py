"""An S3 store on loopback. SeaweedFS, where it is found, checks signatures. Otherwise it is s3rver of the
npm registry, which knows keys but checks no signatures."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

from . import npm
from .server import BUILD, Ports

BUCKET, KEY = "uploads", "S3RVER"
SECRET = KEY                           # s3rver takes no other pair
WEED = os.environ.get("MEERKAT_WEED") or shutil.which("weed")
_opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def missing():
    """What is not there that such a store needs, or ''."""
    if WEED:
        return ""
    if not shutil.which("node"):
        return "no node"
    return "" if npm.install(BUILD, "s3rver", "3.7.1") else "the npm registry can't be reached"


class _Store:
    """`with`; url is that of an empty bucket. files() are the names of the uploads in it."""

    def __enter__(self):
        self.folder = tempfile.mkdtemp(prefix="mk-s3-")
        self.locks = []
        self.port = self.new_port()
        self.url = "http://127.0.0.1:%d/%s" % (self.port, BUCKET)
        self.log = open(self.path("log"), "wb")
        os.mkdir(self.path("data"))
        self.process = subprocess.Popen(self.command(), cwd=self.folder, stdin=subprocess.DEVNULL,
                                        stdout=self.log, stderr=subprocess.STDOUT)
        try:
            self.wait_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def wait_ready(self):
        deadline = time.monotonic() + 120
        while True:
            try:
                return self.prepare()
            except OSError:
                with open(self.path("log"), errors="replace") as log:
                    assert self.process.poll() is None and time.monotonic() < deadline, log.read()[-4000:]
                time.sleep(0.05)

    def prepare(self):
        """OSError: it is not ready yet."""
        try:
            _opener.open("http://127.0.0.1:%d/" % self.port, timeout=10).close()
        except urllib.error.HTTPError:
            pass

    def clean(self):
        """Removes what it has left outside of its folder."""

    def new_port(self):
        port, lock = Ports.take()
        self.locks.append(lock)
        return port

    def path(self, *parts):
        return os.path.join(self.folder, *parts)

    def __exit__(self, *exc):
        self.process.kill()                # its data goes anyway
        self.process.wait(60)
        self.clean()
        self.log.close()
        for lock in self.locks:
            lock.close()
        shutil.rmtree(self.folder, ignore_errors=True)


class _S3rver(_Store):
    def command(self):
        program = os.path.join(npm.install(BUILD, "s3rver", "3.7.1"), "s3rver", "bin", "s3rver.js")
        return ["node", program, "-d", self.path("data"), "-a", "127.0.0.1", "-p", str(self.port),
                "--no-vhost-buckets", "--configure-bucket", BUCKET]

    def files(self):
        top = self.path("data", BUCKET)
        return sorted(os.path.relpath(os.path.join(d, f), top).replace("._S3rver_object", "")
                      for d, _, names in os.walk(top) for f in names if f.endswith("._S3rver_object")
                      and not f.startswith("owner-"))


class _Seaweed(_Store):
    """The key may use this bucket only. The test itself looks into it by the filer, which needs no key."""

    def command(self):
        with open(self.path("keys.json"), "w") as f:
            json.dump({"identities": [{
                "name": "meerkat", "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
                "actions": ["%s:%s" % (a, BUCKET) for a in ("Read", "Write", "List")]}]}, f)
        self.ports = ports = {name: self.new_port() for name in (
            "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
            "filer.port.grpc", "s3.port.grpc")}
        self.filer = "http://127.0.0.1:%d" % ports["filer.port"]
        return [WEED, "-logtostderr", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
                "-master.telemetry=false", "-master.peers=none", "-dir=" + self.path("data"),
                "-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0",
                "-volume.preStopSeconds=0", "-filer.localSocket=" + self.path("filer.sock"),
                "-s3", "-s3.port=%d" % self.port, "-s3.port.iceberg=0",
                "-s3.config=" + self.path("keys.json"), "-s3.localSocket=" + self.path("s3.sock"),
                *("-%s=%d" % p for p in ports.items())]

    def prepare(self):
        super().prepare()
        _opener.open(urllib.request.Request("%s/buckets/%s/" % (self.filer, BUCKET), method="POST"),
                     timeout=10).close()

    def clean(self):
        for part in "master", "volume", "filer", "s3":     # no option moves these sockets
            with contextlib.suppress(FileNotFoundError):
                os.unlink("/tmp/seaweedfs-%s-grpc-%d.sock" % (part, self.ports[part + ".port.grpc"]))

    def files(self, folder=""):
        top = "/buckets/%s/" % BUCKET
        request = urllib.request.Request("%s%s%s?limit=1000" % (self.filer, top, urllib.parse.quote(folder)),
                                         headers={"Accept": "application/json"})
        try:
            with _opener.open(request, timeout=30) as answer:
                entries = json.load(answer)["Entries"] or []
        except urllib.error.HTTPError as e:
            assert e.code == 404 and folder, e     # an empty folder goes by itself
            return []
        found = []
        for e in entries:
            name = e["FullPath"][len(top):]
            found += self.files(name + "/") if e["Mode"] & 1 << 31 else [name]     # Go's bit for a folder
        return sorted(name for name in found if "upload/owner-" not in name)


Store = _Seaweed if WEED else _S3rver
