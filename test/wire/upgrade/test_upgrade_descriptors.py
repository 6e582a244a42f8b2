"""An upgrade passes on no descriptor that a library has opened without close-on-exec."""

import os
import subprocess
import time

from mk.client import TIMEOUT
from mk.redis import Redis


def clients(redis):
    return {line.split()[0] for line in redis.cli("client", "list").splitlines() if "cmd=client" not in line}


def test_connections_of_the_old_program_end_and_the_operators_descriptors_stay(
        make_server, connect, monkeypatch):
    redis = Redis(keeps=False)
    s = make_server({"storage": {
        "default": "sqlite", "backends": {"sqlite": {}, "redis": redis.settings_for("a:")},
        "tables": {"roster": "redis", "roster_version": "redis"}}}, start=False)
    with open(s.path("given"), "w") as given, monkeypatch.context() as patch:
        number, popen = given.fileno(), subprocess.Popen
        patch.setattr(subprocess, "Popen", lambda *a, **kw: popen(*a, pass_fds=[number], **kw))
        s.start()
    account = s.account()
    for _ in range(2):         # the first process stays, later ones end
        connect(account, server=s).roster()
        old = clients(redis)
        assert old
        s.ctl("upgrade")
        deadline = time.monotonic() + TIMEOUT
        while old & clients(redis):
            assert time.monotonic() < deadline
            time.sleep(0.05)
    assert os.readlink("/proc/%d/fd/%d" % (s.pid, number)) == s.path("given")
    s.stop()
    redis.close()
