"""A stand-in for the part of Hetzner Cloud's API that floating IPs use, on another machine of the nodes' network.

Its replies and errors have the forms of that API's reference. Each node is a server, whose id is its number.

SPDX-License-Identifier: Apache-2.0
"""
import http.server
import json
import re
import threading

from harness import all_nodes
from traffic import OUTSIDE, OUTSIDE_ADDRESS, inside

TOKEN = "t" * 64
FLOATING_IP = "203.0.113.7"
ERRORS = {401: "unauthorized", 404: "not_found", 422: "floating_ip_assigned", 429: "rate_limit_exceeded", 500: "server_error"}
PAGE = {"pagination": {"page": 1, "per_page": 50, "previous_page": None, "next_page": None, "last_page": 1, "total_entries": 1}}
DONE = {"id": 9, "command": "assign_floating_ip", "status": "success", "progress": 100, "resources": [], "error": None}


class Request(http.server.BaseHTTPRequestHandler):
    def answer(self):
        cloud, path = self.server, self.path.partition("?")[0].removeprefix("/v1")
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        cloud.calls += 1
        if cloud.fault == "hang":
            return cloud.recovered.wait()
        found = 401 if self.headers["Authorization"] != f"Bearer {cloud.token}" else cloud.fault or cloud.route(path, body)
        status = found if isinstance(found, int) else 201 if self.command == "POST" else 200
        text = json.dumps({"error": {"code": ERRORS[status], "message": ERRORS[status]}} if status > 400 else found).encode()
        self.send_response(status)
        for header in {"Content-Type": "application/json", "Content-Length": len(text), "RateLimit-Limit": 3600}.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = answer

    def log_message(self, *_):
        pass


class Hetzner(http.server.ThreadingHTTPServer):
    """Within `with`. `holder` is the number of the node with the address. `fault` is None, a status or "hang"."""

    def __init__(self):
        with inside(OUTSIDE):
            super().__init__((OUTSIDE_ADDRESS, 0), Request)
        self.holder, self.fault, self.token, self.calls, self.recovered = None, None, TOKEN, 0, threading.Event()
        self.keys = f"HCLOUD_TOKEN={TOKEN}\nHCLOUD_ENDPOINT=http://{OUTSIDE_ADDRESS}:{self.server_port}/v1\n"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.recovered.set()
        self.shutdown()
        self.server_close()

    def route(self, path, body):
        servers = [{"id": node.number, "name": node.name, "status": "running"} for node in all_nodes()]
        address = {"id": 7, "name": "shop", "type": "ipv4", "ip": FLOATING_IP, "server": self.holder, "home_location": {"name": "fsn1"}}
        if path == "/floating_ips/7/actions/assign" and self.holder:
            return 422
        if re.fullmatch("/floating_ips/7/actions/(un)?assign", path):
            self.holder = body.get("server")
            return {"action": DONE}
        return {"/servers": {"servers": servers, "meta": PAGE}, "/floating_ips": {"floating_ips": [address], "meta": PAGE},
                "/floating_ips/7": {"floating_ip": address}, "/actions/9": {"action": DONE}, "/actions": {"actions": [DONE], "meta": PAGE},
                **{f"/servers/{one['id']}": {"server": one} for one in servers}}.get(path, 404)
