"""plugins/LIMITS.md has the server's own defaults."""

import os
import re
import subprocess

from mk.server import ROOT

PAGE = os.path.join(ROOT, "plugins", "LIMITS.md")


def documented():
    """{(where, setting): default}"""
    with open(PAGE) as f:
        rows = [line.split("|")[1:-1] for line in f if line.startswith("|")]
    return {(r[1].strip(" `"), r[2].strip(" `")): r[3].strip() for r in rows if len(r) == 5 and "`" in r[1]}


def test_the_table_has_the_defaults_of_the_server(server):
    table = documented()
    core = subprocess.run([os.path.join(server.build, "meerkatd"), "--settings"], capture_output=True,
                          text=True, check=True).stdout
    real = {(m[1], m[2]): m[3] for m in re.finditer(
        r"(?m)^(limits|host_types)(?:\.NAME)?\.(\w+) \S+ (\S+) ", core)}
    for plugin in {where for where, _ in table} - {"limits", "host_types"}:
        for row in server.ctl_json("plugin", "settings", plugin):
            real[plugin, row["setting"]] = row["default"] or "not set"
    assert len(table) > 50
    assert table == {key: real.get(key) for key in table}


def test_each_plugin_with_a_quota_is_in_the_table(server, account):
    plugins = {row["plugin"] for row in server.command("account usage", jid=account().jid)["rows"]}
    assert plugins and plugins <= {where for where, _ in documented()}
