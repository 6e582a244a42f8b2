"""What the Helm chart makes of its values. chart.py gives the objects to a real API server."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import subprocess

import pytest
import yaml

from mk.installed import machines
from mk.server import ROOT
from support.container import USER, Container

HELM = os.environ.get("MEERKAT_HELM")
pytestmark = [pytest.mark.heavy, pytest.mark.skipif(not HELM, reason="no helm"),
              pytest.mark.real_time("runs helm")]

ON = {"enabled": True}
OPTIONS = {"ingress": ON, "networkPolicy": ON, "backup": ON, "serviceMonitor": ON}
SELECTOR = {"app.kubernetes.io/name": "meerkat", "app.kubernetes.io/instance": "chat"}


def render(**values):
    text = subprocess.check_output(
        [HELM, "template", "chat", ROOT + "/etc/containers/chart", "--values", "-"], text=True,
        input=json.dumps({"domain": "a.test", "database": {"host": "db"}, **values}))
    return {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(text) if o}


def pod_of(objects):
    return objects["StatefulSet", "chat"]["spec"]["template"]


def container_of(objects):
    return pod_of(objects)["spec"]["containers"][0]


def test_the_usual_values_reach_their_places():
    same = {"affinity": {"nodeAffinity": {}}, "priorityClassName": "high", "serviceAccountName": "own"}
    service = {"loadBalancerIP": "192.0.2.1", "loadBalancerSourceRanges": ["192.0.2.0/24"]}
    variable, volume = {"name": "A", "value": "1"}, {"name": "more", "emptyDir": {}}
    mount = {"name": "more", "mountPath": "/more"}
    objects = render(**same, service=service, extraEnv=[variable], extraVolumes=[volume],
                     extraVolumeMounts=[mount], podAnnotations={"a": "1"},
                     podLabels={"b": "2", "app.kubernetes.io/name": "other"})
    pod, container = pod_of(objects), container_of(objects)
    assert same.items() <= pod["spec"].items() and volume in pod["spec"]["volumes"]
    assert variable in container["env"] and mount in container["volumeMounts"]
    assert pod["metadata"]["annotations"]["a"] == "1"
    assert {"b": "2", **SELECTOR}.items() <= pod["metadata"]["labels"].items()
    assert service.items() <= objects["Service", "chat"]["spec"].items()


def test_all_pods_get_labels_and_annotations_as_text_and_pull_secrets_in_either_form():
    objects = render(**OPTIONS, podLabels={"team": True}, podAnnotations={"port": 5280, "id": 20270109},
                     nodeSelector={"fast": True}, image={"pullSecrets": ["one", {"name": "two"}]},
                     service={"annotations": {"internal": True}})
    job = objects["CronJob", "chat-backup"]["spec"]["jobTemplate"]["spec"]["template"]
    for pod in pod_of(objects), job, objects["Pod", "chat-test"]:
        assert pod["metadata"]["labels"]["team"] == "true"
        assert {"port": "5280", "id": "20270109"}.items() <= pod["metadata"]["annotations"].items()
        assert pod["spec"]["nodeSelector"] == {"fast": "true"}
        assert pod["spec"]["imagePullSecrets"] == [{"name": "one"}, {"name": "two"}]
    assert objects["Service", "chat"]["metadata"]["annotations"] == {"internal": "true"}


@pytest.mark.parametrize("name, tag, image", [
    ("r.test/m", "", "r.test/m"), ("r.test:5000/m", "1.2", "r.test:5000/m:1.2"),
    ("m", 20270109, "m:20270109"), ("r.test/m:1", "2", "r.test/m:1"), ("m@sha256:ab", "2", "m@sha256:ab")])
def test_a_tag_in_the_name_wins(name, tag, image):
    assert container_of(render(image={"name": name, "tag": tag}))["image"] == image


@pytest.mark.parametrize("resources, requested", [
    ({}, "1Gi"), ({"limits": {"memory": "512Mi"}}, "512Mi"), ({"requests": {"memory": "300Mi"}}, "300Mi")])
def test_a_pod_requests_the_memory_that_it_may_use(resources, requested):
    assert container_of(render(resources=resources))["resources"]["requests"]["memory"] == requested


def test_what_an_upgrade_in_place_cannot_change_stays():
    nodes = render(**OPTIONS)["StatefulSet", "chat"]["spec"]
    assert nodes["selector"] == {"matchLabels": SELECTOR}
    assert nodes["volumeClaimTemplates"] == [{"metadata": {"name": "data"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}}]
    assert nodes["template"]["spec"]["securityContext"]["fsGroup"] == 5222


def test_values_that_an_older_installation_lacks_have_the_same_defaults():
    """As with `helm upgrade --reuse-values`."""
    newer = "podSecurityContext", "securityContext", "ingress", "networkPolicy", "backup", "podLabels"
    assert render(**dict.fromkeys(newer)) == render()


def test_openshift_may_choose_the_group():
    context = pod_of(render(podSecurityContext={"fsGroup": None}))["spec"]["securityContext"]
    assert "fsGroup" not in context and context["runAsNonRoot"]


def test_objects_have_the_standard_labels_and_only_nodes_match_the_selector():
    objects = render(**OPTIONS)
    version = re.search(r"AC_INIT\(\[meerkat\], \[(.*?)\]", pathlib.Path(ROOT, "configure.ac").read_text())[1]
    assert {o["metadata"]["labels"]["app.kubernetes.io/version"] for o in objects.values()} == {version}
    job = objects["CronJob", "chat-backup"]["spec"]["jobTemplate"]["spec"]["template"]
    for pod in job, objects["Pod", "chat-test"]:
        assert not SELECTOR.items() <= pod["metadata"]["labels"].items()


@contextlib.contextmanager
def running(objects):
    """The first pod, with SQLite."""
    with machines(2) as net, contextlib.closing(Container(net)) as c:
        settings = yaml.safe_load(objects["ConfigMap", "chat"]["data"]["10-chart.yml"])
        del settings["storage"]
        if {"name": "data", "subPath": "run", "mountPath": "/run/meerkat"} in \
                container_of(objects)["volumeMounts"]:
            (c.volume / "run").mkdir()
            os.chown(c.volume / "run", USER, USER)
            settings["server"]["run_dir"] = "/var/lib/meerkat/run"
        c.mount("meerkat/conf.d/10-chart.yml", json.dumps(settings))
        yield c.start(*container_of(objects)["args"]).ready()


@pytest.mark.parametrize("monitor, status", [({}, 403), (ON, 200), ({**ON, "from": ["192.0.2.0/24"]}, 403)])
def test_another_pod_reads_the_metrics_only_with_a_service_monitor(monitor, status):
    objects = render(serviceMonitor=monitor)
    assert 5280 not in [port["port"] for port in objects["Service", "chat"]["spec"]["ports"]]
    with running(objects) as c, c.net.inside(1), \
            contextlib.closing(http.client.HTTPConnection(c.net.address(0), 5280, timeout=30)) as other:
        other.request("GET", "/metrics")
        assert other.getresponse().status == status


def test_a_backup_works_with_the_control_socket_on_the_data_volume():
    with running(render(backup=ON)) as c:
        c.mount("meerkat-backup", pathlib.Path(ROOT, "etc", "meerkat-backup").read_text())
        c.exec("mkdir", "/run/meerkat/backups")
        said = c.exec("env", "MEERKAT_BACKUP_DIR=/run/meerkat/backups", "MEERKAT_BACKUP_RESERVE_MB=0", "sh",
                      "/etc/meerkat-backup", "-c", "/var/lib/meerkat/config/meerkat.yml")
        assert "wrote /run/meerkat/backups/nightly-000001" in said
