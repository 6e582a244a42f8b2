"""An upgrade by dpkg that needs a change of the settings fails, and leaves a site that starts.

The packages have the real programs and maintainer scripts. They are installed over copies of /usr, /etc and
/var that only this test sees.
"""

import os
import pathlib
import shutil
import subprocess

import pytest

from mk.server import BUILD, ROOT
from support.releases import LAST, RELEASES

pytestmark = [pytest.mark.heavy, pytest.mark.real_time("runs dpkg in a namespace"),
              pytest.mark.skipif(not RELEASES, reason="no build of an older release")]

PLUGINS = "usr/lib/any/meerkat/1"
ENTER = """
for part in usr etc var; do
    mkdir -p "$0/$part" "$0/$part.work"
    mount -t overlay -o "lowerdir=/$part,upperdir=$0/$part,workdir=$0/$part.work" test "/$part"
done
mount -t tmpfs test /run
PATH=/usr/sbin:/usr/bin:/sbin:/bin exec sh -ec "$1"
"""
# The new version requires `audience`.
JWT = ("host_types: { people: { auth: [ internal, jwt ], plugins: { jwt: { algorithm: HS256, secret: " +
       "s" * 32 + "%s } } } }")


def package(folder, name, version, source, files):
    root = folder / f"{name}-{version}"
    (root / "DEBIAN").mkdir(parents=True)
    (root / "DEBIAN/control").write_text(
        f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: none\nDescription: none\n")
    scripts = ["preinst", "postinst", "postrm"] if name == "meerkat" else ["preinst"]
    files |= {"DEBIAN/" + script: source / "debian" / f"meerkat.{script}" for script in scripts}
    for path, origin in files.items():
        if origin.exists():
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            os.chmod(shutil.copy(origin, root / path), 0o755)
    subprocess.run(["dpkg-deb", "-Znone", "-b", root], check=True, capture_output=True)
    shutil.rmtree(root)
    return f"{root}.deb"


def packages(folder, version, source, build):
    """The one with a plugin comes first, so that it is unpacked first."""
    modules = {f"{PLUGINS}/{p.name}": p for p in (build / "modules").glob("*.so")}
    apart = {path: modules.pop(path) for path in [PLUGINS + "/jwt.so"]}
    return " ".join([package(folder, "meerkat-jwt", version, source, apart), package(
        folder, "meerkat", version, source, modules | {
            "usr/sbin/meerkatd": build / "meerkatd", "usr/bin/meerkatctl": build / "meerkatctl",
            "usr/share/meerkat/check-upgrade": source / "etc/packages/check-upgrade"})])


@pytest.fixture(scope="module")
def versions(tmp_path_factory):
    folder, old = tmp_path_factory.mktemp("packages"), pathlib.Path(RELEASES, LAST)
    yield (packages(folder, "1", old, old / "build"),
           packages(folder, "2", pathlib.Path(ROOT), pathlib.Path(BUILD)))
    shutil.rmtree(folder)


class Machine:
    def __init__(self, folder):
        self.folder = folder

    def run(self, script, status=0):
        p = subprocess.run(["unshare", "--mount", "--net", "sh", "-ec", ENTER, self.folder, script],
                           text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300,
                           env=dict(os.environ, DEBIAN_FRONTEND="noninteractive"))
        assert p.returncode == status, p.stdout
        return p.stdout

    def configure(self, text):
        self.run(f"echo '{text}' >/usr/local/etc/meerkat/conf.d/site.yml")

    def programs(self):
        return self.run(f"cksum /usr/sbin/meerkatd /usr/bin/meerkatctl /{PLUGINS}/jwt.so")

    def is_upgraded(self):
        return (self.run("dpkg --verify meerkat meerkat-jwt; ls /usr/lib | grep meerkat || :") == "" and
                self.run("dpkg-query -W -f '${Version} ${db:Status-Status}' meerkat") == "2 installed")


@pytest.fixture
def machine(tmp_path, versions):
    m = Machine(tmp_path)
    m.run(f"""
        echo meerkat meerkat/domain string | debconf-set-selections
        dpkg --force-unsafe-io -i {versions[0]}
        mkdir -p /usr/local/etc/meerkat/conf.d
        sed 's|# plugin_dirs: .*|plugin_dirs: [ /{PLUGINS} ]|' {ROOT}/etc/meerkat.yml \
            >/usr/local/etc/meerkat/meerkat.yml""")
    yield m
    shutil.rmtree(tmp_path)


def test_a_refused_configuration_keeps_the_previous_version(machine, versions):
    machine.configure(JWT % "")
    before = machine.programs()
    for command in "dpkg --force-unsafe-io -i " + versions[1], "dpkg --configure --pending":
        said = machine.run(command, status=1)
        assert "conf.d/site.yml:1:" in said and "audience" in said and "dpkg --configure --pending" in said
        assert machine.programs() == before
        machine.run("meerkatd --check")
    machine.configure(JWT % ", audience: chat, bare_name_domains: none")
    machine.run("dpkg --configure --pending")
    assert machine.is_upgraded() and machine.programs() != before


def test_a_failed_switch_keeps_the_previous_version(machine, versions):
    """systemd seems to run, but does not answer."""
    before = machine.programs()
    said = machine.run("mkdir -p /run/systemd/system; rm -f /usr/sbin/policy-rc.d; "
                       "dpkg --force-unsafe-io -i " + versions[1], status=1)
    assert "has not taken over" in said and machine.programs() == before
    machine.run("dpkg --configure --pending")
    assert machine.is_upgraded()


def test_going_back_after_a_refusal_and_upgrading_later(machine, versions):
    machine.configure(JWT % "")
    machine.run("dpkg --force-unsafe-io -i " + versions[1], status=1)
    machine.run(f"dpkg --force-unsafe-io -i {versions[0]}; meerkatd --check")
    machine.configure("{}")
    machine.run("dpkg --force-unsafe-io -i " + versions[1])
    assert machine.is_upgraded()


def test_an_unused_site_that_neither_version_accepts_holds_up_nothing(machine, versions):
    machine.configure("log: { level: loud }")
    assert "loud" in machine.run("dpkg --force-unsafe-io -i " + versions[1])
    assert machine.is_upgraded()
