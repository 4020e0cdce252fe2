#!/usr/bin/env python3
"""A Docker volume plugin that hangs, lies and forgets: docker_volume_plugin.py FILE FOLDER [DISKS].

It announces itself as FILE (.sock; or .spec and .json, for a TCP port on loopback). Like the least forgiving real
plugins it ignores ids: every Mount stacks one more tmpfs on FOLDER/mounts/VOLUME. Each request for a volume is
appended to FOLDER/VOLUME.calls. While the file FOLDER/VOLUME.METHOD exists, its word is that method's fault:

  refuse   answers an error           hang   waits until the file is gone, then does the work
  garbage  answers with no JSON       drop   does the work and closes the connection
  lie      names a nonexistent path   forget loses the volume first, once, and leaves its mounts
  /PATH    names that path

With DISKS, a folder that all nodes see, a volume is a disk that only one node can attach: DISKS/VOLUME exists meanwhile.
SPDX-License-Identifier: Apache-2.0
"""
import json
import socketserver
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path

announcement, folder, *disks = map(Path, sys.argv[1:])
volumes = set()


def work(method, name):
    path = folder / "mounts" / name
    if method == "Activate":
        return {"Implements": ["VolumeDriver"]}
    if method == "Capabilities":
        return {"Capabilities": {"Scope": "global"}}
    if method == "List":
        return {"Volumes": [{"Name": one} for one in sorted(volumes)] or None}
    if method == "Create":
        volumes.add(name)
    elif name not in volumes:
        return {"Err": "no such volume"}
    elif method == "Get":
        return {"Volume": {"Name": name}}
    elif method == "Remove":
        volumes.remove(name)
    elif method == "Mount":
        if disks and subprocess.run(["mkdir", disks[0] / name], capture_output=True).returncode != 0:
            return {"Err": "the disk is attached to another machine"}
        subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "double", path], check=True)
        return {"Mountpoint": str(path)}
    elif method == "Unmount":
        if disks and path.is_mount():
            (disks[0] / name).rmdir()
        return {"Err": subprocess.run(["umount", path], capture_output=True, text=True).stderr}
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
        while fault == "hang" and switch.exists():
            time.sleep(0.05)
        if fault == "forget":
            volumes.discard(name)
            switch.unlink()
        wrong = {"refuse": '{"Err": "the array says no"}', "garbage": "<html>\x1b", "lie": '{"Mountpoint": "/nowhere"}'}
        if fault and fault.startswith("/"):
            wrong[fault] = json.dumps({"Mountpoint": fault})
        answer = wrong.get(fault) or json.dumps(work(method, name))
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
