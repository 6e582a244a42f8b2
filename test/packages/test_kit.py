"""An author builds and tests a plugin and a storage backend with the files of meerkat-dev alone."""

import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest

PLUGINS = "usr/lib/any/meerkat/1"


@pytest.fixture
def author(installed, tmp_path):
    """Runs a shell command in tmp_path. Its environment names the installed tree and no build."""
    root = pathlib.Path(installed)
    env = {"PATH": "%s/usr/bin:%s" % (root, os.environ["PATH"]), "PYTHON": sys.executable,
           "PKG_CONFIG_PATH": str(root / "usr/lib/any/pkgconfig"), "CFLAGS": "-O1 -Werror",
           "PKG_CONFIG": "pkg-config --define-variable=prefix=%s/usr" % root}
    env.update({k: v for k, v in os.environ.items() if k.endswith(("SAN_OPTIONS", "_TIMEOUT"))})

    def run(command, succeeds=True):
        p = subprocess.run(command, shell=True, cwd=tmp_path, env=env, text=True, timeout=600,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert (p.returncode == 0) == succeeds, p.stdout
        return p.stdout
    return run


@pytest.fixture
def example(installed, tmp_path):
    return lambda name: shutil.copytree(os.path.join(installed, "usr/share/doc/meerkat-dev/examples", name),
                                        tmp_path, dirs_exist_ok=True)


@pytest.fixture
def build_backend(author, example, tmp_path):
    """Builds mystore.so, which is the backend `memory` under another name."""
    def build(*changes):
        example("memory")
        source = (tmp_path / "memory.c").read_text()
        for old, new in (('(memory, "memory"', '(mystore, "mystore"'), *changes):
            assert old in source
            source = source.replace(old, new)
        (tmp_path / "mystore.c").write_text(source)
        author("cc -shared -fPIC $($PKG_CONFIG --cflags meerkat) -o mystore.so mystore.c skip.c")
    return build


def test_a_plugin_that_calls_a_web_service(author, example):
    """With a umask that makes the plugin writable by its group, which the daemon would refuse."""
    example("moderate")
    assert "3 passed" in author("umask 002; make check")


def test_the_first_example(author, example):
    example("hello")
    assert "1 passed" in author("make check")


def test_a_plugin_with_tables(author, example):
    example("notes")
    assert "3 passed" in author("make check")


def test_each_public_header_is_c11(installed, author):
    headers = sorted(pathlib.Path(installed, "usr/include").glob("meerkat/**/*.h"))
    assert len(headers) > 50
    author("cc -std=c11 -Wall -Wextra -Wc11-c2x-compat -Werror -fsyntax-only $($PKG_CONFIG --cflags meerkat) "
           "-x c " + " ".join(map(str, headers)))


def test_a_plugin_in_cxx(author, example):
    example("auto-reply")
    assert "4 passed" in author("make check CXXFLAGS=-Werror")


@pytest.mark.parametrize("field, macro, fits", [
    ("int64_t", 'I(S, f, "1", NULL, "")', True), ("int", 'I(S, f, "1", NULL, "")', False),
    ("const char *", 'STR(S, f, "a", "")', True), ("std::string", 'STR(S, f, "a", "")', False),
    ("mk_conf_list", 'LST(S, f, "a", NULL, "")', True), ("enum { A }", 'E(S, f, "a", "a", "")', True)])
def test_cxx_refuses_a_field_that_cannot_hold_its_setting(author, tmp_path, field, macro, fits):
    (tmp_path / "mine.cc").write_text("""#include <meerkat/plugin.h>
        #include <string>
        struct S { %s f; };
        mk_conf_item item = MK_CONF_%s;""" % (field, macro))
    said = author("g++ -std=c++20 -fsyntax-only $($PKG_CONFIG --cflags meerkat) mine.cc", succeeds=fits)
    assert fits or "wrong type for its setting" in said


def test_a_reload_names_an_object_that_is_left_from_the_old_build(author, tmp_path):
    (tmp_path / "mine.cc").write_text("""#include <meerkat/plugin.h>
        #include <memory>
        struct Rules { static int &count() { static int n; return n; } };
        static int start(mk_inst *) { Rules::count() += *std::make_shared<int>(1); return 0; }
        MK_PLUGIN(mine, "mine", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .start = start)""")
    (tmp_path / "test_mine.py").write_text("""if 1:
        import os, shutil
        def test_reload(start_plugin):
            server = start_plugin("mine")
            folder, = [d for d in server.config["server"]["plugin_dirs"] if os.path.exists(d + "/mine.so")]
            os.replace(shutil.copy(folder + "/mine.so", folder + "/new"), folder + "/mine.so")
            print("told:", server.ctl("plugin", "reload", "mine").stderr or "nothing")""")
    run = "g++ -std=c++20 -shared -fPIC $($PKG_CONFIG --cflags meerkat) -o mine.so mine.cc"
    assert "_ZZN5Rules5countEvE1n of an earlier build" in author(run + " && meerkat-test -s")
    assert "told: nothing" in author(run + " -fvisibility=hidden && meerkat-test -s")


needs_rust = pytest.mark.skipif(not (shutil.which("rustc") and shutil.which("bindgen")),
                                reason="no rustc, or no bindgen")
RUST = "make check RUSTFLAGS=-Dwarnings"


@needs_rust
def test_a_plugin_in_rust(author, example):
    example("card-numbers")
    assert "4 passed" in author(RUST)


@needs_rust
def test_a_panic_refuses_one_message(author, example, tmp_path):
    example("card-numbers")
    author("""sed -i 's/^fn has_card_number.*/& if text == "bad" { panic!() }/' card_numbers.rs""")
    (tmp_path / "test_card_numbers.py").write_text("""if 1:
        from mk import child, text
        def test_panic(start_plugin, online):
            server = start_plugin("card-numbers")
            alice, bob = online(server, 2)
            alice.message(bob.jid, "bad")
            assert child(child(alice.expect("message"), "error"), "internal-server-error") is not None
            assert "the plugin card-numbers has panicked" in server.log()
            alice.message(bob.jid, "good")
            assert text(bob.expect("message"), "body") == "good" """)
    assert "1 passed" in author(RUST)


def test_a_wrong_plugin_fails_its_test(author, example):
    example("hello")
    assert "1 failed" in author("""sed -i 's/"text", c->text/"txet", c->text/' hello.c && make check""",
                                succeeds=False)


def test_the_tests_in_the_readme(installed, author, example, build_backend, tmp_path):
    example("moderate")
    build_backend()
    readme = pathlib.Path(installed, "usr/share/doc/meerkat-dev/README.md").read_text()
    (tmp_path / "test_readme.py").write_text("\n".join(re.findall("```python\n(.*?)```", readme, re.S)))
    assert "3 passed" in author("make && meerkat-test test_readme.py")


def test_the_guides_refer_to_installed_files(installed):
    folder = pathlib.Path(installed, "usr/share/doc/meerkat-dev")
    for guide in folder.rglob("*.md"):
        for target in re.findall(r"\]\(([^):#]+)[)#]", guide.read_text()):
            assert (guide.parent / target).exists(), "%s links to %s" % (guide, target)
    for name in re.findall(r"`(\w+\.md)`", (folder / "README.md").read_text()):
        assert (folder / name).exists(), name


def test_a_backend_passes_the_suite(author, build_backend):
    build_backend()
    assert int(re.search(r"PASSED +\] (\d+) test", author("meerkat-storage-suite mystore.so"))[1]) > 40


def test_a_backend_that_loses_rows_fails_the_suite(author, build_backend, example, tmp_path):
    build_backend((".caps = ", ".caps = MK_CAP_DURABLE | "))
    output = author("meerkat-storage-suite --only '*outlive*' mystore.so", succeeds=False)
    assert "FAILED  ] test_rows_outlive_a_restart" in output
    example("storage-suite")
    line = int(re.search(r"suite\.c:(\d+)", output)[1])
    assert "mk_get" in (tmp_path / "suite.c").read_text().splitlines()[line - 1]


def test_a_durable_backend_gets_its_settings(installed, author):
    output = author("meerkat-storage-suite --only '*outlive*' %s/%s/sqlite.so 'file: @DIR@/@NAME@.db'" % (
        installed, PLUGINS))
    assert "OK ] test_rows_outlive_a_restart" in output


@pytest.mark.parametrize("arguments, message", [
    ("", "usage:"), ("missing.so", "can't be loaded"), ("ping.so", "no storage backend"),
    ("sqlite.so 'fiel: x'", "did you mean 'file'"), ("sqlite.so '{'", "settings are refused")])
def test_the_suite_explains_wrong_arguments(installed, author, arguments, message):
    assert message in author("cd %s/%s && meerkat-storage-suite %s" % (installed, PLUGINS, arguments),
                             succeeds=False)
