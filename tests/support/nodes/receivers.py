"""What gets notifications: Debian's Exim, and a web server. Both are on another machine of the nodes' network.

SPDX-License-Identifier: Apache-2.0
"""
import contextlib
import email
import email.policy
import http.server
import json
import socket
import threading

from harness import FROM_OUTSIDE, TREE, eventually, node1, run
from traffic import OUTSIDE, OUTSIDE_ADDRESS, inside

EXIM = TREE / "out/exim/usr/sbin/exim4"
SETTINGS = f"""
primary_hostname = mail.test
exim_path = /mnt/exim
spool_directory = /mnt/spool
log_file_path = /mnt/%s.log
pid_file_path = /mnt/pid
keep_environment =
local_interfaces = {OUTSIDE_ADDRESS}.25 : {OUTSIDE_ADDRESS}.587
tls_advertise_hosts = ${{if eq{{$received_port}}{{587}}{{*}}}}
tls_certificate = /mnt/cert.pem
tls_privatekey = /mnt/key.pem
auth_advertise_hosts = ${{if def:tls_in_cipher{{*}}}}
acl_smtp_rcpt = check
begin acl
check:
  deny senders = stranger@example.com
       message = not your address
  accept authenticated = *
  accept condition = ${{if eq{{$received_port}}{{25}}}}
begin routers
everybody:
  driver = accept
  transport = box
begin transports
box:
  driver = appendfile
  directory = /mnt/box
  maildir_format
  user = Debian-exim
begin authenticators
plain:
  driver = plaintext
  public_name = PLAIN
  server_prompts = :
  server_condition = ${{if eq{{$auth2:$auth3}}{{ann:sesame}}}}
"""


class MailServer:
    """Runs until the playground ends. Port 25 takes all mail. Port 587 wants TLS, and the login ann:sesame."""

    def __init__(self):
        self.folder = node1.folder / "mail"
        self.folder.mkdir()
        self.certificate = self.folder / "cert.pem"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=mail", "-addext",
            f"subjectAltName=IP:{OUTSIDE_ADDRESS}", "-keyout", self.folder / "key.pem", "-out", self.certificate)
        (self.folder / "passwd").write_text("root:*:0:0::/:/bin/sh\nDebian-exim:*:98:98::/:/bin/sh\n")
        (self.folder / "group").write_text("root:*:0:\nDebian-exim:*:98:\n")
        (self.folder / "exim.conf").write_text(SETTINGS)
        # Exim's account may be unable to reach the folder and the program where they are.
        run(*FROM_OUTSIDE, "unshare", "-m", "sh", "-ec", f"""cd {self.folder}; install {EXIM} exim; chown 98 . key.pem
            mount --bind passwd /etc/passwd; mount --bind group /etc/group; mount --bind . /mnt
            setsid -f /mnt/exim -bdf -C /mnt/exim.conf >log 2>&1 </dev/null""")
        eventually(self.listens, within_s=20)

    def listens(self):
        with inside(OUTSIDE), socket.socket() as probe:
            assert probe.connect_ex((OUTSIDE_ADDRESS, 587)) == 0, (self.folder / "log").read_text()
        return True

    def mails(self):
        """The oldest first."""
        files = sorted((self.folder / "box").glob("new/*"), key=lambda one: one.stat().st_mtime_ns)
        return [email.message_from_bytes(one.read_bytes(), policy=email.policy.default) for one in files]


class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.requests.append((self.path, self.headers, body))
        if self.path.startswith("/hangs"):
            return self.server.over.wait()
        self.send_response(307 if self.path.startswith("/redirects") else 404 if self.path.startswith("/gone") else 200)
        self.send_header("Location", "/followed")
        self.end_headers()
        with contextlib.suppress(OSError):
            if self.path.startswith(("/gone", "/mistyped")):
                self.wfile.write(b"OK (not found)" if self.path == "/mistyped" else f"no hook at {self.path}".encode())
            while self.path.startswith("/endless") and not self.server.over.is_set():
                self.wfile.write(bytes(4096))

    do_GET = do_POST

    def log_message(self, *_):
        pass


class Webhooks(http.server.ThreadingHTTPServer):
    """Within `with`: records each request. The paths /hangs, /redirects, /gone and /endless behave as they are named.

    /mistyped answers as healthchecks.io does for an unknown check.
    """

    def __init__(self):
        with inside(OUTSIDE):
            super().__init__((OUTSIDE_ADDRESS, 0), Hook)
        self.url, self.requests, self.over = f"http://{OUTSIDE_ADDRESS}:{self.server_port}", [], threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.over.set()
        self.shutdown()
        self.server_close()

    def got(self, path):
        """(headers, body) of each request to that path."""
        return [(headers, body) for asked, headers, body in self.requests if asked == path]

    def messages(self, path="/json"):
        return [json.loads(body) for _, body in self.got(path)]


def receivers(manager=node1):
    return {one["Name"]: one for one in manager.get("/skep/v1/notifications")["Receivers"]}
