"""A simulated server whose people come from a mock OpenID provider."""

import time

import mk
from mk.federation import NOBODY
from support.device_passwords import add, outcome
from support.leavers import ClientWithoutTls
from support.oidc import Visitor, config

BOSS = "boss@" + mk.server.DOMAIN


def refusal(**details):
    return 400, {"error": "invalid_grant", **details}


DOWN, UNEXPLAINED, TOO_OLD = (503, {}), refusal(), refusal(error_codes=[70043])
DISABLED, SIGNED_OUT = refusal(error_codes=[50057]), refusal(error_description="Stale token")


def wait(minutes, step=15):
    """In steps, so that rounds run between them."""
    for _ in range(minutes // step):
        mk.sim.skip(step * 60 - 3)
        time.sleep(3)


def serve(make_server, provider, **settings):
    s = make_server(config(provider.settings(**settings), admin={"administrators": [BOSS]},
                           **{"device-passwords": {}}), start=False)
    s.http, s.provider = s.add_http(), provider
    s.config["check"] = {"resolver": NOBODY, "interval": 0}
    s.config["host_types"]["people"]["plugins"]["oidc"]["redirect_url"] = (
        "http://127.0.0.1:%d/oidc/callback" % s.http)
    return s.start()


class Employee:
    """Has logged in with a browser, and has a phone."""

    def __init__(self, s, user=None, **claims):
        self.s, self.subject = s, s.provider.person(user, **claims)
        self.claims = s.provider.people[self.subject]
        self.browser = self.log_in()
        self.jid = self.browser.name
        self.phone = add(s, mk.Account(*self.jid.split("@"), ""))

    def log_in(self, *kind):
        return Visitor(self.s, self.s.provider).log_in(self.subject, *kind)

    def gets(self, answer):
        """For her refresh tokens; None: the usual one."""
        self.s.provider.answers[self.subject] = answer

    def state(self):
        return self.s.command("oidc show", user=self.jid)["rows"][0]["state"]

    def chats(self):
        with ClientWithoutTls(self.s, self.phone) as c:
            return outcome(c.start().plain) == "ok"
