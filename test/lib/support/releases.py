"""Servers and clusters that run the build of the last release."""

import contextlib
import os
import shutil

import pytest

from mk import database
from mk.nodes import Nodes
from mk.server import BUILD
from mk.split import Machines

RELEASES = os.environ.get("MEERKAT_RELEASES", "")          # the folder that compat/build.sh fills
LAST = "0.4.0"
LAST_BUILD = os.path.join(RELEASES, LAST, "build")
HEADERS = os.path.join(BUILD, "released-headers")
needs_old_plugins = pytest.mark.skipif(not os.path.isdir(HEADERS), reason="git does not have the releases")


def install(server, build):
    """As a package does. The daemon is copied, because an upgrade starts the file that it came from."""
    server.build = server.path("installed")
    shutil.rmtree(server.build, ignore_errors=True)
    os.mkdir(server.build)
    shutil.copy(os.path.join(build, "meerkatd"), server.build)
    for file in "meerkatctl", "modules":
        os.symlink(os.path.join(build, file), os.path.join(server.build, file))
    server.config["server"]["plugin_dirs"] = [os.path.join(server.build, "modules")]


class Cluster:
    """Three nodes, of which those with a name in `old` start with the last release."""

    def __init__(self, stack, sm, old):
        self.sm, self.machines = sm, stack.enter_context(contextlib.closing(Machines(3)))
        self.nodes = stack.enter_context(contextlib.closing(
            Nodes(3, {"cluster": {"session_copies": True}}, db=database.shared("pgsql"), detector=True)))
        for s in self.nodes:
            stack.callback(s.kill)
            install(s, LAST_BUILD if s.name in old else BUILD)
        self.machines.start(self.nodes)
        self.nodes.agree()

    def login(self, k, account):
        """With one resource, so that a session that waits for its resumption is replaced."""
        with self.machines.inside(k):
            c = self.sm(account, server=self.nodes[k]).login("phone")
        c.enable()
        c.available(wait=False)
        return c


def send_acknowledged(c, recipients, body):
    before = c.h()
    for to in recipients:
        c.message(to, body)
    c.h(at_least=before + len(recipients))
