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
    ("tab", "{u}\t{d}\t{p}\r\n", "utf-8"),
    ("header", 'Username,Domain,Password\n{u},{d},"{p}"\n', "utf-8-sig"),
    ("order", '"password";"user";"host";\n"{p}";{u};{d};\n', "utf-8"),
    ("blank", '{u};{d};"{p}"\r\n;;\r\n', "utf-8"),
    ("mac", 'user,domain,password\r{u},{d},"{p}"\r', "utf-8"),
    ("excel", 'sep=|\r\n{u}|{d}|{p}\r\n', "utf-8"),
    ("jid", 'jid,password\n{u}@{d},"{p}"\n', "utf-8"),
    ("pair", "{u}@{d}\t{p}\n", "utf-8"),
    ("swapped", 'Password;Name;JID\n"{p}";Al;{u}@{d}\n', "utf-8"),
    ("spaces", ' \t\t\nUser name, Domain, Password\n {u} ,\xa0{d}, "{p}" \r\n   \n', "utf-8"),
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


@pytest.mark.parametrize("user, cell, password, note", [
    ("padded", " a b ", "a b", "were dropped"), ("quoted", '" a b"', " a b", "was kept"),
    ("exact", "a b", "a b", '"reason": ""')])
def test_spaces_around_a_password_are_reported(server, connect, load, user, cell, password, note):
    account = Account("csv-" + user, server.domain, password)
    assert note in load("%s,%s,%s\r\n" % (account.user, account.domain, cell))[2]
    connect(account)


@pytest.mark.parametrize("text, reason", [
    ("ann,hunter2", "expected user@domain,password"), ("user,password\nann,hunter2", "domain is missing"),
    ("ann@{d},hunter2,x", "only a password may follow"), ("ann@{d},{d},", "only a password may follow"),
    ("a n@{d},hunter2", "no spaces"), ("ann@none.test,hunter2", "not one of this server's"),
    ('ann,{d},"hunter2', "quote"), ('ann,{d},"hunter2"x', "quote")])
def test_a_wrong_line_has_a_reason(server, load, text, reason):
    status, _, printed = load(text.format(d=server.domain))
    assert status == 1 and reason in printed and "hunter2" not in printed


def test_a_title_or_an_open_quote_costs_only_its_line(server, load):
    _, told, _ = load('Staff, May\npassword;jid\n"x;csv-open@{0}\n"y";csv-next@{0}\n'.format(server.domain))
    assert told == [("line 1", "invalid-record"), ("line 3", "invalid-record"),
                    ("csv-next@" + server.domain, "created")]


def test_further_columns_of_a_header_are_reported(server, load):
    status, told, printed = load("Name,user,domain,password,mail\nAl,csv-wide,%s,x,a@b\n" % server.domain)
    assert (status, told) == (0, [("csv-wide@" + server.domain, "created")])
    assert "2 columns" in printed


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-16-le"])
def test_another_encoding_is_refused_as_a_whole(server, tmp_path, encoding):
    jid = "csv-%s@%s" % (encoding, server.domain)
    (tmp_path / "a.csv").write_bytes(("%s;plain\nx%s;p\xe4ss\n" % (jid, jid)).encode(encoding))
    p = server.ctl("account", "import-csv", tmp_path / "a.csv", check=False)
    assert p.returncode == 1 and "a.csv" in p.stderr and "save it as UTF-8" in p.stderr, p.stderr
    assert not server.request("account check", jid=jid)["ok"]


def test_a_table_without_accounts_fails(server, tmp_path):
    (tmp_path / "a.csv").write_text("user,domain,password\n")
    assert server.ctl("account", "import-csv", tmp_path / "a.csv", check=False).returncode == 1


def test_standard_input(server):
    p = subprocess.run([os.path.join(server.build, "meerkatctl"), "-s", server.path("ctl"), "account",
                        "import-csv", "-"], input="csv-piped,%s,x\n" % server.domain, text=True,
                       capture_output=True, timeout=60)
    assert p.returncode == 0 and "created" in p.stdout, p.stderr
