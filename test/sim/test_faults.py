"""What a simulated program sees of clocks, disks and the network."""

import ctypes
import errno
import os
import select
import signal
import socket
import struct
import subprocess
import threading
import time

import pytest

from mk import process, sim

pytestmark = pytest.mark.simulated(only=True)


def error_of(function, *args):
    with pytest.raises(OSError) as raised:
        function(*args)
    return raised.value.errno


def seconds_for(function, *args):
    start = time.monotonic()
    function(*args)
    return time.monotonic() - start


@pytest.fixture
def file(tmp_path):
    with open(tmp_path / "file", "w+b", buffering=0) as f:
        yield f
    sim.repair_disk(tmp_path)


@pytest.fixture
def listener():
    """On machine 2, while the test is on machine 1."""
    with socket.create_server((sim.address(2), 5000)) as s, sim.machine(1):
        yield s
    sim.set_cut(1, 2, False)


def test_each_machine_has_its_own_clock():
    def offset_of(k):
        with sim.machine(k):
            return round(float(subprocess.check_output(["date", "+%s.%N"])) - time.time())

    sim.set_clock(3, -3600)
    sim.set_clock(4, 90)
    assert [offset_of(k) for k in (3, 4, 5)] == [-3600, 90, 0]


def test_files_have_virtual_times(file):
    time.sleep(100)
    file.write(b"x")
    time.sleep(50)
    assert round(time.time() - os.stat(file.name).st_mtime) == 50
    os.utime(file.name, (1000, 1000))
    assert os.stat(file.name).st_mtime == 1000


def test_a_timerfd_counts_virtual_time():
    libc = ctypes.CDLL(None)
    with open(libc.timerfd_create(time.CLOCK_MONOTONIC, 0), "rb", buffering=0) as timer:
        assert libc.timerfd_settime(timer.fileno(), 0, struct.pack("4q", 10, 0, 60, 0), None) == 0
        assert round(seconds_for(timer.read, 8)) == 60
        time.sleep(35)
        assert struct.unpack("Q", timer.read(8)) == (3,)


def test_posix_spawn_reports_errors():
    assert error_of(os.posix_spawn, "/no/such/program", ["x"], {}) == errno.ENOENT
    pid = os.posix_spawn("/bin/sh", ["sh", "-c", "sleep 5; exit 3"], {})
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 3


def test_a_stopped_process_does_not_run():
    with subprocess.Popen(["sleep", "1"]) as child:
        process.freeze(child.pid)
        time.sleep(10)
        assert child.poll() is None
        process.thaw(child.pid)
    assert child.returncode == 0


def test_a_futex_wakes_its_oldest_waiter():
    semaphore, woken = threading.Lock(), []
    semaphore.acquire()
    for k in range(8):
        threading.Thread(target=lambda k=k: semaphore.acquire() and woken.append(k)).start()
        time.sleep(1)
    for _ in range(8):
        semaphore.release()
        time.sleep(1)
    assert woken == list(range(8))


def test_the_simulation_survives_a_crash():
    assert subprocess.call(["sh", "-c", "kill -SEGV $$"]) == -signal.SIGSEGV


def test_disk_errors_hit_one_folder(file, tmp_path):
    sim.break_disk(tmp_path, sim.Disk.ERRORS)
    assert error_of(file.write, b"x") == error_of(os.fsync, file) == errno.EIO
    assert tmp_path.with_name(tmp_path.name + "-beside").write_text("x") == 1
    assert sim.repair_disk(tmp_path) == 2
    assert file.write(b"x") == 1


def test_a_share_of_reads_fails(file, tmp_path):
    sim.break_disk(tmp_path, sim.Disk.READ_ERRORS, one_in=4)
    results = [ctypes.CDLL(None).read(file.fileno(), None, 0) for _ in range(400)]
    assert 50 < results.count(-1) == sim.repair_disk(tmp_path) < 150


def test_a_full_disk_has_only_the_allocated_blocks(file, tmp_path):
    os.posix_fallocate(file.fileno(), 0, 8192)
    sim.break_disk(tmp_path, sim.Disk.FULL)
    assert file.write(bytes(10000)) == 8192
    assert error_of(file.write, b"x") == errno.ENOSPC
    assert error_of(os.posix_fallocate, file.fileno(), 0, 20000) == errno.ENOSPC
    assert error_of((tmp_path / "new").touch) == error_of((tmp_path / "new").mkdir) == errno.ENOSPC
    assert os.statvfs(tmp_path).f_bavail == 0


def test_short_writes_take_a_prefix(file, tmp_path):
    sim.break_disk(tmp_path, sim.Disk.SHORT_WRITES)
    first, second = file.write(b"0123456789"), os.writev(file.fileno(), [b"abc", b"defghij"])
    assert 0 < first < 10 and 0 < second < 10
    assert os.pread(file.fileno(), 99, 0) == b"0123456789"[:first] + b"abcdefghij"[:second]


def test_a_port_is_delayed_in_both_directions():
    sim.set_delay(5001, 2)
    with socket.create_server(("127.0.0.1", 5001)) as s, socket.create_connection(s.getsockname()) as client:
        assert client.getpeername() == s.getsockname()
        with s.accept()[0] as server:
            for a, b in (client, server), (server, client):
                delays = [seconds_for(b.recv, a.send(b"x")) for _ in range(20)]
                assert 1 < max(delays) < 2.01


def test_bytes_arrive_after_a_cut(listener):
    with socket.create_connection(listener.getsockname()) as client, listener.accept()[0] as server:
        sim.set_cut(1, 2, True)
        client.send(b"late")
        assert select.select([server], [], [], 5)[0] == []
        sim.set_cut(1, 2, False)
        assert server.recv(9) == b"late"


def test_a_connect_completes_after_a_cut(listener):
    sim.set_cut(1, 2, True)
    with socket.socket() as client:
        client.setblocking(False)
        assert client.connect_ex(listener.getsockname()) == errno.EINPROGRESS
        assert select.select([], [client], [], 5)[1] == []
        sim.set_cut(1, 2, False)
        assert select.select([], [client], [], 5)[1] == [client]
        client.send(b"x")
        with listener.accept()[0] as server:
            assert server.recv(1) == b"x"


def test_connections_time_out_during_a_cut(listener):
    with socket.create_connection(listener.getsockname()) as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 3000)
        sim.set_cut(1, 2, True)
        client.send(b"x")
        assert error_of(client.recv, 1) == errno.ETIMEDOUT
    assert error_of(socket.create_connection, listener.getsockname(), 200) == errno.ETIMEDOUT
