"""The shipped configuration in a folder of its own, with the domain example.org."""

import json
import os
import re
import shutil
import subprocess

from mk import certs
from mk.server import Server

from docs.manual import BUILD, ROOT

# The folders of a machine that examples name.
SYSTEM_PATH = re.compile(r"(?<![\w/.:])/(?:etc|var|run|srv|opt|root|tmp|usr/local)/[\w./@-]*")
# Settings that name a file which the reader is to supply.
NAMED_FILE = re.compile(r"\b(\w*file|program|dns_hook|certificate|keytab|folder|root): \"?([\w./@-]+)")


class Installation(Server):
    def __init__(self):
        super().__init__()
        self.domain = "example.org"
        self.etc = self.path("etc/meerkat")
        self.file = self.path("meerkat.yml")
        for folder in ("conf.d", "etc", "var/lib/meerkat", "run/meerkat", "var/backups", "root", "tmp",
                       "usr/local/bin"):
            os.makedirs(self.path(folder))
        os.symlink(self.folder, self.etc)
        os.symlink(self.path("run/meerkat/meerkat.sock"), self.path("ctl"))
        self.certs = certs.make(self.path("certs/example.org"), "example.org", "*.example.org", days=90)
        with open(self.file, "w") as f:
            f.write(self.relocated((ROOT / "etc/meerkat.yml").read_text()))
        self.save("00-domain", "domains: { example.org: { type: people, certificate: %s } }" % self.certs)
        self.save("00-plugins", "server: { workers: 2, plugin_dirs: [ %s/modules ] }" % BUILD)
        self.save("00-resolver", "check: { resolver: 127.0.0.1 }")

    def storage(self):
        return {}

    def write_config(self):
        """The files are there already."""

    def relocated(self, text):
        return SYSTEM_PATH.sub(lambda path: self.folder + path[0], text)

    def save(self, name, text):
        with open(self.path("conf.d", name + ".yml"), "w") as f:
            f.write(text)

    def save_example(self, name, example):
        example = self.relocated(example)
        self.save(name, example)
        for setting, path in NAMED_FILE.findall(example):
            path = os.path.join(self.path("conf.d"), path)
            if not os.path.exists(path):
                assert path.startswith(self.folder), "%s is outside of the installation" % path
                os.makedirs(os.path.dirname(path), exist_ok=True)
                self._supply(setting, path)

    def _supply(self, setting, path):
        """Makes a file of the kind that the setting expects."""
        if setting in ("certificate", "folder", "root"):
            shutil.copytree(self.certs, path, dirs_exist_ok=True)
            return
        with open(self.certs + "/fullchain.pem") as chain_file, open(self.certs + "/privkey.pem") as key_file:
            chain, key = chain_file.read(), key_file.read()
        if path.endswith(".json"):
            rsa = subprocess.run(["openssl", "genrsa", "2048"], capture_output=True, text=True, check=True)
            content = json.dumps({"type": "service_account", "project_id": "chat", "private_key": rsa.stdout,
                                  "client_email": "chat@example.org",
                                  "token_uri": "https://example.org/token"})
        else:
            content = {"ca_file": chain, "key_file": key, "certificate_file": chain + key}.get(
                setting, "JBSWY3DPEHPK3PXPJBSWY3DPEHPK3PXP\n")
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o700), "w") as f:
            f.write(content)

    def check(self):
        p = subprocess.run([BUILD / "meerkatd", "--check", "-c", self.file], capture_output=True, text=True)
        return (p.stderr + p.stdout).replace(self.folder, "").strip()
