"""The Helm chart's `settings` mean what they mean in a file, although Helm sorts the keys of a map."""

import os
import subprocess
import textwrap

import pytest
import yaml

from mk.server import ROOT

HELM = os.environ.get("MEERKAT_HELM")
pytestmark = [pytest.mark.heavy, pytest.mark.skipif(not HELM, reason="no helm")]

TYPE = "host_types: { people: { plugins: { %s: { rules: { %s } } } } }"
ORDERED = [TYPE % ("firewall", "uncle: { from: u@a.test, action: bounce }, relatives: { action: pass }"),
           TYPE % ("firewall", "few: { action: limit, rate: 1 }, all: { action: limit, rate: 9 }"),
           TYPE % ("push", "quiet: { action: skip }, loud: { action: message }"),
           "plugins: { firewall: { rules: { 1-b: { action: pass }, a: { action: drop } } } }"]


def render(settings, as_text=False):
    values = "domain: a.test\ndatabase: { host: db }\nsettings: %s\n%s\n" % (
        "|" * as_text, textwrap.indent(settings, "  "))
    return subprocess.run([HELM, "template", "meerkat", ROOT + "/etc/containers/chart", "--values", "-"],
                          input=values, capture_output=True, text=True)


def file_of(p):
    assert p.returncode == 0, p.stderr
    files, = (o["data"] for o in yaml.safe_load_all(p.stdout) if o["kind"] == "ConfigMap")
    return files["20-settings.yml"]


@pytest.mark.parametrize("settings", ORDERED)
def test_rules_whose_order_matters_are_taken_only_as_text(settings):
    refused = render(settings)
    assert refused.returncode != 0 and "settings: |" in refused.stderr
    settings += "\nlog:\n  level: info   # {{ .Values }}"
    assert file_of(render(settings, as_text=True)).strip() == settings


@pytest.mark.parametrize("rules, order", [
    ("b: { action: drop }", ["b"]), ("b: { action: drop }, a: { action: drop }", ["a", "b"]),
    ("2-b: { action: pass }, 10-a: { action: drop }", ["2-b", "10-a"])])
def test_other_rules_may_be_a_map(rules, order):
    made = yaml.safe_load(file_of(render(TYPE % ("firewall", rules))))
    assert list(made["host_types"]["people"]["plugins"]["firewall"]["rules"]) == order
