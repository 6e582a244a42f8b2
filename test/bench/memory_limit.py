"""Starts a server in a new memory cgroup, and reads what the kernel has counted there."""

import os
import shlex
from pathlib import Path

from cpu_limit import CGROUPS, write
from mk import Server


def drop_page_cache(folder: str) -> None:
    """Cached pages count for the cgroup that first used them, which has to be the server's."""
    for path in filter(Path.is_file, Path(folder).rglob("*")):
        with path.open("rb") as f:
            os.fsync(f)
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class MemoryGroup:
    """Call close() after the server has stopped."""

    def __init__(self, limit: int) -> None:
        groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        self.limit, self.is_v1 = limit, "memory" in groups
        # In version 2, a cgroup that has processes can't give a controller to its children.
        parent = "/memory" + groups["memory"] if self.is_v1 else os.path.dirname(groups[""])
        self.folder = Path(CGROUPS + parent, f"meerkat-bench-{os.getpid()}")
        self.folder.mkdir()

    def close(self) -> None:
        self.folder.rmdir()

    def start(self, server: Server) -> None:
        # Version 1 counts TCP buffers separately, and only if they have a limit.
        settings = ({"limit_in_bytes": self.limit, "kmem.tcp.limit_in_bytes": self.limit, "swappiness": 0}
                    if self.is_v1 else {"max": self.limit, "swap.max": 0})
        for name, value in settings.items():
            write(str(self.folder), "memory." + name, value)
        drop_page_cache(server.path("data"))
        build, script = server.build, Path(server.path("meerkatd"))
        script.write_text(f"#!/bin/sh -e\necho $$ >{shlex.quote(str(self.folder))}/cgroup.procs\n"
                          f'exec {shlex.quote(build)}/meerkatd "$@"\n')
        script.chmod(0o700)
        server.build = server.folder
        try:
            server.start()
        finally:
            server.build = build

    def read(self, name: str) -> str:
        return (self.folder / ("memory." + name)).read_text()

    def unreclaimable(self) -> int:
        """Bytes of the process, of the kernel's objects and of TCP buffers, without page cache."""
        stat = {name: int(value) for name, value in map(str.split, self.read("stat").splitlines())}
        if not self.is_v1:
            return int(self.read("current")) - stat["file"] + stat["shmem"]
        kernel = int(self.read("kmem.usage_in_bytes")) + int(self.read("kmem.tcp.usage_in_bytes"))
        return stat["rss"] + stat["shmem"] + kernel
