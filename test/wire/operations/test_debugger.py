"""gdb finds the symbols of plugins (docs/operate/operate.md, "Backtraces").

gdb starts the server, because many systems let only root attach to a process."""

import os
import re
import shlex
import shutil
import subprocess

import pytest

import mk

pytestmark = pytest.mark.real_time("uses gdb")

GDB = ["gdb", "-nx", "-batch", "-iex", "set debuginfod enabled off"]
MEERKATD = os.path.join(mk.server.BUILD, "meerkatd")
DUMP_MAX = 2 << 30


def install(plugin, folder):
    """By a rename, as a package does."""
    shutil.copyfile(os.path.join(mk.server.BUILD, "modules-test", plugin), folder / "new")
    (folder / "new").chmod(0o644)
    (folder / "new").rename(folder / os.path.basename(plugin))


def start_under_gdb(s, folder, *commands):
    """gdb's output goes to the server's log."""
    words = [*GDB, *(w for c in commands for w in ("-ex", c)), "--args", MEERKATD]
    wrapper = folder / "meerkatd"
    wrapper.write_text('#!/bin/sh\nulimit -f %d\nexec %s "$@"\n' % (DUMP_MAX // 512, shlex.join(words)))
    wrapper.chmod(0o755)
    build, s.build = s.build, str(folder)
    s.start()
    s.build = build


def test_gdb_finds_plugins_in_a_process_and_in_its_core_dump(make_server, connect, tmp_path):
    dump = tmp_path / "core"
    s = make_server(start=False, env={"MALLOC_ARENA_MAX": "1"})      # gcore writes 64 MB for each arena
    s.config["server"]["plugin_dirs"].insert(0, str(tmp_path))
    install("changing.so", tmp_path)
    install("crashing.so", tmp_path)
    # A sanitizer reserves terabytes, which gdb would write.
    start_under_gdb(s, tmp_path, "set breakpoint pending on", "handle SIGPIPE nostop noprint",
                    "tbreak crashing.c:start", "run", "continue", "backtrace", "info sharedlibrary changing",
                    "info sharedlibrary /proc/", *[] if s.sanitized else ["gcore %s" % dump], "kill")
    s.ctl("plugin", "start", "changing", "people")
    install("two/changing.so", tmp_path)
    s.ctl("plugin", "reload", "changing")
    s.ctl("plugin", "reload", "changing")
    s.ctl("plugin", "start", "crashing", "people")
    c = connect(s.account(), server=s)
    c.message(c.jid, "abort")
    s.process.wait(120)
    s.process = None

    frame = r"#\d+ .* on_message \(.*\) at \S*crashing\.c:\d+"
    live = s.log()
    assert re.search(r"Temporary breakpoint 1, .*start \(.*\) at \S*crashing\.c:\d+", live), live
    assert re.search(frame, live), live
    new, replaced = re.findall(r"^0x\w+ +0x\w+ +Yes +(\S+)$", live, re.M)
    assert new == str(tmp_path.resolve() / "changing.so") and re.fullmatch(r"/proc/\d+/fd/\d+", replaced)
    if not s.sanitized:
        size = dump.stat().st_size
        read = subprocess.run([*GDB, "-ex", "backtrace", MEERKATD, dump], capture_output=True, text=True,
                              timeout=120)
        dump.unlink()
        assert size < DUMP_MAX // 2, "the dump holds address space that is only reserved"
        assert re.search(frame, read.stdout), read.stdout + read.stderr
