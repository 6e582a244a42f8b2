"""compose.yml under Docker, as the manual has it. docker.sh runs this in the virtual machine."""

import json
import os
import pathlib
import ssl
import subprocess

from ledger import PATIENCE, SLOW_MACHINE, USERS, Door, Ledger, account, wait_until
from mk.installed import DOMAIN
from support.container import PASSWORD

PORTS = {"one": 5223, "two": 15223, "three": 25223}
SETTINGS, OVERRIDE = pathlib.Path("/srv/slow.yml"), pathlib.Path("/srv/override.yml")


def run(*words: str) -> str:
    return subprocess.run(words, env={**os.environ, "MEERKAT_DOMAIN": DOMAIN}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, text=True, timeout=PATIENCE, check=True).stdout


def compose(*words: str) -> str:
    return run("docker", "compose", "--progress", "quiet", "-f", "etc/containers/compose.yml",
               "-f", str(OVERRIDE), *words)


def allow_for_the_slow_machine() -> None:
    """Each health check starts a process, which takes seconds here."""
    SETTINGS.write_text(json.dumps(SLOW_MACHINE))
    rarely = {"healthcheck": {"interval": "30s"}}
    node = {**rarely, "volumes": ["%s:/etc/meerkat/conf.d/slow.yml:ro" % SETTINGS]}
    OVERRIDE.write_text(json.dumps({"services": {"database": rarely, **dict.fromkeys(PORTS, node)}}))


def ctl(*words: str) -> str:
    return run("docker", "exec", "meerkat-one-1", "meerkatctl", *words)


def settle() -> None:
    wait_until(lambda: len(run("docker", "ps", "--quiet", "--filter", "health=healthy").split()) == 4)
    wait_until(lambda: 2 == sum(r["state"] == "alive" and bool(r["in_step"])
                                for r in json.loads(ctl("cluster", "status", "--json"))))


def test_a_cluster_lives_by_the_compose_file(tmp_path) -> None:
    allow_for_the_slow_machine()
    try:
        compose("up", "--detach")
        settle()
        compose("exec", "one", "meerkatctl", "setup", DOMAIN, USERS[0], PASSWORD)
        for user in USERS[1:]:
            ctl("account", "register", account(user).jid, PASSWORD)
        served = tmp_path / "served.pem"
        served.write_text("".join(ssl.get_server_certificate(("127.0.0.1", p)) for p in PORTS.values()))
        ledger = Ledger([Door(port, str(served)) for port in PORTS.values()])

        ledger.before("a new container")
        compose("up", "--detach", "--force-recreate", "--no-deps", "one")
        settle()
        ledger.before("a killed node")
        compose("kill", "three")
        compose("start", "three")
        settle()
        ledger.before("down and up")
        compose("down")
        compose("up", "--detach")
        settle()
        ledger.before("the end")
        ledger.assert_bob_has_all()
        ledger.assert_carol_gets_all()
    except BaseException:
        print(compose("logs", "--tail", "40"))
        raise
    compose("down", "--volumes")
