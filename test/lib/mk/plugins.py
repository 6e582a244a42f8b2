"""Which plugins a test's server runs: all that need no outside service, so that tests see where they meet.

A test that needs one of them off gives the reason, in one of two ways:

    @mk.without("mam", why="waiting messages are in the archive then")        # all servers of this test
    make_server({"host_types": {"people": {"plugins": {"mam": mk.off("...")}}}})
"""

import copy

from . import peers

# Each host type runs these.
PER_TYPE = {name: {} for name in (
    "adhoc", "admin", "amp", "announce", "auth-token", "avatar", "blocking", "bookmarks", "caps", "carbons",
    "certificates", "csi", "disco", "extdisco", "fast", "http", "inbox", "invite", "last", "mam", "markers",
    "mds", "message", "muc", "muc-light", "offline", "ping", "presence", "private", "pubsub", "push",
    "register", "roster", "search", "sic", "sm", "stanza-id", "time", "upload", "vcard", "vcard4",
    "unified-push", "version", "webpush")}
PER_TYPE["groups"] = {}
# The least that is allowed: tests make tens of thousands of accounts.
PER_TYPE["internal"] = {"iterations": 4096}
# Most accounts of a test are strangers to each other, and write faster than people do.
PER_TYPE["antispam"] = {"rate": 100000}
# Tests of rooms assume the listed, temporary rooms of XEP-0045's examples. mk.muc.BUILT_IN removes this.
PER_TYPE["muc"] = OPEN_ROOMS = {"create": "anybody", "is_public": True, "is_persistent": False}

# These serve the whole server, so only the host type `people` names them.
ONCE = {name: {} for name in (
    "api-token", "bosh", "client-api", "component", "console", "graphql", "http-api", "s2s", "websocket")}
ONCE.update({"account-page": {}, "proxy65": {}})
ONCE.update(static={}, webhook={})
# So that the text of every stanza is searched.
ONCE["firewall"] = {"rules": {"harness": {"text": ["a phrase that no test sends"], "action": "drop"}}}
# Tests of other limits send many wrong passwords, also from addresses that a proxy names.
ONCE["login-bans"] = {"failures": 1000, "names": 100, "allow": ["127.0.0.0/8", "::1/128"]}

# Plugins that the default server does not run, and why. test_harness.py checks that the list is complete.
NOT_RUN = {
    **dict.fromkeys(("events-nats", "events-rabbitmq", "events-redis", "events-sns"), "needs a broker"),
    "dqlite": "MEERKAT_TEST_STORAGE chooses the backend",
    "sessions-redis": "needs a Redis server",
    "webchat": "needs Converse",
    "branding": "does nothing without settings",
    "chat": "only adds commands",
    **dict.fromkeys(("filter", "http-users", "jwt", "oauthbearer", "otel", "s3"), "needs a web service"),
    "oidc": "needs an identity provider",
    "acme": "needs a CA",
    "app-push": "needs a push service",
    **dict.fromkeys(("ldap", "ldap-profiles", "shared-roster"), "needs an LDAP directory"),
    **dict.fromkeys(("names", "posh"), "needs a DNS resolver"),
    **dict.fromkeys(("external", "pam", "sasl", "sql"), "needs accounts that another system keeps"),
    **dict.fromkeys(("memory", "mysql", "pgsql", "redis"), "MEERKAT_TEST_STORAGE chooses the backend"),
    "cassandra": "MEERKAT_TEST_STORAGE chooses the backend",
    "opensearch": "MEERKAT_TEST_STORAGE chooses the backend",
    "riak": "MEERKAT_TEST_STORAGE chooses the backend",
    "region": "needs other regions",
    "device-passwords": "offers SCRAM where the tests of outside sources expect only PLAIN",
}

BASIC = ("blocking", "carbons", "disco", "fast", "message", "muc", "offline", "ping", "presence", "roster",
         "sm", "stanza-id", "time", "version")

# These go with the plugin that they need.
NEEDED_BY = {"pubsub": ("avatar", "bookmarks", "mds", "vcard4"),
             "http": ("bosh", "client-api", "console", "graphql", "http-api", "unified-push", "upload",
                      "account-page", "static", "webhook", "websocket")}

# Plugins that the running test has turned off with `without`; the fixtures set it.
turned_off = ()


class Off:
    """In the place of a plugin's settings: the plugin does not run."""

    def __init__(self, why):
        assert why, "say why the plugin has to be off"
        self.why = why


off = Off


def without(*names, why):
    """Marks a test, a class or a file (`pytestmark`) whose servers do not run these plugins."""
    import pytest
    assert why, "say why the plugins have to be off"
    return pytest.mark.without(*names, why=why)


def basic_only():
    """For benchmarks: from now on servers run the plugins of BASIC, and those that their settings add."""
    global turned_off
    turned_off = tuple(sorted({*PER_TYPE, *ONCE, "events"} - set(BASIC)))


def defaults(first):
    """The `plugins` of a host type; first: it is the one that names those of the whole server."""
    chosen = dict(PER_TYPE, events={"url": peers.event_sink().url}, **ONCE if first else {})
    left_out = {name for first_off in turned_off for name in (first_off, *NEEDED_BY.get(first_off, ()))}
    return {name: copy.deepcopy(settings) for name, settings in chosen.items() if name not in left_out}
