"""Beside a real MongooseIM 6.8, whose self-contained release $MONGOOSEIM names."""

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from mk import Account, AuthFailed, text
from mk.fast import Device
from mk.muc import MUC, submit
from support import auth_token
from support.convert import GARDEN, MySql, PgSql
from support.mongooseim.servers import CLOSED, DOMAIN, PROVISION_KEY, RELEASE, TENANT, Converted, MongooseIM
from support.mongooseim.story import Story

pytestmark = [pytest.mark.outside("starts MongooseIM"),
              pytest.mark.skipif(not RELEASE, reason="no MongooseIM: set MONGOOSEIM")]
FIRST, LAST = map(int, os.environ.get("MEERKAT_TEST_SEEDS", "1-5").split("-"))


@pytest.fixture
def old(request, tmp_path):
    with contextlib.closing(MongooseIM(tmp_path / "old", getattr(request, "param", PgSql))) as site:
        site.start()
        yield site


@pytest.fixture
def new(make_server, tmp_path):
    with contextlib.closing(Converted(tmp_path / "new", make_server(start=False))) as site:
        yield site


def test_both_servers_answer_push_and_post_alike(old, new):
    def difference(seed):
        with contextlib.closing(Story(seed, old, new)) as story:
            try:
                story.run(80)
                story.read_all()
            except AssertionError as e:
                return str(e)
    with ThreadPoolExecutor(6) as pool:            # a story mostly waits
        failures = [d for d in pool.map(difference, range(FIRST, LAST + 1)) if d is not None]
    assert not failures, "\n\n".join(failures)


def request_tokens(client):
    answer = client.iq("get", "<query xmlns='erlang-solutions.com:xmpp:token-auth:0'/>", to=client.bare)
    return [e.text for e in answer[0]]


@pytest.mark.parametrize("old", [PgSql, MySql], indirect=True)
def test_a_site_is_the_same_after_the_move(old, new, connect):
    for seed in range(2):
        Story(seed, old).run(150)
    for domain in TENANT, CLOSED:
        old.ask("domain.addDomain", "domain", domain=domain, hostType="tenants")
    juliet, romeo, tenant, closed = people = [Account(user, domain, "secret") for user, domain in (
        ("juliet", DOMAIN), ("romeo", DOMAIN), ("tess", TENANT), ("carl", CLOSED))]
    for a in people:
        old.ask("account.registerUser", "jid", domain=a.domain, username=a.user, password=a.password)
    old.ask("domain.disableDomain", "domain", domain=CLOSED)
    old.ask("domain.setDomainPassword", domain=TENANT, password="of the tenant")

    def login(account, server, **more):
        return connect(account, server=server, mechanism="SCRAM-SHA-256", **more)
    revoked = request_tokens(login(juliet, old))[1]
    old.ask("token.revokeToken", user=juliet.jid)
    tokens = request_tokens(login(juliet, old))
    phone = Device(connect, juliet, server=old)
    phone.password()
    owner = login(juliet, old)
    GARDEN.send_join(owner, "Ju")
    owner.expect("presence")
    owner.iq("set", "<query xmlns='%s'>%s</query>" % (
        MUC.OWNER, submit(MUC.CONFIG, {"muc#roomconfig_persistentroom": 1})), to=GARDEN.jid)
    GARDEN.send_subject(owner, "Roses & more")
    owner.iq("get", "<query xmlns='%s'/>" % MUC.OWNER, to=GARDEN.jid)
    old.ask("blocklist.addUser", user=romeo.jid)

    report = new.server.ctl("import", old.database.address())
    assert "left out" not in report.stdout, report.stdout
    new.server.ctl("import", "verify", old.database.address())

    for seed in range(2):
        story = Story(seed, old, new)
        story.read_all()
        assert sum("{urn:xmpp:mam:2}result" in line for line in story.heard) > 10
        story.login(story.devices[0])
        for _ in range(10):
            story.write(story.devices[0])
        story.finish()
    for token in *tokens, auth_token.provision(juliet.jid, PROVISION_KEY):
        assert auth_token.login(connect, new, token)[0].bare == juliet.jid
    phone.server = new
    phone.login()
    for refused in lambda: auth_token.login(connect, new, revoked), lambda: login(romeo, new):
        with pytest.raises(AuthFailed):
            refused()
    assert text(GARDEN.join(login(juliet, new), "Ju").subject, "subject") == "Roses & more"
    assert login(tenant, new).bare == tenant.jid
    assert new.admits_tenant("of the tenant") and not new.admits_tenant("another")
    assert new.ask("domain.domainDetails", "status", domain=CLOSED) == {"status": "DISABLED"}
    new.ask("domain.enableDomain", "domain", domain=CLOSED)
    assert login(closed, new).bare == closed.jid
