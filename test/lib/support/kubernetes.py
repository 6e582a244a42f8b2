"""The real API server and controllers of Kubernetes on loopback, in a network namespace. There is no kubelet:
Pods runs each pod that they create as a Container, from what the API server says about it."""

import base64
import concurrent.futures
import contextlib
import json
import os
import re
import subprocess
import time

import yaml

from mk import certs
from support.container import USER, Container

PROGRAMS = os.environ.get("MEERKAT_KUBERNETES_BIN", "")
CONTROLLERS = "statefulset,garbagecollector,serviceaccount,pvc-protection"


class ControlPlane:
    """Runs on the machine k of net, and keeps its files in folder."""

    patience, pause = 300, 0.5      # seconds to wait, and between two looks
    controllers = CONTROLLERS

    def __init__(self, net, k, folder):
        self.net, self.k, self.folder, self.processes = net, k, folder, []
        self.env = {"PATH": os.environ["PATH"], "HOME": str(folder), "KUBECONFIG": str(folder / "config")}

    def start(self):
        tls = certs.make(str(self.folder / "tls"), "127.0.0.1")
        certificate, key = tls + "/fullchain.pem", tls + "/privkey.pem"
        (self.folder / "tokens").write_text("secret,admin,1,system:masters\n")
        (self.folder / "config").write_text(yaml.safe_dump({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443",
                                                      "certificate-authority": certificate}}],
            "users": [{"name": "test", "user": {"token": "secret"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        self.spawn("etcd", "--data-dir=etcd-data", "--listen-client-urls=http://127.0.0.1:2379",
                   "--advertise-client-urls=http://127.0.0.1:2379",
                   "--listen-peer-urls=http://127.0.0.1:2380")
        self.spawn("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
                   "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                   "--token-auth-file=tokens", "--tls-cert-file=" + certificate,
                   "--tls-private-key-file=" + key,
                   "--service-account-issuer=test", "--service-account-key-file=" + certificate,
                   "--service-account-signing-key-file=" + key, "--service-cluster-ip-range=192.0.2.0/24")
        self.wait_until(lambda: self.run("kubectl", "get", "namespace", "default", check=False).stdout)
        self.spawn("kube-controller-manager", "--kubeconfig=config", "--leader-elect=false",
                   "--secure-port=0", "--bind-address=127.0.0.1", "--controllers=" + self.controllers)
        self.wait_until(lambda: self.get("serviceaccounts"))
        return self

    def spawn(self, program, *words):
        with self.net.inside(self.k), open(self.folder / (program + ".log"), "wb") as log:
            self.processes.append(subprocess.Popen([os.path.join(PROGRAMS, program), *words], cwd=self.folder,
                                                   env=self.env, stdout=log, stderr=log))

    def wait_until(self, condition):
        deadline = time.monotonic() + self.patience
        while not condition():
            assert all(p.poll() is None for p in self.processes) and time.monotonic() < deadline, [
                log.read_text()[-1500:] for log in self.folder.glob("*.log")]
            time.sleep(self.pause)

    def run(self, program, *words, text="", check=True):
        with self.net.inside(self.k):
            p = subprocess.run([os.path.join(PROGRAMS, program), *words], input=text, env=self.env,
                               capture_output=True, text=True, timeout=self.patience)
        assert p.returncode == 0 or not check, p.stderr
        return p

    def apply(self, document):
        self.run("kubectl", "apply", "-f", "-", text=json.dumps(document))

    def get(self, kinds):
        """The objects, by kind and name."""
        items = json.loads(self.run("kubectl", "get", kinds, "-o", "json").stdout)["items"]
        return {(item["kind"], item["metadata"]["name"]): item for item in items}

    def close(self):
        for p in self.processes:
            p.kill()
            p.wait()


def files_of(volume, objects):
    """The names and texts in a volume of ConfigMaps and Secrets."""
    files = {}
    for source in volume.get("projected", {"sources": [volume]})["sources"]:
        if spec := source.get("secret"):
            data = objects["Secret", spec.get("secretName") or spec["name"]]["data"]
            data = {key: base64.b64decode(value).decode() for key, value in data.items()}
        else:
            spec = source["configMap"]
            data = objects["ConfigMap", spec["name"]]["data"]
        files.update({i["path"]: data[i["key"]] for i in spec["items"]
                      if i["key"] in data or not spec.get("optional")} if "items" in spec else data)
    return files


def project(folder, files, mode):
    """Writes them as Kubernetes does: behind the link ..data, which an update replaces."""
    version = folder / ("..%d" % time.time_ns())
    version.mkdir(parents=True)
    for name, text in files.items():
        (version / name).write_text(text)
        (version / name).chmod(mode)
        os.chown(version / name, 0, USER)
    (folder / "..new").symlink_to(version.name)
    (folder / "..new").rename(folder / "..data")
    for link in folder.glob("[!.]*"):
        if link.name not in files:
            link.unlink()
    for name in files:
        with contextlib.suppress(FileExistsError):
            (folder / name).symlink_to("..data/" + name)


class Pods:
    """The pod with the number k runs on the machine k. A claim keeps its Container, and so its volume."""

    def __init__(self, plane, database):
        self.plane, self.database = plane, database
        self.claims, self.running, self.started = {}, {}, 0
        self.before_stop = lambda container: None

    def __getitem__(self, name):
        return self.running[name][1]

    def mount(self, pod, container, objects):
        volumes = {v["name"]: v for v in pod["spec"]["volumes"]}
        for m in pod["spec"]["containers"][0]["volumeMounts"]:
            if m["mountPath"].startswith("/etc/"):
                volume = volumes[m["name"]]
                mode, = (v["defaultMode"] for v in volume.values() if isinstance(v, dict))
                project(container.folder / m["mountPath"][1:], files_of(volume, objects), mode)

    def update_mounts(self):
        objects = self.plane.get("secrets,configmaps")
        for pod, container in self.running.values():
            self.mount(pod, container, objects)

    def start(self, pod, objects):
        name, net, spec = pod["metadata"]["name"], self.plane.net, pod["spec"]["containers"][0]
        k = int(name.rsplit("-", 1)[1])
        claim, = (objects["PersistentVolumeClaim", v["persistentVolumeClaim"]["claimName"]]["metadata"]["uid"]
                  for v in pod["spec"]["volumes"] if "persistentVolumeClaim" in v)
        if claim not in self.claims:
            self.claims[claim] = Container(net, k, name)
            self.claims[claim].use_database(self.database)
        container, env = self.claims[claim], {}
        for e in spec["env"]:
            if "valueFrom" in e:
                env[e["name"]] = {"status.podIP": net.address(k)}[e["valueFrom"]["fieldRef"]["fieldPath"]]
            else:
                env[e["name"]] = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], e["value"])
        # The cluster's DNS: a Service without an address names its pods.
        service = objects["Service", pod["spec"]["subdomain"]]
        assert service["spec"]["selector"].items() <= pod["metadata"]["labels"].items()
        container.mount("host.conf", "multi on\n")
        container.mount("hosts", "".join("%s %s\n" % (net.address(int(other.rsplit("-", 1)[1])),
                                                      service["metadata"]["name"])
                                         for kind, other in objects if kind == "Pod"))
        self.mount(pod, container, objects)
        self.running[name] = pod, container.start(*spec["args"], env=env)
        self.started += 1
        # A pod that has a machine is deleted only after it has stopped.
        self.plane.run("kubectl", "create", "-f", "-", text=json.dumps({
            "apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": "host"}}))

    def probe(self, name, kind):
        pod, container = self.running[name]
        spec = pod["spec"]["containers"][0]
        get = spec[kind + "Probe"]["httpGet"]
        port, = (p["containerPort"] for p in spec["ports"] if p["name"] == get["port"])
        return container.get(get["path"], port) == 200

    def report_ready(self, name):
        self[name].wait_until(lambda: all(self.probe(name, k) for k in ("startup", "liveness", "readiness")))
        # The old time spares the wait of minReadySeconds.
        ready = {"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}
        self.plane.run("kubectl", "patch", "pod", name, "--subresource=status", "--patch",
                       json.dumps({"status": {"phase": "Running", "conditions": [ready]}}))

    def stop(self, name):
        pod, container = self.running[name]
        container.exec(*pod["spec"]["containers"][0]["lifecycle"]["preStop"]["exec"]["command"])
        container.stop()
        del self.running[name]
        self.plane.run("kubectl", "delete", "pod", name, "--force", "--grace-period=0")

    def step(self):
        """Follows the API server once. True if the controllers want nothing more."""
        objects = self.plane.get("statefulsets,pods,secrets,configmaps,services,persistentvolumeclaims")
        pods = {name: pod for (kind, name), pod in objects.items() if kind == "Pod"}
        leaving = [name for name, pod in pods.items() if "deletionTimestamp" in pod["metadata"]]
        new = [name for name in pods if name not in self.running and name not in leaving]
        for name in leaving:
            self.before_stop(self[name])
        with concurrent.futures.ThreadPoolExecutor() as together:
            list(together.map(self.stop, leaving))
        for name in new:
            self.start(pods[name], objects)
        for name in new:
            self.report_ready(name)
        sets = [s for (kind, _), s in objects.items() if kind == "StatefulSet"]
        return not leaving and not new and len(pods) == sum(s["spec"]["replicas"] for s in sets) and all(
            s["status"].get("observedGeneration") == s["metadata"]["generation"] and
            s["status"].get("updatedReplicas", 0) == s["spec"]["replicas"] for s in sets)

    def settle(self):
        self.plane.wait_until(self.step)

    def close(self):
        for container in self.claims.values():
            container.close()
