"""Network namespaces of our own, each with one address, whose links can be cut."""

import contextlib
import ctypes
import itertools
import os
import subprocess
from collections.abc import Iterable
from typing import Any

from . import sim

CLONE_NEWNET = 0x40000000


def _run(holder, *words):
    """A command in the namespace of that process."""
    subprocess.run(["nsenter", "--net=/proc/%d/ns/net" % holder.pid, *words], check=True,
                   capture_output=True, timeout=30)


class Namespaces:
    """
    Machines(3): so many namespaces on one switch, which lies in a namespace of its own. Nothing
    leaves them. OSError: this user, or this machine, may not make any.
    """

    def __init__(self, count):
        self.holders = []
        try:
            self.switch = self._hold()
            _run(self.switch, "ip", "link", "add", "switch", "type", "bridge")
            _run(self.switch, "ip", "link", "set", "switch", "up")
            for k in range(count):
                self._connect(k, self._hold())
        except subprocess.CalledProcessError as e:
            self.close()
            raise OSError("no network namespaces: %s" % e.stderr.decode()) from e

    def _hold(self):
        p = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep 3600"],
                             stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        self.holders.append(p)
        if not p.stdout.readline():
            self.close()
            raise OSError("no network namespaces")
        return p

    def _connect(self, k, holder):
        _run(self.switch, "ip", "link", "add", "m%d" % k, "type", "veth", "peer", "name", "eth0",
             "netns", str(holder.pid))
        _run(self.switch, "ip", "link", "set", "m%d" % k, "master", "switch", "up")
        _run(holder, "ip", "address", "add", self.address(k) + "/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            _run(holder, "ip", "link", "set", device, "up")

    @staticmethod
    def address(k):
        return "10.77.0.%d" % (k + 1)

    def link(self, k, up):
        """Cuts the link of a machine to all others, or mends it."""
        _run(self.switch, "ip", "link", "set", "m%d" % k, "up" if up else "down")

    def part(self, machines, apart):
        """These machines reach only each other, or all again."""
        steps = ["link add apart up type bridge"] if apart else []
        steps += ["link set m%d master %s" % (k, "apart" if apart else "switch") for k in machines]
        steps += [] if apart else ["link delete apart"]
        _run(self.switch, "sh", "-c", 'printf "%s\\n" "$@" | ip -batch -', "sh", *steps)

    def way(self, k, to, up):
        """What one machine sends to another one is lost without a word, or arrives again."""
        where = (self.address(to), "dev", "eth0")
        if up:
            _run(self.holders[k + 1], "ip", "neighbour", "delete", *where)
        else:
            _run(self.holders[k + 1], "ip", "neighbour", "replace", *where, "lladdr", "02:00:00:00:00:01")

    def start(self, nodes):
        """Starts a node on each machine, and waits until all see each other."""
        for k, s in enumerate(nodes.servers):
            cluster = s.config["cluster"]
            cluster["address"] = "%s:%s" % (self.address(k), cluster["address"].rsplit(":", 1)[1])
            cluster["seeds"] = [nodes[0].config["cluster"]["address"]] if k > 0 else []
            with self.inside(k):
                s.start()
        nodes.meet()

    @contextlib.contextmanager
    def inside(self, k):
        """What this thread connects to or starts is in that namespace, and stays there."""
        libc = ctypes.CDLL(None, use_errno=True)
        own = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        other = os.open("/proc/%d/ns/net" % self.holders[k + 1].pid, os.O_RDONLY)
        try:
            if libc.setns(other, CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")
            yield
        finally:
            if libc.setns(own, CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")
            os.close(own)
            os.close(other)

    def close(self):
        for p in self.holders:
            p.kill()
            p.wait()
            p.stdout.close()
        self.holders = []


class SimulatedMachines(Namespaces):
    """Machines of a simulation, where namespaces cannot serve: their TCP would retransmit in real time."""

    def __init__(self, count: int) -> None:
        self.count = count
        self.down: set[int] = set()
        self.apart: set[int] = set()
        self.lost: set[tuple[int, int]] = set()

    @staticmethod
    def address(k: int) -> str:
        return sim.address(k + 1)

    def _change(self, faults: set[Any], members: Iterable[Any], is_broken: bool) -> None:
        (faults.update if is_broken else faults.difference_update)(members)
        for a, b in itertools.permutations(range(self.count), 2):
            is_cut = (a, b) in self.lost or bool({a, b} & self.down) or len({a, b} & self.apart) == 1
            sim.set_cut(a + 1, b + 1, is_cut)

    def link(self, k: int, up: bool) -> None:
        self._change(self.down, [k], not up)

    def part(self, machines: Iterable[int], apart: bool) -> None:
        self._change(self.apart, machines, apart)

    def way(self, k: int, to: int, up: bool) -> None:
        self._change(self.lost, [(k, to)], not up)

    def inside(self, k: int) -> contextlib.AbstractContextManager[None]:
        return sim.machine(k + 1)

    def close(self) -> None:
        for faults in self.down, self.apart, self.lost:
            self._change(faults, list(faults), False)


Machines = SimulatedMachines if sim.is_active() else Namespaces
