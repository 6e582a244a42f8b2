"""An installed Openfire 5, whose folder OPENFIRE names, with a home of its own on loopback."""

import os
import shutil
import subprocess
from typing import Any

from mk import Client
from mk.muc import submit
from mk.others import Other
from mk.pubsub import ok
from mk.xml import to_str

OPENFIRE = os.environ.get("OPENFIRE", "")
ADMIN = "http://jabber.org/protocol/admin"


def as_xml(settings: dict[str, Any]) -> str:
    tree: dict[str, Any] = {}
    for key, value in settings.items():
        head, _, rest = key.partition(".")
        tree[head] = {**tree.get(head, {}), rest: value} if rest else value
    return "".join("<%s>%s</%s>" % (k, as_xml(v) if isinstance(v, dict) else v, k) for k, v in tree.items())


def command(admin: Client, node: str, **values: Any) -> None:
    head = "<command xmlns='http://jabber.org/protocol/commands' node='%s#%s'" % (ADMIN, node)
    session = ok(admin.iq("set", head + " action='execute'/>", to=admin.domain))[0].get("sessionid")
    done = to_str(admin.iq("set", "%s sessionid='%s'>%s</command>" % (head, session, submit(ADMIN, values)),
                           to=admin.domain))
    assert "completed" in done and "error" not in done, done


class Openfire(Other):
    def start(self, users: tuple[str, ...], **database: str) -> "Openfire":
        """database: its driver, serverURL and username; without them, it is the embedded one."""
        for folder in "conf", "resources":
            shutil.copytree(os.path.join(OPENFIRE, folder), self.path(folder))
        os.makedirs(self.path("plugins", "admin"))     # it opens no port before it has looked for this
        subprocess.run(["openssl", "pkcs12", "-export", "-in", self.pem, "-name", self.domain, "-passout",
                        "pass:changeit", "-out", self.path("resources/security/keystore")], check=True)
        settings: dict[str, Any] = {
            "network.interface": "127.0.0.1", "adminConsole.port": -1, "adminConsole.securePort": -1,
            "xmpp.socket.plain.port": self.port, "connectionProvider.className":
            "org.jivesoftware.database.%sConnectionProvider" % ("Default" if database else "Embedded"),
            "autosetup.run": "true", "autosetup.locale": "en", "autosetup.xmpp.domain": self.domain,
            "autosetup.xmpp.fqdn": self.domain, "autosetup.admin.password": "secret",
            "autosetup.database.mode": "standard" if database else "embedded",
            **{"autosetup.database.defaultProvider." + k: v for k, v in database.items()}}
        for off in ("autosetup.xmpp.socket.ssl.active", "xmpp.server.socket.active", "httpbind.enabled",
                    "xmpp.server.socket.ssl.active", "xmpp.component.socket.active", "xmpp.proxy.enabled",
                    "xmpp.component.ssl.active", "xmpp.multiplex.socket.active", "update.service-enabled",
                    "xmpp.multiplex.ssl.active"):
            settings[off] = "false"
        for k, user in enumerate(users, 1):
            settings["autosetup.users.user%d.username" % k] = user
            settings["autosetup.users.user%d.password" % k] = "secret"
        self.write("conf/openfire.xml", "<jive>%s</jive>" % as_xml(settings))
        self.run("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-DopenfireHome=" + self.folder,
                 "-Dopenfire.lib.dir=%s/lib" % OPENFIRE, "-cp", OPENFIRE + "/lib/*",
                 "org.jivesoftware.openfire.starter.ServerStarter")
        return self
