"""Device passwords, and attempts to log in with them."""

from mk import Account, AuthFailed, child, name

REMOVE = "<query xmlns='jabber:iq:register'><remove/></query>"


def config(auth=("internal",), more=None, **settings):
    plugins = {"device-passwords": settings, **(more or {})}
    return {"host_types": {"people": {"auth": list(auth), "plugins": plugins}}}


def add(s, account, label="Phone"):
    """The account as a new device knows it, with the `id` of its password."""
    row, = s.request("device-password create", user=account.jid, name=label)["rows"]
    device = Account(account.user, account.domain, row["password"])
    device.id = row["id"]
    return device


def revoke(s, device):
    s.command("device-password revoke", user=device.jid, id=device.id)


def rows(s, command, account):
    return s.command(command, user=account.jid).get("rows", [])


def outcome(login):
    try:
        login()
    except AuthFailed as e:
        return name(e.element[0])
    return "ok"


def attempt(s, account, mechanism="SCRAM-SHA-256"):
    with s.client(account) as c:
        c.start()
        binding = "tls-exporter" if mechanism.endswith("-PLUS") else None
        return outcome(c.plain if mechanism == "PLAIN" else lambda: c.scram(mechanism, binding=binding))


def is_forbidden(answer):
    return answer.get("type") == "error" and child(child(answer, "error"), "forbidden") is not None
