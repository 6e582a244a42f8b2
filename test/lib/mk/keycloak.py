"""Keycloak for tests, from org.keycloak:keycloak-quarkus-dist on Maven Central.

    python3 -m mk.keycloak install FOLDER    fetches and builds it, and makes the realm `staff`
    python3 -m mk.keycloak run [NAME...]     runs it with these users until it is interrupted

MEERKAT_KEYCLOAK_DIR names that folder; without it, tests are skipped. Each start has a copy of the database.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request

from .database import JavaDatabase
from .server import Ports

VERSION = "26.7.3"
CLIENT, SECRET, PASSWORD = "meerkat", "the-client-secret", "company-password"
JAVA = "JAVA_OPTS=-Xms256m -Xmx1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.net.preferIPv4Stack=true"
REALM = {"realm": "staff", "enabled": True, "groups": [{"name": "chat"}], "clients": [{
    "clientId": CLIENT, "secret": SECRET, "redirectUris": ["*"], "directAccessGrantsEnabled": True,
    "attributes": {"pkce.code.challenge.method": "S256"}, "protocolMappers": [
        {"name": "audience", "protocol": "openid-connect", "protocolMapper": "oidc-audience-mapper",
         "config": {"included.custom.audience": "chat", "access.token.claim": "true"}},
        {"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
         "config": {"claim.name": "groups", "full.path": "false", "id.token.claim": "true"}}]}]}


def launcher(home):
    """Keycloak looks for SSSD on the machine's D-Bus, so it gets an address in its own folder."""
    return "env", JAVA, f"DBUS_SYSTEM_BUS_ADDRESS=unix:path={home}/no-bus", home + "/bin/kc.sh"


class Keycloak(JavaDatabase):
    """Its administrator is admin, with the password admin."""

    crashes = signal.SIGTERM           # kc.sh passes it on; after SIGKILL, Java would keep running

    def __init__(self, home=None):
        self.home = home or os.environ.get("MEERKAT_KEYCLOAK_DIR")
        if not self.home:
            import pytest              # not needed by what is no test
            pytest.skip("no Keycloak: set MEERKAT_KEYCLOAK_DIR")
        super().__init__("mk-keycloak-")
        self.port, self.port_lock = Ports.take()
        self.url = f"http://127.0.0.1:{self.port}"
        self.issuer = self.url + "/realms/staff"
        if os.path.isdir(self.home + "/prepared"):
            shutil.copytree(self.home + "/prepared", self.path("data"))
        self.start()

    @classmethod
    def other_user(cls):
        return None                    # it may be in root's home

    def run(self):
        return self.spawn(
            "env", "KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=admin",
            f"KC_DB_URL=jdbc:h2:file:{self.path('data', 'keycloak')};NON_KEYWORDS=VALUE",
            *launcher(self.home), "start", "--optimized", "--cache=local", "--hostname-strict=false",
            "--http-enabled=true", "--http-host=127.0.0.1", f"--http-port={self.port}")

    def answers(self):
        try:
            return bool(self.admin("GET", ""))
        except OSError:
            return False

    def access_token(self, user, password=PASSWORD, realm="staff", client=CLIENT):
        form = urllib.parse.urlencode({"grant_type": "password", "client_id": client, "client_secret": SECRET,
                                       "username": user, "password": password}).encode()
        with urllib.request.urlopen(f"{self.url}/realms/{realm}/protocol/openid-connect/token", form) as f:
            return json.load(f)["access_token"]

    def admin(self, method, path, body=None):
        """A request below /admin/realms. Returns the header fields of the response."""
        token = self.access_token("admin", "admin", "master", "admin-cli")
        with urllib.request.urlopen(urllib.request.Request(
                self.url + "/admin/realms" + path, body and json.dumps(body).encode(),
                {"Authorization": "Bearer " + token, "Content-Type": "application/json"},
                method=method)) as f:
            return f.headers

    def add_user(self, name, last_name="Example"):
        """Returns the subject."""
        return self.admin("POST", "/staff/users", {
            "username": name, "enabled": True, "firstName": name.title(), "lastName": last_name,
            "email": name + "@example.org", "groups": ["chat"],
            "credentials": [{"type": "password", "value": PASSWORD}]})["Location"].rpartition("/")[2]

    def set_enabled(self, subject, is_enabled):
        self.admin("PUT", "/staff/users/" + subject, {"enabled": is_enabled})

    def sign_out(self, subject):
        self.admin("POST", f"/staff/users/{subject}/logout")

    def settings(self, **more):
        return {"issuer": self.issuer, "client_id": CLIENT, "client_secret": SECRET, **more}


def install(folder):
    folder = os.path.abspath(folder)
    os.makedirs(folder, exist_ok=True)
    with tempfile.TemporaryDirectory() as download:
        subprocess.check_call(["mvn", "-q", "-B", "dependency:copy", "-DoutputDirectory=" + download,
                               f"-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"],
                              cwd=download)
        subprocess.check_call(["tar", "-C", folder, "--strip-components=1", "-xf",
                               f"{download}/keycloak-quarkus-dist-{VERSION}.tar.gz"])
    subprocess.check_call([*launcher(folder), "build", "--db=dev-file"])
    shutil.rmtree(folder + "/prepared", ignore_errors=True)
    keycloak = Keycloak(folder)
    keycloak.admin("POST", "", REALM)
    keycloak.stop()
    shutil.move(keycloak.path("data"), folder + "/prepared")


def run(*names):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    keycloak = Keycloak()
    print(json.dumps({**keycloak.settings(), "users": {name: keycloak.add_user(name) for name in names},
                      "password": PASSWORD, "console (admin, admin)": keycloak.url + "/admin/"}, indent=1),
          flush=True)
    return keycloak.process.wait()


if __name__ == "__main__":
    sys.exit({"install": install, "run": run}[sys.argv[1]](*sys.argv[2:]))
