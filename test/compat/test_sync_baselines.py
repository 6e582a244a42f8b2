"""`import --sync` with the baselines of 0.3.0, and that release with this version's."""

import os

import pytest

from mk.server import BUILD, DOMAIN, STRANGE
from support.portable import rows
from support.releases import BEFORE_0_4, RELEASES, install

pytestmark = [pytest.mark.heavy, pytest.mark.skipif(not RELEASES, reason="no build of an older release")]
JWT = {"auth": ["jwt"], "plugins": {"jwt": {"secret": "k" * 40, "algorithm": "HS256", "audience": "none"}}}


def test_a_move_goes_on_across_an_upgrade_and_back(make_server, tmp_path):
    def restart(build):
        s.stop()
        install(s, build)
        s.start()

    def sync(names):
        roster = "<query xmlns='jabber:iq:roster'>%s</query>" % "".join(
            "<item jid='%s@far.test' subscription='both'/>" % n for n in names)
        (tmp_path / "a.xml").write_text(
            "<server-data xmlns='urn:xmpp:pie:0' meerkat-source='sql:main'>"
            "<host jid='%s'><user name='ann' password='secret'>%s</user></host>"
            "<host jid='%s'><user name='ann' meerkat-existing='true'>%s</user></host></server-data>" % (
                DOMAIN, roster, STRANGE, roster))
        report = rows(s.ctl_json("account", "import", tmp_path / "a.xml", "--sync"))
        return ["".join(sorted(r["contact"][0] for r in s.ctl_json("roster", "list", "ann@" + domain)))
                for domain in (DOMAIN, STRANGE)], "not known which" in str(report)

    old = os.path.join(RELEASES, BEFORE_0_4, "build")
    s = make_server({"storage": {"default": "sqlite", "backends": None}, "host_types": {"strangers": JWT}},
                    start=False)
    install(s, old)
    s.start()
    assert sync("abcd") == (["abcd", "abcd"], False)
    restart(BUILD)
    # That release did not record the source of an outside user's contact.
    assert sync("bcd") == (["bcd", "abcd"], True)
    assert sync("cd") == (["cd", "acd"], True)
    restart(old)
    assert sync("de") == (["de", "acde"], False)
    restart(BUILD)
    assert sync("e") == (["e", "acde"], True)
