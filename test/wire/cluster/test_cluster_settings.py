"""Nodes name the settings in which they differ, and no others."""

import contextlib
import copy
import re
import shutil
import time

import pytest

from mk import certs
from mk.backends import until
from mk.nodes import Nodes
from mk.server import DOMAIN, OTHER, merge

PEOPLE, RULES = "host_types.people.plugins.", "host_types.*.plugins.firewall.rules"
VALUE, MISSING = "one value on a, b; another on c", "present on a, b; missing on c"
EXTRA = "present on c; missing on a, b"
SPAM, NOISE = {"text": ["spam"], "action": "drop"}, {"text": ["noise"], "action": "log"}
ADMINS = ["ann@" + DOMAIN, "bob@" + DOMAIN]


def plugins(**settings):
    return {"host_types": {"people": {"plugins": settings}}}


def plugins_of(server):
    return server.config["host_types"]["people"]["plugins"]


@pytest.fixture(scope="module")
def cluster():
    with contextlib.closing(Nodes(3, plugins(firewall={"rules": {"spam": SPAM, "noise": NOISE}},
                                             admin={"administrators": ADMINS}))) as n:
        yield n.start()


@pytest.fixture
def nodes(cluster):
    before = [s.config for s in cluster.servers]
    for s in cluster.servers:
        s.config = copy.deepcopy(s.config)
    yield cluster
    for s, config in zip(cluster.servers, before):
        if repr(s.config) != repr(config):
            s.config = config
            reload(s)
    expect(cluster, {})


def reload(server, changes=None):
    merge(server.config, changes or {})
    server.write_config()
    server.command("reload", force=True)


def named(server):
    return dict(re.findall("(.*) differs: (.*)", server.command("cluster status").get("text", "")))


def expect(nodes, differences):
    deadline = time.monotonic() + 30
    for s in filter(lambda s: s.alive(), nodes.servers):
        while named(s) != differences and time.monotonic() < deadline:
            time.sleep(0.05)
        assert named(s) == differences


def findings(server):
    return [(r["status"], r["subject"], r["finding"]) for r in server.command("check", local=True)["rows"]
            if r["check"] == "settings"]


def test_check_the_log_and_the_metric_name_it(nodes):
    until(lambda: findings(nodes[0]) == [("ok", "cluster", "3 nodes agree")])
    assert "differs" not in nodes[0].log()
    reload(nodes[2], plugins(mam={"retention": "3d"}))
    setting = PEOPLE + "mam.retention"
    expect(nodes, {setting: VALUE})
    for s in nodes.servers:
        assert findings(s) == [("warning", setting, "differs: " + VALUE)]
        assert len(re.findall(f'level=warn.*setting={setting} nodes="{VALUE}"', s.log())) == 1
        assert f'_setting_differs{{setting="{setting}",nodes="{VALUE}"}} 1' in s.ctl("metrics").stdout


@pytest.mark.parametrize("changes,setting,where", [
    ({"limits": {"stanza": "1MB"}}, "limits.stanza", VALUE),
    ({"host_types": {"people": {"durability": "async"}}}, "host_types.people.durability", VALUE),
    ({"host_types": {"new": {"plugins": {"ping": {}}}}}, "host_types.new", EXTRA),
    ({"domains": {"new.test": {"type": "people"}}}, "domains.new.test", EXTRA),
    ({"domains": {OTHER: {"type": "strangers"}}}, f"domains.{OTHER}.type", VALUE),
    ({"storage": {"archive": "memory"}}, "storage.archive", VALUE),
    ({"storage": {"tables": {"caps": "memory"}}}, "storage.tables.caps", EXTRA),
    (plugins(ping=False), PEOPLE + "ping", MISSING),
    (plugins(register={"registration": True}), PEOPLE + "register.registration", VALUE),
    (plugins(admin={"administrators": ADMINS[:1]}), PEOPLE + "admin.administrators", VALUE),
    (plugins(firewall={"rules": {"more": SPAM}}), RULES + ".more", EXTRA),
    (plugins(firewall={"rules": {"spam": {"action": "pass"}}}), RULES + ".spam.action", VALUE)])
def test_a_difference_is_named_once(nodes, changes, setting, where):
    reload(nodes[2], changes)
    expect(nodes, {setting: where})


def test_the_order_of_rules_counts(nodes):
    rules = plugins_of(nodes[2])["firewall"]["rules"]
    rules["spam"] = rules.pop("spam")
    reload(nodes[2])
    expect(nodes, {RULES + " (order)": VALUE})


def test_spellings_defaults_and_a_nodes_own_settings_are_no_difference(nodes):
    """The one real difference shows that the nodes have compared."""
    c = nodes[2]
    backend = c.config["storage"]["default"]
    c.config["host_types"]["strangers"]["plugins"]["firewall"] = plugins_of(c).pop("firewall")
    merge(c.config, plugins(admin={"administrators": [jid.upper() for jid in reversed(ADMINS)]}))
    reload(c, {"limits": {"stanza": 256 * 1024, "auth_timeout": "30000ms", "memory": "4GB", "depth": 63},
               "tls": {"tickets": "on"}, "log": {"level": "notice"}, "server": {"jobs": 3},
               "storage": {"archive": backend, "tables": {"caps": backend},
                           "backends": {backend: {"threads": 3}, "sqlite": {}}}})
    expect(nodes, {"limits.depth": VALUE})


def test_files_and_secrets_are_compared_by_content(nodes, tmp_path):
    port = nodes[0].new_port()
    for k, s in enumerate(nodes.servers):
        shutil.copy(nodes.ca.file, s.path("clients.pem"))
        (tmp_path / s.name).write_text("former password" if s.name == "c" else "present password")
        s.config["listeners"].append({
            "kind": "http", "address": f"127.0.0.{k + 2}", "port": port, "client_ca": s.path("clients.pem"),
            "admin_user": "root", "admin_password": {"file": str(tmp_path / s.name)}})
        reload(s)
    password = {f"listeners.http-{port}.admin_password": VALUE}
    expect(nodes, password)
    shutil.copy(certs.make(str(tmp_path / "ca"), "ca.test") + "/fullchain.pem", nodes[2].path("clients.pem"))
    findings(nodes[2])
    expect(nodes, {**password, f"listeners.http-{port}.client_ca": VALUE})


def test_an_intended_difference_is_not_reported(nodes):
    for k, s in enumerate(nodes.servers):
        reload(s, {"cluster": {"may_differ": ["limits.stanza", PEOPLE + "mam"]},
                   "limits": {"stanza": 99999 + k, "stanza_rate": 999 + k}, **plugins(mam={"page": 9 + k})})
    expect(nodes, {"limits.stanza_rate": "one value on a; another on b; another on c"})


def test_only_running_nodes_count(nodes):
    reload(nodes[2], {"limits": {"depth": 63}})
    nodes[2].ctl("upgrade")
    expect(nodes, {"limits.depth": VALUE})
    nodes[2].stop()
    expect(nodes, {})
    nodes[2].start()
    expect(nodes, {"limits.depth": VALUE})


@pytest.mark.heavy
def test_ten_thousand_domains_hide_no_other_difference(nodes):
    domains = {f"d{k:04}.test": {"type": "people"} for k in range(10000)}
    reload(nodes[2], {"domains": domains, "limits": {"depth": 63}})
    expect(nodes, {**{"domains." + name: EXTRA for name in list(domains)[:100]}, "limits.depth": VALUE,
                   "the rest": "9900 more settings"})
