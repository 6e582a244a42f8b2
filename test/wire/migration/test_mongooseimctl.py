"""MongooseIM's command line, on the control socket of a server that has no HTTP listener."""

import concurrent.futures
import json
import os
import re
import subprocess

import mk
import pytest


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {"graphql": {"allowed_categories": ["stat"]}}}}})
    server.start()
    yield server
    server.close()


def call(s, *words):
    p = s.ctl("mongooseim", *words, check=False)
    return p.returncode, p.stdout


def result(s, category, command, *words):
    status, out = call(s, category, command, *words)
    assert status == 0, out
    return json.loads(out)["data"][category][command]


def test_results_are_json_with_all_fields(s):
    jid = "nora@" + s.domain
    made = result(s, "account", "registerUser", "--domain", s.domain, "--username", "nora",
                  "--password", "--json")
    assert set(made) == {"jid", "message"} and made["jid"] == jid
    assert result(s, "account", "checkPassword", "--user", jid, "--password", "--json")["correct"] is True
    assert len(result(s, "account", "listUsers", "--domain", s.domain, "--limit", "1")) == 1
    card = {"formattedName": "Nora \x9b", "nameComponents": {"family": "Berg"}}
    status, out = call(s, "vcard", "setVcard", "--user", jid, "--vcard", json.dumps(card))
    assert status == 0 and "\x9b" not in out and '\n        "formattedName" : "Nora ' in out, out
    stored = json.loads(out)["data"]["vcard"]["setVcard"]
    assert stored["formattedName"] == card["formattedName"] and "telephone" in stored
    status, out = call(s, "account", "registerUser", "--domain", s.domain, "--username", "nora",
                       "--password", "hidden-word")
    assert status == 1 and json.loads(out)["errors"][0]["extensions"]["code"] == "exists"
    s.wait_log("command=\"?account register.*result=exists")
    assert "hidden-word" not in s.log()


def test_documents(s):
    status, out = call(s, "graphql", "{ checkAuth { authStatus } }")
    assert (status, json.loads(out)) == (0, {"data": {"checkAuth": {"authStatus": "AUTHORIZED"}}})
    status, out = call(s, "graphql", "{}")
    assert status == 1 and json.loads(out)["errors"][0]["extensions"]["code"] == "parser_error"


@pytest.mark.parametrize("words, status, shown", [
    ("", 2, r"(?s)^Usage.*\n  account .*\n  inbox "),
    ("kitchen", 1, r"(?s)^Unknown category.*\n  account "),
    ("account", 0, r"(?s)countUsers.*registerUser"),
    ("account cook", 1, r"(?s)^Unknown command.*countUsers"),
    ("account countUsers --help", 0, r"domain +DomainName!"),
    ("account countUsers", 1, r"(?s)^Missing argument: --domain.*DomainName!"),
    ("account countUsers --domain", 1, r"--NAME VALUE\."),
    ("account countUsers --domain a --size 1", 1, r"^Unknown argument: --size"),
    ("account listUsers --domain a --limit many", 1, r"^Invalid value for --limit"),
    ("vcard setVcard --user a@b --vcard x", 1, r"(?s)^Invalid value.*VcardInput!"),
    ("graphql", 1, r"DOCUMENT"),
    ("status", 0, r"version"),
    ("started", 0, r"^$")])
def test_usage_and_exit_statuses(s, words, status, shown):
    got, out = call(s, *words.split())
    assert got == status and re.search(shown, out), out


def test_the_selection_of_each_command_is_valid(s):
    """A required argument is null here, which is found only after the document has passed its checks."""
    def run(*words):
        return s.command("graphql run", words=json.dumps(words))["rows"][0]["output"]

    def names(listing):
        return re.findall(r"(?m)^  (\w+) ", listing.split("Without a category")[0])
    tried = 0
    for category in names(run()):
        for command in names(run(category)):
            required = re.findall(r"(?m)^  (\w+) +(\S+)!$", run(category, command, "--help"))
            if not required and category in ("server", "mnesia"):
                continue               # these would stop the server
            words = [w for name, kind in required for w in ("--" + name, "1" if "Int" in kind else "[[]]")]
            for error in json.loads(run(category, command, *words)).get("errors", []):
                code = error["extensions"]["code"]
                assert not re.search("unknown_field|parser|complex|selection|conflict|merge", code), error
            tried += 1
    assert tried > 100


def test_under_its_own_name_and_many_at_once(s, tmp_path):
    """More callers than the server has threads for commands."""
    link = tmp_path / "mongooseimctl"
    link.symlink_to(os.path.join(s.build, "meerkatctl"))

    def count(socket):
        return subprocess.run([link, "account", "countUsers", "--domain", s.other], capture_output=True,
                              env=dict(os.environ, MEERKAT_SOCKET=socket), timeout=120)
    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        for p in pool.map(count, [s.path("ctl")] * 12):
            assert json.loads(p.stdout) == {"data": {"account": {"countUsers": 0}}}
    assert count(str(tmp_path / "none")).returncode == 3


def test_without_the_plugin(s):
    s.ctl("plugin", "stop", "graphql")
    p = s.ctl("mongooseim", "account", check=False)
    s.ctl("plugin", "start", "graphql")
    assert p.returncode == 1 and "plugin graphql" in p.stderr
