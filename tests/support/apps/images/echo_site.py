"""A site for the tests of the HTTPS proxy. It is slow to start, keeps connections alive, and dies at once on SIGTERM.

SPDX-License-Identifier: Apache-2.0
"""
import base64
import hashlib
import http.server
import json
import os
import ssl
import time


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, text):
        self.wfile.write(f"HTTP/1.1 {os.environ.get('STATUS', 200)} OK\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())

    def do_GET(self):
        if self.headers["Upgrade"]:
            key = self.headers["Sec-WebSocket-Key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                             b"Sec-WebSocket-Accept: %s\r\n\r\n" % base64.b64encode(hashlib.sha1(key.encode()).digest()))
            while data := self.connection.recv(99):
                self.wfile.write(data)
        elif self.path.endswith("/request"):
            self.answer(json.dumps({"headers": self.headers.items(), "from": self.client_address, "path": self.path,
                                    "task": os.uname().nodename}))
        elif self.path == "/form":
            self.answer("<!doctype html><form method=post action=/crash><input name=a><button>Pay</button></form>")
        else:
            self.answer(f"{os.environ['NAME']} {self.path}")

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        if self.path.startswith("/crash"):
            print("carried out", flush=True)
            self.close_connection = True
            return
        if self.path == "/port":
            self.answer(str(self.client_address[1]))
            return
        time.sleep(0.2)  # so that a task which still gets requests is stopped in the middle of one
        self.answer(os.environ["NAME"])

    def do_PUT(self):
        """Sends the body back while it arrives."""
        left = int(self.headers["Content-Length"])
        self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        while left and (data := self.rfile.read1(left)):
            left -= len(data)
            self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))
        self.wfile.write(b"0\r\n\r\n")


time.sleep(1)
server = http.server.ThreadingHTTPServer(("", int(os.environ.get("PORT", 8000))), Handler)
if os.path.exists("/run/secrets/tls"):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("/run/secrets/tls")
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
