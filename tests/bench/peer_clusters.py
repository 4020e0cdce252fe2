"""Three machines each of skep, Nomad and Kubernetes, behind one interface. The first is the manager, and runs replicas too.

All pull from the playground's registry, and start containers with the same containerd and runc; Nomad does so through Debian's
dockerd, as its manual advises. Their timers are the defaults, except where put() says otherwise.

SPDX-License-Identifier: Apache-2.0
"""
import http.client
import json
import secrets
import ssl
import subprocess
import urllib.parse
from pathlib import Path

import image_archives
import traffic
from harness import DIR, FROM_OUTSIDE, TREE, Lost, Node, node1, run, service_spec

REGISTRY = "10.77.0.1:5000"
OUT = TREE / "out"
NUMBERS = 1, 2, 3
PROGRAMS = ":".join(str(OUT / folder) for folder in (
    "nomad/bin", "etcd/bin", "kubernetes-server/bin", "kubernetes-node/bin", "dockerd/usr/sbin", "dockerd/usr/bin"))


class Skep:
    name = "skep"

    def __init__(self):
        self.manager = Node(1, keep_alive=True)
        self.numbers = {one["ID"]: int(one["Description"]["Hostname"][-1]) for one in node1.get("/nodes")}

    def version(self):
        return node1.get("/version")["Version"]

    def is_whole(self):
        return self.manager.count_ready() == len(NUMBERS)

    def put(self, name, count, image, is_new=False):
        """Creates or changes a service, whose updates replace one replica at a time, and wait for nothing but its start."""
        spec = {**service_spec(name, count, image), "Labels": {"skep.drain-time": "0s"}, "UpdateConfig": {"Parallelism": 1, "Monitor": 10**6}}
        if is_new:
            self.manager.post("/services/create", spec)
        else:
            with self.manager.editing(f"/services/{name}") as stored:
                stored.update(spec)

    def running(self, name):
        """(machine, tag) of each replica that runs, as far as the manager knows."""
        return [(self.numbers[task["NodeID"]], task["Spec"]["ContainerSpec"]["Image"].split("@")[0].split(":")[-1])
                for task in self.manager.tasks(name, "running")]

    def switch_off(self, number):
        Node(number).playground("crash")


class Peer:
    """A subclass has `first_address`, `port`, and files(), which includes the script `boot`."""

    tls, headers = None, {}

    def __init__(self):
        self.folder, self.machines = Path(DIR).parent / self.name, {}
        self.folder.mkdir(exist_ok=True)
        for number in NUMBERS:
            self.switch_on(number)

    def address(self, number):
        return f"10.77.0.{self.first_address + number - 1}"

    def switch_on(self, number):
        home = self.folder / f"{self.name}{number}"
        for folder in "root/var/lib", "root/var/log", "root/opt", "bin":
            (home / folder).mkdir(parents=True, exist_ok=True)
        (home / "bin/iptables").symlink_to(OUT / "iptables/usr/sbin/xtables-nft-multi")
        files = {"root/etc/resolv.conf": "nameserver 127.0.0.1\n", "root/etc/hosts": f"127.0.0.1 localhost\n{self.address(number)} m{number}\n",
                 **self.files(number, home)}
        files["boot"] = f"""export PATH={home}/bin:{PROGRAMS}:$PATH XTABLES_LIBDIR=$(echo {OUT}/iptables/usr/lib/*/xtables)
            until_ok() {{ until "$@" >/dev/null 2>&1; do sleep 0.1; done; }}
            containerd --config containerd.toml &
            until_ok ctr version
            {files["boot"]}
            wait"""
        for name, content in files.items():
            (home / name).parent.mkdir(parents=True, exist_ok=True)
            (home / name).write_text(content if isinstance(content, str) else json.dumps(content))
        with open(home / "log", "w") as log:
            self.machines[number] = subprocess.Popen([TREE / "tests/bench/peer_machine.sh", home, f"m{number}", self.address(number)],
                                                     stdout=log, stderr=log)

    def switch_off(self, number):
        run(*FROM_OUTSIDE, "ip", "link", "delete", f"{self.name}{number}")
        self.machines[number].kill()

    def call(self, method, path, body=None):
        api = (http.client.HTTPSConnection(self.address(1), self.port, timeout=30, context=self.tls) if self.tls else
               http.client.HTTPConnection(self.address(1), self.port, timeout=30))
        try:
            with traffic.inside(traffic.OUTSIDE):
                api.connect()
            api.request(method, path, body and json.dumps(body), {"Content-Type": "application/json", **self.headers})
            reply = api.getresponse()
            text = reply.read()
        except OSError as error:
            raise Lost(str(error)) from error
        finally:
            api.close()
        assert reply.status < 300, f"{self.name}: {path}: {text}"
        return json.loads(text)


class Nomad(Peer):
    name, first_address, port = "nomad", 21, 4646
    tags = {}  # by job and version

    def files(self, number, home):
        first = self.address(1)
        agent = {
            "data_dir": "/var/lib/nomad", "bind_addr": self.address(number), "disable_update_check": True,
            "consul": {"auto_advertise": False, "server_auto_join": False, "client_auto_join": False},
            "server": {"enabled": number == 1, "bootstrap_expect": 1},
            # It would look for a cloud, and remove images on a disk that is rather full.
            "client": {"enabled": True, "servers": [first], "network_interface": "eth0", "gc_disk_usage_threshold": 100,
                       "options": {"fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"}}}
        return {"agent.json": agent, "docker.hcl": 'plugin "docker" { config { gc { image = false } } }\n',
                "daemon.json": {"insecure-registries": [REGISTRY], "deprecated-key-path": "/var/lib/key.json"},
                "containerd.toml": 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n',
                "boot": f"""dockerd --config-file daemon.json --containerd /run/containerd/containerd.sock &
                    until_ok curl -f --unix-socket /run/docker.sock http://docker/_ping
                    {"" if number == 1 else f"until_ok curl -f http://{first}:{self.port}/v1/nodes"}
                    nomad agent -config agent.json -config docker.hcl &"""}

    def version(self):
        return run(OUT / "nomad/bin/nomad", "version").split()[1]

    def is_whole(self):
        return sum(one["Status"] == "ready" and one["Drivers"].get("docker", {}).get("Healthy", False)
                   for one in self.call("GET", "/v1/nodes")) == len(NUMBERS)

    def put(self, name, count, image, is_new=False):
        """By default, Nomad would fill one machine first, and watch each new replica for 10 s."""
        task = {"Name": "web", "Driver": "docker", "Config": {"image": f"{REGISTRY}/library/{image}"}}
        group = {"Name": "web", "Count": count, "Tasks": [task], "Update": {"MaxParallel": 1, "MinHealthyTime": 0},
                 "Spreads": [{"Attribute": "${node.unique.name}", "Weight": 100}]}
        self.call("POST", "/v1/jobs", {"Job": {"ID": name, "TaskGroups": [group]}})
        self.tags[name, self.call("GET", f"/v1/job/{name}")["Version"]] = image.split(":")[-1]

    def running(self, name):
        return [(int(one["NodeName"][1:]), self.tags[name, one["JobVersion"]])
                for one in self.call("GET", f"/v1/job/{name}/allocations") if one["ClientStatus"] == "running"]


class Kubernetes(Peer):
    name, first_address, port = "kube", 31, 6443
    # The kubelet insists on these, and they would hold for the real machine. So it is only shown them.
    KERNEL = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
              "kernel/keys/root_maxkeys": 10**6, "kernel/keys/root_maxbytes": 25 * 10**6}

    def __init__(self):
        shared = self.folder = Path(DIR).parent / self.name
        shared.mkdir()
        self.token = secrets.token_hex()
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=kube", "-addext", f"subjectAltName=IP:{self.address(1)}",
            "-keyout", shared / "key.pem", "-out", shared / "cert.pem")
        (shared / "users.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        (shared / "pause.tar").write_bytes(image_archives.old("pause", config=image_archives.config_of(
            [image_archives.BASE, *[image_archives.tar(("build", b"pause"))] * 2], config={"Cmd": ["/bin/busybox", "sleep", "1000d"]})))
        self.tls, self.headers = ssl.create_default_context(cafile=shared / "cert.pem"), {"Authorization": f"Bearer {self.token}"}
        super().__init__()

    def files(self, number, home):
        server, own = f"https://{self.address(1)}:{self.port}", self.address(number)
        control = f"""etcd --data-dir /var/lib/etcd &
            kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={own} --service-cluster-ip-range=10.96.0.0/16 \\
              --tls-cert-file=../cert.pem --tls-private-key-file=../key.pem --token-auth-file=../users.csv --authorization-mode=Node,RBAC \\
              --service-account-issuer={server} --service-account-key-file=../cert.pem --service-account-signing-key-file=../key.pem &"""
        controllers = f"""kube-scheduler --kubeconfig=kubeconfig &
            kube-controller-manager --kubeconfig=kubeconfig --service-account-private-key-file=../key.pem --root-ca-file=../cert.pem \\
              --flex-volume-plugin-dir={home}/flex &"""
        return {
            **{f"root/proc/sys/{name}": f"{value}\n" for name, value in self.KERNEL.items()},
            "kubeconfig": {"apiVersion": "v1", "kind": "Config", "current-context": "it",
                           "clusters": [{"name": "it", "cluster": {"server": server, "certificate-authority": f"{self.folder}/cert.pem"}}],
                           "users": [{"name": "it", "user": {"token": self.token}}],
                           "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}]},
            "kubelet.json": {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "protectKernelDefaults": True,
                             "failSwapOn": False, "volumePluginDir": f"{home}/flex", "imageGCHighThresholdPercent": 100,
                             "evictionHard": {"memory.available": "100Mi"}},
            "cni/pods.conflist": {"cniVersion": "1.0.0", "name": "pods", "plugins": [
                {"type": "bridge", "isGateway": True, "ipMasq": True, "ipam": {"type": "host-local", "subnet": f"10.244.{number}.0/24"}}]},
            "containerd.toml": f"""version = 2
                [plugins."io.containerd.grpc.v1.cri"]
                sandbox_image = "docker.io/library/pause:1"
                restrict_oom_score_adj = true
                cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{home}/cni" }}
                registry.mirrors."{REGISTRY}".endpoint = ["http://{REGISTRY}"]""",
            "boot": f"""{control if number == 1 else ""}
                ctr -n k8s.io images import ../pause.tar
                until_ok curl -f --cacert ../cert.pem -H "Authorization: Bearer {self.token}" {server}/readyz
                {controllers if number == 1 else ""}
                kubelet --config=kubelet.json --kubeconfig=kubeconfig --node-ip={own} &"""}

    def version(self):
        return self.call("GET", "/version")["gitVersion"]

    def is_whole(self):
        self.call("GET", "/api/v1/namespaces/default/serviceaccounts/default")  # pods need it
        return sum("taints" not in one["spec"] for one in self.call("GET", "/api/v1/nodes")["items"]) == len(NUMBERS)

    def put(self, name, count, image, is_new=False):
        """By default, Kubernetes would replace a quarter of the replicas at a time."""
        labels = {"app": name}
        spec = {"replicas": count, "selector": {"matchLabels": labels}, "strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
                "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": f"{REGISTRY}/library/{image}"}]}}}
        path = "/apis/apps/v1/namespaces/default/deployments"
        self.call(*(("POST", path) if is_new else ("PUT", f"{path}/{name}")), {"metadata": {"name": name}, "spec": spec})

    def running(self, name):
        """The list comes from the API server's cache, so asking costs it little."""
        query = urllib.parse.urlencode({"labelSelector": f"app={name}", "resourceVersion": 0})
        return [(int(pod["spec"]["nodeName"][1:]), pod["spec"]["containers"][0]["image"].split(":")[-1])
                for pod in self.call("GET", f"/api/v1/namespaces/default/pods?{query}")["items"] if pod["status"]["phase"] == "Running"]
