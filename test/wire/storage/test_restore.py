"""A restore is one step, needs nothing of the old state, and leaves that state or the backup's."""

import collections
import contextlib
import fcntl
import http.client
import os
import pathlib
import shutil
import string
import subprocess

import pytest

import mk
from mk import database
from mk.backends import until

DQLITE = {"default": "dqlite", "backends": {"dqlite": {"max_size": "2MB"}}}
SQLITE = {"default": "sqlite", "backends": {"sqlite": {}}}
NOTES = ["data/notes/" + letter for letter in string.ascii_lowercase]
FILES = ["meerkat.yml", "conf.d/early.yml", "conf.d/both.yml", "conf.d/late.yml", "data/secret.key", *NOTES]


class Site:
    """A stopped server whose rows, journal, secret, settings and other files differ from its backup's."""

    def __init__(self, server, connect, folder, storage):
        self.connect = connect
        self.s = s = server
        self.root, self.backup, self.trace = pathlib.Path(s.folder), folder / "backup", folder / "trace"
        self.copy = folder / "copy"
        s.config["storage"] = {**storage, "journal": {"segment": "64KB", "max": "4MB"}}
        s.config["host_types"] = {"people": {"plugins": {
            name: {} for name in ("message", "presence", "roster", "offline", "sm", "disco", "ping")}}}
        s.config["domains"] = {s.domain: s.config["domains"][s.domain]}
        self.live("early")
        s.ctl("backup", "--all", self.backup)
        self.new = self.files(), ["anna", "early"], ["early"]
        s.command("account unregister", jid="early@" + s.domain)
        s.kill()
        shutil.rmtree(self.root / "data/journal")
        for name in "conf.d/early.yml", "data/secret.key":
            (self.root / name).unlink()
        s.config["server"]["shutdown"] = "6s"
        self.live("late")
        self.old = self.files(), ["anna", "late"], ["late"]
        s.kill()
        s.write_config = lambda: None
        s.env.update(LD_PRELOAD=os.path.join(s.build, "modules-test", "kill-at-call.so"),
                     KILL_TRACE=str(self.trace),
                     ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
        shutil.copytree(self.root, self.copy, ignore=lambda d, names: [
            n for n in names if pathlib.Path(d, n).is_socket()])

    def live(self, word):
        for name in "conf.d/%s.yml" % word, "conf.d/both.yml", *NOTES:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text("# %s\n" % word)
        self.s.start().account(word)
        if word == "early":
            self.anna = self.s.account("anna")
        c = self.log_in()
        c.send("<enable xmlns='urn:xmpp:sm:3' resume='true'/>")
        c.message(c.jid, word)       # never acknowledged, so only the journal has it
        c.send("<r xmlns='urn:xmpp:sm:3'/>")
        c.until(lambda e: mk.name(e) == "a" and e.get("h") == "1")

    def log_in(self):
        return self.connect(self.anna, server=self.s)

    def reset(self):
        self.s.kill()
        self.s.check_log()
        shutil.rmtree(self.root)
        shutil.copytree(self.copy, self.root)

    def files(self):
        return {name: (self.root / name).read_bytes() for name in FILES if (self.root / name).exists()}

    def state(self):
        """What a user finds. It starts the server."""
        if not self.s.alive():
            self.s.start()
        users = [u for u in ("anna", "early", "late")
                 if self.s.request("account check", jid="%s@%s" % (u, self.s.domain))["ok"]]
        c, bodies = self.log_in(), []
        c.send("<presence/>")
        while "end" not in bodies:
            bodies.append(mk.text(c.until(lambda e: mk.name(e) == "message"), "body"))
            if len(bodies) == 1:
                c.message(c.jid, "end")
        c.close()
        assert not [*self.root.rglob("*.restoring-*"), *self.root.rglob("*restore-plan*")]
        return self.files(), users, bodies[:-1]

    def restore(self, *flags):
        p = subprocess.run([os.path.join(self.s.build, "meerkatctl"), "-c", self.root / "meerkat.yml",
                            "restore", *flags, self.backup], capture_output=True, text=True, timeout=120,
                           env={**os.environ, **self.s.env})
        assert not mk.server.BAD_LINES.search(p.stderr), p.stderr
        return p

    def must_restore(self, *flags):
        p = self.restore(*flags)
        assert p.returncode == 0, p.stderr
        return p

    def traced(self, point, *flags):
        """The calls of a restore that is killed at point, which is (function, number) or None."""
        self.trace.write_text("%s %d\n" % (point or ("none", 0)))
        p = self.restore("--force", *flags)
        calls = self.trace.read_text().splitlines()[1:]
        self.trace.unlink()
        assert ("killed" in calls, p.returncode != 0) == (bool(point),) * 2, (point, p.stderr)
        return collections.Counter(calls)


@pytest.fixture
def site(make_server, connect, tmp_path):
    return lambda storage=SQLITE: Site(make_server(start=False), connect, tmp_path, storage)


def pgsql(tmp_path):
    return {"default": "pgsql", "backends": {"pgsql": database.shared("pgsql").settings_for(tmp_path.name)}}


def test_a_stopped_server_takes_all_or_nothing(site):
    x = site()
    refused = x.restore()
    assert refused.returncode == 1 and "not empty" in refused.stderr
    x.must_restore("--force", "--dry-run")
    assert x.state() == x.old
    x.reset()
    assert "meerkat.db.before-restore" in x.must_restore("--force").stderr
    assert x.state() == x.new
    x.reset()
    x.must_restore("--force", "--rows-only")
    assert x.state() == ({**x.old[0], "data/secret.key": x.new[0]["data/secret.key"]}, *x.new[1:])


@pytest.mark.outside("starts dqlite")
@pytest.mark.parametrize("storage", [SQLITE, DQLITE], ids=["sqlite", "dqlite"])
def test_every_file_of_the_old_state_may_be_damaged(site, storage):
    x = site(storage)
    for file in x.root / "meerkat.yml", *x.root.glob("conf.d/*"), *x.root.glob("data/**/*"):
        if file.is_file():
            file.write_bytes(b"{\x01" * 4096)
    refused = x.restore()
    assert refused.returncode == 1 and "--force" in refused.stderr
    x.must_restore("--force")
    assert x.state() == x.new


def test_the_configuration_may_be_missing(site):
    x = site()
    for is_running in False, True:
        x.reset()
        if is_running:
            x.s.start()
        (x.root / "meerkat.yml").unlink()
        assert "not empty" in x.restore().stderr
        x.must_restore("--force")
        assert x.s.alive() == is_running and x.state() == x.new


def test_the_socket_of_another_server_does_not_restore_this_one(site, tmp_path):
    x = site()
    p = x.s.ctl("-s", tmp_path / "other", "restore", "--force", x.backup, check=False)
    assert p.returncode == 1 and "with -c" in p.stderr and x.files() == x.old[0]


def test_new_files_belong_to_the_owner_of_the_data_folder(site):
    """Root restores for a user without a name; anybody else for himself."""
    x = site()
    owner = (54321, 54321) if os.getuid() == 0 else (os.getuid(), os.getgid())
    # That user may not be able to read the build folder.
    modules = shutil.copytree(os.path.join(x.s.build, "modules"), x.root / "modules")
    (x.root / "conf.d/modules.yml").write_text("server: { plugin_dirs: [%s] }\n" % modules)
    x.s.start().ctl("backup", "--all", x.backup)
    x.s.stop()
    shutil.rmtree(x.root / "data")
    (x.root / "data").mkdir()
    for path in x.root, *x.root.rglob("*"):
        os.chown(path, *owner)
    x.must_restore()
    made = {path.name: (path.stat().st_uid, path.stat().st_gid) for path in x.root.glob("data/**/*")}
    assert {"meerkat.db", "secret.key", "journal", "a"} <= made.keys() and set(made.values()) == {owner}


@pytest.mark.outside("starts dqlite")
def test_a_backup_that_is_too_large_changes_nothing(site, make_server, connect):
    x, big = site(DQLITE), make_server()
    c, away = connect(big.account(), server=big), big.account()
    for _ in range(100):
        c.message(away.jid, os.urandom(30000).hex())
    c.settle(away.jid)
    big.ctl("backup", x.backup)
    x.s.start()
    refused = x.restore("--force")
    assert refused.returncode == 1 and "too large" in refused.stderr
    assert x.s.alive() and x.state() == x.old


def kill_at(x, points, repeats):
    """A start follows each kill at points, and the same command each one at repeats."""
    found = collections.Counter()
    for point in points:
        x.reset()
        x.traced(point)
        state = x.state()
        assert state in (x.old, x.new), point
        found["new" if state == x.new else "old"] += 1
    for point in repeats:
        x.reset()
        x.traced(point)
        x.must_restore("--force")
        assert x.state() == x.new, point
    assert len(found) == 2, found
    return found


def test_a_killed_restore_leaves_the_old_state_or_the_new_one(site):
    x = site()
    last = x.traced(None)["rename"]
    repeats = [("fdatasync", 2), ("rename", last - 1)]
    kill_at(x, [("fchmod", 4), ("syncfs", 1), ("rename", last // 2), ("rename", last)], repeats)


@pytest.mark.heavy
def test_a_restore_is_killed_at_200_points(site):
    x = site()
    points = [(name, k + 1) for name, count in sorted(x.traced(None).items()) for k in range(count)]
    assert len(points) >= 200
    print(kill_at(x, points, points[::8]))


def test_a_running_server_survives_a_killed_restore(site):
    x = site()
    x.s.start()
    x.trace = x.trace.with_name("unknown-to-the-server")
    x.s.env["KILL_TRACE"] = str(x.trace)
    for point, state in (("syncfs", 1), x.old), (("rename", 8), x.new):
        x.s.log_start = len(x.s.log())
        x.traced(point)
        x.s.wait_log("server is ready", 60)
        assert x.s.alive() and x.state() == state


@pytest.mark.outside("starts dqlite")
@pytest.mark.parametrize("storage", [SQLITE, DQLITE], ids=["sqlite", "dqlite"])
def test_a_server_is_killed_while_it_replaces_its_own_rows(site, storage):
    x = site(storage)
    for point, state in (("syncfs", 1), x.old), (("remove", 1), x.new):
        x.reset()
        x.s.start()
        x.traced(point, "--rows-only")
        x.s.kill()
        assert x.state()[1:] == state[1:]


def test_no_server_uses_a_database_server_until_the_same_command_finishes(site, make_server, tmp_path):
    x = site(pgsql(tmp_path))
    other = make_server(start=False)
    other.config["storage"] = pgsql(tmp_path)
    x.traced(("syncfs", 1))
    for s in x.s, other:
        with pytest.raises(AssertionError, match="only a part of a backup"):
            s.start()
    x.must_restore("--force")
    other.start().stop()
    assert x.state() == x.new


def test_a_start_undoes_or_completes_a_restore_into_a_database_server(site, tmp_path):
    x = site(pgsql(tmp_path))
    for point, state in (("syncfs", 1), x.old), (("remove", 1), x.new):
        x.traced(point, "--rows-only")
        x.s.kill()
        assert x.state()[1:] == state[1:]
        assert not list(x.root.glob("data/before-restore*"))


@pytest.mark.real_time("locks the data folder")
@pytest.mark.parametrize("options", [[], ["--all"]], ids=["rows", "files"])
def test_a_probe_of_liveness_is_answered_during_a_restore(make_server, tmp_path, options):
    s = make_server(start=False)
    s.config["storage"] = SQLITE
    port = s.add_http(routes=["health", "ready"])
    s.start().ctl("backup", *options, tmp_path / "backup")

    def get(path):
        with contextlib.suppress(ConnectionError), \
                contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as c:
            c.request("GET", path)
            answer = c.getresponse()
            return answer.status, answer.read()
    # The restore waits for this lock, as for a server that has not ended.
    folder = os.open(s.path("data"), os.O_RDONLY)
    fcntl.flock(folder, fcntl.LOCK_SH)
    with subprocess.Popen([os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), "restore", "--force",
                           tmp_path / "backup"]) as restore:
        try:
            until(lambda: get("/health") == (200, b"restoring a backup\n"), 40)
            assert get("/ready")[0] == 503
        finally:
            os.close(folder)
    assert restore.returncode == 0
    until(lambda: get("/ready")[0] == 200, 30)
