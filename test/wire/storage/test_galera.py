"""MariaDB with Galera, whose members apply each other's commits with a delay."""

import contextlib
import os
import shutil
import subprocess

import pytest

from mk.backends import until
from mk.mariadb import MariaDB
from mk.server import Ports

pytestmark = [pytest.mark.outside("starts MariaDB with Galera"), pytest.mark.heavy]

PROVIDER = "/usr/lib/galera/libgalera_smm.so"


@pytest.fixture
def members():
    if not os.path.exists(PROVIDER) or not shutil.which("wsrep_sst_rsync"):
        pytest.skip("no Galera: install the package mariadb-server")
    with contextlib.ExitStack() as stack:
        def address():
            port, lock = Ports.take()
            stack.enter_context(lock)
            return "127.0.0.1:%d" % port
        made, peer = [stack.enter_context(contextlib.closing(MariaDB())) for _ in range(2)], ""
        for db in made:
            own = address()
            db.stop()
            db.settings += [
                "wsrep-on=ON", "wsrep-provider=" + PROVIDER, "binlog-format=ROW", "wsrep-node-address=" + own,
                "wsrep-cluster-address=gcomm://" + peer, "wsrep-sst-receive-address=" + address(),
                "wsrep-provider-options=gcache.size=16M;gmcast.listen_addr=tcp://%s;ist.recv_addr=%s" % (
                    own, address())]
            db.start_pause, peer = 0.5, own
            db.start()
        until(lambda: "Synced" in made[1].sql("SHOW STATUS LIKE 'wsrep_local_state_comment'"))
        yield made


def test_a_member_that_lags_gives_no_outdated_answer(members, make_server):
    first, second = members
    s = make_server({"storage": {"default": "mysql", "backends": {
        "mysql": second.settings_for("chat", statement_timeout="5s")}}})
    ann = s.account()

    def listed():
        answer = s.request("account list", domain=ann.domain)
        return ann.jid in str(answer) if answer["ok"] else None
    assert listed()
    with subprocess.Popen(["mariadb", "--no-defaults", "-NBn", "-u", "root", "-S", second.path("socket")],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as backup:
        print("FLUSH TABLES WITH READ LOCK; SELECT 1;", file=backup.stdin, flush=True)
        assert backup.stdout.readline() == "1\n"
        first.sql("SET wsrep_sync_wait = 7; DELETE FROM account", schema="chat")
        assert listed() is None
    until(lambda: listed() is False)
