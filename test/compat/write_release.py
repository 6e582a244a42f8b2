"""Writes the data of one release, with rows in every table:

    MEERKAT_BUILD=build python3 test/compat/write_release.py test/compat/releases/COMMIT

The build is that of the release's commit, and slapd must be installed. Makes killed.tar.xz, the data
folder after kill -9; stopped.tar.xz, the data folder after an orderly stop; and backup.tar.xz. Each
holds notes.json, too.
"""

import json
import os
import shutil
import sys
import tarfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import mk  # noqa: E402
from mk import slapd  # noqa: E402
import all_plugins  # noqa: E402

# A backup and a table name files of the server's folder, so its name is the same on every machine.
FOLDER = "/tmp/meerkat-compat"


def pack(server: mk.Server, into: str, *names: str) -> None:
    def anonymous(info: tarfile.TarInfo) -> tarfile.TarInfo:
        info.uid = info.gid = 0
        info.uname = info.gname = ""
        return info
    with tarfile.open(into + ".tar.xz", "w:xz", preset=9) as tar:
        for name in ("notes.json", *names):
            tar.add(server.path(name), name, filter=anonymous)


def write(into: str, directory: slapd.Slapd, killed: bool) -> None:
    os.mkdir(FOLDER)
    ldap = directory.settings(ca_file=shutil.copy(directory.cafile, os.path.join(FOLDER, "ldap.pem")))
    server = all_plugins.configure(mk.Server(folder=FOLDER), ldap=ldap)
    try:
        notes, _clients = all_plugins.fill(server.start())
        with open(server.path("notes.json"), "w") as f:
            json.dump(notes, f, indent=1)
        if killed:
            server.kill()
            pack(server, os.path.join(into, "killed"), "data")
        else:
            server.ctl("backup", server.path("backup"))
            server.stop()
            pack(server, os.path.join(into, "stopped"), "data")
            pack(server, os.path.join(into, "backup"), "backup")
    finally:
        server.close()
        shutil.rmtree(FOLDER)


if __name__ == "__main__":
    os.makedirs(sys.argv[1], exist_ok=True)
    users = slapd.Slapd(slapd.person("lena", "secret-lena"))
    try:
        users.start()
        write(sys.argv[1], users, killed=False)
        write(sys.argv[1], users, killed=True)
    finally:
        users.close()
