"""Programs with which scripts send a message."""

import os
import shutil
import subprocess

import pytest

from mk import text

pytestmark = pytest.mark.outside("starts other programs")

ARGUMENTS = {"sendxmpp": "-u {a.user} -o {a.domain} -t -n -a {folder}", "go-sendxmpp": "-u {a.jid} -n"}


@pytest.mark.parametrize("program", ARGUMENTS)
def test_the_message_arrives(server, account, connect, tmp_path, program):
    if not shutil.which(program):
        pytest.skip(program + " is not installed")
    a, b = account(), connect(account(), presence="")
    subprocess.run([program, *ARGUMENTS[program].format(a=a, folder=tmp_path).split(), "-p", a.password,
                    "-j", "127.0.0.1:%d" % server.port, b.bare], input=b"the backup failed",
                   env=dict(os.environ, HOME=str(tmp_path)), timeout=90, check=True)
    assert text(b.expect("message"), "body").strip() == "the backup failed"
