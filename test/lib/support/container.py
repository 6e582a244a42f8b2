"""The image's entry point without a container engine: in namespaces of its own, as the image's user, with
the image's paths, and with /etc read-only. The programs are those of a build."""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import tempfile
import time

import mk
from mk.installed import DOMAIN
from mk.server import BUILD, ROOT

USER = 5222
PASSWORD = "a long secret"
PATH = "/run/image:/usr/sbin:/usr/bin:/sbin:/bin"

# The arguments: the container's folder, the build, the host name, the user, and the entry point's words.
ENTER = r"""
folder=$1 build=$2 name=$3 user=$4
shift 4
mount -t tmpfs -o mode=755 none /run
mkdir /run/image /run/image/modules /run/database
mkdir -m 1777 /run/meerkat
touch /run/image/meerkatd /run/image/meerkatctl
for part in meerkatd meerkatctl modules; do mount --bind "$build/$part" /run/image/$part; done
cp "$folder/meerkat-container" /run/image
[ ! -e "$folder/database" ] || mount --bind "$folder/database" /run/database
mount -t tmpfs -o mode=755 none /var/lib
mkdir /var/lib/meerkat
mount --bind "$folder/volume" /var/lib/meerkat
mount --bind -o ro "$folder/etc" /etc
hostname "$name"
exec setpriv --reuid "$user" --regid "$user" --clear-groups meerkat-container "$@"
"""


class Container:
    """Runs on the machine k of net. It also stands for a server where mk.Client wants one."""

    port, port_tls, domain = 5222, 5223, DOMAIN

    def __init__(self, net, k=0, name="one"):
        self.net, self.k, self.name, self.process = net, k, name, None
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="mk-container-"))
        self.volume, self.cafile = self.folder / "volume", str(self.folder / "served.pem")
        self.volume.mkdir()
        os.chown(self.volume, USER, USER)
        self.mount("passwd", "root:x:0:0::/:/bin/sh\nmeerkat:x:5222:5222::/var/lib/meerkat:/bin/false\n")
        self.mount("group", "root:x:0:\nmeerkat:x:5222:\n")
        self.mount("hosts", "127.0.0.1 localhost\n")
        self.mount("resolv.conf", "nameserver 127.0.0.1\n")
        for path in "ssl/openssl.cnf", "ssl/certs/ca-certificates.crt":
            self.mount(path, pathlib.Path("/etc", path).read_text())
        self.mount("meerkat/conf.d/test.yml", "server: { workers: 1 }\ncheck: { interval: 0 }\n")
        shutil.copy("/etc/ld.so.cache", self.folder / "etc")
        shutil.copytree("/etc/alternatives", self.folder / "etc" / "alternatives", symlinks=True)
        with net.inside(k):
            pathlib.Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").write_text("80")

    def mount(self, path, text):
        """A file below /etc."""
        file = self.folder / "etc" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def use_database(self, postgres):
        """Its socket is then in the folder /run/database."""
        os.chmod(postgres.folder, 0o755)
        (self.folder / "database").symlink_to(postgres.folder)

    def start(self, *words, env=None, user=USER, source=ROOT, build=BUILD):
        shutil.copy(os.path.join(source, "etc", "containers", "meerkat-container"), self.folder)
        self.mount("meerkat/meerkat.yml", pathlib.Path(source, "etc", "meerkat.yml").read_text().replace(
            "# plugin_dirs: [ the one of the installation ]", "plugin_dirs: [ /run/image/modules ]"))
        self.env = {"MEERKAT_DOMAIN": DOMAIN, **(env or {}), "PATH": PATH, "MEERKAT_ALLOW_CORE": "1"}
        with self.net.inside(self.k), open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen(
                ["unshare", "--mount", "--uts", "sh", "-ec", ENTER, "sh", self.folder, build, self.name,
                 str(user), *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.env, cwd="/")
        return self

    def log(self):
        return (self.folder / "log").read_text()

    def wait_until(self, condition):
        deadline = time.monotonic() + 150
        while not condition():
            assert self.process.poll() is None and time.monotonic() < deadline, self.log()
            time.sleep(0.1)

    def get(self, path, port=5280):
        """The status of the answer, if there is one."""
        with self.net.inside(self.k), contextlib.suppress(ConnectionError):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as c:
                c.request("GET", path)
                return c.getresponse().status

    def ready(self):
        self.wait_until(lambda: self.get("/ready") == 200)
        return self

    def exec(self, *words, status=0):
        """As `docker exec`. Returns all output. status None: any."""
        p = subprocess.run(["nsenter", "--target", str(self.process.pid), "--mount", "--uts", "--net",
                            "--setuid", str(USER), "--setgid", str(USER), *words], env=self.env, text=True,
                           stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                           timeout=150)
        assert status in (None, p.returncode), p.stdout
        return p.stdout

    def ctl(self, *words, **kw):
        return self.exec("meerkatctl", *words, **kw)

    def rows(self, *words, **kw):
        return json.loads(self.ctl(*words, "--json", **kw))

    def certificate(self):
        with self.net.inside(self.k):
            return ssl.get_server_certificate(("127.0.0.1", self.port_tls))

    def client(self, user, kind=mk.Client):
        """One that is not logged in yet, and trusts the certificate that the server shows."""
        pathlib.Path(self.cafile).write_text(self.certificate())
        return kind(self, mk.Account(user, DOMAIN, PASSWORD))

    def stop(self):
        self.process.terminate()
        assert self.process.wait(150) == 0, self.log()

    def close(self):
        if self.process:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self.folder)
