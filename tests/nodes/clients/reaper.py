"""Stands in for Ryuk, the container that cleans up after testcontainers. Tests can't pull the real image.

Its client sends one filter a line, "label=KEY=VALUE". When the client has gone, it removes the containers, networks,
volumes and images that match, by the requests that Ryuk sends: a filtered list and a removal for each.

SPDX-License-Identifier: Apache-2.0
"""
import http.client
import json
import socket
import urllib.parse


def ask(method, path):
    api = http.client.HTTPConnection("docker")
    api.sock = socket.socket(socket.AF_UNIX)
    api.sock.connect("/var/run/docker.sock")
    api.request(method, path)
    reply = api.getresponse()
    body = reply.read()
    assert reply.status < 300, (method, path, body)
    return body


def reap(label):
    query = "filters=" + urllib.parse.quote(json.dumps({"label": {label: True}}))
    for container in json.loads(ask("GET", f"/containers/json?all=1&{query}")):
        if not container["Id"].startswith(socket.gethostname()):
            ask("DELETE", f"/containers/{container['Id']}?force=1&v=1")
    for network in json.loads(ask("GET", f"/networks?{query}")):
        ask("DELETE", f"/networks/{network['Id']}")
    for volume in json.loads(ask("GET", f"/volumes?{query}"))["Volumes"]:
        ask("DELETE", f"/volumes/{volume['Name']}?force=1")
    for image in json.loads(ask("GET", f"/images/json?all=1&{query}")):
        ask("DELETE", f"/images/{image['Id']}?force=1")


ask("HEAD", "/_ping")
server = socket.create_server(("", 8080))
print("Started", flush=True)
for line in set(server.accept()[0].makefile()):
    reap(line.strip().removeprefix("label="))
