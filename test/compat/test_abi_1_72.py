"""Plugins built with the headers of interface 1.72 load and do what they did."""

import contextlib
import os
import pathlib
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import mk
from mk.server import BUILD
from support.releases import HEADERS, needs_old_plugins

pytestmark = [pytest.mark.simulated, needs_old_plugins]

ROOT = pathlib.Path(__file__).parents[2]
# NEWS lists these.
DELETED = {
    "mk_account_scram_cached", "mk_any_type_emulates_mongooseim", "mk_append_late", "mk_breaker_hold",
    "mk_domain_emulates_mongooseim", "mk_emulates_mongooseim", "mk_link_stream",
    "mk_removal_each_disabled_domain", "mk_removal_each_domain", "mk_rights_search", "mk_scan_partition",
    "mk_stream_emulates_mongooseim", "mk_take",
}


@pytest.fixture(scope="module")
def server():
    s = mk.Server({"host_types": {"people": {"plugins": {"old-tally": {}}}}})
    s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    with contextlib.closing(s):
        yield s.start()


def add(server, account, amount):
    return server.ctl_json("old-tally", "add", account.jid, f'{{"amount": {amount}}}')[0]


def test_a_command_takes_an_object_and_defers_its_answer(server, connect):
    account = server.account()
    connect(account)
    assert add(server, account, 5) == {"sum": 5, "used": 1, "restored": 0}


def test_simultaneous_updates_all_count(server):
    account = server.account()
    with ThreadPoolExecutor(8) as pool:
        sums = pool.map(lambda _: add(server, account, 2)["sum"], range(16))
        assert sorted(sums) == list(range(2, 34, 2))


def with_plugin(make_server, plugin):
    s = make_server({"host_types": {"people": {"plugins": {plugin: {}}}}}, start=False)
    s.config["server"]["plugin_dirs"].append(os.path.join(BUILD, "modules-test"))
    return s


def test_nothing_behind_a_shorter_struct_is_read(make_server, tmp_path):
    s = with_plugin(make_server, "old-edges").start()
    s.ctl("plugin", "reload", "old-edges")
    s.ctl("check", check=False)
    assert "old-edges checks" in s.log()
    s.ctl("backup", "--all", str(tmp_path / "backup"))
    s.stop()
    assert "old-edges drains" in s.log()


def test_a_call_of_a_deleted_function_is_refused(make_server):
    s = with_plugin(make_server, "old-emulator")
    s.write_config()
    done = subprocess.run([BUILD + "/meerkatd", "--check", "-c", s.path("meerkat.yml")], text=True,
                          capture_output=True)
    assert done.returncode != 0
    assert re.search("it calls mk_emulates_mongooseim, .* rebuild the plugin", done.stdout + done.stderr)


def code_in(folder):
    text = "".join(header.read_text() for header in pathlib.Path(folder).rglob("*.h"))
    return re.sub(r"(?s)/\*.*?\*/", "", text)


def test_the_daemon_exports_every_released_function():
    released = set(re.findall(r"(?m)^MK_API [^;(]*?\b(mk_\w+)\(", code_in(HEADERS + "/0.4.0")))
    exported = subprocess.check_output(["nm", "-D", "--defined-only", BUILD + "/meerkatd"], text=True).split()
    assert len(released) > 700 and released - set(exported) == DELETED


def test_each_struct_that_has_grown_is_completed():
    def members(folder):
        structs = re.findall(r"(?m)^struct (\w+) \{((?:[^{}]|\{[^{}]*\})*)\};", code_in(folder))
        return {name: body.count(";") for name, body in structs if re.search(r"uint32_t size\b", body)}

    then, now = members(HEADERS + "/0.4.0"), members(ROOT / "core/include")
    grown = {name for name in then if now.get(name, 0) > then[name]}
    completed = re.findall(r"LAYOUT\((\w+),", (ROOT / "core/plugin/descriptor.c").read_text())
    assert "mk_drain" in grown and grown <= set(completed)
