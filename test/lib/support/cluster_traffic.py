"""Counts the TCP payload and packets between the nodes of a cluster."""

import re
import subprocess

from mk.nodes import Nodes


def count(nodes: Nodes, field: str) -> int:
    addresses = {s.config["cluster"]["address"] for s in nodes.servers}
    lines = subprocess.check_output(["ss", "-tinHO", "state", "established"], text=True).splitlines()
    return sum(int(found[1]) for line in lines
               if addresses & set(line.split()[2:4]) and (found := re.search(field + r":(\d+)", line)))


def bytes_sent(nodes: Nodes) -> int:
    return count(nodes, "bytes_sent")


def packets_sent(nodes: Nodes) -> int:
    return count(nodes, "data_segs_out")
