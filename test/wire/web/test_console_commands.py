"""The commands behind the console's plots, account list, settings and backups."""

import os

import pytest

import mk
from mk.backends import until

DOMAIN = mk.server.DOMAIN


@pytest.fixture(scope="module")
def s():
    server = mk.Server({"host_types": {"people": {"plugins": {
        "console": {"sample_interval": "500ms"},
        "upload": {"max_size": "3MB", "keep": "36h", "name": "${FROM_ENV}", "url": "https://files.test"},
        "extdisco": {"services": {"relay": {"type": "turn", "host": "127.0.0.1", "secret": "sesame"}}}}}}},
        env={"FROM_ENV": "sesame"})
    server.start()
    yield server
    server.close()


def rows(s, command, /, **args):
    answer = s.request(command, **args)
    assert answer["ok"], answer
    return answer.get("rows", [])


def test_the_history_outlasts_an_upgrade(s, connect):
    def stored_messages():
        # The last row is not stored, and the next sample may replace the one before it.
        return sum(row["messages"] for row in rows(s, "console history")[:-2])

    c = connect(s.account(), server=s)
    for _ in range(7):
        c.message(c.jid, "hello")
        c.expect("message")
    until(lambda: stored_messages() == 7)
    s.ctl("upgrade")
    history = s.ctl_json("console", "history")
    assert sum(row["messages"] for row in history) == 7
    assert history[-1]["connections"] >= 1 and history[-1]["memory_bytes"] > 1000000
    assert s.request("console history", minutes=0)["code"] == "invalid"


def test_a_part_of_a_name_is_found(s, connect):
    anna, hanna, _, susanne = (s.account(name) for name in ("anna", "hanna", "otto", "susanne"))
    s.command("account suspend", jid=hanna.jid)
    page = s.command("account search", domain=DOMAIN, text="ANN", limit=2)
    assert [(r["jid"], r["suspended"]) for r in page["rows"]] == [(anna.jid, False), (hanna.jid, True)]
    rest = s.command("account search", domain=DOMAIN, text="ann", after=page["next"])
    assert [r["jid"] for r in rest["rows"]] == [susanne.jid] and not rest.get("more")
    assert s.request("account search", domain=DOMAIN, text="a b")["code"] == "invalid"

    connect(anna, server=s)
    s.command("last set", user=hanna.jid, time="2020-01-02T03:04:05Z")
    online, gone, never = s.ctl_json("last", "logins", DOMAIN, "anna", "hanna", "otto")
    assert online["online"] and gone["time"].startswith("2020-01-02") and never["time"] is None
    assert s.request("last logins", domain=DOMAIN, names="x " * 101)["code"] == "limit"


@pytest.mark.heavy
def test_the_search_covers_100000_accounts(make_server, tmp_path):
    server = make_server({})
    keys = ("<scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>"
            "<iter-count>4096</iter-count><salt>{0}</salt><server-key>{0}</server-key>"
            "<stored-key>{0}</stored-key></scram-credentials>").format("A" * 27 + "=")
    users = "".join("<user name='u%06d'>%s</user>" % (n, keys) for n in range(100000))
    file = tmp_path / "users.xml"
    file.write_text("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'>%s</host></server-data>"
                    % (DOMAIN, users))
    server.ctl("account", "import", file)
    found = [r["jid"] for r in rows(server, "account search", domain=DOMAIN, text="9999")]
    assert found == ["u%06d@%s" % (n, DOMAIN) for n in range(100000) if "9999" in str(n)]


def test_values_are_those_in_force_without_secrets(s):
    def values(plugin):
        return {r["setting"]: r["value"] for r in s.ctl_json("plugin", "values", plugin, "people")}

    assert [values("upload")[key] for key in ("max_size", "keep", "name", "url")] == [
        "3MB", "36h", "(hidden)", "https://files.test"]
    assert values("extdisco")["services.relay.secret"] == "(hidden)"
    plugins = s.config["host_types"]["people"]["plugins"]
    plugins["upload"].update(max_size="4MB", url="https://me:sesame@files.test")
    plugins["console"]["sample_interval"] = "5s"                               # needs a restart
    s.write_config()
    s.ctl("reload")
    assert (values("upload")["max_size"], values("console")["sample_interval"]) == ("4MB", "500ms")
    for name in {r["plugin"] for r in rows(s, "plugin list") if r["state"] == "running"}:
        assert "sesame" not in str(rows(s, "plugin values", name=name))
    assert s.request("plugin values", name="ldap")["code"] == "not-found"


def test_backups_in_the_data_folder(s):
    made = s.command("backups create")["rows"][0]
    listed, = s.ctl_json("backups", "list")
    path = os.path.join(listed["folder"], made["name"])
    assert os.stat(path).st_mode & 0o077 == 0
    assert s.ctl_json("backup", "check", path)[0]["rows"] == made["rows"]
    assert "saved-backups" not in s.command("backups create").get("text", "")
    for n in range(28):
        os.link(path, os.path.join(listed["folder"], "%d.backup" % n))
    assert s.request("backups create")["code"] == "limit"
    assert s.request("backups remove", name="../saved-backups/0.backup")["code"] == "invalid"
    assert rows(s, "backups remove", name=made["name"]) == [{"removed": 1}] and not os.path.exists(path)
