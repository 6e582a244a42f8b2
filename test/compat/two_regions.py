"""The data in releases/RELEASE/regions.tar.xz: eu, the primary, and us, which was stopped first."""

import mk
from mk import text
from mk.dqlite import eventually
from mk.regions import Regions
from mk.server import DOMAIN, Ports

import faults
import story
from all_plugins import ADDED, chat, online, send_acknowledged, upload_hello

# The data holds the regions' addresses. Other tests take their ports from 20000 on.
PORTS = {"eu": 19291, "us": 19292}


def configure(server: mk.Server, region: str) -> mk.Server:
    def take_port() -> bool:
        if lock := Ports.lock(PORTS[region]):
            server.locks.append(lock)
        return bool(lock)
    eventually(take_port, 300)
    server.region, server.cluster = region, None
    for host_type in server.config["host_types"].values():
        host_type["plugins"] = {p: {} for p in (
            "disco", "message", "offline", "ping", "presence", "roster", "sm")}
    server.config["host_types"]["people"]["plugins"]["region"] = {"timeout": "20s"}
    server.config["host_types"]["people"]["plugins"]["upload"] = {"keep": 0}
    server.http = server.add_http()
    return server


def until_linked(eu: mk.Server, us: mk.Server) -> None:
    Regions.until_sees(eu, us="up")
    Regions.until_sees(us, eu="up")


def fill(eu: mk.Server, us: mk.Server) -> None:
    """Stops both. It leaves a fault in eu's database, for faults.remove()."""
    at_eu, at_us = ("127.0.0.1:%d" % port for port in PORTS.values())
    token = eu.ctl("region", "ca", "us", at_us, "--listen", at_eu, "--primary-name", "eu",
                   "--primary-address", at_eu).stdout.strip()
    us.ctl("region", "join", token, "--listen", at_us)
    until_linked(eu, us)
    for server, user in (eu, "emma"), (eu, "mover"), (eu, "gone"), (us, "ursula"):
        server.account(user)
    us.ctl("domain", "add", ADDED, "people")
    emma, ursula = online(eu, "emma"), online(us, "ursula")
    chat(ursula, emma, "across")
    ursula.close()
    eventually(lambda: all(faults.has_rows(eu, t) for t in ("region_receipts", "region_domain_cursor")))
    mover = online(eu, "mover")
    upload_hello(eu, mover)
    mover.close()
    send_acknowledged(emma, "mover@" + DOMAIN, "moves along")
    faults.refuse(eu, "DELETE", "region_move")
    eu.ctl("region", "move", "mover@" + DOMAIN, "us", check=False)
    us.stop()
    Regions.until_sees(eu, us="down")
    eu.ctl("account", "unregister", "gone@" + DOMAIN)
    send_acknowledged(emma, ursula.bare, "queued")
    eventually(lambda: faults.has_rows(eu, "region_queue"))
    emma.close()
    eu.stop()


def check(eu: mk.Server, us: mk.Server) -> None:
    until_linked(eu, us)
    assert eu.ctl_json("domain", "info", ADDED)[0]["enabled"]
    eventually(lambda: not faults.has_rows(eu, "region_move"))
    for user, body in ("ursula", "queued"), ("mover", "moves along"):
        assert eu.ctl_json("region", "where", "%s@%s" % (user, DOMAIN))[0]["region"] == "us"
        with story.client(us, user) as c:
            c.send("<presence/>")
            c.until(lambda e: text(e, "body") == body)
    # The name is free once us has heard of the removal.
    eventually(lambda: us.request("account register", jid="gone@" + DOMAIN, password="secret-gone")["ok"])
