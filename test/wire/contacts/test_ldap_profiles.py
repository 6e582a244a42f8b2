"""The plugin `ldap-profiles`, against a real slapd."""

import base64
import hashlib
import re

import pytest
import yaml

import mk
from mk import Account, child, children, text, to_str
from mk.pubsub import Node, ok
from mk.samba import line
from mk.slapd import BASE, PEOPLE, PROGRAM, Slapd, group, group_dn, person, person_dn

pytestmark = pytest.mark.skipif(not PROGRAM, reason="no slapd, or no ldap-utils")

DOMAIN = "meerkat.test"
ANNA = "anna@" + DOMAIN
NICK, FOUR = "http://jabber.org/protocol/nick", "urn:xmpp:vcard4"
DATA, METADATA = "urn:xmpp:avatar:data", "urn:xmpp:avatar:metadata"
PHOTO, OTHER = b"\xff\xd8\xff\0first", b"\x89PNG\r\n\x1a\nsecond"
STAFF = [person("anna", "secret", line("displayName", "Anna <Ädler>"), "givenName: Anna", "title: Buyer",
                "mail: postbox@mail.test", "telephoneNumber: 5550100", line("jpegPhoto", PHOTO)),
         person("ben", "secret")]


def b64(data):
    return base64.b64encode(data).decode()


def sha1(data):
    return hashlib.sha1(data).hexdigest()


class Site:
    def __init__(self, directory, server, connect):
        self.d, self.s, self.connect = directory, server, connect
        self.read()
        self.ben = self.login("ben")

    def login(self, name):
        return self.connect(Account(name, DOMAIN, "secret"), server=self.s, mechanism="PLAIN")

    def read(self):
        return self.s.command("ldap-profiles read", domain=DOMAIN)["rows"][0]

    def change(self, attribute, *values):
        self.d.ldap("ldapmodify", ldif="\n".join([
            "dn: " + person_dn("anna"), "changetype: modify", "replace: " + attribute,
            *(line(attribute, v) for v in values), ""]))
        self.read()

    def vcard(self, asker=None):
        return ok((asker or self.ben).iq("get", "<vCard xmlns='vcard-temp'/>", to=ANNA))[0]

    def pep(self, node):
        return to_str(Node(ANNA, node).items(self.ben))

    def search(self, query, asker):
        return asker.iq("set", "<query xmlns='jabber:iq:search'>%s</query>" % query, to="vjud." + DOMAIN)

    def find(self, query):
        answer = self.search(query, self.ben)
        return {i.get("jid"): text(i, "email") for i in children(ok(answer)[0], "item")}

    def metric(self, name):
        return int(re.search(r"(?m)^[^#\n]*ldap.profiles.%s_total.* (\d+)$" % name,
                             self.s.ctl("metrics").stdout)[1])


def configuration(d, ldap=None, **settings):
    common = {k: v for k, v in d.settings().items() if k != "capture_keys"}
    return {"host_types": {"people": {"auth": ["ldap", "internal"], "plugins": {
        "ldap": {**common, **(ldap or {})}, "ldap-profiles": {**settings, **common}}}}}


@pytest.fixture
def site(make_server, connect):
    d = Slapd(*STAFF, group("chat", person_dn("ben"))).start()
    yield lambda **settings: Site(d, make_server(configuration(d, **settings)), connect)
    d.close()


def test_somebody_who_never_logged_in_is_shown_and_found_also_in_an_outage(site):
    x = site()
    x.d.stop()
    assert "not updated" in x.s.ctl("ldap-profiles", "read", DOMAIN, check=False).stderr
    assert text(x.vcard(), "FN") == "Anna <Ädler>"
    assert text(child(x.vcard(), "PHOTO"), "BINVAL") == b64(PHOTO)
    assert "Ädler" in x.pep(NICK) and "Buyer" in x.pep(FOUR) and sha1(PHOTO) in x.pep(METADATA)
    assert list(x.find("<first>ann</first>")) == [ANNA]


def test_phone_and_email_are_only_for_the_domain(site, connect):
    x = site()
    stranger = connect(x.s.account(domain=mk.server.OTHER), server=x.s)
    ok(x.login("anna").iq("set", "<vCard xmlns='vcard-temp'><TEL><CELL/><NUMBER>7</NUMBER></TEL></vCard>"))
    assert [text(t, "NUMBER") for t in children(x.vcard(), "TEL")] == ["7", "5550100"]
    assert x.find("<email>postbox</email>") == {ANNA: "postbox@mail.test"}
    assert not re.search("5550100|postbox", to_str(x.vcard(stranger)) + x.pep(FOUR))
    assert x.search("<first>anna</first>", stranger).get("type") == "error"


def test_the_directory_wins_and_the_user_keeps_the_rest(site):
    x = site()
    anna = x.login("anna")
    ok(anna.iq("set", "<vCard xmlns='vcard-temp'><FN>Anna &lt;Ädler></FN><FN>Boss</FN></vCard>"))
    assert "Boss" not in to_str(x.vcard()) and b64(PHOTO) in to_str(x.vcard())
    ok(Node(ANNA, FOUR).publish(anna, "current", "<vcard xmlns='urn:ietf:params:xml:ns:vcard-4.0'>"
                                "<fn><text>Boss</text></fn><note><text>Chess</text></note></vcard>"))
    ok(Node(ANNA, NICK).publish(anna, "mine", "<nick xmlns='%s'>Boss</nick>" % NICK))
    ok(Node(ANNA, DATA).publish(anna, sha1(OTHER), "<data xmlns='%s'>%s</data>" % (DATA, b64(OTHER))))
    for info in "<info id='%s' bytes='14' type='image/png'/>" % sha1(OTHER), "":
        ok(Node(ANNA, METADATA).publish(anna, None, "<metadata xmlns='%s'>%s</metadata>" % (METADATA, info)))
        assert sha1(PHOTO) in x.pep(METADATA) and b64(PHOTO) in x.pep(DATA)
    x.change("title", "Seller")
    for shown in to_str(x.vcard()), x.pep(FOUR):
        assert "Chess" in shown and "Seller" in shown and "Boss" not in shown
    assert "Boss" not in x.pep(NICK)


def test_subscribers_end_with_the_directorys_name(site):
    x = site()
    ok(Node(ANNA, NICK).subscribe(x.ben, x.ben.jid))
    ok(Node(ANNA, NICK).publish(x.login("anna"), "mine", "<nick xmlns='%s'>Boss</nick>" % NICK))
    told = [to_str(x.ben.expect("message")) for _ in range(3)]
    assert ["Boss" in m for m in told] == [False, True, False]


def test_changes_follow_and_only_they_are_written(site):
    x = site(max_photo="1KB")
    x.change("roomNumber", "12")
    written = x.metric("changed")
    x.change("roomNumber", "13")
    assert x.metric("changed") == written
    x.change("jpegPhoto", OTHER)
    assert sha1(OTHER) in x.pep(METADATA)
    x.change("jpegPhoto", PHOTO * 200)
    assert x.metric("skipped") > 0 and "info" not in x.pep(METADATA) and child(x.vcard(), "PHOTO") is None
    x.change("title")
    assert "Buyer" not in to_str(x.vcard()) + x.pep(FOUR)


def test_leavers_are_hidden_and_nothing_is_deleted(site):
    x = site()
    x.d.remove("anna")
    x.read()
    assert x.find("<first>anna</first>") == {}
    x.d.add(STAFF[0])
    assert x.read()["changed"] == 0 and x.find("<first>anna</first>")
    x.s.config["host_types"]["people"]["plugins"]["ldap-profiles"]["base"] = "ou=typo," + BASE
    x.s.write_config()
    x.s.ctl("reload")
    assert "shows nobody" in x.s.ctl("ldap-profiles", "read", DOMAIN, check=False).stderr
    assert x.find("<first>anna</first>")
    x.s.ctl("account", "suspend", ANNA)
    assert x.find("<first>anna</first>") == {}


def test_a_leavers_profile_can_be_erased(site):
    x = site()
    x.d.remove("anna")
    x.read()
    assert "5550100" in x.s.ctl("storage", "export", ANNA).stdout
    x.s.ctl("storage", "erase", ANNA)
    x.read()
    assert not re.search("5550100|Buyer", x.s.ctl("storage", "export", ANNA).stdout)


def test_people_without_an_account_are_not_published(site):
    x = site(ldap={"groups": [group_dn("chat")]})
    assert x.find("<last>ben</last>") and not x.find("<last>anna</last>")
    assert x.ben.iq("get", "<vCard xmlns='vcard-temp'/>", to=ANNA).get("type") == "error"


def test_wrong_settings_are_refused(make_server):
    wrong = {"full_name": "{sn", "title": "a b", "unit": "%", "role": "x{", "photo": "{a}", "filter": "(a=b)"}
    with pytest.raises(AssertionError) as e:
        make_server({"host_types": {"people": {"plugins": {"ldap-profiles": {
            "servers": ["ldap://127.0.0.1:1"], "base": BASE, **wrong}}}}})
    assert all("ldap-profiles.%s'" % key in str(e.value) for key in wrong), e.value


PEERS = {"ejabberd.yml": """
hosts: [ a.test ]
ldap_base: "%s"
modules:
  mod_vcard:
    db_type: ldap
    ldap_vcard_map:
      FN: { "%%s (%%u)": [ givenName ] }
      FIRST: { "%%s": [ givenName ] }
      ORGNAME: { "Acme": [] }
      KEY: { "%%s": [ x ] }
""", "mongooseim.toml": """
[general]
hosts = ["a.test"]
[modules.mod_vcard]
backend = "ldap"
ldap.base = "%s"
ldap.vcard_map = [{vcard_field = "FN", ldap_pattern = "%%s (%%u)", ldap_field = "givenName"},
  {vcard_field = "GIVEN", ldap_pattern = "%%s", ldap_field = "givenName"},
  {vcard_field = "ORGNAME", ldap_pattern = "Acme", ldap_field = "o"},
  {vcard_field = "KEY", ldap_pattern = "%%s", ldap_field = "x"}]
"""}


def test_the_maps_of_other_servers_are_converted(server, site, tmp_path):
    made = []
    for file, content in PEERS.items():
        (tmp_path / file).write_text(content % PEOPLE)
        p = server.ctl("import", "config", tmp_path / file)
        assert "the field KEY" in p.stdout + p.stderr
        made += [t["plugins"]["ldap-profiles"] for t in yaml.safe_load(p.stdout)["host_types"].values()]
    assert made[0] == made[1]
    assert list(site(**made[0]).vcard().itertext()) == ["Anna (anna)", "Anna", "Acme"]


@pytest.mark.heavy
@pytest.mark.real_time("measures memory")
def test_grown_to_50000_people_in_the_directory(make_server):
    """One in 50 has a photo of 50 KB."""
    photo = line("jpegPhoto", PHOTO.ljust(50000))
    d = Slapd(*(person("p%d" % k, "x", "mail: p%d@mail.test" % k, *[photo][:k % 50 == 0])
                for k in range(50000)), more="sizelimit size.prtotal=unlimited",
              database="maxsize 1000000000\ndbnosync\nindex objectClass,uid eq").start()
    try:
        s = make_server({**configuration(d), "limits": {"memory": "256MB"}}, start=False)
        del s.config["domains"][mk.server.OTHER]
        s.start()
        s.wait_log("profiles are updated.* changed=50000", timeout=1800)
        before = d.log().count(" SRCH base=")
        assert s.command("ldap-profiles read", domain=DOMAIN)["rows"] == [
            {"people": 50000, "changed": 0, "skipped": 0, "failed": 0}]
        searches = d.log().count(" SRCH base=") - before
        with open("/proc/%d/status" % s.pid) as f:
            peak = int(re.search(r"VmHWM:\s*(\d+)", f.read())[1]) >> 10
        print("%d searches in a round, %d MB at most, %d CPU seconds" % (searches, peak, s.cpu_seconds()))
        assert searches < 1000 and (peak < 256 or s.sanitized)
    finally:
        d.close()


def test_each_email_address_and_the_whole_chat_address_find_her(site, connect):
    x = site()
    stranger = connect(x.s.account(domain=mk.server.OTHER), server=x.s)
    work, own = ["postbox@mail.test", "buying@mail.test"], ["first@home.test", "second@home.test"]
    x.change("mail", *work)
    ok(x.login("anna").iq("set", "<vCard xmlns='vcard-temp'>%s</vCard>" % "".join(
        f"<EMAIL><USERID>{address}</USERID></EMAIL>" for address in own)))
    for address in work + own:
        assert x.find(f"<email>{address}</email>") == {ANNA: address}
        assert (address in to_str(x.vcard(stranger))) == (address in own)
    assert x.find("<first>anna</first>") == {ANNA: work[0]}
    for asked, is_found in (ANNA, True), ("Anna@Meer", True), ("anna@other.test", False):
        form = f"<x xmlns='jabber:x:data' type='submit'><field var='user'><value>{asked}</value></field></x>"
        answer = x.ben.iq("set", f"<query xmlns='jabber:iq:search'>{form}</query>", to="vjud." + DOMAIN)
        assert (ANNA in to_str(ok(answer))) == is_found
