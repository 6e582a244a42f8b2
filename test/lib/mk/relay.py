"""Stands between a client and a server, and does to their connections what networks do."""

import contextlib
import socket
import threading
import time


class Relay:
    """
    listener: a bound socket; target: the server's address, of the same family unless one is given.
    delay: seconds that each piece waits, in both directions; cut(): resets all
    connections; when_sent: a function of each piece that a client sends, which says what to
    do: None, "cut before" or "cut after" it is passed on; refuse: connections end at once.
    """

    def __init__(self, listener, target, family=None):
        self.family = family or listener.family
        self.listener, self.target = listener, target
        self.delay = 0
        self.refuse = False
        self.when_sent = lambda data: None
        self.pairs = set()
        self.lock = threading.Lock()
        self.listener.listen(64)
        self.acceptor = threading.Thread(target=self.accept, daemon=True)
        self.acceptor.start()

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            server = socket.socket(self.family)
            try:
                if self.refuse:
                    raise OSError
                server.connect(self.target)
            except OSError:
                client.close()
                server.close()
                continue
            pair = (client, server)
            with self.lock:
                self.pairs.add(pair)
            threading.Thread(target=self.serve, args=pair, name="relay", daemon=True).start()

    def serve(self, client, server):
        """Closes the sockets only after both pumps have ended, since a new connection reuses descriptors."""
        pair = (client, server)
        answers = threading.Thread(target=self.pump, args=(pair, server, client, False), daemon=True)
        answers.start()
        self.pump(pair, client, server, True)
        answers.join()
        with self.lock:
            client.close()
            server.close()

    def pump(self, pair, a, b, sends):
        try:
            while True:
                data = a.recv(65536)
                if not data:
                    break
                if self.delay:
                    time.sleep(self.delay)
                what = self.when_sent(data) if sends else None
                if what == "cut before":
                    break
                b.sendall(self.alter(data, sends))
                if what == "cut after":
                    break
        except OSError:
            pass
        self.end(pair)

    def alter(self, data, sends):
        """For subclasses: what is passed on in the place of a piece. sends: it is the client's."""
        return data

    def end(self, pair):
        with self.lock:
            self.pairs.discard(pair)
            for s in pair:
                with contextlib.suppress(OSError):
                    s.shutdown(socket.SHUT_RDWR)

    def cut(self):
        for pair in list(self.pairs):
            self.end(pair)

    def close(self):
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)       # ends accept()
        self.acceptor.join(5)
        self.listener.close()
        self.cut()
