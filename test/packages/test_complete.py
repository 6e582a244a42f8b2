"""The story of complete.py, on the build."""

import contextlib
import shutil
import time

import pytest

from mk import dns, others
from mk.installed import Installed, own_network
from packages.complete import DOMAIN, World, story


@pytest.mark.skipif(not dns.HAS_TOOLS or not others.PROSODY, reason="no nsd, or no prosody")
@pytest.mark.skipif(not shutil.which("turnserver"), reason="no coturn")
def test_setup_and_its_records_give_a_complete_server(tmp_path):
    with own_network(), World() as world, contextlib.closing(Installed(DOMAIN)) as s:
        world.start(str(tmp_path))
        s.turn("enable")
        s.turn("run")
        s.setup(DOMAIN, "--kind", "family", *world.options)
        s.start()
        said = s.setup(DOMAIN)
        deadline = time.monotonic() + 60
        while "no address in DNS" not in s.ctl("acme", "status", DOMAIN).stdout:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        world.publish(said)
        s.ctl("acme", "renew", DOMAIN)                  # by itself it would look a minute later
        story(world, said, lambda *words: s.ctl("-c", s.path("meerkat.yml"), *words).stdout)
