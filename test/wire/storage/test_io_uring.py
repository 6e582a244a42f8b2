"""server.io_uring: a turn's writes share a system call, and the server works where that is forbidden."""

import ctypes
import errno
import os
import re
import struct
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import Server, text

pytestmark = pytest.mark.real_time("tests the kernel's io_uring")

IO_URING_SETUP, IO_URING_ENTER = 425, 426
# What a seccomp filter may answer: seccomp(2).
KILL, TRAP, REFUSE, ALLOW = 0x80000000, 0x30000, 0x50000 | errno.EPERM, 0x7fff0000
libc = ctypes.CDLL(None)


def has_io_uring() -> bool:
    """Containers often forbid it."""
    submit_all = 1 << 7
    params = ctypes.create_string_buffer(struct.pack("III", 0, 0, submit_all), 120)
    fd = libc.syscall(IO_URING_SETUP, 1, params)
    if fd >= 0:
        os.close(fd)
    return bool(fd >= 0)


def forbid(call: int, action: int) -> None:
    """For this thread and the processes that it starts."""
    load_number, jump_if_equal, answer = 0x20, 0x15, 0x06
    set_no_new_privs, set_seccomp, by_filter = 38, 22, 2
    steps = [(load_number, 0, 0, 0), (jump_if_equal, 0, 1, call), (answer, 0, 0, action),
             (answer, 0, 0, ALLOW)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    assert libc.prctl(set_no_new_privs, *map(ctypes.c_ulong, (1, 0, 0, 0))) == 0
    assert libc.prctl(set_seccomp, ctypes.c_ulong(by_filter),
                      struct.pack("HP", len(steps), ctypes.addressof(code))) == 0


def start_with_filter(server: Server, call: int, action: int) -> None:
    with ThreadPoolExecutor(1, initializer=forbid, initargs=(call, action)) as thread:
        thread.submit(server.start).result()


def shares_writes(server: Server) -> bool:
    """A message to an account goes to its three clients in one turn."""
    account = server.account()
    clients = [server.client(account).login() for _ in range(3)]
    for client in clients:
        client.send("<presence/>")
        client.ping()
    clients[0].message(account.jid, "to all")
    for client in clients:
        client.until(lambda e: text(e, "body") == "to all")
        client.kill()
    return re.search(r"^meerkat_io_uring_sends_total [1-9]", server.ctl("metrics").stdout, re.M) is not None


def test_it_is_used_where_it_is_allowed(make_server: Callable[..., Server]) -> None:
    server = make_server(start=False)
    start_with_filter(server, IO_URING_SETUP, ALLOW)
    assert shares_writes(server) == has_io_uring()
    server.ctl("upgrade")
    assert shares_writes(server) == has_io_uring()


def test_it_can_be_turned_off(make_server: Callable[..., Server]) -> None:
    assert not shares_writes(make_server({"server": {"io_uring": False}}))


@pytest.mark.parametrize("call, action", [(IO_URING_SETUP, KILL), (IO_URING_ENTER, KILL),
                                          (IO_URING_SETUP, TRAP), (IO_URING_SETUP, REFUSE)])
def test_a_filter_of_system_calls_does_not_stop_the_server(make_server: Callable[..., Server], call: int,
                                                           action: int) -> None:
    server = make_server(start=False)
    start_with_filter(server, call, action)
    assert not shares_writes(server)
    assert "io_uring" not in server.log()
