"""Writes waiting.tar.xz of 0.1.0-4 and 0.2.0, and synced.tar.xz of 0.3.0, with the builds of those releases:

    test/compat/build.sh build-releases 0.1.0-4 0.2.0 0.3.0
    MEERKAT_RELEASES=$PWD/build-releases python3 test/compat/write_older.py
"""

import contextlib
import json
import os
import pathlib
import shutil
import sys
import time
from collections.abc import Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import mk  # noqa: E402
from mk.server import DOMAIN, STRANGE  # noqa: E402
from support.portable import rows  # noqa: E402
from support.releases import RELEASES, install  # noqa: E402
from support.tombstones import UNARCHIVED, send  # noqa: E402
from write_release import FOLDER, pack  # noqa: E402

SQLITE = {"storage": {"default": "sqlite", "backends": None}}
WITH_STRANGERS = {**SQLITE, "host_types": {"strangers": {
    "auth": ["jwt"], "plugins": {"jwt": {"secret": "k" * 40, "algorithm": "HS256", "audience": "none"}}}}}
ABSENT = "absent@" + DOMAIN


def with_archive(s: mk.Server) -> mk.Server:
    for host_type in s.config["host_types"].values():
        host_type["plugins"] = {p: {} for p in ("disco", "message", "offline", "ping", "stanza-id")}
    s.config["host_types"]["people"]["plugins"]["mam"] = {"retention": "3d"}
    return s


def set_retention(s: mk.Server, retention: str) -> None:
    file = pathlib.Path(s.path("conf.d", "site.yml"))
    file.parent.mkdir(exist_ok=True)
    file.write_text("host_types: { people: { plugins: { mam: { retention: %s } } } }\n" % retention)


def sync(s: mk.Server, names: str) -> tuple[list[str], bool]:
    """The contacts of a local and of an outside user afterwards, and whether the report has a doubt."""
    roster = "<query xmlns='jabber:iq:roster'>%s</query>" % "".join(
        "<item jid='%s@far.test' subscription='both'/>" % n for n in names)
    pathlib.Path(s.path("a.xml")).write_text(
        "<server-data xmlns='urn:xmpp:pie:0' meerkat-source='sql:main'>"
        "<host jid='%s'><user name='ann' password='secret'>%s</user></host>"
        "<host jid='%s'><user name='ann' meerkat-existing='true'>%s</user></host></server-data>" % (
            DOMAIN, roster, STRANGE, roster))
    report = rows(s.ctl_json("account", "import", s.path("a.xml"), "--sync"))
    return ["".join(sorted(r["contact"][0] for r in s.ctl_json("roster", "list", "ann@" + domain)))
            for domain in (DOMAIN, STRANGE)], "not known which" in str(report)


def unpack(release: str, name: str, s: mk.Server) -> float:
    """Returns when the data was written."""
    shutil.unpack_archive(os.path.join(HERE, "releases", release, name + ".tar.xz"), s.folder)
    return json.loads(pathlib.Path(s.path("notes.json")).read_text())["written"]


@contextlib.contextmanager
def running(s: mk.Server, release: str, name: str, *files: str) -> Iterator[None]:
    install(s, os.path.join(RELEASES, release, "build"))
    s.start()
    yield
    s.stop()
    pathlib.Path(s.path("notes.json")).write_text(json.dumps({"written": time.time()}))
    pack(os.path.join(HERE, "releases", release, name), "notes.json", "data", *files)


@contextlib.contextmanager
def server(changes: dict) -> Iterator[mk.Server]:
    os.mkdir(FOLDER)
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, FOLDER)
        yield stack.enter_context(contextlib.closing(mk.Server(changes, folder=FOLDER)))


def main() -> None:
    with server(SQLITE) as s:
        with running(with_archive(s), "0.1.0-4", "waiting", "backup"):
            s.account("absent")
            with s.client(s.account()) as c:
                send(c.login(), ABSENT, "waits", UNARCHIVED)
                send(c, ABSENT, "archived")
            s.ctl("backup", s.path("backup"))
        set_retention(s, "365d")
        with running(s, "0.2.0", "waiting"):
            assert ">waits<" in str(s.command("storage export", jid=ABSENT))
    with server(WITH_STRANGERS) as s, running(s, "0.3.0", "synced"):
        assert sync(s, "abcd") == (["abcd", "abcd"], False)


if __name__ == "__main__":
    main()
