"""Records what a server writes to its data folder, and computes what a power cut can leave of it.

    recorder = Recorder(server)          before the server starts; loads test/plugins/disk-recorder.c into it
    position = recorder.position()       places what a client has seen among the writes and syncs
    disk = replay(recorder.events(), position)
    write_image(disk.after_power_cut(rng), folder)

The model knows no file format, and promises no more than POSIX. A sync makes durable what was written to that
file before the sync began. A name is durable after a sync of its directory. Of all other changes, any subset
may have reached the disk; a sector of 512 bytes is written whole or not at all.
"""

import enum
import fcntl
import os
import pickle
import random
import shutil
import struct
import uuid
from collections.abc import Iterable
from typing import NamedTuple

from .server import Server

SECTOR = 512
HEADER = struct.Struct("=IIQq")

# Relative path: content, or None for a directory.
Image = dict[str, bytes | None]


class Kind(enum.IntEnum):
    """As in disk-recorder.c. Only the Recorder writes BOOT: the whole content of the disk at a boot."""
    BOOT, CREATE, MKDIR, RENAME, UNLINK, WRITE, STORE, RESIZE, SYNC_BEGIN, SYNC_END = range(10)


class Event(NamedTuple):
    position: int
    kind: Kind
    inode: int
    number: int
    data: bytes

    def synced_offsets(self) -> range:
        """Of a SYNC_END."""
        return range(*struct.unpack("qq", self.data))


def read_trace(path: str) -> list[Event]:
    with open(path, "rb") as f:
        trace = f.read()
    events, at = [], 0
    while at < len(trace):
        kind, size, inode, number = HEADER.unpack_from(trace, at)
        end = at + HEADER.size + size
        events.append(Event(at, Kind(kind), inode, number, trace[end - size:end]))
        at = end
    return events


def read_image(folder: str) -> Image:
    image: Image = {}
    for parent, directories, files in os.walk(folder):
        for name in directories:
            image[os.path.relpath(os.path.join(parent, name), folder)] = None
        for name in files:
            if not name.endswith("-shm"):
                with open(os.path.join(parent, name), "rb") as f:
                    image[os.path.relpath(f.name, folder)] = f.read()
    return image


def write_image(image: Image, folder: str) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    os.mkdir(folder)
    for path, content in sorted(image.items()):
        if content is None:
            os.mkdir(os.path.join(folder, path), 0o700)
        else:
            with open(os.open(os.path.join(folder, path), os.O_WRONLY | os.O_CREAT, 0o600), "wb") as f:
                f.write(content)


def resize(content: bytearray, size: int) -> None:
    content[size:] = bytes(max(0, size - len(content)))


def put(content: bytearray, offset: int, data: bytes) -> None:
    if offset > len(content):
        resize(content, offset)
    content[offset:offset + len(data)] = data


class Change(NamedTuple):
    """Whole sectors as they were after a write. Without data: the file got the size `offset`."""
    position: int
    offset: int
    data: bytes | None


class File:
    """Or a directory, which has no content."""

    def __init__(self, content: bytes | None) -> None:
        self.is_directory = content is None
        self.cached = bytearray(content or b"")      # what a process reads
        self.durable = bytearray(content or b"")
        self.unsynced: list[Change] = []
        self.stored: set[int] = set()                # offsets of the bytes last changed through a mapping

    def write(self, e: Event) -> None:
        end = e.number + len(e.data)
        if e.kind == Kind.STORE:
            self.stored.update(at for at, (old, new) in enumerate(zip(self.cached[e.number:end], e.data),
                                                                  e.number) if old != new)
        elif self.stored:
            self.stored = {at for at in self.stored if not e.number <= at < end}
        put(self.cached, e.number, e.data)
        first = e.number - e.number % SECTOR
        self.unsynced.append(Change(e.position, first, bytes(self.cached[first:end + -end % SECTOR])))

    def resize(self, e: Event) -> None:
        resize(self.cached, e.number)
        self.unsynced.append(Change(e.position, e.number, None))

    def sync(self, before: int, offsets: range) -> None:
        changes, self.unsynced = self.unsynced, []
        for change in changes:
            if change.position >= before or (change.data is not None and change.offset not in offsets):
                self.unsynced.append(change)
            elif change.data is None:
                resize(self.durable, change.offset)
            else:
                put(self.durable, change.offset, change.data)

    def after_power_cut(self, rng: random.Random) -> bytes | None:
        """Each sector has one of the contents that it had since the last sync."""
        content = bytearray(self.durable)
        share, block = rng.choice((0, 0, 0.1, 0.5, 0.9, 0.99, 1)), rng.choice((SECTOR, 8 * SECTOR))
        for _, offset, data in self.unsynced:
            if data is None and rng.random() < share:
                resize(content, offset)
            for at in range(0, len(data or b""), block):
                if data and rng.random() < share:
                    put(content, offset + at, data[at:at + block])
        if len(content) < len(self.cached) and rng.random() < 0.5:
            resize(content, len(self.cached))        # the size has reached the disk before the data
        return None if self.is_directory else bytes(content)


class Naming(NamedTuple):
    """A creation, a rename, or (without a path) a removal."""
    position: int
    directory: File
    file: File
    path: str | None

    def apply(self, names: dict[str, File]) -> None:
        for old in [path for path, file in names.items() if file is self.file]:
            del names[old]
        if self.path is not None:
            names[self.path] = self.file


class Disk:
    """The state of the folder after some events."""

    def __init__(self, honours_syncs: bool = True) -> None:
        self.honours_syncs = honours_syncs
        self.folder = ""
        self.inodes: dict[int, File] = {}
        self.names: dict[str, File] = {}
        self.durable_names: dict[str, File] = {}
        self.unsynced_names: list[Naming] = []
        self.sync_began: dict[int, int] = {}         # thread: position

    def apply(self, e: Event) -> None:
        if e.kind == Kind.BOOT:
            self.folder, files = pickle.loads(e.data)
            self.names = {path: File(content) for path, _, content in files}
            self.inodes = {inode: self.names[path] for path, inode, _ in files}
            self.durable_names, self.unsynced_names = dict(self.names), []
        elif e.kind in (Kind.WRITE, Kind.STORE):
            self.inodes[e.inode].write(e)
        elif e.kind == Kind.RESIZE:
            self.inodes[e.inode].resize(e)
        elif e.kind == Kind.SYNC_BEGIN:
            self.sync_began[e.number] = e.position
        elif e.kind == Kind.SYNC_END:
            if self.honours_syncs:
                self.sync(self.inodes[e.inode], self.sync_began[e.number], e.synced_offsets())
        else:
            self.change_name(e)

    def change_name(self, e: Event) -> None:
        paths = [os.path.relpath(path, self.folder) for path in e.data.decode().split("\0")]
        if e.kind in (Kind.CREATE, Kind.MKDIR):
            file = self.inodes[e.inode] = File(b"" if e.kind == Kind.CREATE else None)
        else:
            file = self.names[paths[0]]
        naming = Naming(e.position, self.names[os.path.dirname(paths[-1]) or "."], file,
                        None if e.kind == Kind.UNLINK else paths[-1])
        naming.apply(self.names)
        self.unsynced_names.append(naming)

    def sync(self, file: File, before: int, offsets: range) -> None:
        file.sync(before, offsets)
        for naming in [n for n in self.unsynced_names if n.directory is file and n.position < before]:
            naming.apply(self.durable_names)
            self.unsynced_names.remove(naming)

    def after_kill(self) -> Image:
        """What remains if only the process dies."""
        return {path: None if file.is_directory else bytes(file.cached)
                for path, file in self.names.items() if path != "."}

    def after_power_cut(self, rng: random.Random | None = None) -> Image:
        """One of the states that a power cut can leave. Without rng: only what was synced."""
        names, share = dict(self.durable_names), rng.choice((0, 0.5, 1)) if rng else 0
        for naming in self.unsynced_names:
            if rng and rng.random() < share:
                naming.apply(names)
        image: Image = {}
        for path, file in sorted(names.items()):
            if path != "." and os.path.dirname(path) in ("", *image):
                image[path] = file.after_power_cut(rng) if rng else (
                    None if file.is_directory else bytes(file.durable))
        return image


def replay(events: Iterable[Event], position: float = float("inf")) -> Disk:
    disk = Disk()
    for e in events:
        if e.position < position:
            disk.apply(e)
    return disk


class Recorder:
    """Start the server as usual, but end it with stop(), kill() or power_cut() of this class."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.folder, self.trace = os.path.realpath(server.path("data")), server.path("trace")
        library = os.path.join(server.build, "modules-test", "disk-recorder.so")
        server.env = dict(server.env, LD_PRELOAD=library,
                          RECORDER_FOLDER=self.folder, RECORDER_TRACE=self.trace,
                          RECORDER_BOOT_ID=server.path("boot-id"))
        self.boot(read_image(self.folder))

    def position(self) -> int:
        return os.path.getsize(self.trace)

    def events(self) -> list[Event]:
        return read_trace(self.trace)

    def stop(self) -> None:
        self.server.stop()
        self.record_last_stores()

    def kill(self) -> None:
        with open(self.trace, "rb") as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            self.server.kill()
        self.record_last_stores()

    def power_cut(self, rng: random.Random | None = None) -> None:
        self.kill()
        self.boot(replay(self.events()).after_power_cut(rng))

    def boot(self, image: Image) -> None:
        write_image(image, self.folder)
        with open(self.server.path("boot-id"), "w") as f:
            f.write(str(uuid.uuid4()))
        self.append(Kind.BOOT, 0, 0, pickle.dumps((self.folder, [
            (path, self.inode(path), content) for path, content in {".": None, **image}.items()])))

    def inode(self, path: str) -> int:
        return os.stat(os.path.join(self.folder, path)).st_ino

    def append(self, kind: Kind, inode: int, number: int, data: bytes) -> None:
        with open(self.trace, "ab") as f:
            f.write(HEADER.pack(kind, len(data), inode, number) + data)

    def record_last_stores(self) -> None:
        """Adds what the process has stored into mappings since its last sync. Also notices if it has changed
        names or sizes by a call that the library does not record."""
        real, recorded = read_image(self.folder), replay(self.events()).after_kill()
        sizes = [{path: len(content or b"") for path, content in image.items()} for image in (real, recorded)]
        assert sizes[0] == sizes[1], "the trace is incomplete: the folder has %s, the trace %s" % tuple(sizes)
        for path, content in real.items():
            new, old = content or b"", recorded[path] or b""
            for at in range(0, len(new), SECTOR):
                if new[at:at + SECTOR] != old[at:at + SECTOR]:
                    self.append(Kind.STORE, self.inode(path), at, new[at:at + SECTOR])
