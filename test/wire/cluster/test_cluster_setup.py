"""Setting up a cluster by docs/cluster/cluster-setup.md: tokens, the CA, certificates, backups."""

import contextlib
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import time

import pytest

from mk import certs
from mk.database import KIND
from mk.nodes import SLOW_DETECTOR, Nodes, until_sees
from mk.server import DOMAIN, Server


def ctl(s, *words, check=True, stdin=""):
    """meerkatctl with the configuration instead of the socket, so that the server need not run."""
    p = subprocess.run([os.path.join(s.build, "meerkatctl"), "-c", s.path("meerkat.yml"), *map(str, words)],
                       input=stdin, capture_output=True, text=True, timeout=120)
    assert (p.returncode == 0) == check, p.stdout + p.stderr
    return p.stdout if check else p.stderr


def machine(nodes, name, has_certificate=False, heartbeat="20s"):
    """A server on the cluster's database that has never run. It gets `cluster` from conf.d only."""
    s = Server({"storage": nodes.storage()})
    s.name, s.address = name, "127.0.0.1:%d" % s.new_port()
    s.tuning = "cluster: { failover_delay: %s, storage_heartbeat: %s }" % (SLOW_DETECTOR, heartbeat)
    if not has_certificate:
        shutil.rmtree(s.certs)
        s.cafile = nodes[0].cafile
    s.write_config()
    nodes.servers.append(s)
    return s


def join(s, issuer, *flags):
    ctl(s, "cluster", "join", "-", stdin=ctl(issuer, "cluster", "ca", s.name, s.address, *flags))
    pathlib.Path(s.path("conf.d", "tuning.yml")).write_text(s.tuning)
    return s


def eventually(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def served(s, domain):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with socket.create_connection(("127.0.0.1", s.port_tls), 30) as plain:
            with context.wrap_socket(plain, server_hostname=domain) as tls:
                return tls.getpeercert(binary_form=True)
    except (ssl.SSLError, ConnectionError):
        return None


def until_served(servers, folder, domain=DOMAIN):
    wanted = ssl.PEM_cert_to_DER_cert(pathlib.Path(folder, "fullchain.pem").read_text())
    eventually(lambda: all(served(s, domain) == wanted for s in servers))


def until_has_ca_key(s):
    eventually(lambda: os.path.exists(s.path("data", "cluster", "ca.key")))


def modes(folder):
    """{path: mode} of a folder's content. It is listed again if the running node renames a file meanwhile."""
    deadline = time.monotonic() + 60
    while True:
        assert time.monotonic() < deadline
        with contextlib.suppress(FileNotFoundError):
            return {path: path.lstat().st_mode for path in pathlib.Path(folder).rglob("*")}


def grow(nodes):
    """Two more nodes, which come without certificates. The first of them admits the second."""
    two = join(machine(nodes, "two"), nodes[0]).start()
    until_has_ca_key(two)
    join(machine(nodes, "three", heartbeat="100ms"), two).start()
    nodes.meet()
    until_served(nodes, nodes[0].certs)
    return nodes


def set_up(nodes):
    one = machine(nodes, "one", has_certificate=True)
    join(one, one).start()
    return nodes


@pytest.fixture
def empty():
    nodes = Nodes(0)
    yield nodes
    nodes.close()


@pytest.fixture(scope="module")
def three():
    nodes = Nodes(0)
    try:
        yield grow(set_up(nodes))
    finally:
        nodes.close()


@pytest.fixture
def outsider(three):
    s = machine(three, "outsider", has_certificate=True)
    three.servers.remove(s)
    yield s
    s.close()


def has_joined(s):
    return os.path.exists(s.path("conf.d", "cluster.yml")) or os.path.exists(s.path("data", "cluster"))


def test_join_checks_the_storage_and_changes_nothing_if_it_fails(three, outsider):
    token = ctl(three[0], "cluster", "ca", outsider.name, outsider.address)
    unreachable = three.storage()
    unreachable["backends"][KIND].update(host="127.0.0.1", port=outsider.new_port())
    another = {"default": KIND, "backends": {KIND: three.db.settings_for(three.schema + "-other")}}
    for storage, reason in [({"default": "sqlite"}, "a cluster needs storage that all nodes share"),
                            (another, "not the database of the token's cluster"), (unreachable, "connect")]:
        outsider.config["storage"] = storage
        outsider.write_config()
        assert reason in ctl(outsider, "cluster", "join", "-", stdin=token, check=False)
        assert not has_joined(outsider)


def test_join_writes_its_file_or_nothing(three, outsider):
    token = ctl(three[0], "cluster", "ca", outsider.name, outsider.address)
    assert "no token" in ctl(outsider, "cluster", "join", "-", stdin=token[:400], check=False)
    pathlib.Path(outsider.path("conf.d")).touch()
    assert "cluster.yml can't be written" in ctl(outsider, "cluster", "join", "-", stdin=token, check=False)
    assert not has_joined(outsider)
    os.unlink(outsider.path("conf.d"))
    settings = ctl(outsider, "cluster", "join", "-", "--print", stdin=token)
    assert three[2].address in settings and not os.path.exists(outsider.path("conf.d"))
    # As if the shell had redirected the output there.
    os.mkdir(outsider.path("conf.d"))
    pathlib.Path(outsider.path("conf.d", "cluster.yml")).touch()
    ctl(outsider, "cluster", "join", "-", stdin=token)
    assert os.listdir(outsider.path("conf.d")) == ["cluster.yml"]
    assert pathlib.Path(outsider.path("conf.d", "cluster.yml")).read_text() == settings


def test_a_server_without_the_section_refuses_the_database_of_a_running_cluster(three, outsider):
    """It keeps its control socket, because scripts for older versions start a node before it joins."""
    outsider.start()
    assert "of a cluster is running on this database" in outsider.log()
    assert "refuses to serve" in outsider.ctl("status").stdout
    for words in (("account", "register", "eve@" + outsider.domain, "a password"), ("reload",), ("upgrade",)):
        assert "refuses to serve" in outsider.ctl(*words, check=False).stderr
    with pytest.raises(ConnectionRefusedError):
        outsider.client().connect()
    token = ctl(three[0], "cluster", "ca", outsider.name, outsider.address)
    assert three[0].address in ctl(outsider, "cluster", "join", "-", "--dry-run", stdin=token)
    outsider.stop()
    ctl(outsider, "check-config")
    forced = subprocess.Popen([os.path.join(outsider.build, "meerkatd"), "--force", "-c",
                               outsider.path("meerkat.yml")], stderr=subprocess.DEVNULL)
    try:
        eventually(lambda: forced.poll() is not None or outsider.ctl("status", check=False).returncode == 0)
        assert "refuses" not in outsider.ctl("status").stdout
    finally:
        forced.terminate()
    assert forced.wait(60) == 0


def test_a_token_that_is_cut_is_refused(three, outsider):
    token = ctl(three[0], "cluster", "ca", outsider.name, outsider.address).strip()
    for length in (7, 40, len(token) // 3, len(token) // 2 // 4 * 4, len(token) - 40):
        assert "token" in ctl(outsider, "cluster", "join", "-", stdin=token[:length], check=False)
    assert not has_joined(outsider)


def test_a_second_ca_is_refused(three, outsider):
    words = "cluster", "ca", outsider.name, outsider.address
    assert "already has a CA" in ctl(outsider, *words, check=False)
    assert "stop all other nodes" in ctl(outsider, *words, "--replace", check=False)
    assert not has_joined(outsider)


def test_a_restore_refuses_while_other_nodes_run(three, tmp_path):
    three[1].ctl("backup", tmp_path / "backup")
    later = three[1].account()
    assert "stop all others first" in ctl(three[1], "restore", tmp_path / "backup", "--force", check=False)
    three[2].ctl("account", "check", later.jid)


def test_the_certificate_that_was_installed_last_serves_on_all_nodes(three, tmp_path):
    one, two, last = three
    domain = "renewed.test"
    first = certs.make(one.path("renewed"), domain, days=90)
    one.ctl("domain", "add", domain, "people", "--certificate", first)
    until_served(three, first, domain)

    # One that expires sooner wins, too: the operator may be replacing a key that has leaked.
    last.stop()
    second = certs.make(two.path("renewed"), domain, days=10)
    two.ctl("domain", "certificate", domain, second)
    until_served([one, two], second, domain)
    shutil.rmtree(second)
    shutil.copytree(certs.make(str(tmp_path), domain), second)
    two.ctl("certificate", "reload")
    until_served([one, two], second, domain)
    kept = shutil.move(second, tmp_path / "kept")
    last.start()
    until_served(three, kept, domain)

    for s in three:
        for path, mode in modes(s.path("data", "cluster")).items():
            assert mode & 0o77 == 0, path
    three.meet()


def test_certificates_that_a_node_brings_along(empty):
    """What `meerkatctl setup` makes gives way, and one for another name never spreads."""
    one = set_up(empty)[0]
    two = machine(empty, "two")
    subprocess.run([os.path.join(two.build, "meerkatd"), "-c", two.path("meerkat.yml"), "--setup", DOMAIN],
                   check=True, capture_output=True)
    join(two, one).start()
    until_served(empty, one.certs)

    certs.make(two.certs, "second.test")
    two.ctl("certificate", "reload")
    until_served(empty, two.certs, "second.test")
    until_served(empty, one.certs)
    # A restart is not an installation.
    one.restart()
    until_served([one], two.certs, "second.test")


def test_the_last_node_keeps_the_keys_and_becomes_a_single_server(empty):
    one = set_up(empty)[0]
    two = join(machine(empty, "two"), one).start()
    empty.meet()
    until_has_ca_key(two)
    until_served([two], one.certs)

    def leave(s):
        answer = ctl(s, "cluster", "leave")
        assert s.process.wait(60) == 0
        s.process = None
        return answer

    first = leave(one)
    until_sees(two, one="left")
    last = leave(two)
    assert os.path.exists(two.path("data", "cluster", "ca.key"))
    assert "no uploaded file with one copy" in first
    os.makedirs(two.certs, exist_ok=True)
    shutil.copy(last.split(DOMAIN + ": ")[1].splitlines()[0], os.path.join(two.certs, "fullchain.pem"))
    shutil.rmtree(two.path("conf.d"))
    until_served([two.start()], one.certs)
    assert ctl(two, "cluster", "ca", two.name, two.address).startswith("meerkat1.")


def test_each_node_saves_the_secret_that_signs_links_and_tokens(three):
    """A single server reads it from there, also after the restore of a node's backup."""
    shared, = {pathlib.Path(s.path("data", "secret.key")).read_bytes() for s in three.servers[:3]}
    assert pathlib.Path(three[1].path("data", "secret.key.before-cluster")).read_bytes() != shared


@pytest.mark.heavy
def test_a_node_can_keep_its_certificates_to_itself(empty):
    one = set_up(empty)[0]
    two = machine(empty, "two", has_certificate=True)
    two.tuning = two.tuning.replace("{", "{ share_certificates: no,")
    join(two, one).start()
    three = join(machine(empty, "three"), one).start()
    empty.meet()
    certs.make(one.certs, DOMAIN)
    one.ctl("certificate", "reload")
    until_served([three], one.certs)
    until_has_ca_key(two)
    until_served([two], two.certs)
    assert not os.path.exists(two.path("data", "cluster", "certificates"))


def test_the_ca_outlives_the_first_node_and_can_be_replaced(empty):
    one = machine(empty, "one", has_certificate=True, heartbeat="100ms")
    join(one, one).start()
    two = join(machine(empty, "two"), one).start()
    until_has_ca_key(two)
    until_served([two], one.certs)
    one.kill()
    until_sees(two, one="silent")
    ctl(two, "cluster", "takeover")    # the tests' leases last two minutes
    three = join(machine(empty, "three"), two).start()
    until_sees(three, two="alive")
    until_served([three], one.certs)

    two.stop()
    three.stop()
    # Neither the crashed node nor the stopped ones keep a single server from the database.
    machine(empty, "single", has_certificate=True).start().stop()
    join(two, two, "--replace").start()
    with pytest.raises(AssertionError, match="already has a CA, and this node's would be a second one"):
        three.start()
    join(three, two).start()
    until_sees(three, two="alive")
    until_has_ca_key(three)


def test_three_nodes_are_rebuilt_from_one_backup(empty, connect, tmp_path):
    """The backup is made on a node that neither created the CA nor has certificates of its own."""
    one, two, source = grow(set_up(empty))
    until_has_ca_key(source)
    alice, bob = one.account(), two.account()
    source.ctl("backup", "--all", tmp_path / "backup")
    certificate = shutil.copytree(one.certs, tmp_path / "certificate")
    ca = pathlib.Path(one.path("data", "cluster", "ca.pem")).read_text()
    for s in one, two:
        s.close()
    source.stop()
    shutil.rmtree(source.folder)

    source.ctl("restore", tmp_path / "backup")
    empty.schema += "-rebuilt"
    empty.servers = [source]
    source.config["storage"] = empty.storage()
    source.cafile = str(certificate / "fullchain.pem")
    source.start()
    for name in "one", "two":
        join(machine(empty, name), source).start()
    empty.meet()
    until_served(empty, certificate)
    assert pathlib.Path(empty[2].path("data", "cluster", "ca.pem")).read_text() == ca
    a, b = connect(alice, server=empty[1], presence=""), connect(bob, server=empty[2], presence="")
    sent = a.message(b.jid, "again")
    b.until(lambda e: e.get("id") == sent)


@pytest.mark.heavy
def test_the_last_node_restores_a_backup_of_another_cluster(empty, tmp_path):
    """The backup's CA and heartbeats must not lock the node out."""
    s = set_up(empty)[0]
    alice = s.account()
    s.ctl("backup", tmp_path / "backup")
    s.stop()
    join(s, s, "--replace").start()
    s.ctl("account", "unregister", alice.jid)
    s.ctl("restore", tmp_path / "backup", "--force")
    s.ctl("account", "check", alice.jid)


def test_a_restore_does_not_turn_a_node_into_another_one(empty, tmp_path):
    """Real nodes have the same paths, so one folder serves for both."""
    s = set_up(empty)[0]
    alice = s.account()
    s.ctl("backup", "--all", tmp_path / "backup")
    s.stop()
    settings = pathlib.Path(s.path("conf.d", "cluster.yml"))
    settings.unlink()
    os.unlink(s.path("conf.d", "tuning.yml"))
    s.name = "two"
    join(s, s, "--replace").start()
    s.ctl("account", "unregister", alice.jid)
    before = settings.read_text()
    assert "keys of node one" in ctl(s, "restore", tmp_path / "backup", "--force", check=False)
    ctl(s, "restore", tmp_path / "backup", "--force", "--rows-only")
    s.ctl("account", "check", alice.jid)
    assert settings.read_text() == before


def test_a_server_joins_with_settings_for_the_cluster_in_place(empty):
    one = machine(empty, "one", has_certificate=True)
    tuning = pathlib.Path(one.path("conf.d", "tuning.yml"))
    tuning.parent.mkdir(exist_ok=True)
    for text, fault in (("patience: 99", "cluster.patience"), ("seeds: [ 'a:1' ]", "cluster.name"),
                        ("name: one", "cluster.address")):
        tuning.write_text("cluster: { %s }" % text)
        assert fault in ctl(one, "cluster", "ca", one.name, one.address, check=False)
    one.tuning = "cluster: { patience: 3 }"
    tuning.write_text(one.tuning)
    join(one, one).start()
    assert [row["node"] for row in one.ctl_json("cluster", "status")] == ["one"]
