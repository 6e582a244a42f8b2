"""Warnings about a configuration that starts but can't work, and listeners that conf.d/ amends."""

import os
import re
import shutil
import subprocess

import mk
import pytest

S2S = "{ kind: s2s, port: 5269, tls: starttls }"


@pytest.fixture
def check(tmp_path):
    """check(plugins, listeners): `meerkatd --check` on the shipped file, a domain, and these."""
    shutil.copy(os.path.join(mk.server.ROOT, "etc", "meerkat.yml"), tmp_path)
    (tmp_path / "conf.d").mkdir()
    mk.certs.make(str(tmp_path / "conf.d" / "certs"), "example.org")

    def run(plugins="", listeners=""):
        (tmp_path / "conf.d" / "mine.yml").write_text(
            "server: { data_dir: %s, plugin_dirs: [ %s/modules ] }\n" % (tmp_path, mk.server.BUILD) +
            "domains: { example.org: { certificate: certs } }\n"
            "host_types: { people: { plugins: { %s } } }\nlisteners: [ %s ]\n" % (plugins, listeners))
        return subprocess.run([mk.server.BUILD + "/meerkatd", "--check", "-c", tmp_path / "meerkat.yml"],
                              capture_output=True, text=True, timeout=60)
    return run


@pytest.mark.parametrize("plugins, listeners", [
    ("", ""), ("upload: no, websocket: false", "{ port: 5281, enabled: no }"),
    ("names: , push: { standby: no }", S2S),
    ("s2s: { domains: { b.example: { connect: [ '192.0.2.1:5269' ] } } }", ""),
    ("s2s: , names: ", "{ port: 5281, xmpp: yes }"), ("", "{ port: 5281, routes: 'upload, websocket' }")])
def test_no_warning(check, plugins, listeners):
    p = check(plugins, listeners)
    assert (p.returncode, p.stdout, p.stderr) == (0, "the configuration is fine\n", "")


@pytest.mark.parametrize("plugins, listeners, expected", [
    ("", "{ kind: http, port: 5281, routes: [ websocket ] }", "upload: no listener serves the route"),
    ("http: ", "{ port: 5281, enabled: no }", "websocket: there is no listener of kind http"),
    ("push: { standby: no }", "", "push: notifications have no way out"),
    ("s2s: ", S2S, "s2s: plugin 'names' is not enabled"),
    ("s2s: , names: ", "", "s2s: there is no listener of kind s2s"),
    ("invite: { accounts: yes }", "", "invite: plugin 'register' is not enabled"),
    ("mma: no", "", "mma: no plugin of this name"), ("plain: no", "", "plain: stays on"),
    ("portable: no", "", "portable: stays on, because every server runs it"),
    ("component: ", "", "component: there is no listener"),
    ("certificates: ", "", "certificates: no listener has 'client_certificates'"),
    ("extdisco: { services: { t: { type: turn, host: t.example } } }", "", "extdisco: .* no credentials")])
def test_a_warning(check, plugins, listeners, expected):
    p = check(plugins, listeners)
    assert (p.returncode, p.stdout) == (0, "the configuration is valid, but has warnings\n"), p.stderr
    assert re.search(r"\.yml:\d+: warning: %s.* \(.+\)$" % expected, p.stderr, re.M), p.stderr


@pytest.mark.parametrize("plugins, expected", [
    ("mam: { enabled: no }", "write 'mam: no'"), ("stanza-id: no", "'mam' needs .*stanza-id")])
def test_a_wrong_way_to_turn_a_plugin_off(check, plugins, expected):
    p = check(plugins)
    assert p.returncode == 1 and re.search(expected, p.stderr), p.stderr


@pytest.mark.parametrize("host, status", [("localhost:5280", 0), ("localhost.example.org", 1), ("@HOST@", 1)])
def test_uploads_go_without_tls_only_to_loopback(check, host, status):
    assert check("upload: { url: 'http://%s' }" % host).returncode == status


def test_a_later_file_turns_a_plugin_off_and_on(make_server, connect):
    s = make_server()
    client = connect(s.account(), server=s)
    os.mkdir(s.path("conf.d"))
    for name, value, answer in ("a.yml", "no", "error"), ("b.yml", "{}", "result"):
        with open(s.path("conf.d", name), "w") as f:
            f.write("host_types: { people: { plugins: { time: %s } } }\n" % value)
        assert "plugins.time" in s.ctl("reload").stdout
        assert client.iq("get", "<time xmlns='urn:xmpp:time'/>", to=s.domain).get("type") == answer


def test_ignored_files(check, tmp_path):
    for name in "a.yaml", "b.conf", "mine.yml~", "mine.yml.dpkg-old", "c.disabled", "turn-secret":
        (tmp_path / "conf.d" / name).write_text("text\n")
    p = check("extdisco: { services: { t: { type: turn, host: t.example, secret: { file: turn-secret } } } }")
    assert re.findall(r"conf\.d/(\S+): warning: is ignored", p.stderr) == ["a.yaml", "b.conf"]


@pytest.mark.parametrize("listeners, expected", [
    ("{ port: 5999, enabled: no }", "earlier files have none with port '5999'"),
    ("{ port: 5223, enabled: perhaps }", "expected yes or no"),
    ("{ kind: http, port: 5223 }", "the address and port of the listener at"),
    ("{ port: 5223, backlog: many }", "backlog")])
def test_a_wrong_amendment(check, listeners, expected):
    p = check(listeners=listeners)
    assert p.returncode == 1 and re.search("mine.yml:4:.*" + expected, p.stderr), p.stderr


def test_start_and_reload(make_server):
    s = make_server()
    s.wait_log("level=warn .*upload: there is no listener of kind http")
    os.mkdir(s.path("conf.d"))
    with open(s.path("conf.d", "a.yaml"), "w") as f:
        f.write("listeners: [ { port: %d, enabled: no }, { port: %d, address: 127.0.0.2 },"
                "  { kind: c2s, port: %d, address: 127.0.0.3 } ]\n" % (s.port_plain, s.port_tls, s.port))
    assert "a.yaml: warning: is ignored" in s.ctl("reload").stderr
    os.rename(s.path("conf.d", "a.yaml"), s.path("conf.d", "a.yml"))
    assert s.ctl("reload").stderr == ""
    rows = s.command("check", local=True)["rows"]
    assert [(r["subject"], r["finding"]) for r in rows if r["check"] == "listener"] == [
        ("c2s port %d" % port, "is open on 127.0.0.%d" % k)
        for port, k in ((s.port, 1), (s.port_tls, 2), (s.port, 3))]


def test_the_outline_has_the_settings_that_plugins_declare(tmp_path):
    (tmp_path / "meerkat.yml").write_text(f"""
server: {{ data_dir: {tmp_path}, plugin_dirs: [ {mk.server.BUILD}/modules ] }}
domains: {{ example.org: people }}
host_types:
  people:
    plugins: {{ upload: {{ url: "https://a.test", dir: files }}, invite: {{ page: x }}, absent: {{}} }}
  others:
    plugins:
      upload: {{ url: "https://b.test", dir: /srv/files }}
      muc: {{ create: local }}
      webchat: {{ folder: web }}
""")
    text = subprocess.check_output([mk.server.BUILD + "/meerkatd", "--outline", "-c",
                                    tmp_path / "meerkat.yml"], text=True, timeout=60)
    assert text.split("type people\n")[1].splitlines() == [
        "plugin upload", "upload_url https://a.test", "written upload.url", "written upload.dir",
        "plugin invite", "invite page", "written invite.page", "plugin absent",
        "elsewhere upload", "writes /srv/files", "elsewhere muc", "elsewhere webchat",
        f"converse {tmp_path}/web"]
