"""The source `pam`, with the real PAM and its helper."""

import os
import pathlib
import pwd
import socket
import struct
import subprocess
import time

import pytest

from mk import Account, AuthFailed
from mk.client import TIMEOUT
from mk.server import BUILD

PROGRAM = os.path.join(BUILD, "meerkat-pam")
pytestmark = pytest.mark.skipif(not os.path.exists(PROGRAM), reason="built without libpam")
DOMAIN = "meerkat.test"
SHIPPED = pathlib.Path(__file__).parents[3] / "auth/pam/meerkat"
# A user of every system, and one of none. The password is what the test's own PAM service says.
KNOWN, STRANGER = Account("nobody", DOMAIN, "known: secret"), Account("no-such-user", DOMAIN, "secret")

SERVICE = """auth required pam_exec.so quiet expose_authtok %s
account required pam_%s.so
"""
CHECK = """#!/bin/sh
password=$(tr -d '\\0')
test "$PAM_USER $password" = "nobody known: secret"
"""


class Helper:
    def __init__(self, folder):
        self.folder, self.socket = str(folder), str(folder / "socket")
        check = folder / "check"
        check.write_text(CHECK)
        check.chmod(0o755)
        self.check = str(check)
        self.allow()
        self.process = None

    def allow(self, account="permit"):
        with open(os.path.join(self.folder, "meerkat"), "w") as f:
            f.write(SERVICE % (self.check, account))

    def command(self, *more):
        return [PROGRAM, "--socket", self.socket, "--pam-folder", self.folder, *more]

    def start(self, *options):
        self.process = subprocess.Popen(self.command(*options))
        deadline = time.monotonic() + 20
        while True:
            with socket.socket(socket.AF_UNIX) as s:
                if s.connect_ex(self.socket) == 0:
                    return self
            assert time.monotonic() < deadline
            time.sleep(0.02)

    def stop(self):
        if self.process:
            self.process.terminate()
            assert self.process.wait(20) == 0
            self.process = None
            os.unlink(self.socket)


@pytest.fixture
def helper(tmp_path):
    h = Helper(tmp_path).start()
    yield h
    h.stop()


@pytest.fixture
def serve(make_server):
    def make(helper, **settings):
        return make_server({"host_types": {"people": {"auth": ["pam"], "plugins": {
            "pam": {"socket": helper.socket, **settings}}}}})
    return make


@pytest.fixture
def attempt(connect):
    def login(server, account, **kw):
        c = connect(server=server, domain=account.domain)
        c.account = account
        c.start()
        try:
            c.plain(**kw)
        except AuthFailed as e:
            return e.condition
        finally:
            c.kill()
        return None
    return login


def test_login(helper, serve, attempt):
    assert os.stat(helper.socket).st_mode & 0o777 == 0o600
    server = serve(helper, remember=0)
    for _ in range(3):
        assert attempt(server, KNOWN) is None
        assert attempt(server, KNOWN, password="wrong") == "not-authorized"
        assert attempt(server, STRANGER) == "not-authorized"


def test_an_account_that_is_closed(helper, serve, attempt):
    helper.allow("deny")
    assert attempt(serve(helper), KNOWN) == "not-authorized"


def test_the_helper_is_away_and_comes_back(helper, serve, attempt):
    server = serve(helper, remember=0)
    assert attempt(server, KNOWN) is None
    helper.stop()
    # Who is connected already is served by a process of its own.
    server.restart()
    assert attempt(server, KNOWN) == "temporary-auth-failure"
    server.wait_log("the program that checks passwords fails.*socket=")
    helper.start()
    assert attempt(server, KNOWN) is None


def test_users_of_the_system_exist(helper, serve):
    server = serve(helper)
    assert server.ctl_json("account", "check", KNOWN.jid) == [{"jid": KNOWN.jid, "exists": True}]
    assert "no such account" in server.ctl("account", "check", STRANGER.jid, check=False).stderr


def test_a_right_password_is_remembered(helper, serve, attempt):
    server = serve(helper)
    assert attempt(server, KNOWN) is None
    helper.allow("deny")
    assert attempt(server, KNOWN) is None
    assert attempt(server, KNOWN, password="wrong") == "not-authorized"


def test_pam_can_not_tell(helper, serve, attempt):
    helper.allow("that_is_not_installed")
    assert attempt(serve(helper), KNOWN) == "temporary-auth-failure"


# ---- the helper alone ------------------------------------------------------------------------------

def ask(path, *questions):
    """The answers on one connection: True, False, or None if the helper closes it."""
    answers = []
    with socket.socket(socket.AF_UNIX) as s:
        s.settimeout(TIMEOUT)
        s.connect(path)
        for q in questions:
            s.sendall(struct.pack(">H", len(q)) + q)
            try:
                answers.append({b"\0\2\0\1": True, b"\0\2\0\0": False, b"": None}[s.recv(4)])
            except ConnectionResetError:
                answers.append(None)
    return answers


RIGHT = b"auth:nobody:meerkat.test:known: secret"


def test_questions_that_are_not_well_formed_get_a_no(helper):
    wrong = [RIGHT + b"\0more", b"auth:nobody:meerkat.test:", b"auth:nobody:meerkat.test", b"auth::x:y",
             b"isuser:nobody", b"setpass:nobody:meerkat.test:known: secret", b""]
    assert ask(helper.socket, *wrong, RIGHT) == [False] * len(wrong) + [True]
    assert ask(helper.socket, RIGHT.ljust(4097)) == [None]


@pytest.mark.parametrize("user", ["root", "daemon", "nobody", "no-such-user", "regular"])
def test_the_shipped_file_tries_no_password_of_a_system_user(helper, tmp_path, user):
    """In the place of pam_unix stands a module that accepts each password."""
    is_regular = user == "regular"
    if is_regular:
        user = next((u.pw_name for u in pwd.getpwall() if 1000 <= u.pw_uid <= 60000), None)
    if user is None:
        pytest.skip("this machine has only system users")
    (tmp_path / "check").write_text("#!/bin/sh\ntouch %s\n" % (tmp_path / "tried"))
    service = SHIPPED.read_text().replace("pam_unix.so", "pam_exec.so " + helper.check)
    (tmp_path / "meerkat").write_text(service)
    assert ask(helper.socket, b"auth:%s:meerkat.test:secret" % user.encode()) == [is_regular]
    assert (tmp_path / "tried").exists() == is_regular


def test_the_service_has_another_name(tmp_path):
    h = Helper(tmp_path)
    os.rename(tmp_path / "meerkat", tmp_path / "chat")
    h.allow("deny")
    try:
        assert ask(h.start("--service", "chat", "--user", "nobody").socket, RIGHT) == [True]
    finally:
        h.stop()


def test_a_socket_that_systemd_has_opened(tmp_path):
    """sd_listen_fds(3): it is descriptor 3, and --socket is not used."""
    h = Helper(tmp_path)
    with socket.socket(socket.AF_UNIX) as given:
        given.bind(str(tmp_path / "given"))
        given.listen()
        p = subprocess.Popen(["sh", "-c", 'LISTEN_FDS=1 LISTEN_PID=$$ exec "$@" 3<&0', "sh", *h.command()],
                             stdin=given)
    try:
        assert ask(str(tmp_path / "given"), RIGHT) == [True]
    finally:
        p.terminate()
    assert p.wait(20) == 0 and not os.path.exists(h.socket)


def test_a_wrong_command_line(tmp_path):
    """A file that --socket names by mistake is not deleted."""
    h = Helper(tmp_path)
    for words, status, message in (
            (["--socket", h.check], 1, "File exists"),
            (["--socket", h.socket + "x" * 200], 1, "too long"),
            (["--socket", h.socket + "/no/folder"], 1, "No such file"),
            (["--unknown"], 2, "usage: "), (["word"], 2, "usage: "), (["--help"], 0, "usage: ")):
        p = subprocess.run(h.command(*words), capture_output=True, text=True, timeout=TIMEOUT)
        assert p.returncode == status and message in (p.stderr if status else p.stdout), p
    assert (tmp_path / "check").read_text() == CHECK
