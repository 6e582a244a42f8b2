"""Counts the TCP payload between the nodes of a cluster."""

import re
import subprocess

from mk.nodes import Nodes


def bytes_sent(nodes: Nodes) -> int:
    addresses = {s.config["cluster"]["address"] for s in nodes.servers}
    lines = subprocess.check_output(["ss", "-tinHO", "state", "established"], text=True).splitlines()
    return sum(int(found[1]) for line in lines
               if addresses & set(line.split()[2:4]) and (found := re.search(r"bytes_sent:(\d+)", line)))
