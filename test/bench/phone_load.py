"""What the benchmarks with phones share: a server with prepared people, and a generator to steer."""

import argparse
import base64
import contextlib
import hashlib
import hmac
import json
import os
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from mk.server import BUILD, DOMAIN
from phone_servers import SCENARIO, Meerkat, Peer

Json = dict[str, Any]

CIRCLE, PASSWORD, ITERATIONS = 40, "secret", 4096
SPARE_FILES = 1000
CHAT = {"chat": {"partners": 3, "bytes": 900, "encrypted": True}}
CHAT_WITH_RECEIPTS = {"chat": {**CHAT["chat"], "chat_state": True, "receipt": True, "marker": True}}
ROOM_MESSAGE = {"muc_message": {"bytes": 900, "encrypted": True}}


def argument_parser(description: str) -> argparse.ArgumentParser:
    p = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("--build", type=os.path.abspath, default=BUILD,
                   help="the folder with the programs (%(default)s)")
    p.add_argument("--data", metavar="DIR", help="keep the prepared people there, for later runs")
    p.add_argument("--short", action="store_true", help="a small run, whose verdict does not depend on speed")
    return p


def verdict(checks: Mapping[str, bool]) -> int:
    """Prints the checks, and returns the exit status."""
    for text, has_held in checks.items():
        print("ok    " if has_held else "FAILED", text)
    return 0 if all(checks.values()) else 1


# ---- scenarios ----

def scenario(people: int, *phases: Json) -> Json:
    """The people of scenarios/phones.yml, with other phases."""
    on_login = ["carbons", "roster", "blocklist", {"archive": {"page": 50}}, "presence", "join"]
    return {"tls": "direct", "mechanism": "SCRAM-SHA-1", "resource": "phone", "stream_management": "resume",
            "drain": "2m", "phases": phases,
            "groups": [{"name": "phones", "users": people, "circle": CIRCLE, "contacts": True, "pep": True,
                        "muc_rooms": 4, "on_login": on_login}]}


def phase(name: str, *activities: Json, settle: str = "0s") -> Json:
    return {"name": name, "settle": settle, "activities": [{"group": "phones", **a} for a in activities]}


def login_phase() -> Json:
    return phase("login", {"concurrency": 32, "steps": ["login"]}, settle="1s")


def idle_phase(name: str) -> Json:
    """It lasts until Generator.end_phase."""
    return phase(name, {"users": 1, "steps": [{"pause": "24h"}]})


def stepwise(*phases: Json) -> list[Json]:
    """These phases, each of which waits for Generator.run_phase. The scenario ends with Generator.finish."""
    steps = [idle_phase("idle0")]
    for k, step in enumerate(phases, 1):
        steps += [step, idle_phase(f"idle{k}")]
    return steps


def talk_phase(name: str, rate: float, seconds: float, chat: Json = CHAT, settle: str = "0s",
               **senders: int) -> Json:
    """Every fifth message goes to a room. senders: `skip` and `users`."""
    common = {**senders, "duration": f"{seconds}s"}
    return phase(name, {**common, "rate": rate * 0.8, "steps": [chat]},
                 {**common, "rate": rate * 0.2, "steps": [ROOM_MESSAGE]}, settle=settle)


class Generator:
    """A running `meerkat-bench scenario`; plan is a scenario or its path. `lines` is its series so far."""

    def __init__(self, server: Meerkat | Peer, plan: Json | str, *options: str, build: str = "") -> None:
        self.server, self.program = server, os.path.join(build or server.build, "meerkat-bench")
        self.folder = tempfile.mkdtemp(prefix="generator-", dir=server.folder)
        self.series, self.log = os.path.join(self.folder, "series"), os.path.join(self.folder, "log")
        self.lines: list[Json] = []
        self.phases_run = 0
        self.changed, self.has_ended = threading.Condition(), False
        path = plan if isinstance(plan, str) else os.path.join(self.folder, "scenario.json")
        if not isinstance(plan, str):
            with open(path, "w") as f:
                json.dump(plan, f)
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                [self.program, "scenario", path, "--connect", f"127.0.0.1:{server.port_tls}", "--domain",
                 DOMAIN, "--password-format", PASSWORD, "--server-pid", str(server.pid), "--timeout", "300",
                 "--series", "-", "--quiet", *options],
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True)
        self.reader = threading.Thread(target=self.read_series)
        self.reader.start()

    def __enter__(self) -> "Generator":
        return self

    def __exit__(self, *exception: object) -> None:
        self.process.kill()
        self.process.wait()
        self.reader.join()

    def read_series(self) -> None:
        assert self.process.stdout
        with open(self.series, "w") as series:
            for text in self.process.stdout:
                series.write(text)
                with self.changed:
                    self.lines.append(json.loads(text))
                    self.changed.notify()
        with self.changed:
            self.has_ended = True
            self.changed.notify()

    def fail(self) -> None:
        with open(self.log, errors="replace") as f:
            sys.exit(f"the generator has failed:\n{f.read()[-4000:]}\n"
                     f"the server's log ends with:\n{self.server.log()[-2000:]}")

    def wait_for(self, **wanted: str) -> None:
        """Until the series has a line with these values."""
        def is_there() -> bool:
            return any(wanted.items() <= line.items() for line in self.lines)
        with self.changed:
            self.changed.wait_for(lambda: is_there() or self.has_ended)
            if not is_there():
                self.fail()

    def end_phase(self, name: str) -> None:
        self.wait_for(phase=name)
        self.process.send_signal(signal.SIGUSR1)

    def run_phase(self) -> None:
        """Runs the next phase of a stepwise scenario."""
        self.end_phase(f"idle{self.phases_run}")
        self.phases_run += 1
        self.wait_for(phase=f"idle{self.phases_run}")

    def finish(self) -> Json:
        """The summary of a stepwise scenario, in which nothing may have gone wrong."""
        self.end_phase(f"idle{self.phases_run}")
        summary = self.summary()
        faults = "lost", "failed", "refused", "skipped", "not_sent", "disconnects"
        if any(summary["counters"].get(fault) for fault in faults):
            sys.exit(f"the phones did not do all their work: {summary['counters']}")
        return summary

    def seconds_of(self, name: str) -> list[Json]:
        return [line for line in self.lines if line["type"] == "second" and line.get("phase") == name]

    def summary(self) -> Json:
        """Waits for the end of the scenario."""
        self.reader.join()
        if self.process.wait() not in (0, 1) or self.lines[-1].get("aborted", True):
            self.fail()
        return self.merge()

    def abort(self) -> Json:
        """The summary so far. After a second signal, the generator no longer waits for the server."""
        while self.reader.is_alive():
            self.process.terminate()
            self.reader.join(0.5)
        return self.merge()

    def merge(self) -> Json:
        merged = subprocess.run([self.program, "merge", "--json", self.series], stdout=subprocess.PIPE)
        return dict(json.loads(merged.stdout))


# ---- prepared people ----

def write_accounts(path: str, people: int) -> None:
    """Accounts and contacts as XEP-0227, since an import is far quicker than 39 subscriptions of each."""
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha1", PASSWORD.encode(), salt, ITERATIONS)
    keys = {"salt": salt, "server-key": hmac.digest(salted, b"Server Key", "sha1"),
            "stored-key": hashlib.sha1(hmac.digest(salted, b"Client Key", "sha1")).digest()}
    credentials = "".join(f"<{name}>{base64.b64encode(key).decode()}</{name}>" for name, key in keys.items())
    with open(path, "w") as f:
        f.write(f"<server-data xmlns='urn:xmpp:pie:0'><host jid='{DOMAIN}'>")
        for n in range(people):
            first = n - n % CIRCLE
            contacts = "".join(f"<item jid='user{k + 1}@{DOMAIN}' subscription='both'/>"
                               for k in range(first, first + CIRCLE) if k != n)
            f.write(f"<user name='user{n + 1}'><scram-credentials xmlns='urn:xmpp:pie:0#scram' "
                    f"mechanism='SCRAM-SHA-1'><iter-count>{ITERATIONS}</iter-count>{credentials}"
                    f"</scram-credentials><query xmlns='jabber:iq:roster'>{contacts}</query></user>")
        f.write("</host></server-data>")


def populate(server: Meerkat, people: int) -> None:
    """Runs the server until it has the people with their contacts, PEP items and rooms."""
    server.start()
    write_accounts(server.path("people.xml"), people)
    subprocess.run([os.path.join(server.build, "meerkatctl"), "-s", server.path("ctl"), "import",
                    server.path("people.xml")], check=True, stdout=subprocess.DEVNULL)
    with Generator(server, SCENARIO, f"--set=users={people}", "--setup-only") as setup:
        setup.summary()
    server.stop()


def prepare(build: str, folder: str, people: int) -> None:
    """Afterwards folder/people-N is a server's data with N people, where N is at least `people`."""
    people += -people % CIRCLE
    print(f"preparing {people} people", flush=True)
    with contextlib.closing(Meerkat(build=build)) as server:
        populate(server, people)
        os.makedirs(folder, exist_ok=True)
        shutil.move(server.path("data"), os.path.join(folder, f"people-{people}"))


def find_prepared(folder: str, people: int) -> str | None:
    names = os.listdir(folder) if os.path.isdir(folder) else []
    sizes = [int(name.removeprefix("people-")) for name in names if name.startswith("people-")]
    enough = [size for size in sizes if size >= people]
    return os.path.join(folder, f"people-{min(enough)}") if enough else None


@contextlib.contextmanager
def prepared_server(options: argparse.Namespace, people: int,
                    start: Callable[[Meerkat], object] = Meerkat.start) -> Iterator[Meerkat]:
    """A server that has just started on a copy of the prepared data."""
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if files < people + SPARE_FILES:
        sys.exit(f"{people} people need {people + SPARE_FILES} open files, but the limit is {files}")
    with tempfile.TemporaryDirectory(prefix="mk-people-") as temporary, \
            contextlib.closing(Meerkat(build=options.build)) as server:
        folder = options.data or temporary
        while not (data := find_prepared(folder, people)):
            prepare(options.build, folder, people)
        shutil.copytree(data, server.path("data"))
        start(server)
        yield server
