"""The source `http-users`: MongooseIM's protocol for HTTP authentication, with a service that speaks it."""

import base64
import contextlib
import http.server
import threading
import time
import urllib.parse

import pytest

from mk import Account, AuthFailed, StreamError, certs, name, text
from mk.hook import BadDayHandler

DOMAIN = "meerkat.test"
ALICE = Account("alice", DOMAIN, "alice-secret")
BOB = Account("bob", DOMAIN, "bob-secret")


class Service:
    """Keeps passwords as it gets them. calls: what was asked, without passwords."""

    def __init__(self, users, basic=None, cafolder=None):
        self.users, self.basic, self.calls = dict(users), basic, []
        self.status = None             # of every answer, if it is to be wrong
        self.answers = {}              # method: (status, body), instead of the right answer
        self.silent = threading.Event()
        self.silent.set()
        service = self

        class Handler(BadDayHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                path, _, query = self.path.partition("?")
                self.answer(path, query)

            def do_POST(self):
                assert self.headers["Content-Type"] is None, "MongooseIM names none"
                self.answer(self.path, self.rfile.read(int(self.headers["Content-Length"])).decode())

            def answer(self, path, query):
                service.silent.wait(60)
                q = dict(urllib.parse.parse_qsl(query, keep_blank_values=True, strict_parsing=True))
                assert list(q) == ["user", "server", "pass"]
                code, body = service.handle(path, q, self.headers["Authorization"])
                with contextlib.suppress(OSError):
                    self.send_response(code)
                    self.send_header("Content-Length", str(len(body)))
                    self.end_headers()
                    self.wfile.write(body)

            def log_message(self, *args):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.url = "http://127.0.0.1:%d/users" % self.server.server_port
        if cafolder:
            import ssl
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(cafolder + "/fullchain.pem", cafolder + "/privkey.pem")
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
            self.url = self.url.replace("http:", "https:")
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def handle(self, path, q, authorization):
        method = path.removeprefix("/users/")
        self.calls.append((method, q["user"], q["server"]))
        if self.status:
            return self.status, b""
        if method in self.answers:
            return self.answers[method]
        if self.basic and authorization != "Basic " + base64.b64encode(self.basic.encode()).decode():
            return 401, b""
        who, has = q["user"], q["user"] in self.users
        if method == "check_password":
            return 200, b"true" if has and self.users[who] == q["pass"] else b"false"
        if method == "user_exists":
            return 200, b"true" if has else b"false"
        if method == "get_password":
            return (200, self.users[who].encode()) if has else (404, b"")
        if method == "register":
            if not has:
                self.users[who] = q["pass"]
            return 409 if has else 201, b""
        if method == "set_password":
            self.users[who] = q["pass"]
            return 204, b""
        if method == "remove_user":
            return (200 if self.users.pop(who, None) else 404), b""
        return 404, b""

    def asked(self, method):
        return sum(c[0] == method for c in self.calls)

    def close(self):
        self.silent.set()
        self.server.shutdown()
        self.server.server_close()


@pytest.fixture
def service():
    made = []

    def make(*users, **kw):
        made.append(Service({a.user: a.password for a in users or (ALICE, BOB)}, **kw))
        return made[-1]
    yield make
    for s in made:
        s.close()


@pytest.fixture
def serve(make_server):
    def make(service, auth=("http-users",), **settings):
        return make_server({"host_types": {"people": {"auth": list(auth), "plugins": {
            "http-users": {"url": service.url, **settings}}}}})
    return make


@pytest.fixture
def attempt(connect):
    """attempt(server, account, mechanism=): None, or the condition of its failure."""
    def login(server, account, mechanism="PLAIN", **kw):
        c = connect(server=server, domain=account.domain)
        c.account = account
        c.start()
        try:
            c.plain(**kw) if mechanism == "PLAIN" else c.scram(mechanism, **kw)
        except AuthFailed as e:
            return e.condition
        finally:
            c.kill()
        return None
    return login


def test_a_later_login_takes_one_request(service, serve, attempt):
    s = service()
    server = serve(s)
    assert attempt(server, ALICE) is None
    server.restart()
    s.calls.clear()
    assert attempt(server, ALICE) is None
    assert s.calls == [("check_password", "alice", DOMAIN)]


def test_login(service, serve, connect, attempt):
    s = service()
    server = serve(s)
    a = connect(ALICE, server=server, mechanism="PLAIN", presence="")
    assert a.bare == ALICE.jid
    # Only her very first login asks whether the service shows her, so that her deletion can be noticed.
    assert s.calls == [("check_password", "alice", DOMAIN), ("user_exists", "alice", DOMAIN)]
    assert attempt(server, ALICE, password="wrong") == "not-authorized"
    assert attempt(server, Account("nobody", DOMAIN, "alice-secret")) == "not-authorized"
    assert attempt(server, ALICE) is None
    assert s.asked("check_password") == 3, "a right password is remembered"
    # Who has never been here exists, too.
    a.message(BOB.jid, "for later")
    a.settle(BOB.jid)
    b = connect(BOB, server=server, mechanism="PLAIN", presence="")
    assert text(b.until(lambda e: name(e) == "message"), "body") == "for later"


def test_each_login_asks_if_nothing_is_remembered(service, serve, attempt):
    """A token can be taken back at any time."""
    s = service()
    server = serve(s, remember=0)
    for n in 1, 2:
        assert attempt(server, ALICE) is None
        assert s.asked("check_password") == n
    s.users["alice"] = "another"
    assert attempt(server, ALICE) == "not-authorized"


@pytest.mark.parametrize("mechanism", ["SCRAM-SHA-256", "PLAIN"])
@pytest.mark.parametrize("passwords", ["plain", "scram"])
@pytest.mark.parametrize("seconds", [0, 3])
def test_keys_are_remembered_no_longer_than_passwords(service, serve, attempt, mechanism, passwords, seconds):
    s = service()
    server = serve(s, remember="%ds" % seconds, passwords=passwords, hashes=["SHA-256"])
    old, new, leaver = server.account(), server.account(), server.account()
    newcomer = Account("newcomer", DOMAIN, new.password)
    for _ in range(2):
        assert [attempt(server, a, mechanism) for a in (old, leaver)] == [None, None]
        assert attempt(server, newcomer, mechanism) == "not-authorized"
    s.users[old.user] = s.users[newcomer.user] = s.users[new.user]
    del s.users[leaver.user]
    time.sleep(seconds)
    assert [attempt(server, a, mechanism) for a in (old, leaver)] == ["not-authorized"] * 2
    assert attempt(server, old, mechanism, password=new.password) is None
    assert attempt(server, newcomer, mechanism) is None


def test_values_arrive_as_they_are(service, serve, attempt):
    odd = ["&user=bob", "a=b&c", "100% +1", "Grüße \U0001f9a6", "two  spaces ", "a?b#c/d\\", "x" * 1000]
    people = [Account("u%d" % n, DOMAIN, p) for n, p in enumerate(odd)]
    server = serve(service(*people))
    for a in people:
        assert attempt(server, a, password=a.password + "x") == "not-authorized"
        assert attempt(server, a) is None, a.password


@pytest.mark.workaround("core.login-retry")
def test_an_outage_gives_apps_no_failure_at_which_they_give_up(service, serve, connect):
    s = service()
    server = serve(s)

    def log_in(software, account):
        c = connect(server=server)
        c.account = account
        agent = "<user-agent><software>%s</software></user-agent>" % software if software else ""
        c.start().sasl2("PLAIN", user_agent=agent)
    with pytest.raises(AuthFailed, match="not-authorized"):
        log_in("Monal IM", Account("bob", DOMAIN, "wrong"))
    s.status = 503
    with pytest.raises(AuthFailed, match="temporary-auth-failure"):
        log_in("Conversations", ALICE)
    with pytest.raises(StreamError, match="resource-constraint"):
        log_in("Monal IM", ALICE)
    with pytest.raises(StreamError, match="resource-constraint"):
        log_in(None, ALICE)


def test_the_server_proves_itself(service, serve, attempt):
    s = service(basic="meerkat:s3:cret")
    assert attempt(serve(s, basic_auth="meerkat:s3:cret"), ALICE) is None
    server = serve(s, basic_auth="meerkat:wrong")
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("is basic_auth right")


def test_the_service_proves_itself(service, serve, attempt, tmp_path):
    folder = certs.make(str(tmp_path / "service"), "127.0.0.1")
    s = service(cafolder=folder)
    assert attempt(serve(s, ca_file=folder + "/fullchain.pem"), ALICE) is None
    asked = len(s.calls)
    server = serve(s)
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("the web server does not answer.*certificate")
    assert len(s.calls) == asked, "no password has left"


def test_passwords_in_clear_text_are_good_for_scram(service, serve, attempt):
    s = service()
    server = serve(s, passwords="plain", hashes=["SHA-1", "SHA-256"])
    for mechanism in "SCRAM-SHA-1", "SCRAM-SHA-256", "PLAIN":
        for _ in range(3):
            assert attempt(server, ALICE, mechanism) is None
            assert attempt(server, ALICE, mechanism, password="wrong") == "not-authorized"
        assert attempt(server, Account("nobody", DOMAIN, "x"), mechanism) == "not-authorized"


def test_scram_keys_of_a_mongooseim(service, serve, attempt):
    """A record in its older format, for the password "burrow"; new accounts get the newer format."""
    flower = Account("flower", DOMAIN, "burrow")
    s = service(Account("flower", DOMAIN, "==SCRAM==,1uz4qu+KQUugwskB1Xc4HOe5reA=,"
                        "SnUp1KDnibrCiYe3JelmuG2gAPg=,XCvryMKj9aaB6qUuK4AQSw==,4096"))
    server = serve(s, passwords="scram")
    for mechanism in "SCRAM-SHA-1", "PLAIN":
        assert attempt(server, flower, mechanism) is None
        assert attempt(server, flower, mechanism, password="wrong") == "not-authorized"
    new = server.account()
    assert s.users[new.user].startswith("==MULTI_SCRAM==,10000,===SHA1===")
    for mechanism in "SCRAM-SHA-512", "SCRAM-SHA-1", "PLAIN":
        assert attempt(server, new, mechanism) is None
    assert s.asked("check_password") == 0


def test_accounts(service, serve, attempt):
    s = service()
    server = serve(s)
    new = server.account()
    assert s.users[new.user] == new.password
    assert attempt(server, new) is None
    assert server.ctl("account", "register", ALICE.jid, "x", check=False).returncode != 0
    assert s.users["alice"] == "alice-secret"
    server.ctl("account", "password", new.jid, "another")
    assert attempt(server, new) == "not-authorized"
    assert attempt(server, new, password="another") is None
    server.ctl("account", "unregister", new.jid)
    assert new.user not in s.users
    assert attempt(server, new, password="another") == "not-authorized"


def test_the_next_source_has_the_others(service, serve, attempt):
    s = service()
    server = serve(s, auth=("internal", "http-users"))
    own = server.account()
    server.config["host_types"]["people"]["auth"].reverse()
    server.restart()
    assert attempt(server, own) is None
    assert attempt(server, ALICE) is None
    assert attempt(server, ALICE, password="wrong") == "not-authorized"


def test_only_true_false_and_404_tell_whether_a_user_exists(service, serve, attempt):
    s = service()
    server = serve(s, passwords="plain")
    for answer in (429, b""), (408, b""), (302, b""), (400, b""), (200, b"<h1>Maintenance</h1>"):
        s.answers = {"user_exists": answer}
        assert server.request("account check", jid=ALICE.jid)["code"] == "try-again", answer
    s.answers = {"user_exists": (404, b"")}
    assert server.request("account check", jid=ALICE.jid)["code"] == "not-found"
    s.answers = {"check_password": (429, b"")}
    assert attempt(server, ALICE) == "temporary-auth-failure"
    s.status = 401
    assert attempt(server, ALICE, "SCRAM-SHA-256") == "temporary-auth-failure"


def test_nothing_is_kept_for_a_name_while_the_service_cannot_tell(service, serve, connect):
    s = service(ALICE)
    server = serve(s)
    alice = connect(ALICE, server=server, mechanism="PLAIN")
    s.status = 429
    alice.message(BOB.jid, "for the earlier Bob")
    alice.settle(BOB.jid)
    assert server.ctl("roster", "subscription", ALICE.jid, BOB.jid, "both", check=False).returncode != 0
    s.status = None
    server.ctl("upgrade")              # it waits for a last attempt of all work
    s.users[BOB.user] = BOB.password
    bob = connect(BOB, server=server, mechanism="PLAIN")
    bob.send("<iq type='set' id='list'><inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/></iq>")
    first = bob.recv()
    assert (first.get("id"), first.get("type")) == ("list", "result")


def test_a_service_that_fails_says_no_to_nobody(service, serve, attempt):
    s = service()
    server = serve(s, timeout="3s", remember=0)
    s.status = 503
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("reports a fault of its own.*status=503")
    s.status = None
    assert attempt(server, ALICE) is None
    s.silent.clear()
    assert attempt(server, ALICE) == "temporary-auth-failure"
    server.wait_log("the web server does not answer")
    s.silent.set()
    while attempt(server, ALICE) is not None:
        pass
    server.wait_log("the web server is back")


def test_a_password_is_sent_as_typed_and_then_prepared(service, serve, attempt):
    """RFC 4013 2.1: SASLprep drops a soft hyphen."""
    s = service()
    server = serve(s, remember=0)
    assert attempt(server, ALICE, password="alice-\u00adsecret") is None
    assert s.asked("check_password") == 2
    s.answers["check_password"] = 200, b"true\r\n"
    assert attempt(server, ALICE, password="any\u00adthing") is None
    assert s.asked("check_password") == 3


@pytest.mark.parametrize("passwords, answer, condition", [
    ("scram", (200, b"alice-secret"), "temporary-auth-failure"),
    ("scram", (503, b""), "temporary-auth-failure"),
    ("plain", (200, b"a control character: \x07"), "not-authorized")])
def test_stored_passwords_that_are_of_no_use(service, serve, attempt, passwords, answer, condition):
    s = service()
    s.answers["get_password"] = answer
    assert attempt(serve(s, passwords=passwords), ALICE, "SCRAM-SHA-256") == condition


def test_changes_that_the_service_refuses(service, serve, attempt):
    s = service()
    server = serve(s)

    def refused(*words):
        return server.ctl("account", *words, check=False).returncode == 1
    assert refused("password", "nobody@" + DOMAIN, "x") and s.asked("set_password") == 0
    s.answers = {"register": (404, b""), "set_password": (400, b""), "remove_user": (403, b"")}
    assert refused("register", "new@" + DOMAIN, "x") and s.asked("register") == 1
    assert refused("password", ALICE.jid, "another")
    server.wait_log("refuses a change.*method=set_password.*status=400")
    assert refused("unregister", ALICE.jid)
    assert attempt(server, ALICE) is None


def test_certificates_that_the_service_knows(service, make_server, connect, tmp_path):
    """get_certs: each certificate of the answer logs the user in, and no other."""
    first, second, other = (certs.make(str(tmp_path / n), "alice") for n in ("first", "second", "other"))
    s = service()
    server = make_server({"host_types": {"people": {"auth": ["http-users"], "plugins": {
        "http-users": {"url": s.url}, "certificates": {}}}}}, start=False)
    server.config["listeners"][0]["client_certificates"] = True
    server.start()

    def external(folder):
        c = connect(server=server, domain=DOMAIN)
        c.certificate = folder
        c.start()
        c.auth("EXTERNAL", ALICE.jid.encode())
        try:
            c.sasl_result()
        except AuthFailed as e:
            return e.condition
        c.bind()
        return c.bare
    assert external(first) == "not-authorized"
    s.answers["get_certs"] = 200, b"".join((tmp_path / n / "fullchain.pem").read_bytes()
                                           for n in ("first", "second"))
    assert [external(f) for f in (first, second, other)] == [ALICE.jid, ALICE.jid, "not-authorized"]
    s.answers["get_certs"] = 503, b""
    assert external(first) == "temporary-auth-failure"


def test_settings_that_can_not_work(make_server):
    server = make_server({})
    for settings, why in (({"url": "ftp://x/"}, "is no address like"),
                          ({"url": "http://a:b@x/"}, "password in it"),
                          ({"url": "http://x/?a=b"}, "query"), ({}, "url"),
                          ({"url": "http://x/", "basic_auth": "x"}, "a colon"),
                          ({"url": "http://x/", "passwords": "scram", "hashes": []}, "at least one")):
        server.config["host_types"]["people"]["plugins"]["http-users"] = settings
        server.write_config()
        r = server.ctl("reload", "--dry-run", check=False)
        assert r.returncode != 0 and why in r.stdout + r.stderr, r
