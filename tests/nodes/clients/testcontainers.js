// Uses testcontainers as a program's tests would. test_other_clients.py runs this file.
//
// The scenes run side by side. What they leave behind is for the reaper (reaper.py), and the script checks that it goes.
// SPDX-License-Identifier: Apache-2.0
const assert = require("node:assert/strict");
const dgram = require("node:dgram");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const os = require("node:os");
const { text } = require("node:stream/consumers");
const { GenericContainer, ImageName, Network, Wait, getContainerRuntimeClient, getReaper } = require("testcontainers");

const shell = (script) => new GenericContainer("busybox:1.28.3").withCommand(["sh", "-c", script]);
const site = (word) => shell(`echo ${word} >>/index.html; exec httpd -f`).withExposedPorts(80);
const page = async (container) => (await fetch(`http://${container.getHost()}:${container.getMappedPort(80)}`)).text();

async function says(container, script, wanted) {
  const { output, exitCode } = await container.exec(["sh", "-c", script]);
  assert.deepEqual([output.trim(), exitCode], [wanted, 0]);
}

const scenes = {
  async "Redis answers on its port as soon as the default wait is over"() {
    const redis = await new GenericContainer("redis:latest").withExposedPorts(6379).start();
    const socket = net.connect(redis.getMappedPort(6379), redis.getHost());
    socket.write("SET word honey\r\nQUIT\r\n");
    assert.equal(await text(socket), "+OK\r\n+OK\r\n");
    await says(redis, "redis-cli get word", "honey");
    await redis.stop({ timeout: 10_000 });
  },

  async "a published UDP port answers"() {
    const echo = `from socket import *
server = socket(type=SOCK_DGRAM)
server.bind(("", 7))
print("ready", flush=True)
server.sendto(*server.recvfrom(9))
server.recv(9)`;
    const server = await new GenericContainer("redis:latest").withCommand(["python3", "-c", echo])
      .withExposedPorts("7/udp").withWaitStrategy(Wait.forLogMessage("ready")).start();
    const socket = dgram.createSocket("udp4");
    socket.send("honey", server.getMappedPort(7, "udp"), "127.0.0.1");
    assert.equal(String((await once(socket, "message"))[0]), "honey");
    socket.close();
  },

  async "a container gets its files, mounts and settings, and gives back files and logs"() {
    const folder = fs.mkdtempSync(`${os.tmpdir()}/bound`);
    fs.writeFileSync(`${folder}/file`, "file");
    const box = await shell("echo $WORD; echo ready >&2; exec sleep 600")
      .withEnvironment({ WORD: "hello" })
      .withLabels({ team: "a" })
      .withTmpFs({ "/memory": "rw,noexec,nosuid,size=65536k" })
      .withBindMounts([{ source: folder, target: "/bound", mode: "ro" }])
      .withCopyFilesToContainer([{ source: `${folder}/file`, target: "/new/file", mode: 0o600 }])
      .withCopyDirectoriesToContainer([{ source: folder, target: "/tree" }])
      .withCopyContentToContainer([{ content: "early", target: "/early" }])
      .withResourcesQuota({ memory: 0.25, cpu: 1 })
      .withWaitStrategy(Wait.forLogMessage("ready"))
      .start();
    assert.equal(box.getLabels().team, "a");
    await box.copyContentToContainer([{ content: "late", target: "/memory/late" }]);
    await says(box, "cat /bound/file /tree/file /early /memory/late; stat -c %a /new/file", "filefileearlylate600");
    await says(box, "stat -fc %T /memory; ! touch /bound/x 2>/dev/null", "tmpfs");
    const script = "echo $A $PWD $(id -u); echo bad >&2; exit 3";
    const ran = await box.exec(["sh", "-c", script], { env: { A: "a" }, workingDir: "/tree", user: "7" });
    assert.deepEqual([ran.stdout, ran.stderr, ran.exitCode], ["a /tree 7\n", "bad\n", 3]);
    assert.match(await text(await box.copyArchiveFromContainer("/memory/late")), /^late\0.*\0late\0/s);
    const logs = text(await box.logs());
    await box.stop({ remove: false });
    assert.deepEqual((await logs).split("\n").sort(), ["", "hello", "ready"]);
  },

  async "containers on a network find each other by alias, also after a restart"() {
    const network = await new Network().start();
    const check = { test: ["CMD-SHELL", "wget -qO- http://localhost"], interval: 100, retries: 100 };
    const [web, db] = await Promise.all([
      site("web").withNetwork(network).withWaitStrategy(Wait.forHttp("/", 80).forStatusCode(200)).start(),
      site("db").withNetwork(network).withNetworkAliases("store")
        .withHealthCheck(check).withWaitStrategy(Wait.forHealthCheck()).start(),
    ]);
    await says(db, `wget -qO- http://${web.getIpAddress(network.getName())}`, "web");
    await db.restart();
    assert.equal(await page(db), "db\ndb\n");
    await says(web, "wget -qO- http://store", "db\ndb");
  },

  async "a container is reused, also after a stop"() {
    const start = () => site("run").withName("reused").withReuse().start();
    const first = await start();
    await first.stop({ remove: false });
    const second = await start();
    assert.equal(second.getId(), first.getId());
    assert.equal(await page(second), "run\nrun\n");
  },

  async "a program that ends is a success or a failure by its exit code"() {
    const oneShot = (script) => shell(script).withWaitStrategy(Wait.forOneShotStartup()).start();
    await Promise.all([oneShot("true"), assert.rejects(oneShot("false"), /failed to start/)]);
  },

  async "prunes take what has a label, as older reapers ask"() {
    const client = await getContainerRuntimeClient();
    const docker = client.container.dockerode;
    const reaper = await getReaper(client);
    reaper.addComposeProject("built");
    await client.image.pull(ImageName.fromString("built:latest"));
    await docker.createVolume({ Name: "reaped", Labels: { "org.testcontainers.session-id": reaper.sessionId } });
    await docker.createVolume({ Name: "spared" });

    const Labels = { old: "yes" };
    const label = ["old=yes"];
    const container = await docker.createContainer({ Image: "built:latest", Labels, HostConfig: { Tmpfs: { "/data": "" } } });
    await docker.createNetwork({ Name: "old", Labels });
    await docker.createVolume({ Name: "old", Labels });
    assert.deepEqual((await docker.pruneContainers({ filters: { label } })).ContainersDeleted, [container.id]);
    assert.deepEqual((await docker.pruneNetworks({ filters: { label } })).NetworksDeleted, ["old"]);
    assert.deepEqual((await docker.pruneVolumes({ filters: { label, all: ["true"] } })).VolumesDeleted, ["old"]);
    assert.deepEqual((await docker.pruneImages({ filters: { label, dangling: ["false"] } })).ImagesDeleted, []);
  },
};

async function play([name, scene]) {
  try {
    await scene();
    console.log(`ok: ${name}`);
  } catch (error) {
    console.error(`FAIL: ${name}:`, error);
    process.exitCode = 1;
  }
}

// The reaper comes first, or each scene would start one.
getContainerRuntimeClient().then(getReaper).then(() => Object.entries(scenes).forEach(play));
