"""`meerkatctl webchat install`, with the real release of Converse from a registry on loopback."""

import os
import pathlib
import subprocess
import tarfile

import pytest

import mk
from mk import npm
from mk.browser import Pages

pytestmark = pytest.mark.outside("starts programs from npm")

PATH = "/converse.js/-/converse.js-14.0.0.tgz"


@pytest.fixture(scope="module")
def archive():
    return pathlib.Path(npm.pack(mk.server.BUILD, "converse.js", "14.0.0"))


@pytest.fixture(scope="module")
def registry(archive):
    data = archive.read_bytes()
    bodies = {"/good": data, "/changed": data[:-1] + b"x", "/huge": 4 * data}
    with Pages({name + PATH: ("application/gzip", body) for name, body in bodies.items()}) as p:
        yield p.origin


@pytest.fixture
def install(tmp_path, registry):
    """Runs without a server, npm or tar. Unless a test names another registry, it has no such package."""
    (tmp_path / "global").write_text("registry=%s/none\n" % registry)
    env = {k: v for k, v in os.environ.items() if k.endswith("SAN_OPTIONS") or k == "LD_LIBRARY_PATH"}
    env.update(HOME=str(tmp_path), PATH="", npm_config_globalconfig=str(tmp_path / "global"))
    return lambda *words, **more: subprocess.run(
        [os.path.join(mk.server.BUILD, "meerkatctl"), "webchat", "install", "--folder", "a/b", *words],
        env={**env, **more}, cwd=tmp_path, umask=0o077, capture_output=True, text=True, timeout=120)


def test_the_release_is_installed_for_all_to_read(install, registry, archive, tmp_path):
    (tmp_path / ".npmrc").write_text('; registry=x\r\n@a:registry=y\r\n registry = "%s/good/"\r\n' % registry)
    r = install()
    assert r.returncode == 0 and registry + "/good" + PATH in r.stdout, r.stderr
    with tarfile.open(archive) as tar:
        wanted = {m.name.removeprefix("package/dist/"): tar.extractfile(m).read() for m in tar
                  if m.name.startswith("package/dist/") and not m.name.endswith(".map")}
    assert "converse.min.js" in wanted
    assert [name for name, data in wanted.items() if (tmp_path / "a/b" / name).read_bytes() != data] == []
    assert {p.stat().st_mode & 0o777 for p in (tmp_path / "a").rglob("*")} == {0o644, 0o755}


def test_an_installed_npm_is_asked_for_its_registry(install, registry, tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/npmrc").write_text("registry=%s/prefix/\n" % registry)
    r = install(PATH=os.environ["PATH"], npm_config_globalconfig="", npm_config_prefix=str(tmp_path),
                https_proxy=registry)          # keeps a wrong choice on loopback
    assert registry + "/prefix" + PATH in r.stdout


def test_a_local_archive_completes_a_failed_installation(install, archive, tmp_path):
    folder = tmp_path / "a/b"
    folder.mkdir(parents=True)
    (folder / "own.css").write_text("kept")
    (folder / "webfonts").write_text("in the way")
    r = install(archive)
    assert r.returncode == 1 and "webfonts" in r.stderr and not (folder / "converse.min.js").exists()
    (folder / "webfonts").unlink()
    assert install(archive).returncode == 0
    assert (folder / "converse.min.js").exists() and (folder / "own.css").read_text() == "kept"


@pytest.mark.parametrize("name, why", [("/changed", "SHA-256"), ("/huge", "too large"), ("/missing", "404")])
def test_a_failed_download_is_named_and_installs_nothing(install, registry, tmp_path, name, why):
    r = install(NPM_CONFIG_REGISTRY=registry.replace("//", "//me:secret@") + name)
    assert r.returncode == 1 and name + PATH in r.stderr and why in r.stderr
    assert "secret" not in r.stdout + r.stderr and not (tmp_path / "a").exists()


@pytest.mark.parametrize("word, why", [("global", "SHA-256"), ("absent", "No such file"), (".", "directory")])
def test_a_wrong_file_is_refused(install, tmp_path, word, why):
    r = install(word)
    assert r.returncode == 1 and why in r.stderr and not (tmp_path / "a").exists()
