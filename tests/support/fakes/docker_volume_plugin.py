#!/usr/bin/env python3
"""A Docker volume plugin that hangs, lies and forgets: docker_volume_plugin.py FILE FOLDER [DISKS].

It announces itself as FILE (.sock; or .spec and .json, for a TCP port on loopback). Like the least forgiving real
plugins it ignores ids: every Mount stacks one more tmpfs on FOLDER/mounts/VOLUME. Each request for a volume is
appended to FOLDER/VOLUME.calls. While the file FOLDER/VOLUME.METHOD exists, its word is that method's fault:

  refuse   answers an error           hang   waits until the file is gone, then does the work
  garbage  answers with no JSON       drop   does the work and closes the connection
  lie      names a nonexistent path   forget loses the volume first, once, and leaves its mounts
  /PATH    names that path            preempt (Mount) takes the disk from another node
  late     hangs, and then preempts

With DISKS, a folder that all nodes see, a volume is a disk that only one node can attach. Its data is in
DISKS/VOLUME/data. The link DISKS/VOLUME/node names the FOLDER that has it, and any node's Unmount detaches it.
SPDX-License-Identifier: Apache-2.0
"""
import json
import shutil
import socketserver
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path

announcement, folder, *disks = map(Path, sys.argv[1:])
volumes = set()


def work(method, name, fault):
    path = folder / "mounts" / name
    disk = disks and disks[0] / name
    known = {one.name for one in disks[0].iterdir()} if disk else volumes
    if method == "Activate":
        return {"Implements": ["VolumeDriver"]}
    if method == "Capabilities":
        return {"Capabilities": {"Scope": "global"}}
    if method == "List":
        return {"Volumes": [{"Name": one} for one in sorted(known)] or None}
    if method == "Create":
        volumes.add(name)
        if disk:
            (disk / "data").mkdir(parents=True, exist_ok=True)
    elif name not in known:
        return {"Err": "no such volume"}
    elif method == "Get":
        return {"Volume": {"Name": name}}
    elif method == "Remove":
        volumes.discard(name)
        if disk:
            shutil.rmtree(disk)
    elif method == "Mount":
        if disk and subprocess.run(["ln", "-sTf" if fault in ("preempt", "late") else "-sT", folder, disk / "node"]).returncode != 0:
            return {"Err": "the disk is attached to another machine"}
        source = ["--bind", disk / "data"] if disk else ["-t", "tmpfs", "double"]
        subprocess.run(["mount", "--mkdir", *source, path], check=True)
        return {"Mountpoint": str(path)}
    elif method == "Unmount":
        error = subprocess.run(["umount", path], capture_output=True, text=True).stderr
        if disk and not error:
            (disk / "node").unlink(missing_ok=True)
        return {"Err": error}
    return {"Err": ""}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        method, name = self.path.split(".")[1], json.loads(body).get("Name", "")
        with open(folder / f"{name}.calls", "a") as calls:
            print(method, body, file=calls)
        switch = folder / f"{name}.{method}"
        try:
            fault = switch.read_text().strip()
        except FileNotFoundError:
            fault = None
        while fault in ("hang", "late") and switch.exists():
            time.sleep(0.05)
        if fault == "forget":
            volumes.discard(name)
            switch.unlink()
        wrong = {"refuse": '{"Err": "the array says no"}', "garbage": "<html>\x1b", "lie": '{"Mountpoint": "/nowhere"}'}
        if fault and fault.startswith("/"):
            wrong[fault] = json.dumps({"Mountpoint": fault})
        answer = wrong.get(fault) or json.dumps(work(method, name, fault))
        if fault != "drop":
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{answer}".encode())


announcement.parent.mkdir(parents=True, exist_ok=True)
if announcement.suffix == ".sock":
    server = socketserver.ThreadingUnixStreamServer(str(announcement), Handler)
else:
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
    url = f"tcp://127.0.0.1:{server.server_address[1]}"
    announcement.write_text(url + "\n" if announcement.suffix == ".spec" else json.dumps({"Addr": url}))
server.serve_forever()
