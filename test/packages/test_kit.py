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
