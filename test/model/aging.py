"""Steps in which weeks pass on one server, or its clock is wrong. Retention deletes all that it covers, and
nothing else. They need the simulation."""

import time

from mk import sim

from . import kept
from .cast import ACCOUNTS, TEMPORARY, owner
from .credential_kinds import KINDS
from .credentials import UNKNOWN, CredentialModel
from .erasure import OF_A_ROOM, OF_AN_ACCOUNT, ErasureModel, ErasureSteps
from .model import need
from .story import settling

HOUR, DAY = 3600, 86400
RETENTION_DAYS = 90              # pauses are whole weeks, so no message is just that old
EXPIRING = KINDS.keys() - {"password", "api"}
JOBS = 3                         # seconds for the periodic jobs that have become due


class AgingModel(CredentialModel, ErasureModel):
    day, has_aged, was_ahead = 0, False, False

    def _message(self, *args):
        m = super()._message(*args)
        m.day = self.day
        return m

    def _credentials_age(self, kinds=EXPIRING):
        for name in ACCOUNTS:
            self.credentials.update(dict.fromkeys(self.held(name, kinds), UNKNOWN))

    def _hours_pass(self, how):
        self._need_whole_site()
        self.has_aged = True
        for device in [d for d in self.sessions if not self.is_connected(d)]:
            self._end_session(device)
            # Its queue goes to the other session, which remembers what it has got for only 15 minutes.
            for m in self.messages:
                m.may_repeat_in_session |= m.to == owner(device) or owner(device) in m.recipients
        if how != "running":
            self.restart()

    def _expire(self, m):
        m.may_have_expired = True
        self._stop_editing(m)
        for name in ACCOUNTS:
            m.excuse(name)
        if self.day - m.day - m.uncertain_days <= RETENTION_DAYS:
            return
        for name in ACCOUNTS:
            self._erase(m.text, name, OF_AN_ACCOUNT, "retention")
        if m.to not in (*ACCOUNTS, TEMPORARY):
            self._erase(m.text, m.to, OF_A_ROOM, "retention")

    def pass_weeks(self, weeks, how="running"):
        self._hours_pass(how)
        self.day += 7 * weeks
        self._credentials_age()
        # While ids are ahead of the clock, a stop looks like the correction of a clock that was behind.
        for m in self.messages if self.was_ahead and how == "off" else ():
            m.uncertain_days += 7 * weeks
        old = [m for m in self.messages if self.day - m.day > RETENTION_DAYS]
        for m in old:
            self._expire(m)
        for account in self.accounts.values():
            for history in account.inbox.values():
                history[:] = [("maybe " + what.removeprefix("maybe "), None, epoch) if m in old
                              else (what, m, epoch) for what, m, epoch in history]

    def wrong_clock(self, days, how="running"):
        need(days)
        self._hours_pass(how)
        for m in self.messages if self.was_ahead and days > 0 else ():
            m.uncertain_days += days
        self.was_ahead |= days > 0
        self._credentials_age(["oauth"])


class AgingSteps(ErasureSteps):
    def _let_pass(self, seconds):
        """The connected devices answer what the server asks, so that they do not time out."""
        for device in self.devices.values():
            if not device.client:
                device.close()           # no silent connection outlasts the kernel's keepalive
        time.sleep(JOBS)
        self._acknowledge_everything()
        sim.skip(seconds)
        time.sleep(JOBS)

    def _has_aged(self):
        """For subclasses: checks what time may have changed."""

    def _while_stopped(self, action):
        self._acknowledge_everything()
        self.deployment.nodes()[0].stop()
        action()
        self.deployment.start_after_kill()
        self._started_again(None)

    @settling
    def pass_weeks(self, weeks, how="running"):
        """how: with "off", the server runs only for the last days, in which retention catches up."""
        with kept.watching(self):
            self._let_pass(DAY)          # ends the sessions that wait for a resumption
            if how == "running":
                self._let_pass((7 * weeks - 2) * DAY)
            else:
                self._while_stopped(lambda: sim.skip((7 * weeks - 2) * DAY))
            self._let_pass(DAY)
        self._has_aged()

    @settling
    def wrong_clock(self, days, how="running"):
        """For a good hour. how: with "boot", the server starts with the wrong clock, and again afterwards."""
        with kept.watching(self):
            for offset in days * DAY, 0:
                if how == "running":
                    sim.set_clock(1, offset)
                else:
                    self._while_stopped(lambda: sim.set_clock(1, offset))
                self._let_pass(HOUR + 60)
        self._has_aged()

    def _last_checks(self):
        super()._last_checks()
        self.wait_for(lambda: kept.missing_messages(self))
