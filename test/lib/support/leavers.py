"""A server whose people come from an outside source, and all the ways in which one of them has access."""

import contextlib
import shutil
import time
import uuid

import pytest

import mk
import mk.component
import mk.sim
from mk import Account, AuthFailed, Client, child, element, name, text
from mk.api import Api, basic
from mk.client import StreamClosed
from mk.fast import Device
from mk.scram import b64
from mk.slapd import BASE, PROGRAM, Slapd, person, person_dn

DOMAIN, PASSWORD, DAY = "meerkat.test", "first-secret", 86400
TOKENS = "erlang-solutions.com:xmpp:token-auth:0"
GRANTS = {"fast", "oauth", "web", "api", "device"}
EVERYTHING = GRANTS | {"session", "password"}
needs_slapd = pytest.mark.skipif(not (PROGRAM and shutil.which("ldapmodify")),
                                 reason="no slapd, or no ldap-utils")

POLICY = f"""dn: cn=policy,{BASE}
objectClass: device
objectClass: pwdPolicy
cn: policy
pwdAttribute: userPassword
pwdLockout: TRUE
pwdMaxFailure: %d
"""
# Attributes of FreeIPA, 389 Directory Server and Active Directory, for entries of the class extensibleObject.
FOREIGN_SCHEMA = "".join(
    f"attributetype ( 1.1.2.{k} NAME '{attribute}' SUP name )\n" for k, attribute in enumerate((
        "nsAccountLock", "krbPrincipalExpiration", "krbLastPwdChange", "ipaUniqueID", "pwdUpdateTime",
        "pwdLastSet", "whenChanged", "userAccountControl", "sAMAccountName", "userPrincipalName")))


class Staff(Slapd):
    """OpenLDAP with password policies. The first people are imported, so they have no stamp."""

    def __init__(self, names, *entries, max_failures=0):
        super().__init__(
            POLICY % max_failures, *(person(n, PASSWORD) for n in names), *entries, names=(),
            more=FOREIGN_SCHEMA + "moduleload ppolicy",
            database="maxsize 1000000000\ndbnosync\nindex objectClass,uid eq\n"
            f'overlay ppolicy\nppolicy_default "cn=policy,{BASE}"')

    def settings(self, **more):
        return super().settings(**{"starttls": False, "capture_keys": False, **more})

    def set(self, uid, attribute, *values):
        lines = [f"dn: {person_dn(uid)}", "changetype: modify", f"replace: {attribute}"]
        self.ldap("ldapmodify", "-e", "relax", ldif="\n".join(lines + [f"{attribute}: {v}" for v in values]))

    def lock(self, uid):
        self.set(uid, "pwdAccountLockedTime", "000001010000Z")

    def unlock(self, uid):
        self.set(uid, "pwdAccountLockedTime")

    def replace(self, *uids, password=PASSWORD):
        self.ldap("ldapdelete", *map(person_dn, uids))
        self.add(*(person(uid, password) for uid in uids))


def settings_for(auth, **plugins):
    return {"limits": {"wrong_passwords": 10000}, "host_types": {"people": {"auth": list(auth), "plugins": {
        "http-api": {"accounts": True}, "component": {"secret": "shared"}, "device-passwords": {},
        "auth-token": {}, "fast": {}, **plugins}}}}


@contextlib.contextmanager
def serving(auth, prepare=lambda server: None, **plugins):
    with contextlib.closing(mk.Server(settings_for(auth, **plugins))) as s:
        s.http = s.add_http()
        mk.component.listen(s)
        prepare(s)
        yield s.start()


def suspended(server):
    """The word for each suspended name."""
    words = {"has locked": "locked", "no longer": "missing", "another person": "replaced"}
    return {row["jid"].split("@")[0]:
            next((w for k, w in words.items() if k in (row["reason"] or "")), "manual")
            for row in server.command("account suspended").get("rows", [])}


def minutes_pass(minutes, *people):
    """In a simulation. Their apps keep their connections alive."""
    for _ in range(minutes):
        time.sleep(1)                  # rounds begin at whole minutes, and a skip would time them out
        mk.sim.skip(58)
        time.sleep(1)
        for p in people:
            p.is_online()


class ClientWithoutTls(Client):
    """The tests outlive the server's certificate."""

    def start(self, tls=None):
        self.connect(self.server.port_plain).open()
        return self


class Person:
    """The owner of some credentials. A name's next owner is another Person."""

    def __init__(self, server, user, password=PASSWORD):
        self.server, self.user, self.password, self.jid = server, user, password, f"{user}@{DOMAIN}"
        self.session, self.grants = None, {}

    def client(self):
        return ClientWithoutTls(self.server, Account(self.user, DOMAIN, self.password))

    def http(self, who, method, path, body=None):
        with Api(self.server.http, who) as api:
            return api(method, "/api/v1" + path, body)

    def opens_api(self, who):
        return self.http(who, "GET", f"/accounts/{self.jid}/offline")[0] == 200

    def sasl(self, mechanism, data):
        with self.client() as c:
            c.start().auth(mechanism, data)
            return name(c.recv()) == "success"

    def logs_in(self, password=None):
        return self.sasl("PLAIN", f"\0{self.user}\0{password or self.password}".encode())

    def connect(self):
        self.disconnect()
        self.session = self.client().login(mechanism="PLAIN")
        return self

    def disconnect(self):
        if self.session:
            self.session.kill()
        self.session = None

    def is_online(self):
        try:
            if self.session:
                self.session.ping()
        except (StreamClosed, OSError):
            self.disconnect()
        return self.session is not None

    def save_login(self, mechanism="PLAIN"):
        """Returns a function that logs in by FAST, and asks for a new token."""
        phone = Device(lambda server: c, Account(self.user, DOMAIN, self.password))

        def works():
            nonlocal c
            with self.client() as c, contextlib.suppress(AuthFailed):
                return bool(phone.login(inline=phone.request()))
            return False
        with self.client() as c:
            phone.password(mechanism)
        return works

    def equip(self):
        """Opens a session, and obtains a grant of each kind."""
        self.connect()
        items = child(self.session.iq("get", element("query", TOKENS), self.jid), "items", TOKENS)
        web = self.http(basic(self.jid, self.password), "POST", "/login", {})[1]["session"]
        label = uuid.uuid4().hex
        api, = self.server.request("api-token create", name=label, user=self.jid)["rows"]
        device, = self.server.request("device-password create", user=self.jid, name=label)["rows"]
        self.grants = {
            "fast": self.save_login(),
            "oauth": lambda: self.sasl("X-OAUTH", text(items, "refresh_token", TOKENS)),
            "web": lambda: self.opens_api("Session " + b64(f"{self.jid}:{web}".encode())),
            "api": lambda: self.opens_api("Bearer " + api["token"]),
            "device": lambda: self.logs_in(device["password"])}
        return self

    def access(self):
        """What works now. The session comes first, because a login makes the server ask the source."""
        ways = {"session": self.is_online, **self.grants,
                "password": lambda: self.logs_in() or self.opens_api(basic(self.jid, self.password))}
        return {way for way, works in ways.items() if works()}
