"""meerkatctl setup --kind company with a directory or a provider, as docs/install/company.md has it."""

import contextlib
import os
import pty
import re

import pytest

import mk
from mk import samba, slapd
from mk.installed import DOMAIN, Installed, own_network
from support.oidc import GOOGLE, Provider

pytestmark = pytest.mark.real_time("uses network namespaces")

USAGE, FAILED = 2, 1
COMPANY = DOMAIN, "--kind", "company", "--resolver", "127.0.0.1", "--no-acme", "--no-webchat"
ANNA = "anna@" + DOMAIN


@pytest.fixture
def s():
    with own_network(), contextlib.closing(Installed()) as server:
        yield server


def is_clean(s):
    files = "conf.d/00-logins.yml", "ldap-password", "oidc-secret"
    return not any(os.path.exists(s.path(f)) for f in files)


def test_wrong_options_change_nothing(s):
    for words, complaint in (("--logins dc1", "begins with"), ("--base dc=a", "needs --logins"),
                             ("--logins ldap://127.0.0.1 --client-id a", "does not fit"),
                             ("--logins ldap://127.0.0.1", "--base is needed"),
                             ("--logins ldap://127.0.0.1 --bind-dn a@b.test", "on standard input")):
        assert complaint in s.setup(*COMPANY, *words.split(), status=USAGE)
    assert "needs --kind company" in s.setup(DOMAIN, "--logins", "internal", status=USAGE)
    s.write("host_types: { people: { auth: [ internal ] } }\n", "conf.d", "mine.yml")
    assert "sets 'auth'" in s.setup(*COMPANY, "--logins", "ldap://127.0.0.1", "--bind-dn", "a@b.test",
                                    input="x", status=FAILED)
    assert is_clean(s)


@pytest.mark.parametrize("place", ["cn=sysaccounts,cn=etc", "cn=users,cn=accounts"])
def test_the_base_for_freeipa_leaves_out_its_second_tree(s, place):
    s.setup(*COMPANY, "--logins", "ldap://127.0.0.1", "--bind-dn", f"uid=chat,{place},dc=test", input="x")
    with open(s.path("conf.d", "00-logins.yml")) as f:
        assert re.search(r"base: .?cn=users,cn=accounts,dc=test", f.read())


def test_it_asks_for_the_directory(s, connect):
    with contextlib.closing(slapd.Slapd(slapd.person("anna", "secret")).start()) as d:
        s.write(slapd.SERVICE_PASSWORD + "\n", "ldap-password")
        master, terminal = pty.openpty()
        os.write(master, ("%s\n%s\n\n\n%s\n" % (d.url, slapd.SERVICE, d.cafile)).encode())
        said = s.setup(*COMPANY, input=None, stdin=terminal)
        os.close(master)
        os.close(terminal)
        assert "tries the logins" in said and "warning" not in said
        s.start()
        assert connect(mk.Account("anna", DOMAIN, "secret"), server=s, mechanism="PLAIN").bare == ANNA


@pytest.mark.heavy
@pytest.mark.skipif(bool(samba.MISSING), reason=samba.MISSING)
def test_from_active_directory_to_a_phone(s, connect):
    people = samba.person("anna", "secret"), samba.person(
        "ben", "secret", "givenName: Benedikt", samba.line("thumbnailPhoto", b"\xff\xd8\xffben"))
    with contextlib.closing(samba.Samba(*people)) as dc:
        dc.start()
        s.setup(DOMAIN)
        s.start()
        words = *COMPANY, "--logins", dc.url_tls, "--bind-dn", "COMPANY\\service", "--base", samba.BASE
        assert "untrusted" in s.setup(*words, input="wrong", status=FAILED) and is_clean(s)
        words += "--logins-ca-file", dc.cafile
        said = s.setup(*words, input=samba.SERVICE_PASSWORD)
        assert "ldap: answers" in said and "https://home.test/account/" in said and "warning" not in said
        assert os.stat(s.path("ldap-password")).st_mode & 0o007 == 0

        password = re.search(r"mk-\S+", s.ctl("device-password", "create", ANNA, "phone").stdout)[0]
        phone = connect(mk.Account("anna", DOMAIN, password), server=s, mechanism="SCRAM-SHA-256")

        def finds_ben():
            s.ctl("ldap-profiles", "read", DOMAIN)
            return "ben@" in mk.to_str(phone.iq(
                "set", "<query xmlns='jabber:iq:search'><first>bene</first></query>", to="vjud." + DOMAIN))
        assert finds_ben()
        s.ctl("group", "create", DOMAIN, "everybody", "--everybody")
        other = connect(phone.account, server=s)
        assert "ben@" in mk.to_str(other.iq("get", "<query xmlns='jabber:iq:roster'/>"))
        other.close()
        assert "image/jpeg" in mk.to_str(phone.iq("get", "<vCard xmlns='vcard-temp'/>", to="ben@" + DOMAIN))
        dc.set("ben", "userAccountControl", samba.DISABLED)
        assert not finds_ben()
        dc.set("anna", "userAccountControl", samba.DISABLED)
        phone.close()
        s.restart()
        with pytest.raises(mk.AuthFailed):
            connect(phone.account, server=s)


@pytest.mark.heavy
def test_a_provider_is_tried(s):
    with contextlib.closing(Provider()) as provider:
        s.setup(*COMPANY, "--https-port", "8443")
        s.start()
        right = provider.settings()
        words = *COMPANY, "--logins", right["issuer"], "--client-id", right["client_id"]
        assert "oidc: fails" in s.setup(*words, input="wrong", status=FAILED) and is_clean(s)
        s.write("outdated", "oidc-secret")
        assert "correct it in " + s.path("oidc-secret") in s.setup(*words, status=FAILED)
        os.remove(s.path("oidc-secret"))
        mistyped = *COMPANY, "--logins", right["issuer"] + "/typo", "--client-id", right["client_id"]
        assert "/typo/.well-known/openid-configuration; is" in s.setup(*mistyped, input="x", status=FAILED)
        said = s.setup(*words, input=right["client_secret"])
        assert "oidc: answers" in said and "https://home.test:8443/oidc/callback" in said
        assert "https://home.test:8443/oidc/login?page=/account/&session=trial" in said


@pytest.mark.parametrize("domain, metadata", [("chat.home.test", GOOGLE), ("home.hoster.test", {})])
def test_the_settings_follow_the_domain_and_the_provider(s, domain, metadata):
    with contextlib.closing(Provider()) as provider:
        provider.metadata = metadata
        s.setup(domain)
        s.start()
        s.setup(domain, *COMPANY[1:], "--logins", provider.issuer, input=provider.settings()["client_secret"])
    with open(s.path("conf.d", "00-logins.yml")) as f:
        written = re.findall(r" (domains|google_workspace): \W?([\w.]+)", f.read())
    assert written == ([("domains", "home.test")] if metadata else [])
