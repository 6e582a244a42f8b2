"""`meerkatctl check`: logins, outside services, other servers, and a server that does not start."""

import contextlib
import copy
import glob
import http.server
import json
import os
import re
import socket
import subprocess
import threading

import mk
import pytest
from mk import component, samba
from mk.backends import until
from mk.federation import NOBODY, NOBODY_PORT
from mk.server import BUILD
from mk.slapd import PROGRAM as SLAPD, Slapd, person

DEAD = "http://" + NOBODY
AT_DEAD_PORT = {"host": "127.0.0.1", "port": NOBODY_PORT}
DEAD_DIRECTORY = {"servers": ["ldap://" + NOBODY], "base": "dc=example"}
TOKENS = {"audience": "chat", "bare_name_domains": "none"}
# Settings with which a plugin's service is not there.
SOURCES = {
    "ldap": DEAD_DIRECTORY, "http-users": {"url": DEAD}, "external": {"program": "/bin/false"},
    "jwt": {"jwks_url": "https://" + NOBODY, "algorithm": ["RS256"], **TOKENS},
    "oauthbearer": {"introspection_url": DEAD, **TOKENS}, "pam": {"socket": "missing"},
    "sasl": {"mechanisms": "", "saslauthd": "missing"},
    "sql": {"sqlite": "missing.db", "find": "SELECT p FROM u WHERE n = :user"},
}
BROKEN = {
    **SOURCES, "shared-roster": DEAD_DIRECTORY, "filter": {"url": DEAD}, "events": {"url": DEAD},
    "otel": {"url": DEAD}, "muc": {"password_url": DEAD}, "events-redis": AT_DEAD_PORT,
    "events-nats": AT_DEAD_PORT, "events-rabbitmq": AT_DEAD_PORT, "sessions-redis": AT_DEAD_PORT,
    "events-sns": {"url": DEAD, "region": "eu-west-1", "account": "1", "key": "k", "secret": "s",
                   "chat": "c"},
    "ldap-profiles": DEAD_DIRECTORY,
    "s3": {"url": DEAD + "/bucket", "key": "k", "secret": "s"},
    "app-push": {"mongoosepush": {"app": {"url": "https://" + NOBODY}}},
}
OTHERWISE = {
    **dict.fromkeys(("acme", "names", "oidc", "region", "s2s"), "has health checks with tests of their own"),
    **dict.fromkeys(("posh", "webpush"), "users and other domains choose the servers"),
    "http-client": "connects only for other plugins",
    "probe": "connects only for the checks",
}
BUILT = {os.path.basename(p)[:-3]: p for p in glob.glob(os.path.join(BUILD, "modules", "*.so"))}
SELF_CONTAINED = {"c", "m", "dl", "pthread", "gcc_s", "asan", "tsan", "ubsan", "gnutls", "z", "jansson",
                  "crypt", "nettle", "hogweed", "gmp", "idn", "idn2", "unistring", "xml2", "qrencode",
                  "archive", "pcre2-8"}


def problems(s, **args):
    """Without those that depend on the machine, or on the kit's storage."""
    return ["%(status)s %(check)s %(subject)s: %(finding)s -> %(advice)s" % r
            for r in s.command("check", **args)["rows"]
            if r["status"] in ("warning", "error") and r["check"] not in ("clock", "memory", "pgsql")]


def finds(s, pattern):
    found = problems(s)
    assert len(found) == 1 and re.search(pattern, found[0]), found


def make_plain(s):
    s.domain, s.port = "localhost", s.port_plain
    s.config.update(domains={s.domain: "people"}, listeners=s.config["listeners"][2:3],
                    check={"resolver": NOBODY, "timeout": "20s", "free_space": 0, "interval": 0})
    s.config["host_types"] = {"people": {"auth": ["internal"], "plugins": {
        name: {} for name in ("disco", "roster", "presence", "message")}}}
    return s


@pytest.fixture(scope="module")
def shared():
    with contextlib.closing(make_plain(mk.Server())) as s:
        s.good = copy.deepcopy(s.config)
        yield s.start()


def use(s, plugins=None, **host_type):
    people = s.config["host_types"]["people"]
    people.update(host_type)
    people["plugins"].update(plugins or {})
    s.write_config()
    s.command("reload", force=True)


@pytest.fixture
def s(shared):
    """Each finding has to go when the settings are right again."""
    yield shared
    shared.config = copy.deepcopy(shared.good)
    use(shared)
    assert problems(shared) == []


@pytest.fixture
def web():
    """An operator's own service, which gives web.answer to everything."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, body = made.answer
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(body.encode())
        do_POST = do_OPTIONS = do_DELETE = do_GET
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as made:
        made.url = "http://127.0.0.1:%d/x" % made.server_port
        threading.Thread(target=made.serve_forever, args=(0.02,), daemon=True).start()
        yield made
        made.shutdown()


def test_scram_is_offered_to_users_who_have_no_keys(s, web):
    web.answer = 200, "false"
    use(s, {"http-users": {"url": web.url}}, auth=["http-users", "internal"])
    finds(s, "^warning login http-users: .*Conversations.* -> enable the plugin device-passwords$")
    use(s, {"device-passwords": {}})
    assert problems(s) == []
    use(s, mechanisms=["PLAIN"])
    finds(s, "^warning login http-users: .* -> remove host_types.people.mechanisms$")


def test_without_the_plugin_probe_the_checks_say_what_they_leave_out(s):
    s.ctl("plugin", "stop", "probe")
    finds(s, "^error plugin probe: .*are not checked -> .*reload")
    assert "probe is not running" in s.ctl("dns", "records", s.domain, check=False).stderr


# ---- outside services ------------------------------------------------------------------------

def reaches_outside(path):
    """By the HTTP client in its descriptor, by a call of its own, or by a library."""
    with open(path, "rb") as f:
        if b"http-client/1\0" in f.read():
            return True
    elf = subprocess.check_output(["readelf", "-W", "--dynamic", "--dyn-syms", path], text=True)
    return bool(re.search(r"UND (connect|sendto|posix_spawnp?|exec[lv]\w*|popen|mk_link_connect)\b", elf) or
                set(re.findall(r"NEEDED.*\[lib(\S+?)\.so", elf)) - SELF_CONTAINED)


def test_each_plugin_with_an_outside_service_is_checked():
    """Give a new one mk_checks.services, and an entry in BROKEN. The core pings each storage backend."""
    backends = set(os.listdir(os.path.join(mk.server.ROOT, "storage"))) - {"sql"}
    found = {name for name, path in BUILT.items() if reaches_outside(path)}
    assert found - backends - set(OTHERWISE) == set(BROKEN) & set(BUILT)


@pytest.mark.parametrize("name", sorted(set(BROKEN) & set(BUILT)))
def test_a_service_that_is_not_there(s, name):
    needs = {"events": {"events": {}}, "app": {"push": {}}, "muc": {"http-client": {}},
             "ldap": {"vcard": {}}}
    use(s, {**needs.get(name.split("-")[0], {}), name: BROKEN[name], "device-passwords": {}},
        auth=[name if name in SOURCES else "internal"])
    finds(s, r"^error %s .*: fails, so .*: \S.* -> .*settings of %s" % (name, name))


@pytest.mark.parametrize("name, key, right", [case for case in [
    ("filter", "url", '{"data": {"verifyMessage": {"action": "BLOCK"}}}'), ("otel", "url", "{}"),
    ("http-users", "url", "false"), ("oauthbearer", "introspection_url", '{"active": false}'),
    ("s3", "url", "<ListBucketResult/>")] if case[0] in BUILT])
def test_a_service_that_refuses_the_credentials(s, web, name, key, right):
    web.answer = 401, ""
    use(s, {name: {**BROKEN[name], key: web.url}, "device-passwords": {}},
        auth=[name if name in SOURCES else "internal"])
    finds(s, "^error %s .*status 401" % name)
    web.answer = 200, right
    assert problems(s) == []


@pytest.mark.skipif("s3" not in BUILT, reason="built without libcurl")
@pytest.mark.parametrize("answer", [(200, ""), (404, "<Error><Code>NoSuchKey</Code></Error>")])
def test_a_folder_in_place_of_a_bucket(s, web, answer):
    web.answer = answer
    use(s, {"s3": {**BROKEN["s3"], "url": web.url}})
    finds(s, "^warning s3 .*can't be listed")


@pytest.mark.skipif("s3" not in BUILT, reason="built without libcurl")
def test_a_folder_of_a_bucket_that_the_host_names(s, web_service):
    listing = "/?list-type=2&max-keys=1&prefix=hook%2Fupload%2F"
    web_service.answer(404, "<ListBucketResult/>")
    web_service.status_for = lambda body: 200 if web_service.requests[-1].path == listing else None
    use(s, {"s3": {**BROKEN["s3"], "url": web_service.url}})
    assert problems(s) == []


def test_a_hook_that_does_not_take_events(s, web):
    web.answer = 404, ""
    use(s, {"events": {"url": web.url}})
    with mk.Client(s, s.account()).login(tls=None):
        s.wait_log("events have to wait.*404")
        finds(s, "^error events .*are waiting.*404")
        web.answer = 200, ""
        assert problems(s) == []


def test_an_error_goes_by_itself_after_the_repair(s, web):
    web.answer = 502, ""
    use(s, {"events": {"url": web.url}})
    s.config["check"].update(interval="100ms", probe_interval="1h")
    use(s)
    until(lambda: 'meerkat_check_findings{status="error"} 1' in s.ctl("metrics").stdout)
    web.answer = 200, ""
    until(lambda: 'meerkat_check_findings{status="error"} 0' in s.ctl("metrics").stdout)


@pytest.mark.skipif(not SLAPD, reason="no slapd, or no ldap-utils")
def test_a_directory(s):
    with contextlib.closing(Slapd(person("alice", "secret"))) as d:
        d.start()
        for wrong, expected in (({"bind_password": "typo"}, "^error .*refuses bind_dn"),
                                ({"base": "dc=typo"}, "^error .*dc=typo finds nobody"),
                                ({"ca_file": s.cafile}, "^error .*certificate"),
                                ({"servers": [d.url, "ldap://" + NOBODY]}, "^warning .*another server")):
            use(s, {"ldap": d.settings(**wrong)}, auth=["ldap"])
            finds(s, expected)
        use(s, {"ldap": d.settings()}, auth=["internal"])
        finds(s, "^warning login ldap: .*not named in 'auth'")
        use(s, {"ldap": d.settings(capture_keys=False)}, auth=["ldap"], mechanisms=["SCRAM-SHA-1"])
        finds(s, "^error login .*nobody can log in.*choose from PLAIN$")
        use(s, {"device-passwords": {}}, mechanisms=[])
        d.stop()
        finds(s, "^error ldap")
        d.start()
        assert problems(s) == []


@pytest.mark.skipif(not SLAPD, reason="no slapd, or no ldap-utils")
@pytest.mark.parametrize("hidden,is_found", [("*", True), ("user1", False)])
def test_a_directory_that_hides_its_ids(s, hidden, is_found):
    rule = f"access to filter=(uid={hidden}) attrs=entryUUID by * none"
    with contextlib.closing(Slapd(*(person("user%d" % k, "secret") for k in range(30)), database=rule)) as d:
        use(s, {"ldap": d.start().settings(), "device-passwords": {}}, auth=["ldap"])
        assert ["does not show entryUUID" in p for p in problems(s)] == [True] * is_found


@pytest.mark.heavy
@pytest.mark.outside("starts Samba")
@pytest.mark.skipif(bool(samba.MISSING), reason=samba.MISSING)
def test_an_active_directory_that_hides_its_locks(s):
    deny_reading_control = "(OD;CI;RP;bf967a68-0de6-11d0-a285-00aa003049e2;;AU)"
    with contextlib.closing(samba.Samba(*(samba.person("user%d" % k, "secret") for k in range(5)))) as d:
        use(s, {"ldap": d.start().settings(filter="(sAMAccountName=%u)"), "device-passwords": {}},
            auth=["ldap"])
        assert problems(s) == []
        subprocess.run(["samba-tool", "dsacl", "set", "-s", d.conf, "-H", d.path("private", "sam.ldb"),
                        "--objectdn", samba.USERS, "--sddl", deny_reading_control], check=True)
        finds(s, "^warning ldap .*does not show userAccountControl")


def test_a_gateway(s):
    port = s.new_port()
    s.config["listeners"].append({"kind": "component", "address": "127.0.0.1", "port": port, "tls": "none"})
    use(s, {"component": {"components": {"irc.@HOST@": {"secret": "right"}}}})
    finds(s, "component irc.localhost: is not connected ->")
    with component.Component(s, port, "irc.localhost") as gateway:
        gateway.begin()
        gateway.handshake("wrong")
        s.wait_log("component refused")
    finds(s, "is not connected; .*wrong secret")
    with component.Component(s, port, "irc.localhost") as gateway:
        gateway.login("right")
        assert problems(s) == []


def test_a_proxy_that_is_down(s):
    port = s.add_http(public_url="https://" + NOBODY)
    use(s)
    finds(s, "^error web .*refused -> .*port %d" % port)


# ---- settings --------------------------------------------------------------------------------

@pytest.mark.parametrize("mechanisms, expected", [
    (["SCRAM-SHA256"], "^error login .*SCRAM-SHA256, so nobody can log in -> .*SCRAM-SHA-256"),
    (["PLAIN", "plain"], "^warning login .*mechanism plain ->")])
def test_a_mistyped_mechanism(s, mechanisms, expected):
    use(s, mechanisms=mechanisms)
    finds(s, expected)


def test_a_mistyped_administrator(s):
    use(s, {"adhoc": {}, "admin": {"administrators": ["boss@locahost"]}})
    finds(s, "admin boss@locahost: .*not a domain of this server -> .*admin.administrators")
    use(s, {"admin": {"administrators": ["boss@localhost"]}, "muc": {"admins": ["boss@localhost"]}})
    finds(s, "admin boss@localhost: .*has no account")
    s.account("boss")
    assert problems(s) == []


def test_a_plugin_that_is_stopped_or_left_out(s):
    s.ctl("plugin", "stop", "message")
    finds(s, "plugin message: .*not running -> .*reload")
    use(s)
    assert problems(s) == []
    del s.config["host_types"]["people"]["plugins"]["message"]
    use(s)
    finds(s, "plugin message: is not enabled")


# ---- other servers ---------------------------------------------------------------------------

def test_outgoing_connections(network):
    def federation(**args):
        return ["%(status)s %(subject)s: %(finding)s -> %(advice)s" % r
                for r in a.command("check", **args)["rows"] if r["check"] == "federation"]
    a, b = network.server("a.example"), network.server("chat.b.example")
    a.config["check"] = {"resolver": NOBODY, "timeout": "20s"}
    network.know(a, "*.b.example", "%s:%d" % (b.s2s_host, b.s2s_port))
    network.know(b, "a.example", "%s:%d" % (a.s2s_host, a.s2s_port))
    a.start()
    assert re.match("skipped .*not tested.*--peer", *federation())
    assert re.match("error .*refused.*outgoing connections to TCP port 5269", *federation(peer=b.domain))
    assert re.match("warning chat.b.example", *federation())
    b.start()
    assert re.match("ok chat.b.example: can be reached", *federation())
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, \
            socket.create_connection(full.getsockname()):       # the kernel now drops, as a firewall does
        network.know(a, "c.example", "%s:%d" % full.getsockname())
        a.config["check"]["timeout"] = "5s"
        use(a)
        assert re.match("error .*outgoing connections", *federation(peer="c.example"))


# ---- the start -------------------------------------------------------------------------------

def why_down(s):
    p = subprocess.run([s.build + "/meerkatctl", "-c", s.path("meerkat.yml"), "check", "--json"],
                       capture_output=True, text=True, timeout=60)
    assert p.returncode == 3, p.stderr
    row, = json.loads(p.stdout)
    return "%(subject)s: %(finding)s" % row


def test_why_a_server_is_not_running(make_server):
    s = make_plain(make_server(start=False))
    database = s.path("data", "own.db")
    s.config["storage"] = {"default": "sqlite", "backends": {"sqlite": {"file": database}}}
    with socket.create_server(("127.0.0.1", s.port_plain)):
        with pytest.raises(AssertionError, match="ended with status 1"):
            s.start()
        assert re.match(r"c2s port \d+: is already in use by .*\(process %d\)" % os.getpid(), why_down(s))
    assert why_down(s) == "meerkatd: is not running"
    with open(database, "r+b") as f:
        f.write(b"garbage" * 1000)
    with pytest.raises(AssertionError, match="ended with status 1"):
        s.start()
    assert re.search("could not start.*own.db.*damaged.*restore", why_down(s))
    os.remove(database)
    s.start().kill()
    assert "was killed" in why_down(s)
    s.config["listeners"][0]["address"] = "198.51.100.1"
    s.write_config()
    assert "does not have the address" in why_down(s)


@pytest.mark.real_time("replaces the cgroup file, as a simulation does")
def test_a_service_that_does_not_start_at_boot(make_server, tmp_path):
    """The server sees systemd's files in a mount namespace of its own."""
    s = make_plain(make_server(start=False))
    wants = tmp_path / "systemd" / "system" / "multi-user.target.wants"
    wants.mkdir(parents=True)
    (tmp_path / "cgroup").write_text("0::/system.slice/meerkat.service\n")
    (tmp_path / "meerkatd").write_text(
        "#!/bin/sh\nexec unshare -rm sh -ec 'mount --bind {0} /run; mount --bind {0}/systemd /etc/systemd; "
        "mount --bind {0}/cgroup /proc/$$/cgroup; ulimit -n 1024; exec \"$@\"' - {1}/meerkatd \"$@\"\n"
        .format(tmp_path, s.build))
    (tmp_path / "meerkatd").chmod(0o755)
    s.build = str(tmp_path)
    s.start().build = BUILD
    assert "after a reboot -> run 'systemctl enable meerkat.service'" in problems(s)[1]
    (wants / "meerkat.service").touch()
    finds(s, "open files: are limited to 1024")


@pytest.mark.parametrize("of_plugin, of_listener, routes, warns", [
    (["stat"], [], [], True), ([], ["stat"], [], True), ([], "stat", ["api", "graphql"], True),
    ([], [], [], False), (["stat"], ["stat"], ["graphql"], False)])
def test_categories_that_do_not_limit_the_api(make_server, of_plugin, of_listener, routes, warns):
    s = make_plain(make_server(start=False))
    s.config["host_types"]["people"]["plugins"].update({
        "http-api": {}, "graphql": {"allowed_categories": of_plugin}})
    s.add_http(allowed_categories=of_listener, routes=routes)
    assert sum("does not limit the route 'api'" in line for line in problems(s.start())) == warns
