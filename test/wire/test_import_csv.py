"""meerkatctl account import-csv: tables as spreadsheets save them."""

import json
import os
import subprocess

import pytest

from mk import Account

PASSWORD = "se;c,ret"


@pytest.fixture
def load(server, tmp_path):
    """load(text, encoding): (exit status, [(user, result)], all that was printed)"""
    def load(text, encoding="utf-8"):
        (tmp_path / "people.txt").write_bytes(text.encode(encoding))
        p = server.ctl("account", "import-csv", "people.txt", "--json", check=False, cwd=tmp_path)
        return p.returncode, [(r["user"], r["result"]) for r in json.loads(p.stdout)], p.stdout + p.stderr
    return load


@pytest.mark.parametrize("user, text, encoding", [
    ("comma", '{u},{d},"{p}"', "utf-8"),
    ("semicolon", '{u};{d};"{p}"\r\n', "utf-8"),
    ("tab", "{u}\t{d}\t{p}\r\n", "utf-16"),
    ("header", 'Username,Domain,Password\n{u},{d},"{p}"\n', "utf-8-sig"),
    ("order", '"password";"user";"host";\n"{p}";{u};{d};\n', "utf-8"),
    ("blank", '{u};{d};"{p}"\r\n;;\r\n', "utf-8"),
    ("mac", 'user,domain,password\r{u},{d},"{p}"\r', "utf-8"),
    ("excel", 'sep=|\r\n{u}|{d}|{p}\r\n', "utf-8"),
    ("trailing", '{u},{d},"{p}",,\r\n\r\n', "utf-8")])
def test_forms_of_a_table(server, connect, load, user, text, encoding):
    account = Account("csv-" + user, server.domain, PASSWORD)
    text = text.format(u=account.user, d=account.domain, p=PASSWORD)
    assert load(text, encoding)[:2] == (0, [(account.jid, "created")])
    connect(account)
    assert load(text, encoding)[:2] == (0, [(account.jid, "exists")])


def test_wrong_lines_fail_and_show_no_password(server, load):
    status, told, printed = load('csv-good,{0},"two\nlines"\n\nann {0} hunter2\nbo,hunter2,{0}\n,{0},hunter2'
                                 "\ncy,{0},hunter2,more\ncsv-last,{0},x".format(server.domain))
    assert told[1:] == [("line 4", "invalid-record"), ("line 5", "not-allowed"), ("line 6", "invalid-jid"),
                        ("line 7", "invalid-record"), ("csv-last@" + server.domain, "created")]
    assert status == 1 and "hunter2" not in printed


def test_further_columns_of_a_header_are_reported(server, load):
    status, told, printed = load("Name,user,domain,password,mail\nAl,csv-wide,%s,x,a@b\n" % server.domain)
    assert (status, told) == (0, [("csv-wide@" + server.domain, "created")])
    assert "2 columns" in printed


def test_another_encoding_is_named(server, load):
    status, _, printed = load("csv-latin;%s;p\xe4ss\n" % server.domain, "cp1252")
    assert status == 1 and "UTF-8" in printed


def test_a_table_without_accounts_fails(server, tmp_path):
    (tmp_path / "a.csv").write_text("user,domain,password\n")
    assert server.ctl("account", "import-csv", tmp_path / "a.csv", check=False).returncode == 1


def test_standard_input(server):
    p = subprocess.run([os.path.join(server.build, "meerkatctl"), "-s", server.path("ctl"), "account",
                        "import-csv", "-"], input="csv-piped,%s,x\n" % server.domain, text=True,
                       capture_output=True, timeout=60)
    assert p.returncode == 0 and "created" in p.stdout, p.stderr
