"""A web service that judges messages for the plugin filter."""

import http.server
import json
import threading

import pytest

from mk.hook import BadDayHandler


class Judge(http.server.ThreadingHTTPServer):
    """Blocks what has "spam" in it, and decides on "wait" when it is told to. status, answer: what it says
    instead."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Decide)
        self.url = "http://127.0.0.1:%d/verify" % self.server_port
        self.asked, self.status, self.answer = [], 200, None
        self.go_on, self.waits = threading.Event(), threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Decide(BadDayHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        judge = self.server
        question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        judge.asked.append((self.headers, question))
        body = question["variables"]["body"]
        if "wait" in body:
            judge.waits.set()
            judge.go_on.wait(30)
        action = "BLOCK" if "spam" in body else "ALLOW"
        answer = judge.answer or json.dumps({"data": {"verifyMessage": {"action": action}}})
        self.send_response(judge.status)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer.encode())

    def log_message(self, *args):
        pass


@pytest.fixture
def judge():
    j = Judge()
    yield j
    j.go_on.set()
    j.shutdown()
    j.server_close()
