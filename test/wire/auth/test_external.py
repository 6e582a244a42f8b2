"""The source `external`: programs that speak ejabberd's or Prosody's protocol."""

import contextlib
import os
import re

import pytest

from mk import Account, AuthFailed, name, text

DOMAIN = "meerkat.test"
ALICE = Account("alice", DOMAIN, "alice:secret")
BOB = Account("bob", DOMAIN, "bob-secret")

# As in the manuals of ejabberd and MongooseIM; users are in a file, one a line.
EJABBERD = """#!/usr/bin/env python3
import os, struct, sys, time
users = sys.argv[1]
def load():
    return dict(line.rstrip("\\n").split(" ", 1) for line in open(users))
def save(d):
    open(users, "w").write("".join("%s %s\\n" % x for x in d.items()))
while True:
    head = sys.stdin.buffer.read(2)
    if len(head) < 2:
        break
    op, user, server, *password = sys.stdin.buffer.read(struct.unpack(">H", head)[0]).decode().split(":", 3)
    known = load()
    if user == "sleepy":
        time.sleep(3600)
    if user == "deadly":
        os._exit(1)
    if user == "chatty":
        print("Traceback (most recent call last):", flush=True)
    ok = {"auth": lambda: known.get(user) == password[0], "isuser": lambda: user in known,
          "setpass": lambda: known.update({user: password[0]}) or True,
          "tryregister": lambda: user not in known and (known.update({user: password[0]}) or True),
          "removeuser": lambda: known.pop(user, None) is not None}[op]()
    if op not in ("auth", "isuser"):
        save(known)
    sys.stdout.buffer.write(struct.pack(">HH", 2, bool(ok)))
    sys.stdout.buffer.flush()
"""

# As in Prosody's documentation; nothing is flushed, since it has a terminal there.
GENERIC = """#!/usr/bin/env python3
import sys
for line in sys.stdin:
    op, user, host, *password = line.rstrip("\\n").split(":", 3)
    known = dict(l.rstrip("\\n").split(" ", 1) for l in open(sys.argv[1]))
    print(int(known.get(user) == password[0] if op == "auth" else user in known))
"""
SHELL = """#!/bin/sh
while IFS=: read -r op user host password; do
    if [ "$op" = isuser ]; then grep -q "^$user " "$1"; else grep -qxF "$user $password" "$1"; fi
    [ $? = 0 ] && printf 1 || printf 0
done
"""


@pytest.fixture
def serve(make_server, tmp_path):
    def make(program=EJABBERD, auth=("external",), **settings):
        path, users = tmp_path / "check program", tmp_path / "users"
        path.write_text(program)
        path.chmod(0o755)
        users.write_text("".join("%s %s\n" % (a.user, a.password) for a in (ALICE, BOB)))
        s = make_server({"host_types": {"people": {"auth": list(auth), "plugins": {
            "external": {"program": "'%s' '%s'" % (path, users), **settings}}}}})
        s.users = users
        return s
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


def is_symbolizer(pid):
    """ThreadSanitizer starts one to match its suppressions."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open("/proc/%s/comm" % pid) as f:
        return f.read().startswith("llvm-symbolizer")
    return False


def processes(server):
    """Those of the program: its children."""
    with open("/proc/%d/task/%d/children" % (server.pid, server.pid)) as f:
        own = f.read().split()
    for task in os.listdir("/proc/%d/task" % server.pid):
        # A thread may end meanwhile. Its children then belong to another one.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError), \
                open("/proc/%d/task/%s/children" % (server.pid, task)) as f:
            own += f.read().split()
    return {pid for pid in own if not is_symbolizer(pid)}


@pytest.mark.real_time("uses a terminal")
@pytest.mark.parametrize("protocol,program", [("ejabberd", EJABBERD), ("generic", GENERIC),
                                              ("generic", SHELL)])
def test_login(serve, connect, attempt, protocol, program):
    server = serve(program, protocol=protocol, remember=0)
    a = connect(ALICE, server=server, mechanism="PLAIN", presence="")
    assert a.bare == ALICE.jid
    for _ in range(3):
        assert attempt(server, ALICE, password="wrong") == "not-authorized"
        assert attempt(server, Account("nobody", DOMAIN, "alice:secret")) == "not-authorized"
        assert attempt(server, BOB) is None
    a.message(BOB.jid, "for later")
    a.settle(BOB.jid)
    b = connect(BOB, server=server, mechanism="PLAIN", presence="")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "for later"
    assert len(processes(server)) == 1


def test_accounts(serve, attempt):
    server = serve()
    new = server.account()
    assert attempt(server, new) is None
    server.ctl("account", "password", new.jid, "another")
    assert attempt(server, new) == "not-authorized"
    assert attempt(server, new, password="another") is None
    server.ctl("account", "unregister", new.jid)
    assert new.user not in server.users.read_text()
    assert server.ctl("account", "unregister", new.jid, check=False).returncode != 0


@pytest.mark.real_time("uses a terminal")
def test_a_line_is_one_question(serve, attempt):
    """A line break in a password would begin another question, whose answer comes next."""
    server = serve(GENERIC, protocol="generic", remember=0)
    for password in "x\nauth:bob:%s:bob-secret" % DOMAIN, "bob-secret\n", "bob\x04", "x" * 1000:
        assert attempt(server, BOB, password=password) == "not-authorized"
    assert attempt(server, BOB) is None


@pytest.mark.parametrize("user,why", [("deadly", "it has ended"), ("chatty", "something else than an answer"),
                                      ("sleepy", "it does not answer in time")])
def test_one_that_fails_harms_nobody_else(serve, attempt, user, why):
    # The time limit includes the start of the program, which is slow on a loaded machine.
    server = serve(timeout="4s" if user == "sleepy" else "20s", remember=0, instances=2)
    for _ in range(2):
        assert attempt(server, ALICE) is None
        assert attempt(server, Account(user, DOMAIN, "x")) == "temporary-auth-failure"
    server.wait_log("the program that checks passwords fails.*" + re.escape(why))
    assert attempt(server, ALICE) is None
    assert len(processes(server)) <= 2


@pytest.mark.parametrize("end,why", [("exit 3", "exited with status 3"), ("kill $$", "killed by signal 15"),
                                     ("exit 159", "forbidden system call.*SystemCallFilter")])
def test_the_log_says_how_it_ended(serve, attempt, end, why):
    server = serve("#!/bin/sh\n%s\n" % end)
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("the program that checks passwords fails.*" + why)


def test_one_that_ended_while_idle_is_replaced(serve, attempt):
    server = serve(remember=0)
    assert attempt(server, ALICE) is None
    (pid,) = processes(server)
    os.kill(int(pid), 9)
    assert attempt(server, ALICE) is None
    assert processes(server) != {pid}


def test_no_process_outlives_the_server(serve, attempt):
    server = serve(instances=2)
    assert attempt(server, ALICE) is None
    (pid,) = processes(server)
    server.stop()
    assert not os.path.exists("/proc/" + pid)


def test_settings_that_can_not_work(make_server):
    server = make_server({})
    for program, why in (("check.py", "whole path"), ("/no/such/program", "is not there"),
                         ("'/bin/sh", "quote")):
        server.config["host_types"]["people"]["plugins"]["external"] = {"program": program}
        server.write_config()
        r = server.ctl("reload", "--dry-run", check=False)
        assert r.returncode != 0 and why in r.stdout + r.stderr, r
