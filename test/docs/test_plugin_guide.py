"""What the guide and the tutorial for plugin authors say, tried with this build."""

import os
import re
import subprocess

import pytest

import mk

from docs import manual
from docs.manual import BUILD, ROOT, generate

TUTORIAL = ["docs/develop/plugin-tutorial.md"]
INCLUDE = ROOT / "core/include"
SOURCE = "\n".join(block.text for block in manual.blocks("c", TUTORIAL))


def build(folder, name, source, *flags):
    """Returns the compiler's warnings."""
    p = subprocess.run(["cc", "-Wall", "-shared", "-fPIC", "-I", INCLUDE, *flags, "-o", folder / "new",
                        "-xc", "-"], input=source, text=True, capture_output=True)
    assert p.returncode == 0, p.stderr
    (folder / "new").chmod(0o755)
    os.replace(folder / "new", folder / (name + ".so"))
    return p.stderr


def patched(source, diff):
    for hunk in diff.split("@@\n"):
        old, new = ("".join(line[1:] for line in hunk.splitlines(True) if line[0] != sign) for sign in "+-")
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    return source


@pytest.fixture
def start(make_server, tmp_path):
    return lambda name: make_server({"server": {"plugin_dirs": [str(BUILD / "modules"), str(tmp_path)]},
                                     "host_types": {"people": {"plugins": {name: {}}}}})


def test_the_tutorial_has_the_code_of_the_example():
    assert manual.text("plugins/examples/notes/notes.c").split("*/\n", 1)[1] == SOURCE


def test_the_tutorial_passes_its_test_and_adds_a_column(start, online, tmp_path):
    assert build(tmp_path, "notes", SOURCE, "-Wextra") == ""
    s, tests = start("notes"), {}
    alice, bob = online(s, 2)
    exec(manual.blocks("python", TUTORIAL)[0].text, tests)
    tests["test_a_reader_gets_the_notes"](lambda name: s, lambda server, n: (alice, bob))
    assert build(tmp_path, "notes", patched(SOURCE, manual.blocks("diff", TUTORIAL)[0].text)) == ""
    s.ctl("plugin", "reload", "notes")
    alice.iq("set", "<note xmlns='urn:example:notes' colour='255'>Blue</note>")
    notes = mk.child(alice.iq("get", "<notes xmlns='urn:example:notes'/>"), "notes")
    assert [(note.text, note.get("colour")) for note in notes] == [("Buy milk", None), ("Blue", "255")]


def test_the_compiler_warns_of_exactly_the_hooks_that_the_server_refuses(start, tmp_path):
    hooks = re.findall(r"(FILTER|NOTIFY)\(\d+, (\w+),", (INCLUDE / "meerkat/hook.h").read_text())
    calls = "".join("mk_on_%s%s(i, 0, %sNULL);\n" % (name, suffix, "MK_M_ALL, " if kind == "FILTER" else "")
                    for kind, name in hooks for suffix in ("", "_stored"))
    warnings = build(tmp_path, "all-hooks", """#include <meerkat/plugin.h>
        static int start(struct mk_inst *i) { %s return 0; }
        MK_PLUGIN(all, "all-hooks", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .start = start)""" % calls)
    s = start("all-hooks")
    s.wait_log("call=mk_on_%s_stored" % hooks[-1][1])
    refused = set(re.findall(r'call=(\w+) rule="this hook is', s.log()))
    assert "mk_on_message_accepted_stored" in refused
    assert set(re.findall(r"(mk_on_\w+)\W is deprecated", warnings)) == refused


def test_the_guide_has_each_function_that_sends_a_stanza():
    declared = {name for path in INCLUDE.rglob("*.h")
                for name in re.findall(r"MK_API \w+ (mk_(?:session_)?send\w*)\(", path.read_text())}
    assert set(re.findall(r"`(mk_(?:session_)?send\w*)`", manual.text("docs/develop/plugins.md"))) == declared


def test_the_index_has_each_header_once():
    listed = re.findall(r"(?m)^\| `(\S+\.h)` \| \S", generate.headers())
    assert listed[0] == "plugin.h"
    assert sorted(listed) == sorted(str(p.relative_to(INCLUDE / "meerkat")) for p in INCLUDE.rglob("*.h"))


def test_the_first_functions_are_few_and_in_the_headers_that_the_guide_names():
    section = manual.text("docs/develop/plugins.md").split("\n## ")[1]
    named = [(name, header) for calls, header in re.findall(r"(?m)^(.*)`(\w+\.h)` \|$", section)
             for name in re.findall(r"mk_\w+", calls)]
    assert 24 <= len(named) <= 48
    for name, header in named:
        assert name + "(" in (INCLUDE / "meerkat" / header).read_text(), name
        assert "<meerkat/%s>" % header in (INCLUDE / "meerkat/plugin.h").read_text()


@pytest.mark.parametrize("service", ["account-erasure", "account-removal-missed", "my-account-erasure",
                                     "account-erasure-report", "account-removal"])
def test_the_check_finds_a_binary_that_offers_a_deleted_service(make_server, tmp_path, service):
    s = make_server({"server": {"plugin_dirs": [str(BUILD / "modules"), str(tmp_path)]}})
    build(tmp_path, "old", """#include <meerkat/plugin.h>
        static int start(struct mk_inst *i) { return mk_service_offer(i, "%s", 1, ""); }
        MK_PLUGIN(old, "old", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .start = start)""" % service,
          "-DMK_ABI_TARGET=72")
    s.config["host_types"]["people"]["plugins"]["old"] = {}
    s.write_config()
    p = subprocess.run([BUILD / "meerkatd", "--check", "-c", s.path("meerkat.yml")], text=True,
                       capture_output=True, timeout=60)
    is_deleted = service in ("account-erasure", "account-removal-missed")
    assert (p.returncode, "old.so: it offers '%s'" % service in p.stderr) == (int(is_deleted), is_deleted)
