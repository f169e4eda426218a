"""What the tests run against: a real `pawl serve`, and a proxy that loses answers."""

import hashlib
import json
import os
import posixpath
import re
import subprocess
import tempfile
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


#: The rights of the access tokens that the server knows.
RIGHTS = {"all": {"prefix": "", "rights": ["admin"]}, "ci": {"prefix": "ci:", "rights": ["acquire"]}}


class Server:
    """`pawl serve` on a free port, over a database of its own, unless the test names them."""

    def __init__(self, db: str = "", port: int = 0) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="pawl-python-")
        auth = Path(self.folder.name, "auth.json")
        sha256 = {token: hashlib.sha256(token.encode()).hexdigest() for token in RIGHTS}
        entries = [{"name": each, "sha256": sha256[each], "permissions": [RIGHTS[each]]} for each in RIGHTS]
        auth.write_text(json.dumps(entries))
        config = Path(self.folder.name, "config.json")
        config.write_text(json.dumps({"limits": {"reconnectMs": 30_000}}))
        command = [os.environ.get("NODE", "node"), str(ROOT / "bin/pawl.js"), "serve", "--port", str(port)]
        command += ["--db", db or f"{self.folder.name}/locks.db", "--log", "none", "--auth", str(auth), "--config", str(config)]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.url = re.search(r"http://\S+", self.process.stdout.readline())[0]
        self.port = int(self.url.rsplit(":", 1)[1])

    def get(self, path: str) -> str:
        return self.ask("GET", path)

    def ask(self, method: str, path: str, body: object = None) -> str:
        connection = HTTPConnection("127.0.0.1", self.port, timeout=30)
        headers = {"Content-Type": "application/json", "Authorization": "Bearer all"}
        connection.request(method, path, json.dumps(body), headers)
        text = connection.getresponse().read().decode()
        connection.close()
        return text

    def holders(self, lock: str) -> list:
        return json.loads(self.get(f"/v1/locks/{lock}"))["holders"]

    def sessions(self) -> int:
        return int(re.search(r"^pawl_sessions (\d+)", self.get("/metrics"), re.MULTILINE)[1])

    def close(self) -> None:
        self.process.terminate()
        self.process.wait()
        self.process.stdout.close()
        self.folder.cleanup()


class Proxy(ThreadingHTTPServer):
    """Passes requests on to a server. It can lose answers, and it can be down."""

    daemon_threads = True

    def __init__(self, server: Server) -> None:
        super().__init__(("127.0.0.1", 0), _Passing)
        self.server = server
        self.url = f"http://127.0.0.1:{self.server_port}"
        #: The next request whose first line has this in it is carried out, and its answer is lost.
        self.lose = ""
        #: A request whose first line has this in it is carried out, and then stays open without a response until `resume` is set.
        self.delay = ""
        self.resume = threading.Event()
        self.down = False
        #: Whether the next request is answered as if it had arrived too slowly.
        self.late = False
        #: If set, every request is answered with this status and a page that is not JSON.
        self.rejects = 0
        #: Whether the proxy goes down with the answer that it loses.
        self.fails_with_loss = False
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class _Passing(BaseHTTPRequestHandler):
    def _pass(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.close_connection = True
        if self.server.down:
            return
        if self.server.rejects:
            self.send_error(self.server.rejects)
            return
        if self.server.late:
            self.server.late = False
            self.send_response(408)
            self.end_headers()
            self.wfile.write(b'{"code": "PAWL_LIMIT", "message": "Too slow."}')
            return
        connection = HTTPConnection("127.0.0.1", self.server.server.port, timeout=30)
        # As proxies do: decode slashes, fold them, and resolve dots.
        path = posixpath.normpath(self.path.replace("%2F", "/"))
        connection.request(self.command, path, body, dict(self.headers))
        response = connection.getresponse()
        answer = response.read()
        connection.close()
        if self.server.lose and self.server.lose in self.requestline:
            self.server.lose = ""
            self.server.down = self.server.fails_with_loss
            return
        if self.server.delay and self.server.delay in self.requestline:
            self.server.resume.wait()
            return
        self.send_response(response.status)
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_POST = do_DELETE = _pass

    def log_message(self, *_: object) -> None:
        pass
