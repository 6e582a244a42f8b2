"""Runs inside a GTK app. Takes [function, arguments...] as JSON on ~/socket, for the app's main loop."""

import hashlib
import importlib
import json
import os
import socket
import traceback

import gi

gi.require_version("Gtk", "4.0")
from gi.repository import GLib, Gtk  # noqa: E402


def serve(module):
    server = socket.socket(socket.AF_UNIX)
    server.bind(os.path.expanduser("~/socket"))
    server.listen()

    def answer(*_):
        with server.accept()[0] as peer:
            name, *arguments = json.loads(peer.makefile().readline())
            try:
                names = vars(importlib.import_module(module))
                result = {"value": names[name](*arguments)}
            except Exception:
                result = {"error": traceback.format_exc(-2)}
            peer.sendall(json.dumps(result, default=str).encode() + b"\n", socket.MSG_NOSIGNAL)
        return True

    GLib.io_add_watch(server, GLib.PRIORITY_DEFAULT, GLib.IO_IN, answer)


def widgets(kind=None, under=None):
    """those on the screen; kind is a class, or the name of a GType"""

    def walk(widget):
        if widget.get_mapped():
            yield widget
            child = widget.get_first_child()
            while child is not None:
                yield from walk(child)
                child = child.get_next_sibling()

    return [
        w
        for top in ([under] if under is not None else Gtk.Window.list_toplevels())
        for w in walk(top)
        if kind is None or (w.__gtype__.name == kind if isinstance(kind, str) else isinstance(w, kind))
    ]


def labels(under=None):
    return [w.get_text() for w in widgets(Gtk.Label, under) if w.get_text()]


def click(text):
    [w for w in widgets(Gtk.Button) if text in labels(w) and w.is_sensitive()][-1].emit("clicked")


def digests(folder):
    return [
        hashlib.sha1(open(os.path.join(d, f), "rb").read()).hexdigest()
        for d, _, names in os.walk(os.path.expanduser(folder))
        for f in names
    ]
