"""The hook that certbot runs after a renewal: meerkat-certbot(8)."""

import grp
import os
import re
import stat
import subprocess

import pytest

from mk import certs


@pytest.fixture
def s(make_server):
    return make_server(start=False)


def lineage(s, *names, days=30):
    """As certbot keeps it: a folder of links to files that only root reads."""
    return certs.make(s.path("live", names[0].replace("*", "star")), *names, days=days)


def hook(s, *words, **env):
    path = "%s:%s" % (s.build, os.environ["PATH"])
    return subprocess.run(
        [os.path.join(s.build, "etc", "meerkat-certbot"), *words], text=True,
        capture_output=True, timeout=60, env=dict(
            os.environ, PATH=path, MEERKAT_CONFIG=s.path("meerkat.yml"),
            MEERKAT_GROUP=grp.getgrgid(os.getgid()).gr_name, **env))


def renew(s, folder, *domains):
    return hook(s, RENEWED_LINEAGE=folder, RENEWED_DOMAINS=" ".join(domains))


def folder_of(s, domain):
    folder = s.path("certs", domain)
    os.makedirs(folder, exist_ok=True)
    return folder


def test_a_first_certificate_and_its_renewal(s, connect):
    folder = folder_of(s, s.domain)
    s.config["domains"][s.domain]["certificate"] = folder
    s.write_config()
    done = renew(s, lineage(s, s.domain), s.domain)
    assert done.returncode == 0 and done.stderr == ""
    assert "the server does not run" in done.stdout
    assert sorted(os.listdir(folder)) == ["fullchain.pem", "privkey.pem"]
    assert stat.S_IMODE(os.stat(os.path.join(folder, "privkey.pem")).st_mode) == 0o640

    s.cafile = os.path.join(folder, "fullchain.pem")
    s.start()
    here = connect(s.account(), server=s)
    done = renew(s, lineage(s, s.domain, days=60), s.domain)
    assert done.returncode == 0 and done.stderr == ""
    assert re.search(r"^%s +20\S+ +20\S+$" % s.domain, done.stdout, re.M), done.stdout
    here.ping()


def test_no_other_setting_changes(s):
    folder = folder_of(s, s.domain)
    s.config["domains"][s.domain]["certificate"] = folder
    s.write_config()
    renew(s, lineage(s, s.domain), s.domain)
    s.start()
    del s.config["host_types"]["people"]["plugins"]["version"]
    s.write_config()
    assert renew(s, lineage(s, s.domain), s.domain).returncode == 0
    assert s.ctl("certificate", "reload").stdout == "nothing changed\n"
    assert [r["setting"] for r in s.ctl_json("reload", "--dry-run")] == [
        "host_types.people.plugins.version"]


def test_only_domains_with_a_folder_are_served(s):
    s.write_config()
    chat, other = folder_of(s, "chat.example.org"), folder_of(s, "other.test")
    done = renew(s, lineage(s, "www.example.org"), "www.example.org")
    assert done.returncode == 0 and "nothing to do" in done.stdout
    assert os.listdir(chat) == []
    done = renew(s, lineage(s, "*.example.org"), "example.org", "*.example.org")
    assert done.returncode == 0 and "for chat.example.org\n" in done.stdout
    assert len(os.listdir(chat)) == 2 and os.listdir(other) == []


def test_by_hand(s):
    s.write_config()
    folder = folder_of(s, "example.org")
    done = hook(s, lineage(s, "example.org"), "example.org")
    assert done.returncode == 0 and len(os.listdir(folder)) == 2
    assert hook(s).returncode == 2
    assert hook(s, "example.org").returncode == 2


def test_a_refused_certificate_is_told(s):
    folder = folder_of(s, s.domain)
    renewed = lineage(s, s.domain)
    s.config["domains"][s.domain]["certificate"] = folder
    s.write_config()
    renew(s, renewed, s.domain)
    s.start()
    with open(os.path.join(renewed, "fullchain.pem"), "w") as f:
        f.write("no certificate")
    done = renew(s, renewed, s.domain)
    assert done.returncode == 1
    assert "still uses the old certificate" in done.stderr and folder in done.stderr


def test_the_folder_of_an_international_domain(s):
    folder, name = folder_of(s, "müller.test"), "xn--mller-kva.test"
    s.write_config()
    assert renew(s, lineage(s, name), name).returncode == 0
    assert sorted(os.listdir(folder)) == ["fullchain.pem", "privkey.pem"]
