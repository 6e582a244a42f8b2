"""meerkatctl region secret"""

import contextlib
import urllib.parse

import pytest

from mk import AuthFailed, certs, child, federation
from mk.api import Api
from mk.fast import Device
from mk.regions import Regions
from mk.traffic import Traffic, Verdict

UPLOAD = "urn:xmpp:http:upload:0"
ALL = {"token", "fast", "dialback", "slot"}


@pytest.fixture
def far(tmp_path):
    with contextlib.closing(federation.Played("far.test", certs.make(str(tmp_path), "far.test"))) as played:
        yield played


@pytest.fixture
def regions(far):
    def prepare(s):
        s.http = s.add_http()
        s.s2s_host, s.s2s_port = "127.0.0.1", s.new_port()
        s.config["listeners"].append(
            {"kind": "s2s", "address": s.s2s_host, "port": s.s2s_port, "tls": "starttls"})
        s.config["host_types"]["people"]["plugins"].update(
            upload={"url": "https://files.test"}, s2s={"domains": {"far.test": {"connect": [far.place]}}})
    with Regions(2, prepare=prepare) as made:
        yield made


class Credentials:
    """One of each kind that the secret signs, made in the region us."""

    def __init__(self, regions, far, connect):
        self.us, self.far, self.connect = regions["us"], far, connect
        account = self.us.account()
        self.token = self.us.command("auth-token request", user=account.jid)["rows"][0]["access"]
        self.device = Device(connect, account, "HT-SHA-256-NONE", server=self.us)
        self.device.password()
        c = connect(account, server=self.us)
        slot = c.iq("get", "<request xmlns='%s' filename='a' size='2'/>" % UPLOAD, to="upload." + c.domain)[0]
        self.slot = urllib.parse.urlsplit(child(slot, "put", UPLOAD).get("url"))
        c.message("someone@far.test", "Hello")
        with far.accept(id_="one") as stream:
            self.key = stream.expect("result", federation.DIALBACK).text
            stream.send("<db:result from='far.test' to='%s' type='valid'/>" % c.domain)
            stream.expect("message")

    def accepted(self, verifier):
        kinds = set()
        with contextlib.suppress(AuthFailed):
            c = self.connect(server=self.us).start()
            c.auth("X-OAUTH", self.token)
            c.sasl_result()
            kinds.add("token")
        with contextlib.suppress(AuthFailed):
            self.device.login()
            kinds.add("fast")
        with self.far.connect(verifier) as c:
            c.send("<db:verify from='far.test' to='%s' id='one'>%s</db:verify>" % (self.us.domain, self.key))
            if c.expect("verify", federation.DIALBACK).get("type") == "valid":
                kinds.add("dialback")
        with Api(self.us.http) as api:
            target = self.slot.path + "?" + self.slot.query
            if api.ask("PUT", target, b"hi", Content_Type="application/octet-stream").status != 403:
                kinds.add("slot")
        return kinds


def test_the_former_secret_holds_until_the_change_is_finished(regions, far, connect):
    eu, us = regions.servers
    old = Credentials(regions, far, connect)
    with contextlib.closing(Traffic(([eu], eu.account()), ([us], us.account()), 50).start()) as traffic:
        traffic.until_sent(10)
        eu.ctl("region", "secret")
        new = Credentials(regions, far, connect)
        assert old.accepted(eu) == new.accepted(eu) == ALL
        assert "--finish" in eu.ctl("region", "secret", check=False).stderr
        eu.ctl("region", "secret", "--finish")
        assert old.accepted(eu) == set()
        traffic.until_sent(10)
        traffic.stop_sending()
        assert traffic.finish() == Verdict()
    us.restart(hard=True)
    asia = regions.add("asia")
    assert (old.accepted(asia), new.accepted(asia)) == (set(), ALL)
    with Api(us.http) as api:
        assert api.ask("GET", old.slot.path).body == b"hi"


def test_a_change_needs_the_primary_and_all_regions(regions):
    eu, us = regions.servers
    assert "run it in 'eu'" in us.ctl("region", "secret", check=False).stderr
    regions.cut("us")
    regions.until_cut("eu", "us")
    assert "region us does not answer" in eu.ctl("region", "secret", check=False).stderr
    regions.heal()
    regions.until_linked()
    assert "has not been changed" in eu.ctl("region", "secret", "--finish", check=False).stderr
