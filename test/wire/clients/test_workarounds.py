"""Named workarounds: the setting `workarounds_off`, and that each name has a test which depends on it."""

import os
import pathlib
import re
import subprocess
import sys

import pytest

import mk
import mk.workarounds
from mk import name
from mk.server import BUILD, DOMAIN, STRANGE

TEST = pathlib.Path(__file__).absolute().parents[2]


def marked_tests():
    """{workaround: a test that has its name in the mark `workaround`}"""
    found = {}
    for path in sorted(TEST.glob("wire/**/test_*.py")):
        for names, test in re.findall(r"(?s)\n@pytest\.mark\.workaround\((.*?)\).*?\ndef (\w+)",
                                      path.read_text()):
            found |= dict.fromkeys(re.findall(r'"(.*?)"', names), "%s::%s" % (path, test))
    return found


MARKED = marked_tests()


def test_each_workaround_has_a_test():
    def is_built(owner):
        return (owner == "core" or os.path.exists("%s/modules/%s.so" % (BUILD, owner)) or
                not list(TEST.parent.glob("*/%s/Makefile.inc" % owner)))
    assert set(mk.workarounds.declared(BUILD)) == {n for n in MARKED if is_built(n.split(".")[0])}


@pytest.mark.real_time("starts pytest, which simulates the test")
@pytest.mark.heavy
@pytest.mark.parametrize("workaround", sorted(MARKED))
def test_its_test_fails_without_it(workaround):
    env = {k: v for k, v in os.environ.items() if not k.startswith(("MEERKAT_TEST_PART", "PYTEST_"))}
    output = subprocess.run(
        [sys.executable, "-m", "pytest", "-c", TEST / "pytest.ini", "--rootdir", TEST, "-p",
         "no:cacheprovider", "-qx", MARKED[workaround]], stdout=subprocess.PIPE, text=True, check=False,
        env=env | {"MEERKAT_TEST_WORKAROUNDS_OFF": workaround, "MEERKAT_TEST_TIMEOUT": "5"}).stdout
    # A server that does not start would be an error, not a failure.
    assert re.search(r"(?m)^1 failed(, \d+ passed)? in ", output), output


def test_the_sources_ask_only_for_declared_workarounds():
    """Any other branch on the setting could not be turned off."""
    named = set()
    for top in "auth", "cluster", "core", "plugins", "storage":
        for path in (TEST.parent / top).rglob("*.[ch]"):
            source = "" if path.stem.endswith("_test") or "include" in path.parts[-3:] else path.read_text()
            named.update(re.findall(r'MK_WORKAROUND(?:_REF)?\("(.*?)"', source))
            for variable in re.findall(r"mk_workaround (\w+) = MK_WORKAROUND", source):
                listed = re.search(r"workarounds\[\] = \{([^}]*)", source)[1]
                assert "&%s," % variable in listed, "%s does not list %s" % (path, variable)
    operations = (TEST.parent / "plugins/graphql/schema/operations.graphql").read_text()
    named.update("graphql." + word.replace("_", "-") for word in re.findall(r"\$_with_(\w+)", operations))
    assert not named - set(MARKED)


# ---- the setting

@pytest.fixture(scope="module")
def module_server():
    server = mk.Server({"host_types": {
        "people": {"compatibility": "mongooseim", "workarounds_off": ["scram.unknown-name"]},
        "strangers": {"compatibility": "mongooseim"}}})
    for host_type in server.config["host_types"].values():
        del host_type["plugins"]["csi"]
    yield server.start()
    server.close()


@pytest.fixture
def s(module_server):
    yield module_server
    turn_off(module_server, "scram.unknown-name")


def turn_off(s, *names, check=True):
    s.config["host_types"]["people"]["workarounds_off"] = names
    s.write_config()
    return s.ctl("reload", check=check)


def types_with(s, workaround):
    return next(row["types"] for row in s.command("workarounds")["rows"] if row["name"] == workaround)


@pytest.fixture
def reveals_accounts(s, connect):
    def ask(domain):
        c = connect(server=s, domain=domain).start()
        c.auth("SCRAM-SHA-1", b"n,,n=nobody,r=abcdefghijklmnop")
        return {"failure": True, "challenge": False}[name(c.recv())]
    return ask


def test_one_workaround_is_off_for_one_host_type(s, reveals_accounts):
    assert not reveals_accounts(DOMAIN) and reveals_accounts(STRANGE)
    assert types_with(s, "scram.unknown-name") == "strangers"
    assert types_with(s, "scram.bad-proof") == "people,strangers"


def test_a_reload_also_applies_to_open_sessions(s, connect, reveals_accounts):
    c = connect(s.account(), server=s)

    def code():
        return mk.child(c.iq("get", "<what xmlns='mk:unknown'/>", to=c.domain), "error").get("code")
    assert code() == "501"
    turn_off(s, "core.error-codes")
    assert code() is None and reveals_accounts(DOMAIN)


def test_a_plugin_that_starts_later_or_is_reloaded_follows_the_setting(s, connect):
    def offers_csi_early():
        return ["csi" in map(name, connect(server=s, domain=d).start().features) for d in (DOMAIN, STRANGE)]
    turn_off(s, "csi.early-feature")
    assert offers_csi_early() == [False, False]
    for host_type in "people", "strangers":
        s.ctl("plugin", "start", "csi", "--type", host_type)
    assert offers_csi_early() == [False, True]
    s.ctl("plugin", "reload", "csi")
    assert offers_csi_early() == [False, True]


@pytest.mark.parametrize("wrong, explanation", [
    ("scram.unknown", "there is no workaround 'scram.unknown'; 'scram' has scram.unknown-name, scram.bad"),
    ("filter.skip", "'filter' has filter.skip-commands"),
    ("core.nothing", "'core' has core.anonymous-domains, "),
    ("plain.unknown-name", "'plain' has none"),
    ("scrum.unknown-name", "plugin 'scrum' was not found; did you mean 'scram'?"),
    ("unknown-name", "names are like 'core.error-codes'"),
    ("../scram.x", "names are like 'core.error-codes'")])
def test_an_unknown_name_is_refused_and_changes_nothing(s, wrong, explanation):
    done = turn_off(s, wrong, check=False)
    assert done.returncode != 0 and explanation in done.stderr
    assert re.search(r"meerkat.yml:\d+:\d+: setting 'host_types.people.workarounds_off'", done.stderr)
    assert types_with(s, "scram.unknown-name") == "strangers"


def test_a_workaround_that_no_longer_exists_may_be_named(s):
    turn_off(s, "blocking.foreign-pushes")
    assert "blocking.foreign-pushes" not in s.ctl("workarounds").stdout


def test_a_removed_host_type_has_no_workarounds(s):
    """Else it would still count for answers that are about no domain."""
    s.config["host_types"]["passing"] = {"compatibility": "mongooseim", "workarounds_off": ["sm.errors"]}
    turn_off(s)
    assert types_with(s, "core.stream-errors") == "people,strangers,passing"
    del s.config["host_types"]["passing"]
    turn_off(s)
    assert types_with(s, "core.stream-errors") == "people,strangers"
    assert "passing" not in types_with(s, "core.login-retry")
