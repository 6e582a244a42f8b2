"""A bucket in this process, for simulated tests and for faults. mk.s3 starts a real store."""

import http.server
import re
import threading
import urllib.parse
from typing import Any

from mk.xml import esc

ENTRY = "<Contents><Key>%s</Key><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>"
EMPTY_PAGE = (b"<ListBucketResult><IsTruncated>true</IsTruncated>"
              b"<NextContinuationToken>%s</NextContinuationToken></ListBucketResult>")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: "Bucket"

    def perform(self) -> tuple[int, bytes]:
        url, objects = urllib.parse.urlsplit(self.path), self.server.objects
        name, query = urllib.parse.unquote(url.path[len("/b/"):]), dict(urllib.parse.parse_qsl(url.query))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.server.refuses:
            return 403, b""
        if not name:
            skipped = query.get("continuation-token", "").count("+/=")
            if skipped < self.server.empty_pages:
                return 200, EMPTY_PAGE % (b"+/=" * (skipped + 1) if self.server.has_tokens else b"")
            names = [n for n in sorted(objects)
                     if n.startswith(query["prefix"]) and n > query.get("start-after", "")]
            entries = "".join(ENTRY % esc(n) for n in names[:int(query["max-keys"])])
            return 200, b"<ListBucketResult>%s</ListBucketResult>" % entries.encode()
        if self.command == "GET":
            first, last = map(int, re.findall(r"\d+", self.headers["Range"]))
            return (206, objects[name][first:last + 1]) if name in objects else (404, b"")
        if self.command == "PUT":
            objects[name] = body
        else:
            objects.pop(name, None)
        return 200, b""

    def do_GET(self) -> None:
        status, body = self.perform()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_DELETE = do_GET

    def log_message(self, *args: Any) -> None:
        pass


class Bucket(http.server.ThreadingHTTPServer):
    """For `with`. All its objects are listed as years old."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.refuses = False
        self.empty_pages, self.has_tokens = 0, True     # at the start of each listing
        self.settings = {"url": "http://127.0.0.1:%d/b" % self.server_port, "key": "k", "secret": "s"}
        threading.Thread(target=self.serve_forever, args=(5,)).start()

    def __exit__(self, *exception: object) -> None:
        self.shutdown()
        self.server_close()

    def contents(self) -> list[bytes]:
        return sorted(body for name, body in list(self.objects.items()) if "/owner-" not in name)
