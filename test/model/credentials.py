"""Steps that issue and end credentials. A valid credential works, and an ended one never does."""

import pathlib
from dataclasses import dataclass

from mk import element

from .cast import ACCOUNTS, LOCAL, devices_of, owner
from .credential_kinds import KINDS, REVOCABLE, TOKENS, scram_credentials
from .failure import Failure
from .model import Model, need
from .story import BaseStory, overlapping

VALID, ENDED, UNKNOWN = "valid", "ended", "unknown"

# The kinds that end with each way in which an operator sets a password.
ENDED_BY = {"command": REVOCABLE, "link": REVOCABLE, "import": REVOCABLE, "import-keys": REVOCABLE,
            "keep-logins": ["fast", "oauth", "link"]}
ENDS_SESSIONS = ("command", "link", "import", "import-keys")


@dataclass(frozen=True)
class Credential:
    kind: str
    account: str
    label: str                   # of a password: the password
    device: str = None           # that it is issued to


class CredentialModel(Model):
    def __init__(self, *args):
        super().__init__(*args)
        self.credentials = {}    # Credential -> VALID, ENDED or UNKNOWN

    def held(self, account, kinds, states=(VALID,)):
        return [c for c, state in self.credentials.items()
                if c.account == account and c.kind in kinds and state in states]

    def must_work(self, c):
        """True or False; None if both are right."""
        if KINDS[c.kind].plugin in self.stopped:
            return False
        if self.accounts[c.account].suspended and c.kind != "invitation":
            return False
        return {VALID: True, ENDED: False, UNKNOWN: None}[self.credentials[c]]

    def _add_credential(self, kind, account, device=None, state=VALID):
        c = Credential(kind, account, self._new_text(kind), device)
        self.credentials[c] = state
        return c

    def _mark(self, account, kinds, state):
        self.credentials.update(dict.fromkeys(self.held(account, kinds, (VALID, UNKNOWN)), state))

    def _mark_password(self, name, state):
        self.credentials[Credential("password", name, self.accounts[name].password)] = state

    def _end_sessions(self, name):
        for device in devices_of(name):
            if device in self.sessions and self.sessions[device].sm:
                self._add_credential("resumption", name, device, ENDED)
        super()._end_sessions(name)

    def _data_erased(self, name):
        super()._data_erased(name)
        self._mark(name, TOKENS, UNKNOWN)

    def suspend(self, name):
        super().suspend(name)
        self._mark(name, ["link"], ENDED)

    def remove(self, name):
        super().remove(name)
        self._mark(name, REVOCABLE, ENDED)
        self._mark_password(name, ENDED)

    def issue(self, device, *kinds):
        me, _ = self._need_storage(device)
        need(not self.stopped & {KINDS[kind].plugin for kind in kinds})
        need("certificate" not in kinds or device.endswith("phone"))     # it needs TLS
        if "link" in kinds:
            self._mark(me, ["link"], ENDED)
        for kind in kinds:
            self._add_credential(kind, me, device)

    def revoke(self, device, kind):
        me, _ = self._need_storage(device)
        self._need_plugin(KINDS[kind].plugin)
        revoked = self.held(me, [kind])
        need(revoked and (kind != "certificate" or device.endswith("phone")))
        self.credentials.update(dict.fromkeys(revoked, ENDED))
        return revoked

    def _set_password(self, name, ended):
        self._mark_password(name, ENDED)
        self.accounts[name].password = self._new_text("password")
        self._mark_password(name, VALID)
        self._mark(name, ended, ENDED)

    def reset_password(self, name, how="command"):
        """Returns the account's reset links."""
        account, links = self.accounts[name], self.held(name, ["link"])
        need(account.exists and self.database_up)
        need(how != "link" or links and self.must_work(links[0]))
        self._set_password(name, ENDED_BY[how])
        if how in ENDS_SESSIONS:
            self._end_sessions(name)
            account.push.clear()
            for m in self.messages:
                m.pushes.difference_update(devices_of(name))
        return links

    def change_password(self, device):
        """Returns the account's other devices. While `push` is off, the own registration ends too."""
        me, _ = self._need_storage(device)
        others = [d for d in devices_of(me) if d != device]
        self._set_password(me, REVOCABLE)
        for other in others:
            self._end_session(other)
        without_push = devices_of(me) if "push" in self.stopped else others
        self.accounts[me].push.difference_update(without_push)
        for m in self.messages:
            m.pushes.difference_update(without_push)
        return others


class CredentialSteps(BaseStory):
    def __init__(self, *args):
        super().__init__(*args)
        self.issued = {}         # Credential -> Kind
        self.tried = {}          # Credential -> the circumstances of its last try
        for server in self.deployment.nodes():
            server.config["limits"]["wrong_passwords"] = 100000
            server.http_port = server.add_http()
            server.config["listeners"][0]["client_certificates"] = True

    def _issue_new_credentials(self):
        for c in self.model.credentials:
            if c not in self.issued:
                self.issued[c] = KINDS[c.kind](self, c.account, c.label)
                if c.device:
                    self.issued[c].issue(self.devices[c.device])

    def _sessions_ended(self, names):
        super()._sessions_ended(names)
        self._issue_new_credentials()

    def _try_credentials(self):
        """Those for which something has changed."""
        for c in self.model.credentials if self.model.database_up else ():
            wanted, account = self.model.must_work(c), self.model.accounts[c.account]
            now = wanted, account.exists and not account.suspended, KINDS[c.kind].plugin in self.model.stopped
            if wanted is not None and self.tried.get(c) != now and self.issued[c].works() != wanted:
                raise Failure("locked out" if wanted else "let in", "%s by %s" % (c.account, c.label))
            self.tried[c] = now

    def _after_step(self):
        super()._after_step()
        self._issue_new_credentials()
        self._try_credentials()

    def _last_checks(self):
        super()._last_checks()
        self.tried.clear()
        self._try_credentials()

    @overlapping
    def issue(self, name, *kinds):
        self._issue_new_credentials()

    @overlapping
    def revoke(self, name, kind):
        for c in self.expected:
            self.issued[c].revoke(self.devices[name])

    def _import_password(self, account, password, as_keys):
        server = self.deployment.home_server(account)
        if as_keys:
            user = "<user name='%s'>%s</user>" % (LOCAL[account], scram_credentials(password))
        else:
            user = "<user name='%s' password='%s'/>" % (LOCAL[account], password)
        host = element("host", None, user, jid=ACCOUNTS[account])
        pathlib.Path(server.path("import.xml")).write_text(element("server-data", "urn:xmpp:pie:0", host))
        server.ctl("account", "import", server.path("import.xml"), "--update")

    @overlapping
    def reset_password(self, account, how="command"):
        """how: a key of ENDED_BY."""
        password = self.model.accounts[account].password
        if how == "link":
            for failure in self.issued[self.expected[0]].submit():
                raise failure
        elif how.startswith("import"):
            self._import_password(account, password, how == "import-keys")
        else:
            self._command("account password", account, password=password, **{"keep-logins": how != "command"})
        if how in ENDS_SESSIONS:
            self._sessions_ended(devices_of(account))

    @overlapping
    def change_password(self, name):
        me = owner(name)
        fields = element("username", None, LOCAL[me])
        fields += element("password", None, self.model.accounts[me].password)
        self.devices[name].result("set", element("query", "jabber:iq:register", fields))
        if self.expected:
            self._sessions_ended(self.expected)
