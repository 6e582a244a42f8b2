"""Writes the data of one release, with rows in every table:

    export MEERKAT_RELEASES=FOLDER MEERKAT_BUILD=build
    python3 test/compat/write_release.py test/compat/releases/RELEASE

The build is that of the release's commit, inside its source tree. It needs slapd, pebble, PostgreSQL,
and the last release, which build.sh puts into FOLDER.
Makes killed.tar.xz, the data folder after kill -9; stopped.tar.xz, the data folder after an orderly stop;
and backup.tar.xz. Each holds notes.json, too. Also makes regions.tar.xz, the folders of two regions;
postponed.tar.xz, a data folder with work that waits; company.tar.xz, one with outside logins;
imported.tar.xz, one that follows another server; attached.tar.xz, one with attached files; and tables.txt,
the names of all tables in the sources.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import sys
import tarfile
from collections.abc import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import mk  # noqa: E402
from mk import slapd  # noqa: E402
from mk.pebble import Pebble  # noqa: E402
import attached  # noqa: E402
import company  # noqa: E402
import faults  # noqa: E402
import imported  # noqa: E402
import newer_plugins  # noqa: E402
import postponed  # noqa: E402
import two_regions  # noqa: E402

# A backup and a table name files of the server's folder, so its name is the same on every machine.
FOLDER = "/tmp/meerkat-compat"


def pack(into: str, *names: str) -> None:
    def anonymous(info: tarfile.TarInfo) -> tarfile.TarInfo:
        info.uid = info.gid = 0
        info.uname = info.gname = ""
        return info
    with tarfile.open(into + ".tar.xz", "w:xz", preset=9) as tar:
        for name in names:
            tar.add(os.path.join(FOLDER, name), name, filter=anonymous)


def write(into: str, directory: slapd.Slapd, ca: Pebble, killed: bool) -> None:
    os.mkdir(FOLDER)
    ldap = directory.settings(ca_file=shutil.copy(directory.cafile, os.path.join(FOLDER, "ldap.pem")))
    server = newer_plugins.configure(mk.Server(folder=FOLDER), ca, ldap=ldap)
    try:
        notes, _clients = newer_plugins.fill(server.start())
        with open(server.path("notes.json"), "w") as f:
            json.dump(notes, f, indent=1)
        if killed:
            server.kill()
            with faults.database(server) as db:        # while it is in use, the write-ahead log stays
                db.execute("PRAGMA schema_version").fetchall()
                faults.remove(server)
                pack(os.path.join(into, "killed"), "notes.json", "data")
        else:
            server.ctl("backup", server.path("backup"))
            server.stop()
            faults.remove(server)
            pack(os.path.join(into, "stopped"), "notes.json", "data")
            pack(os.path.join(into, "backup"), "notes.json", "backup")
    finally:
        server.close()
        shutil.rmtree(FOLDER)


def write_regions(into: str) -> None:
    os.mkdir(FOLDER)
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, FOLDER)
        eu, us = (stack.enter_context(contextlib.closing(two_regions.configure(
            mk.Server(folder=os.path.join(FOLDER, name)), name))) for name in two_regions.PORTS)
        two_regions.fill(eu.start(), us.start())
        faults.remove(eu)
        pack(os.path.join(into, "regions"), "eu/data", "eu/conf.d", "us/data", "us/conf.d")


def write_folder(archive: str, fill: Callable[[mk.Server], newer_plugins.Notes]) -> None:
    os.mkdir(FOLDER)
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, FOLDER)
        server = stack.enter_context(contextlib.closing(mk.Server(folder=FOLDER)))
        pathlib.Path(FOLDER, "notes.json").write_text(json.dumps(fill(server)))
        pack(archive, "notes.json", "data")


def write_table_names(into: str) -> None:
    """From the sources, so that the list also has the tables of a plugin that configure() forgets."""
    root, names = pathlib.Path(mk.server.BUILD).parent, set()
    for folder in "auth", "cluster", "core", "plugins":
        for file in (root / folder).rglob("*.c"):
            if not file.stem.endswith(("_test", "_fuzz", "_bench")) and "examples" not in file.parts:
                names.update(re.findall(r'struct mk_table \w+ =[^;"]*"(\w+)"', file.read_text()))
    names.remove("group_contact")      # the form of exported rows, which are not stored
    pathlib.Path(into, "tables.txt").write_text("".join(name + "\n" for name in sorted(names)))


if __name__ == "__main__":
    os.makedirs(sys.argv[1], exist_ok=True)
    write_table_names(sys.argv[1])
    with (contextlib.closing(slapd.Slapd(slapd.person("lena", "secret-lena"))) as users,
          contextlib.closing(Pebble(faults={}, certificateValidityPeriod=36500 * 86400)) as pebble):
        users.start()
        pebble.start()
        write(sys.argv[1], users, pebble, killed=False)
        write(sys.argv[1], users, pebble, killed=True)
    write_regions(sys.argv[1])
    write_folder(os.path.join(sys.argv[1], "postponed"),
                 lambda server: postponed.fill(postponed.configure(server).start()))
    write_folder(os.path.join(sys.argv[1], "company"), company.fill)
    write_folder(os.path.join(sys.argv[1], "imported"), imported.fill)
    write_folder(os.path.join(sys.argv[1], "attached"), attached.fill)
