"""The Helm chart and kubernetes.yml against the real API server, for the step `kubernetes` of .ci/run."""

import contextlib
import json
import os
import pathlib
import subprocess

import pytest
import yaml

import mk
import mk.sm
from mk import certs
from mk.installed import DOMAIN, machines
from mk.postgres import Postgres
from mk.server import ROOT
from support.container import PASSWORD
from support.kubernetes import ControlPlane, Pods
from support.releases import send_acknowledged

FOLDER = os.path.join(ROOT, "etc", "containers")
CHART = os.path.join(FOLDER, "chart")
KEPT = "secrets,persistentvolumeclaims"

# Without its schema, which only the Prometheus Operator has.
SERVICE_MONITOR = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
    "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced",
             "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
             "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
                 "type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with machines(6) as net, contextlib.closing(ControlPlane(net, 5, tmp_path_factory.mktemp("plane"))) as p:
        p.start()
        p.run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        yield p


def identities(plane, kinds):
    """Helm keeps its own records in Secrets too."""
    return {key: (o["metadata"]["uid"], o.get("data"), o["metadata"].get("deletionTimestamp"))
            for key, o in plane.get(kinds).items() if o.get("type") != "helm.sh/release.v1"}


def test_the_manifests_apply_over_those_of_0_3_0(plane):
    kinds = "statefulsets,services,poddisruptionbudgets,persistentvolumeclaims"
    old = subprocess.check_output(["git", "show", "6ae8f2a2:etc/containers/kubernetes.yml"], cwd=ROOT,
                                  text=True)
    plane.run("kubectl", "apply", "-f", "-", text=old)
    plane.wait_until(lambda: len(plane.get("pods")) == 3)
    before = identities(plane, kinds)
    plane.run("kubectl", "apply", "-f", os.path.join(FOLDER, "kubernetes.yml"))
    assert identities(plane, kinds) == before
    plane.run("kubectl", "delete", "-f", os.path.join(FOLDER, "kubernetes.yml"))
    plane.wait_until(lambda: not plane.get("pods"))
    assert identities(plane, KEPT).items() <= before.items() and len(plane.get(KEPT)) == 3


@pytest.mark.parametrize("values,error", [
    ("database.host=db", "set domain"), ("domain=a.test", "set database.host"),
    ("domain=a.test,database.host=db,s3.url=https://s3.test/a", "s3.url needs"),
    ("domain=a.test,database.host=db,replica=5", "replica"),
    ("domain=a.test,database.host=db,kind=x", "kind")])
def test_wrong_values_are_refused(plane, values, error):
    p = plane.run("helm", "install", "wrong", CHART, "--set", values, check=False)
    assert p.returncode != 0 and error in p.stderr


def test_the_other_values_give_valid_objects(plane):
    manifests = plane.run("helm", "template", "other", CHART, "--set", ",".join((
        "domain=a.test", "database.host=db", "kind=app", "setupOptions={--acme}", "ipv6=true", "keepalive=0",
        "service.type=ClusterIP", "service.annotations.a=b", "storage.className=fast", "nodeSelector.a=b",
        "tolerations[0].operator=Exists", "image.pullSecrets={registry}", "clusterSecret=keys",
        "ingress.enabled=true", "networkPolicy.enabled=true", "backup.enabled=true", "podLabels.a=b",
        "podSecurityContext.fsGroup=null"))).stdout
    plane.run("kubectl", "apply", "--dry-run=server", "--validate=strict", "-f", "-", text=manifests)
    assert '"[$(POD_IP)]:5290"' in manifests and '"--kind","app","--acme"' in manifests


def test_probes_allow_for_a_busy_machine(plane):
    chart = plane.run("helm", "template", "busy", CHART, "--set", "domain=a.test,database.host=db").stdout
    for manifests in chart, pathlib.Path(FOLDER, "kubernetes.yml").read_text():
        nodes, = (o for o in yaml.safe_load_all(manifests) if o["kind"] == "StatefulSet")
        container, = nodes["spec"]["template"]["spec"]["containers"]
        for kind in "startup", "liveness", "readiness":
            assert container[kind + "Probe"].get("timeoutSeconds", 1) >= 5


def test_the_liveness_probe_leaves_a_restore_as_much_time_as_a_start(plane):
    chart = plane.run("helm", "template", "slow", CHART, "--set", "domain=a.test,database.host=db").stdout
    nodes, = (o for o in yaml.safe_load_all(chart) if o["kind"] == "StatefulSet")
    container, = nodes["spec"]["template"]["spec"]["containers"]
    start, life = (container[kind].get("periodSeconds", 10) * container[kind]["failureThreshold"]
                   for kind in ("startupProbe", "livenessProbe"))
    assert life >= start


class Site:
    """The release `chat`. Before each stop, that pod acknowledges messages for bob, who is offline."""

    def __init__(self, stack, plane, folder):
        self.stack, self.plane, self.folder, self.sent = stack, plane, folder, []
        subprocess.run([os.path.join(FOLDER, "meerkat-container"), "secrets", folder / "secrets"], check=True)
        plane.run("kubectl", "create", "secret", "generic", "chat", "--from-file=%s/secrets" % folder)
        plane.apply(SERVICE_MONITOR)
        self.renew_certificate()
        self.put_secret("outside", password=PASSWORD, s3="the key", ca=self.certificate)
        database = stack.enter_context(contextlib.closing(Postgres()))
        database.make_user("site", PASSWORD)
        database.psql("CREATE DATABASE chat OWNER site")
        self.pods = stack.enter_context(contextlib.closing(Pods(plane, database)))
        self.values = {
            "domain": DOMAIN, "kind": "company", "workers": 1, "certificates": {DOMAIN: "tls"},
            "database": {"host": "/run/database", "sslmode": "disable", "name": "chat", "user": "site",
                         "secret": "outside", "passwordKey": "password", "caKey": "ca"},
            "s3": {"url": "https://127.0.0.1:1/files", "key": "id", "secret": "outside", "secretKey": "s3"},
            "serviceMonitor": {"enabled": True}, "extraSecrets": ["outside"],
            "settings": {"check": {"interval": 0, "ca_file": "/etc/meerkat/extra/outside/ca"},
                         "cluster": {"failover_delay": "2m"},
                         "host_types": {"people": {"plugins": {"register": {"per_account": 5}}}}}}

    def put_secret(self, name, **data):
        self.plane.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
                          "stringData": data})

    def renew_certificate(self):
        folder = pathlib.Path(certs.make(str(self.folder / "tls"), DOMAIN))
        self.certificate = (folder / "fullchain.pem").read_text()
        self.put_secret("tls", **{"tls.crt": self.certificate,
                                  "tls.key": (folder / "privkey.pem").read_text()})

    def roll_out(self, **values):
        """Returns how many pods have started."""
        before = self.pods.started
        self.values.update(values)
        self.plane.run("helm", "upgrade", "--install", "chat", CHART, "-f", "-", text=json.dumps(self.values))
        self.pods.settle()
        for _, c in self.pods.running.values():
            c.wait_until(lambda: len(self.pods.running) - 1 == sum(
                r["state"] == "alive" and bool(r["in_step"]) for r in c.rows("cluster", "status")))
        return self.pods.started - before

    def log_in(self, container, user):
        with container.net.inside(container.k):
            return self.stack.enter_context(container.client(user, mk.sm.SmClient)).login()

    def send(self, container):
        alice = self.log_in(container, "alice")
        alice.enable(resume=False)
        self.sent.append("message %d" % len(self.sent))
        send_acknowledged(alice, ["bob@" + DOMAIN], self.sent[-1])
        alice.kill()

    def assert_delivered(self):
        bob = self.log_in(self.pods["chat-0"], "bob")
        bob.send("<presence/>")
        received = [mk.text(bob.until(mk.client.is_message), "body") for _ in self.sent]
        assert sorted(received) == sorted(self.sent)
        bob.close()


def test_a_cluster_lives_by_the_chart(plane, tmp_path):
    with contextlib.ExitStack() as stack:
        site = Site(stack, plane, tmp_path)
        pods = site.pods
        assert site.roll_out() == 3
        installed = identities(plane, KEPT)
        first = pods["chat-0"]
        assert "/invite/" in first.ctl("setup", DOMAIN)
        for user in "alice", "bob":
            first.ctl("account", "register", user + "@" + DOMAIN, PASSWORD)
        clients = site.log_in(pods["chat-1"], "alice"), site.log_in(pods["chat-2"], "bob")
        mk.fence(*clients)
        for c in clients:
            c.close()
        assert "https://127.0.0.1:1/" in first.ctl("plugin", "values", "s3")
        assert "is not set, so" not in first.ctl("check-config", "/var/lib/meerkat/config/meerkat.yml")
        assert_monitored(plane, first)
        pods.before_stop = site.send

        assert site.roll_out() == 0
        assert site.roll_out(image={"name": "localhost/meerkat:2"}) == 3
        assert site.roll_out(replicas=5) == 2
        assert site.roll_out(replicas=3) == 0
        for name in "chat-3", "chat-4":
            first.ctl("cluster", "forget", name)
        plane.run("kubectl", "delete", "pod", "chat-1", "--wait=false")
        assert site.roll_out() == 1
        assert site.roll_out(keepalive="1m") == 3
        assert "differs" not in first.ctl("cluster", "status")
        kept = identities(plane, KEPT)
        assert installed.items() < kept.items() and len(kept) == len(installed) + 2

        assert first.certificate() == site.certificate
        site.renew_certificate()
        pods.update_mounts()
        for _, c in pods.running.values():
            c.wait_until(lambda: c.certificate() == site.certificate)
        kept = identities(plane, KEPT)

        site.roll_out(replicas=1)
        first.ctl("backup", "--all", "/var/lib/meerkat/all.backup")
        first.ctl("account", "unregister", "bob@" + DOMAIN)
        first.ctl("restore", "--force", "/var/lib/meerkat/all.backup")
        first.ready()
        site.roll_out(replicas=3)

        plane.run("helm", "uninstall", "chat")
        pods.before_stop = lambda container: None
        pods.settle()
        assert not pods.running and identities(plane, KEPT) == kept
        assert site.roll_out() == 3 and identities(plane, KEPT) == kept
        site.assert_delivered()


def assert_monitored(plane, container):
    objects = plane.get("servicemonitors,services,pods")
    monitor = objects["ServiceMonitor", "chat"]["spec"]
    service, = (s for (kind, _), s in objects.items() if kind == "Service" and
                monitor["selector"]["matchLabels"].items() <= s["metadata"].get("labels", {}).items())
    endpoint, = monitor["endpoints"]
    port, = (p["port"] for p in service["spec"]["ports"] if p["name"] == endpoint["port"])
    assert container.get(endpoint["path"], port) == 200
