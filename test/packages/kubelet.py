"""The Helm chart on a Kubernetes of one machine, as the manual has it. docker.sh runs this in the virtual
machine, whose containerd then has the images. That machine is too slow for the longer story of chart.py."""

import contextlib
import http.client
import json
import pathlib
import ssl
import subprocess

import pytest

from ledger import PATIENCE, SLOW_MACHINE, USERS, Door, Ledger, account, wait_until
from mk import certs
from mk.installed import DOMAIN
from support.container import PASSWORD
from support.kubernetes import CONTROLLERS, ControlPlane

HOST, PODS, DATABASE = "10.244.0.1", "10.244.0.0/24", "db." + DOMAIN
REPLICAS = 3
LESS_WORK = {"etcd": ["--heartbeat-interval=2000", "--election-timeout=20000"],
             "kube-apiserver": ["--enable-priority-and-fairness=false", "--request-timeout=10m"],
             "kubelet": ["--housekeeping-interval=1m"]}

CONTAINERD = """version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
cni = { bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }
"""
NETWORK = {"cniVersion": "1.0.0", "name": "pods", "plugins": [{
    "type": "bridge", "bridge": "pods", "isDefaultGateway": True,
    "ipam": {"type": "host-local", "subnet": PODS}}]}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"}, "clusterDNS": [HOST], "clusterDomain": "cluster.local",
    "runtimeRequestTimeout": "15m", "localStorageCapacityIsolation": False}
COREFILE = """. {
    bind %s
    hosts {
        %s %s
        fallthrough
    }
    kubernetes cluster.local {
        kubeconfig %%s test
    }
}
""" % (HOST, HOST, DATABASE)


def shell(lines: str) -> None:
    subprocess.run(["sh", "-ec", lines], check=True, cwd="/")


class ThisMachine:
    """In the place of the network namespaces that ControlPlane expects."""

    def inside(self, k: int):
        return contextlib.nullcontext()


class Kubernetes(ControlPlane):
    patience, pause = PATIENCE, 20
    controllers = CONTROLLERS + ",endpointslice,persistentvolume-binder,pv-protection"

    def spawn(self, program: str, *words: str) -> None:
        self.env["GOGC"] = "400"
        super().spawn(program, *words, *LESS_WORK.get(program, ()))
        print("==", program, "starts", flush=True)

    def run(self, program: str, *words: str, text: str = "", check: bool = True):
        """The clients allow ten seconds for the TLS handshake, and no option changes that."""
        for _ in range(10):
            p = super().run(program, *words, text=text, check=False)
            if "TLS handshake timeout" not in p.stderr:
                break
        assert p.returncode == 0 or not check, p.stderr
        return p

    def apply(self, document: dict) -> None:
        """The API server would need minutes to compute the schema for kubectl's validation."""
        self.run("kubectl", "apply", "--server-side", "--validate=false", "-f", "-",
                 text=json.dumps(document))

    def kubectl(self, *words: str) -> str:
        return self.run("kubectl", *words).stdout

    def add_node(self) -> None:
        pathlib.Path("/etc/containerd/config.toml").write_text(CONTAINERD)
        shell("rm -rf /etc/cni/net.d; mkdir -p /etc/cni/net.d")
        pathlib.Path("/etc/cni/net.d/pods.conflist").write_text(json.dumps(NETWORK))
        shell(f"""ip link add pods address 02:00:00:00:00:01 up type bridge; ip address add {HOST}/24 dev pods
            systemctl restart containerd""")
        (self.folder / "kubelet.json").write_text(json.dumps(KUBELET))
        self.spawn("kubelet", "--kubeconfig=config", "--config=kubelet.json", "--node-ip=" + HOST)
        self.spawn("kube-scheduler", "--kubeconfig=config", "--leader-elect=false", "--secure-port=0")
        self.wait_until(lambda: self.get("nodes"))
        self.spawn("kube-proxy", "--kubeconfig=config", "--cluster-cidr=" + PODS,
                   "--conntrack-max-per-core=0")
        self.kubectl("wait", "--for=condition=Ready", "--timeout=-1s", "node", "guest")
        # The controller that would do this also evicts the pods of a slow node.
        self.kubectl("taint", "node", "guest", "node.kubernetes.io/not-ready-")

    def add_dns(self) -> None:
        (self.folder / "Corefile").write_text(COREFILE % (self.folder / "config"))
        self.apply({"apiVersion": "v1", "kind": "Pod",
                    "metadata": {"name": "dns", "namespace": "kube-system"},
                    "spec": {"hostNetwork": True, "automountServiceAccountToken": False,
                             "volumes": [{"name": "plane", "hostPath": {"path": str(self.folder)}}],
                             "containers": [{
                                 "name": "dns", "image": "localhost/coredns", "imagePullPolicy": "Never",
                                 "workingDir": str(self.folder),
                                 "volumeMounts": [{"name": "plane", "mountPath": str(self.folder)}]}]}})
        self.kubectl("wait", "--for=condition=Ready", "--timeout=-1s", "-n", "kube-system", "pod", "dns")

    def add_volumes(self) -> None:
        """Each is a file system that belongs to root, as a cloud's disk is."""
        paths = ["/srv/volume-%d" % k for k in range(REPLICAS)]
        shell("modprobe loop")
        for path in paths:
            shell(f"mkfs.ext4 -q -O ^has_journal -N 4096 {path}.img 10G; mount --mkdir {path}.img {path}")
        here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        self.apply({"apiVersion": "v1", "kind": "List", "items": [{
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": pathlib.Path(path).name},
            "spec": {"capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"],
                     "local": {"path": path},
                     "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}}}} for path in paths]})


@pytest.fixture
def kubernetes(tmp_path_factory):
    with contextlib.closing(Kubernetes(ThisMachine(), 0, tmp_path_factory.mktemp("plane"))) as k:
        k.start()
        k.add_node()
        k.add_dns()
        k.add_volumes()
        k.kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        yield k


class Site:
    """The release `meerkat`, with Debian's PostgreSQL behind TLS."""

    def __init__(self, kubernetes: Kubernetes, folder: pathlib.Path) -> None:
        self.kubernetes, self.kubectl, self.folder = kubernetes, kubernetes.kubectl, folder
        self.ca = certs.make(str(folder / "ca"), "ca.test")
        self.cafile = self.ca + "/fullchain.pem"
        self.values = {
            "domain": DOMAIN, "kind": "family", "workers": 1, "certificates": {DOMAIN: "tls"},
            "database": {"host": DATABASE, "caKey": "db-ca"},
            "resources": {"requests": {"cpu": "100m"}}, "settings": SLOW_MACHINE}

    def prepare(self) -> None:
        secrets = self.folder / "secrets"
        subprocess.run(["etc/containers/meerkat-container", "secrets", secrets], check=True)
        self.kubectl("create", "secret", "generic", "meerkat", "--from-file=%s" % secrets,
                     "--from-file=db-ca=" + self.cafile)
        self.renew_certificate()
        tls = certs.make("/srv/postgres-tls", DATABASE, issuer=self.ca)
        shell(f"""chown -R postgres {tls}; cd /etc/postgresql/*/main
            printf '%s\\n' "listen_addresses = '{HOST}'" 'ssl = on' "ssl_cert_file = '{tls}/fullchain.pem'" \\
                "ssl_key_file = '{tls}/privkey.pem'" >conf.d/pods.conf
            echo 'hostssl meerkat meerkat {PODS} scram-sha-256' >>pg_hba.conf
            pg_ctlcluster "$(ls /etc/postgresql)" main start
            runuser -u postgres -- psql -q \\
                -c "CREATE ROLE meerkat LOGIN PASSWORD '$(cat {secrets}/db-password)'" \\
                -c "CREATE DATABASE meerkat OWNER meerkat ENCODING UTF8 TEMPLATE template0" """)

    def renew_certificate(self) -> str:
        folder = pathlib.Path(certs.make(str(self.folder / "tls"), DOMAIN, issuer=self.ca))
        certificate = (folder / "fullchain.pem").read_text()
        self.kubernetes.apply({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tls"}, "type": "kubernetes.io/tls",
            "stringData": {"tls.crt": certificate, "tls.key": (folder / "privkey.pem").read_text()}})
        return certificate

    def ctl(self, pod: int, *words: str) -> str:
        return self.kubectl("exec", "meerkat-%d" % pod, "--", "meerkatctl", *words)

    def pods(self) -> list[dict]:
        return list(self.kubernetes.get("pods").values())

    def install(self) -> None:
        self.kubernetes.run("helm", "upgrade", "--install", "meerkat", "etc/containers/chart", "-f", "-",
                            "--disable-openapi-validation", text=json.dumps(self.values))
        self.settle()

    def settle(self) -> None:
        self.kubectl("rollout", "status", "statefulset", "meerkat")
        wait_until(lambda: len(self.pods()) == REPLICAS)
        wait_until(lambda: REPLICAS - 1 == sum(
            r["state"] == "alive" and bool(r["in_step"])
            for r in json.loads(self.ctl(0, "cluster", "status", "--json"))))
        assert not any(c["restartCount"] for pod in self.pods() for c in pod["status"]["containerStatuses"])

    def port(self, name: str) -> int:
        """Where a load balancer would send that port of the Service."""
        ports = self.kubernetes.get("services")["Service", "meerkat"]["spec"]["ports"]
        return next(p["nodePort"] for p in ports if p["name"] == name)

    def get(self, path: str) -> int:
        context = ssl.create_default_context(cafile=self.cafile)
        context.check_hostname = False
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port("https"), context=context,
                                                            timeout=PATIENCE)) as c:
            c.request("GET", path, headers={"Host": DOMAIN})
            return c.getresponse().status


def live(site: Site) -> None:
    site.prepare()
    site.install()
    assert "/invite/" in site.ctl(0, "setup", DOMAIN)
    for user in USERS:
        site.ctl(0, "account", "register", account(user).jid, PASSWORD)
    assert site.get("/chat/dist/converse.min.js") == 200
    ledger = Ledger([Door(site.port("c2s-tls"), site.cafile)])

    ledger.before("a renewed Secret and a deleted pod")
    certificate = site.renew_certificate()
    site.kubectl("delete", "pod", "meerkat-1")
    site.settle()
    for address in [pod["status"]["podIP"] for pod in site.pods()]:
        wait_until(lambda: ssl.get_server_certificate((address, 5223)) == certificate)
    ledger.before("the end")
    ledger.assert_bob_has_all()
    ledger.assert_carol_gets_all()


def test_a_cluster_lives_under_a_kubelet(kubernetes, tmp_path) -> None:
    try:
        live(Site(kubernetes, tmp_path))
    except BaseException:
        print(kubernetes.kubectl("get", "events"))
        print(kubernetes.kubectl("logs", "--prefix", "--tail=40", "-l", "app.kubernetes.io/name=meerkat"))
        raise
