"""What a container platform does to a server: it limits CPUs, changes modes, and replaces certificates."""

import os
import pathlib
import shutil
import socket
import ssl

from mk import certs


def test_workers_follow_the_cpu_affinity(make_server):
    server = make_server({"server": {"workers": 0}}, start=False)
    cpus = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(cpus)})
    try:
        server.start()
    finally:
        os.sched_setaffinity(0, cpus)
    server.wait_log("server is ready")
    assert " workers=1 " in server.log()


def test_it_starts_after_fs_group_has_changed_the_volume(make_server, connect):
    server = make_server()
    alice = server.account()
    server.stop()
    data = pathlib.Path(server.path("data"))
    for path in data, *data.rglob("*"):
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))
    connect(alice, server=server.start()).ping()
    assert (data / "secret.key").stat().st_mode & 0o777 == 0o600


def serves(server, domain, folder):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    expected = ssl.PEM_cert_to_DER_cert(pathlib.Path(folder, "fullchain.pem").read_text())
    connection = socket.create_connection(("127.0.0.1", server.port_tls))
    with tls.wrap_socket(connection, server_hostname=domain) as s:
        return s.getpeercert(True) == expected


def test_a_rotated_secret_is_loaded(make_server, connect, tmp_path):
    """Kubernetes writes a new folder, and replaces the link ..data."""
    def rotate(name, days):
        (tmp_path / "..next").symlink_to(certs.make(str(tmp_path / name), server.domain, days=days))
        (tmp_path / "..next").rename(tmp_path / "..data")
    server = make_server(start=False)
    rotate("..1", 30)
    (tmp_path / "tls.crt").symlink_to("..data/fullchain.pem")
    (tmp_path / "tls.key").symlink_to("..data/privkey.pem")
    server.config["domains"][server.domain]["certificate"] = str(tmp_path)
    server.cafile = str(tmp_path / "tls.crt")
    alice = connect(server.start().account(), server=server)
    rotate("..2", 60)
    server.wait_log("new certificate", timeout=60)
    server.ctl("certificate", "list")                   # waits for the main thread
    assert serves(server, server.domain, tmp_path / "..2")
    alice.ping()


def test_the_old_certificate_stays_until_the_new_key_is_there(make_server, tmp_path):
    old, new = (certs.make(str(tmp_path / str(days)), "rotated.test", days=days) for days in (30, 60))
    live = shutil.copytree(old, str(tmp_path / "live"))
    server = make_server({"domains": {"rotated.test": {
        "type": "people", "certificate": live + "/fullchain.pem", "key": live + "/privkey.pem"}}})
    shutil.copy(new + "/fullchain.pem", live)
    server.wait_log("changed certificate files can't be loaded.*rotated.test", timeout=60)
    assert serves(server, "rotated.test", old)
    shutil.copy(new + "/privkey.pem", live)
    server.wait_log("new certificate.*rotated.test", timeout=60)
    server.ctl("certificate", "list")
    assert serves(server, "rotated.test", new)
