"""etc/grafana and etc/prometheus: each metric and label that they ask for is one that a server has, and the
alerts do what their own tests say."""

import json
import os
import re
import shutil
import subprocess

import mk
import pytest
import yaml
from mk.federation import NOBODY

pytestmark = pytest.mark.outside("starts dqlite")

ETC = os.path.join(mk.server.ROOT, "etc")
RULES = os.path.join(ETC, "prometheus", "meerkat.rules.yml")


@pytest.fixture(scope="module")
def labels():
    """Of each metric that a server has."""
    plugins = {"mam": {}, "app-push": {"mongoosepush": {"unused": {"url": "http://127.0.0.1:1"}}}}
    plugins.update({"events": {"url": "http://127.0.0.1:1"}, "register": {}, "muc": {}})
    plugins["acme"] = {"directory": "https://" + NOBODY, "exclude": [
        mk.server.DOMAIN, mk.server.OTHER, mk.server.STRANGE, mk.server.ANON]}
    s = mk.Server({"server": {"measure": 1}, "host_types": {"people": {"plugins": plugins}}})
    s.config["storage"] = {"default": "sqlite", "backends": {"sqlite": {}, "dqlite": {}},
                           "accounts": "dqlite"}   # alerts are about their metrics
    s.start()
    try:
        s.config["host_types"]["people"]["plugins"]["mam"] = {"retention": "9d"}   # a pending deletion
        s.write_config()
        s.ctl("reload")
        own, other = ("127.0.0.1:%d" % s.new_port() for _ in range(2))
        s.ctl("region", "ca", "other", other, "--primary-address", own, "--listen", own)
        s.ctl("plugin", "reload", "region")        # it sets its gauges when it starts
        client = s.client(s.account()).login(presence="")
        client.message(client.jid, "Hello")
        client.expect("message")
        with s.client(client.account) as stranger, pytest.raises(mk.AuthFailed):
            stranger.start().plain(password="wrong")
        found = {}
        for name, said in re.findall(r"^(\w+)(?:\{(.*)\})? \S+$", s.ctl("metrics").stdout, re.M):
            found.setdefault(name, set()).update(re.findall(r'(\w+)="', said))
        client.kill()
    finally:
        s.close()
    return found


def check(labels, expr, shown=()):
    """All that expr asks for is there."""
    names = set(re.findall(r"\b(?:meerkat|process)_\w+", expr))
    assert names <= set(labels), expr
    by = [x for g in re.findall(r"by \(([^)]*)\)", expr) for x in re.split(r",\s*", g)]
    have = set().union(*(labels[n] for n in names)) | {"instance"}
    assert set(by) | set(shown) <= have, expr


def test_the_dashboard_asks_for_metrics_that_exist(labels):
    with open(os.path.join(ETC, "grafana", "meerkat.json")) as f:
        dashboard = json.load(f)
    asked = [t for p in dashboard["panels"] for t in p.get("targets", [])]
    assert len(asked) > 30
    for t in asked:
        assert re.search(r"\b(?:meerkat|process)_\w+", t["expr"]), t
        check(labels, t["expr"], re.findall(r"\{\{(\w+)\}\}", t["legendFormat"]))


def test_alerts_ask_for_metrics_that_exist(labels):
    with open(RULES) as f:
        rules = [r for g in yaml.safe_load(f)["groups"] for r in g["rules"]]
    assert len(rules) > 10
    # Only nodes that differ have this one: see test_cluster_settings.py.
    labels = {**labels, "meerkat_cluster_setting_differs": {"setting", "nodes"}}
    for r in rules:
        if r["alert"] != "MeerkatDown":            # Prometheus itself has that metric
            check(labels, r["expr"], re.findall(r"\$labels\.(\w+)", " ".join(r["annotations"].values())))


def test_mongooseims_names_are_given_to_metrics_that_exist(labels):
    with open(RULES.replace("meerkat.rules", "mongooseim.rules")) as f:
        rules = yaml.safe_load(f)["groups"][0]["rules"]
    assert len(rules) > 20
    for r in rules:
        check(labels, r["expr"], re.findall(r'"(type)"', r["expr"]) + re.findall(r"\((kind)\)", r["expr"]))


@pytest.mark.heavy
@pytest.mark.skipif(not shutil.which("promtool"), reason="no promtool")
def test_alerts_come_when_they_should():
    for words in (["check", "rules", RULES], ["test", "rules", RULES.replace(".rules.", ".test.")]):
        r = subprocess.run(["promtool", *words], capture_output=True, text=True)
        assert r.returncode == 0, r.stdout + r.stderr
