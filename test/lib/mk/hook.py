"""The other system that the plugin events tells."""

import contextlib
import http.server
import sys
import threading


class Hook(http.server.ThreadingHTTPServer):
    """The other system. status: what it answers; None: nothing, until there is one."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Take)
        self.status, self.got, self.tries = 200, [], []
        self.content = b""
        self.lock = threading.Condition()
        self.url = "http://127.0.0.1:%d/hook" % self.server_port
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """A server that a test kills resets its connections."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)

    def answer(self, status):
        """Also to those that wait for it."""
        with self.lock:
            self.status = status
            self.lock.notify_all()

    def wait(self, is_there, what="got", timeout=30):
        """All that came, as soon as is_there says so."""
        with self.lock:
            assert self.lock.wait_for(lambda: is_there(getattr(self, what)), timeout), self.got
            return list(getattr(self, what))


class Take(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        hook = self.server
        with hook.lock:
            hook.tries.append((self.headers, body))
            hook.lock.notify_all()
            hook.lock.wait_for(lambda: hook.status is not None, 60)
            if hook.status == 200:
                hook.got.append((self.headers, body))
            status = hook.status
            hook.lock.notify_all()
        self.send_response(status)
        self.send_header("Content-Length", str(len(hook.content)))
        self.end_headers()
        with contextlib.suppress(ConnectionError):     # who has heard enough hangs up
            self.wfile.write(hook.content)

    def log_message(self, *args):
        pass
