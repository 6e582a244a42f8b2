"""The domains at which a token with a name, and without a domain, logs in."""

import os
import re
import subprocess
from typing import Any

import jwt
import pytest

from mk import Account, AuthFailed
from mk.server import DOMAIN, OTHER

SECRET = "s" * 32


def configure(s: Any, **settings: Any) -> Any:
    people = s.config["host_types"]["people"]
    people["auth"] = ["jwt"]
    people["plugins"]["jwt"] = {"algorithm": "HS256", "secret": SECRET, "audience": "none", **settings}
    s.write_config()
    return s


@pytest.fixture
def s(make_server: Any) -> Any:
    """Not started. Its host type has one domain, and `spare` is the entry for another."""
    server = make_server({}, start=False)
    server.spare = server.config["domains"].pop(OTHER)
    return server


def gets_in(s: Any, domain: str, name: str = "anna") -> bool:
    with s.client(Account("anna", domain, jwt.encode({"sub": name}, SECRET))) as c:
        c.start(tls=None).starttls(sni="")
        try:
            c.plain()
        except AuthFailed as e:
            assert e.condition == "not-authorized"
            return False
    return True


def check(s: Any) -> str:
    """What `meerkatd --check` says against the file; nothing if it passes."""
    s.write_config()
    p = subprocess.run([s.build + "/meerkatd", "--check", "-c", s.path("meerkat.yml")], capture_output=True,
                       text=True)
    return p.stderr if p.returncode != 0 else ""


def names_the_line(output: str) -> bool:
    return bool(re.search(r"meerkat.yml:\d+.*write 'bare_name_domains: \[ \S+ \]'", output))


@pytest.mark.parametrize("way", ["command", "file"])
def test_the_first_domain_keeps_them(s: Any, way: str) -> None:
    configure(s).start()
    if way == "command":
        s.ctl("domain", "add", OTHER, "people")
    else:
        s.config["domains"] = {OTHER: s.spare, **s.config["domains"]}
        assert check(s) == ""
        s.ctl("reload")

    def as_a_new_node() -> None:
        s.stop()
        os.unlink(os.path.join(s.config["server"]["data_dir"], "last-run"))
        s.start()
    for step in lambda: None, s.restart, lambda: s.ctl("upgrade"), as_a_new_node:
        step()
        assert gets_in(s, DOMAIN) and not gets_in(s, OTHER) and gets_in(s, OTHER, "anna@" + OTHER)
        assert check(s) == ""


@pytest.mark.parametrize("has_met", [False, True])
def test_a_new_name_inherits_them_and_a_former_neighbour_does_not(s: Any, has_met: bool) -> None:
    configure(s).start()
    s.config["domains"][OTHER] = s.spare
    if has_met:
        s.write_config()
        s.ctl("reload")
    del s.config["domains"][DOMAIN]
    s.write_config()
    for _ in range(2):
        s.restart()
        assert gets_in(s, OTHER) == (not has_met)


@pytest.mark.parametrize("way", ["command", "file"])
def test_a_site_with_several_has_to_name_them(s: Any, way: str) -> None:
    if way == "file":
        s.config["domains"][OTHER] = s.spare
    s.start()
    if way == "command":
        s.ctl("domain", "add", OTHER, "people")
    assert names_the_line(check(configure(s)))
    assert names_the_line(s.ctl("reload", check=False).stderr)
    assert s.ctl("upgrade", check=False).returncode != 0
    for domains, expected in ([OTHER], (False, True)), ("*", (True, True)), ("none", (False, False)), (
            ["*." + OTHER.partition(".")[2]], (True, True)):
        assert check(configure(s, bare_name_domains=domains)) == ""
        s.ctl("reload")
        assert (gets_in(s, DOMAIN), gets_in(s, OTHER)) == expected
        assert gets_in(s, DOMAIN, "anna@" + DOMAIN)


def test_a_start_does_not_fail_for_domains_that_the_check_could_not_see(s: Any) -> None:
    s.start().ctl("domain", "add", OTHER, "people")
    s.stop()
    assert check(configure(s)) == ""
    s.start().wait_log("bare_name_domains")
    assert gets_in(s, DOMAIN) and not gets_in(s, OTHER)


def test_a_host_type_without_a_domain_has_to_name_them(s: Any) -> None:
    del s.config["domains"][DOMAIN]
    assert names_the_line(check(configure(s)))
