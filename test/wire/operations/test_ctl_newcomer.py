"""meerkatctl for somebody who does not know it: the first screen of help, suggestions, the only domain,
and the completion of addresses."""

import os
import re
import shlex
import shutil
import subprocess

import pytest

import mk
from mk.server import ANON, OTHER, STRANGE
from mk.terminal import Terminal

USAGE = 2
OFF = ("The plugin '%s' is installed, but off. To enable it, add '%s: {}' to the\n"
       "'plugins' of a host type in the configuration, and run 'meerkatctl reload'.\n")


@pytest.fixture(scope="module")
def s():
    """One domain, and webhook is off."""
    server = mk.Server({"domains": {OTHER: None, STRANGE: None, ANON: None},
                        "host_types": {"people": {"plugins": {"webhook": mk.off("its absence is tested")}}}})
    server.start()
    for name in ("al", "alice", "alma", "bob", "b0", "al$(id)", "zoë"):
        server.account(name)
    server.ctl("muc", "create", "lobby@conference." + server.domain, "bob@" + server.domain)
    server.ctl("muc-light", "create", "loft@muclight." + server.domain, "bob@" + server.domain)
    yield server
    server.close()


def refusal(s, line):
    p = s.ctl(*line.split(), check=False)
    assert (p.returncode, p.stdout) == (USAGE, ""), p.stderr
    return p.stderr


def advice(s, line):
    beginning = "meerkatctl: there is no command '%s'" % " ".join(line.removeprefix("help ").split()[:2])
    said = refusal(s, line)
    assert said.startswith(beginning)
    return said[len(beginning):]


# ---- help -----------------------------------------------------------------------------------------


def on_a_terminal(s, *words):
    with Terminal(os.path.join(s.build, "meerkatctl"), "-s", s.path("ctl"), *words, env={}) as t:
        t.reader.join(60)
        return t.text().replace("\r\n", "\n")


@pytest.mark.real_time("uses a terminal")
def test_a_backup_with_the_name_of_a_command_is_pointed_out(s, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert "the file 'list'; did you mean 'backups list'?" in on_a_terminal(s, "backup", "list")
    assert "did you mean" not in on_a_terminal(s, "backup", "monday")
    assert "did you mean" not in s.ctl("backup", "create").stderr
    assert sorted(os.listdir(tmp_path)) == ["create", "list", "monday"]


@pytest.mark.real_time("uses a terminal")
def test_help_on_a_terminal_is_one_screen_of_real_commands(s):
    lines = on_a_terminal(s, "help").splitlines()
    assert len(lines) < 24 and max(map(len, lines)) < 80
    shown = [line[10:34].split() for line in lines[1:] if line]
    assert ["account", "list"] in shown and shown[-1] == ["help", "--all"]
    for words in shown:
        name = [word for word in words if re.fullmatch("[a-z]+", word)]
        if name[0] != "help":
            signature = s.ctl("help", *name).stdout.splitlines()[0].split()
            needed = re.sub(r"\[.*?\]|password", "", " ".join(signature[len(name):])).split()
            given = [word.lower() for word in words if word.isupper()]
            assert signature[:len(name)] == name
            assert needed == given or (needed, given) in ((["domain"], []), ([], ["domain"])), words
            assert all("[%s]" % word in signature for word in words if word.startswith("--"))


@pytest.mark.real_time("uses a terminal")
def test_a_pipe_and_all_get_every_command(s):
    piped = s.ctl("help").stdout
    assert all("\n" + c["name"] in piped for c in s.ctl_json("commands"))
    assert on_a_terminal(s, "help", "--all") == piped


# ---- suggestions ----------------------------------------------------------------------------------


@pytest.mark.parametrize("typed,meant", [
    ("acount list", "account list"), ("user list", "account list"), ("room list", "muc list"),
    ("account create", "account register"), ("version", "--version"), ("accounts list", "account list"),
    ("list users", "account list"), ("add user dan@meerkat.test", "account register"),
    ("user delete", "account unregister"), ("account lsit", "account list"), ("rooms delete", "muc destroy"),
    ("user passwd", "account password"), ("plugin enable", "plugin start"), ("logs show", "log show"),
    ("relaod", "reload"), ("Status", "status"), ("checkconfig", "check-config"), ("hlep", "help"),
    ("help user list", "account list")])
def test_the_command_that_was_meant_is_named(s, typed, meant):
    assert advice(s, typed) == "; did you mean '%s'?\n" % meant


def test_a_first_word_alone_leads_to_its_commands(s):
    assert advice(s, "logs") == "; there is log level, log show, log reopen\n"
    assert advice(s, "users") == advice(s, "account")
    assert advice(s, "domain rename") == advice(s, "domain")


@pytest.mark.parametrize("typed", ["list", "start", "xyzzy", "help import",
                                   pytest.param("x" * 500, id="long")])
def test_nothing_far_fetched_is_suggested(s, typed):
    assert advice(s, typed) == "; 'meerkatctl help' lists them\n"


def test_a_plugin_that_is_off_is_named(s):
    off = OFF % ("webhook", "webhook")
    assert advice(s, "webhook list") == advice(s, "help webhook list") == "\n" + off
    assert advice(s, "webhooks list") == "; did you mean 'webhook list'?\n" + off
    assert advice(s, "webhook") == "; there is webhook create, webhook list, webhook revoke\n" + off
    assert advice(s, "device-password list") == "\n" + OFF % ("device-passwords", "device-passwords")


def test_the_advice_enables_the_plugin(make_server):
    s = make_server({"domains": {OTHER: None, STRANGE: None, ANON: None},
                     "host_types": {"people": {"plugins": {"webhook": mk.off("it is enabled later")}}}})
    assert "'webhook: {}'" in refusal(s, "webhook list")
    s.config["host_types"]["people"]["plugins"]["webhook"] = {}
    s.write_config()
    s.ctl("reload")
    room = "lobby@conference." + s.domain
    s.ctl("muc", "create", room, room)
    s.ctl("webhook", "create", room, "builds")
    assert [row["name"] for row in s.ctl_json("webhook", "list")] == ["builds"]


@pytest.mark.parametrize("meerkatd", [None, "#!/bin/sh\nexit 1\n"], ids=["missing", "failing"])
def test_suggestions_need_no_meerkatd(s, tmp_path, meerkatd):
    tool = shutil.copy(os.path.join(s.build, "meerkatctl"), tmp_path)
    if meerkatd:
        (tmp_path / "meerkatd").write_text(meerkatd)
        (tmp_path / "meerkatd").chmod(0o755)
    p = subprocess.run([tool, "-s", s.path("ctl"), "user", "list"], capture_output=True, text=True,
                       timeout=60)
    assert p.returncode == USAGE
    assert p.stderr == "meerkatctl: there is no command 'user list'; did you mean 'account list'?\n"


# ---- the only domain ------------------------------------------------------------------------------


@pytest.mark.parametrize("line", ["account list", "account list --limit 2", "account search --text al",
                                  "muc list", "muc-light list", "domain info"])
def test_the_only_domain_may_be_left_out(s, line):
    rows = s.ctl_json(*line.split())
    assert rows and rows == s.ctl_json(*line.split(), "--domain", s.domain)


def test_no_change_and_no_other_server_gets_that_domain(s):
    strict = [c["name"] for c in s.ctl_json("commands")
              if c["args"] and c["args"][0]["type"] == "domain" and not c["args"][0]["optional"] and
              not (c["rest"] or "").startswith("GET")]
    assert {"domain remove", "last remove-old", "invite create"} <= set(strict)
    for name in (*strict, "s2s why", "group show"):
        assert "needs the argument 'domain'" in refusal(s, name)


def test_a_second_domain_has_to_be_chosen(server):
    assert "needs the argument 'domain'" in refusal(server, "muc list")


# ---- completion -----------------------------------------------------------------------------------


def offered(s, line):
    return s.ctl("complete", "--addresses", *line.split(" ")).stdout.replace(s.domain, "D").split()


@pytest.mark.parametrize("line,expected", [
    ("account password alm", "alma@D"),
    ("account password al", "al@D alice@D alma@D"),        # but no name that a shell would interpret
    ("account password b0", "b0@D"),
    ("account password zoë", "zoë@D"),
    ("account password bob@", "bob@D"),
    ("account password ", "al@D alice@D alma@D b0@D bob@D zoë@D"),
    ("session list --user=bo", "--user=bob@D"),
    ("account register al", ""),
    ("account register dan@", "dan@D"),
    ("muc info ", "lobby@conference.D"),
    ("muc info lobby@", "lobby@conference.D"),
    ("muc-light info lo", "loft@muclight.D"),
    ("muc create lo", ""),
    ("muc create new@conference.meerkat.test bo", "bob@D"),
    ("mam info lo", "lobby@conference.D"),
    ("setup --kind ", "family team company app basic"),
    ("setup example.org --kind=c", "--kind=company")])
def test_completion_offers(s, line, expected):
    assert offered(s, line) == expected.split()


def test_completion_in_several_domains_and_a_large_one(make_server, tmp_path):
    s = make_server()
    keys = "".join("user%04d@%s,a long password\n" % (k, s.domain) for k in range(1002))
    (tmp_path / "people.csv").write_text(keys)
    s.ctl("account", "import-csv", tmp_path / "people.csv")
    s.ctl("account", "register", "user1009@" + s.other, "a long password")
    assert offered(s, "account check user1") == ["user1000@D", "user1001@D", "user1009@" + s.other]
    assert offered(s, "account check user000") == ["user%04d@D" % k for k in range(10)]
    # From the first thousand, the shell would make "user0".
    assert offered(s, "account check u") == []


@pytest.mark.real_time("uses a terminal")
@pytest.mark.parametrize("hostcomplete", ["-s", "-u"])
def test_bash_completes_an_account_a_room_and_a_kind(s, tmp_path, hostcomplete):
    """With hostcomplete, bash breaks words before the '@'."""
    shows_last_word = 'shopt %s hostcomplete; meerkatctl() { echo "<${*: -1}>"; }' % hostcomplete
    (tmp_path / "script").write_text(s.ctl("completion", "bash").stdout + shows_last_word)
    with Terminal("bash", "--norc", "--noprofile", "-i", env={"PS1": "$ ", "HISTFILE": ""}) as t:
        t.type("source %s; echo re''ady" % shlex.quote(str(tmp_path / "script")))
        t.until("ready")
        for typed, shown in (("account check ali", "alice@" + s.domain),
                             ("setup --kind=co", "--kind=company"),
                             ("muc info lobby@c", "lobby@conference." + s.domain)):
            t.type("meerkatctl %s\t" % typed)
            t.until("<%s>" % shown)
