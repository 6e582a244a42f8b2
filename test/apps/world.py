"""A family's server and its devices, each in a network namespace, and a friend's server.

Devices reach the servers, but not each other. Call isolate() first.
"""

import hashlib
import json
import os
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import time
import urllib.parse
import urllib.request
import zlib

HERE = os.path.dirname(os.path.abspath(__file__))
DOMAIN, NET, PASSWORD = "home.example", "203.0.113.", "plum tiger 41"
SERVER, FRIENDS, FRIENDS_SERVER = NET + "1", "friends.example", NET + "2"
PATIENCE = float(os.environ.get("PATIENCE", 30))
NOBODY = 65534


def isolate():
    """starts this program again in namespaces with no way out; all mounts and processes end with it"""
    if os.getpid() != 1:
        os.execvp(
            "unshare",
            [
                "unshare",
                "--net",
                "--mount",
                "--pid",
                "--ipc",
                "--fork",
                "--kill-child",
                "--mount-proc",
                sys.executable,
                "-B",
                *sys.argv,
            ],
        )


def sh(script, **options):
    p = subprocess.run(
        ["sh", "-ec", script], stdin=subprocess.DEVNULL, capture_output=True, text=True, **options
    )
    if p.returncode:
        raise RuntimeError(script + "\n" + p.stdout + p.stderr)
    return p.stdout


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb" if isinstance(text, bytes) else "w") as f:
        f.write(text)


class Missing(Exception):
    pass


def until(what, test, times=1):
    end, error = time.monotonic() + PATIENCE * times, ""
    while time.monotonic() < end:
        try:
            if result := test():
                return result
            error = ""
        except (OSError, RuntimeError) as e:
            error = " (%s)" % str(e).strip().splitlines()[-1]
        time.sleep(0.4)
    raise Missing(what + error)


class World:
    def __init__(self, root, folder):
        assert os.getpid() == 1, "call isolate() first"
        self.root, self.dir, self.devices = os.path.abspath(root), os.path.abspath(folder), []
        root, folder = self.root, self.dir
        os.makedirs(folder)
        shutil.copytree(HERE + "/inside", folder + "/inside")
        sh(
            f"""cc -D_GNU_SOURCE -shared -fPIC -o preload.so inside/preload.c
            new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90'
            $new -subj /CN=Test -keyout ca.key -out ca.pem -addext keyUsage=keyCertSign
            $new -subj /CN={DOMAIN} -keyout privkey.pem -out fullchain.pem -CA ca.pem -CAkey ca.key \\
                -addext 'subjectAltName=DNS:{DOMAIN},DNS:*.{DOMAIN},DNS:{FRIENDS}' \\
                -addext basicConstraints=CA:FALSE
            echo nameserver {SERVER} >resolv.conf
            mount --rbind {root} {root}; mount -t proc proc {root}/proc; mount --rbind /dev {root}/dev
            mount -t tmpfs tmp {root}/tmp; mkdir -p {root}{folder}; mount --bind . {root}{folder}
            mount --bind resolv.conf /etc/resolv.conf; mount --bind resolv.conf {root}/etc/resolv.conf
            mount --bind ca.pem {root}/etc/ssl/certs/ca-certificates.crt
            mount --bind ca.pem /etc/ssl/certs/ca-certificates.crt
            ip link set lo up; ip link add lan address 02:00:00:00:00:01 type bridge
            ip address add {SERVER}/24 dev lan; ip link set lan up""",
            cwd=folder,
        )
        self.spawn(
            "dns",
            "chroot",
            root,
            "dnsmasq",
            "-d",
            "--no-resolv",
            "--no-hosts",
            "--local=/#/",
            "--log-queries",
            f"--host-record={FRIENDS},{FRIENDS_SERVER}",
            f"--host-record={DOMAIN},upload.{DOMAIN},conference.{DOMAIN},{SERVER}",
            f"--srv-host=_xmpps-client._tcp.{DOMAIN},{DOMAIN},5223,0",
            f"--srv-host=_xmpp-client._tcp.{DOMAIN},{DOMAIN},5222,5",
        )

    def spawn(self, log, *words):
        with open(f"{self.dir}/{log}.log", "ab") as f:
            return subprocess.Popen(
                words, stdin=subprocess.DEVNULL, stdout=f, stderr=f, start_new_session=True
            )

    def machine(self, n):
        """Makes the machine whose address ends in n, and returns the command that enters it."""
        pid = self.spawn("desktop", "unshare", "--net", "sleep", "1d").pid
        until("a namespace", lambda: os.readlink(f"/proc/{pid}/ns/net") != os.readlink("/proc/self/ns/net"))
        net = f"nsenter -t {pid} --net"
        sh(f"""ip link add d{n} type veth peer name eth0 netns {pid}; ip link set d{n} master lan up
            {net} sh -ec 'ip link set lo up; ip address add {NET}{n}/24 dev eth0; ip link set eth0 up
                ip route add default via {SERVER}' """)
        return net

    def turn(self, settings):
        write(self.dir + "/turn.conf", settings + f"\nlistening-ip={SERVER}\nuserdb=/tmp/turndb\nverbose\n")
        self.spawn("turn", "chroot", self.root, "turnserver", "-c", self.dir + "/turn.conf", "--pidfile=")

    def file(self, name, data):
        """path, SHA-1"""
        write(f"{self.dir}/files/{name}", data)
        return f"{self.dir}/files/{name}", hashlib.sha1(data).hexdigest()

    def picture(self, name, side=200):
        """a PNG that packs as badly as a photo"""

        def chunk(data):
            return struct.pack(">I", len(data) - 4) + data + struct.pack(">I", zlib.crc32(data))

        lines = b"".join(b"\0" + bytes(b & 0xF8 for b in os.urandom(3 * side)) for _ in range(side))
        return self.file(
            name,
            b"\x89PNG\r\n\x1a\n"
            + chunk(b"IHDR" + struct.pack(">IIBBBBB", side, side, 8, 2, 0, 0, 0))
            + chunk(b"IDAT" + zlib.compress(lines))
            + chunk(b"IEND"),
        )


class Meerkat(World):
    """as `meerkatctl setup --kind family` and the package meerkat-turn leave it"""

    def __init__(self, root, folder, build):
        super().__init__(root, folder)
        self.build, home = os.path.abspath(build), self.dir + "/server"
        self.config, etc = home + "/meerkat.yml", self.build + "/../etc"
        write(
            self.config,
            open(etc + "/meerkat.yml")
            .read()
            .replace("/var/lib/meerkat", home + "/data")
            .replace("/run/meerkat", home)
            .replace(
                "# plugin_dirs: [ the one of the installation ]", f"plugin_dirs: [ {self.build}/modules ]"
            ),
        )
        os.mkdir(home + "/data")
        write(home + "/turn/secret", "ab" * 32)
        self.turn(open(etc + "/turn/turnserver.conf").read() + "static-auth-secret=" + "ab" * 32)
        # This network's DNS is not signed, so the trust anchor is that of an unused zone.
        write(home + "/anchor", "unused.example. IN DS 1 13 2 " + "00" * 32 + "\n")
        self.ctl(f"setup {DOMAIN} --kind family --no-acme --resolver {SERVER} --trust-anchor {home}/anchor")
        sh("for d in server/certs/*/; do cp privkey.pem fullchain.pem $d; done", cwd=self.dir)
        self.start()
        self.ctl(f"setup {DOMAIN}")

    def ctl(self, words):
        return sh(f"{self.build}/meerkatctl -c {self.config} {words}")

    def start(self):
        self.spawn("server", self.build + "/meerkatd", "-c", self.config)
        until("the server starts", lambda: self.ctl("status"))

    def stop(self):
        pid = int(re.search(r'"pid": *"?(\d+)', self.ctl("--json status"))[1])  # an upgrade changes it
        os.kill(pid, signal.SIGTERM)
        until("the server stops", lambda: not os.path.exists(f"/proc/{pid}/exe"))

    def account(self, user):
        """by the form of an invitation"""
        page = re.search(r"https://\S+", self.ctl(f"invite create {DOMAIN}"))[0]
        browser = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.dir + "/ca.pem")),
        )
        browser.open(
            page,
            urllib.parse.urlencode(
                dict(name=user.title(), username=user, password=PASSWORD, repeat=PASSWORD)
            ).encode(),
        )


class Prosody:
    """The root's Prosody, for one domain. net: the command that enters its machine."""

    MODULES = (
        "disco roster saslauth tls blocklist bookmarks carbons pep private smacks vcard4 vcard_legacy "
        "csi_simple ping register time version mam turn_external groups"
    )

    def __init__(self, world, domain, net="", family=()):
        home = f"{world.dir}/{domain}"
        self.world, self.domain, self.net, self.config = world, domain, net, home + "/prosody.cfg.lua"
        write(home + "/groups", "[everybody]\n" + "".join(f"{user}@{domain}\n" for user in family))
        write(
            self.config,
            f'''run_as_root = true; data_path = "{home}"; certificates = "{home}"
            log = {{ info = "*console" }}; authentication = "internal_hashed"
            modules_enabled = {{ {", ".join(map(json.dumps, self.MODULES.split()))} }}
            groups_file = "{home}/groups"; c2s_direct_tls_ports = {{ 5223 }}
            ssl = {{ cafile = "{world.dir}/ca.pem" }}; s2s_secure_auth = true
            turn_external_host = "{DOMAIN}"; turn_external_secret = "secret"
            VirtualHost "{domain}"
            Component "conference.{domain}" "muc"; modules_enabled = {{ "muc_mam" }}
            Component "upload.{domain}" "http_file_share"; http_file_share_size_limit = 100 * 1024 * 1024''',
        )
        sh(f"cp privkey.pem {home}/{domain}.key; cp fullchain.pem {home}/{domain}.crt", cwd=world.dir)

    def start(self):
        self.process = self.world.spawn(
            self.domain,
            *self.net.split(),
            "chroot",
            self.world.root,
            "prosody",
            "-F",
            "--config",
            self.config,
        )
        until("Prosody starts", lambda: socket.create_connection((self.domain, 5222)))

    def stop(self):
        self.process.terminate()
        self.process.wait(60)

    def account(self, user):
        sh(
            f"chroot {self.world.root} prosodyctl --root --config {self.config} "
            f"register {user} {self.domain} '{PASSWORD}'"
        )


class OnProsody(World):
    """The same family without Meerkat, to see whose fault a failure is."""

    def __init__(self, root, folder, family):
        super().__init__(root, folder)
        server = Prosody(self, DOMAIN, family=family)
        self.start, self.stop, self.account = server.start, server.stop, server.account
        self.turn(
            "realm=home\nuse-auth-secret\nstatic-auth-secret=secret\nlog-file=stdout\nno-cli\nno-tls\nno-dtls"
        )
        self.start()


class Device:
    """Unknown methods are functions of inside/in_APP.py."""

    def __init__(self, world, user, domain=DOMAIN):
        world.devices.append(self)
        self.world, self.n, self.jid, self.process = world, len(world.devices) + 10, f"{user}@{domain}", None
        self.label = f"{user}-{type(self).__name__.lower()}{self.n}"
        self.home = f"{world.dir}/{self.label}"
        write(
            self.home + "/.config/gtk-4.0/settings.ini",
            "[Settings]\ngtk-enable-animations=0\ngtk-cursor-blink=0\n",
        )
        self.net = world.machine(self.n)
        sh(f"chown -R {NOBODY} {self.home}; chmod 700 {self.home}; bridge link set dev d{self.n} isolated on")
        self.enter = (
            f"{self.net} chroot --userspec={NOBODY}:{NOBODY} {world.root} env -i PATH=/usr/bin "
            f"LANG=C.UTF-8 HOME={self.home} XDG_RUNTIME_DIR={self.home} DISPLAY=:{self.n} "
            f"DBUS_SESSION_BUS_ADDRESS=unix:path={self.home}/bus GTK_A11Y=none GSK_RENDERER=cairo "
            f"GDK_DISABLE=gl,vulkan GST_REGISTRY=/tmp/gst GSETTINGS_BACKEND=memory "
            f"PYTHONPATH={world.dir}/inside"
        )
        self.desktop()

    def run(self, log, command):
        return self.world.spawn(log, "sh", "-c", f"exec {self.enter} {command}")

    def desktop(self):
        self.run("desktop", f"Xvfb :{self.n} -screen 0 1300x900x24 -noreset -extension GLX")
        self.run("desktop", f"dbus-daemon --session --address=unix:path={self.home}/bus")
        until("a screen", lambda: sh(f"{self.enter} xdotool mousemove 1299 899") == "")

    def __getattr__(self, function):
        def call(*arguments):
            with socket.socket(socket.AF_UNIX) as s:
                s.settimeout(4 * PATIENCE)
                s.connect(self.home + "/socket")
                s.sendall(json.dumps([function, *arguments]).encode() + b"\n")
                answer = json.loads(s.makefile().readline() or '{"error": "the app has ended"}')
            if "error" in answer:
                raise RuntimeError(f"{self.label}: {answer['error']}")
            return answer.get("value")

        return call

    def launch(self):
        sh(f"rm -f {self.home}/socket")
        self.process = self.run(self.label, self.command())
        until(self.label + " starts", lambda: self.labels(), 6)

    def first(self, password=PASSWORD):
        self.launch()
        self.login(self.jid, password)
        self.start().close_dialogs()
        return self

    def start(self):
        if self.process is None or self.process.poll() is not None:
            self.launch()
        until(self.label + " is online", lambda: self.online(), 3)
        self.settle()
        return self

    def settle(self):
        """No person types before the contacts and keys have come; Dino would leave such a message pending."""
        until(
            self.label + " is quiet",
            lambda: self.labels() and time.time() - os.path.getmtime(self.home + ".log") > PATIENCE / 15,
            4,
        )

    def stop(self):
        if self.process.poll() is None:
            self.settle()
            self.quit()
            self.process.wait(4 * PATIENCE)

    def cut(self):
        """packets vanish"""
        sh(f"ip link set d{self.n} nomaster")

    def mend(self):
        """the old connections are dead"""
        sh(f"{self.net} ss -K dst {SERVER}")
        sh(f"ip link set d{self.n} master lan; bridge link set dev d{self.n} isolated on")

    def screenshot(self, name):
        sh(f"{self.enter} sh -c 'xwd -root | xwdtopnm | pnmtopng' >{self.world.dir}/{name}-{self.label}.png")


class Gajim(Device):
    def command(self):
        return f"python3 {self.world.dir}/inside/run_gajim.py"


class Dino(Device):
    def desktop(self):
        super().desktop()
        self.run(
            "desktop",
            "pulseaudio -n --exit-idle-time=-1 -L module-native-protocol-unix -L module-null-sink "
            "-L module-sine-source -L module-suspend-on-idle",
        )

    def command(self):
        return (
            f"LD_PRELOAD={self.world.dir}/preload.so INSIDE='import in_dino; in_dino.listen()' "
            "dino --print-xmpp=all"
        )
