#!/usr/bin/env python3
"""family.py: the idle memory (PSS) of the server that `meerkatctl setup --kind family` makes. Needs root.

The test CA is added to a copy of the system's CA bundle, so that ACME loads as much as with a public CA.
"""

import contextlib
import os
import pathlib
import re
import sys
import tempfile
import time

TEST = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [TEST, os.path.join(TEST, "lib")]
from mk.installed import Installed, own_network  # noqa: E402
from packages.complete import DOMAIN, World, eventually, https, story  # noqa: E402

TARGET_MB = 25


def measure(s, when):
    time.sleep(10)
    with open("/proc/%d/smaps_rollup" % s.pid) as f:
        mb = int(re.search(r"Pss: +(\d+)", f.read())[1]) * 1024 / 1e6
    print("%5.1f MB %s" % (mb, when))
    return mb


def main():
    with tempfile.TemporaryDirectory() as folder, own_network(), World() as world, \
            contextlib.closing(Installed(DOMAIN)) as s:
        world.start(folder)
        with open(world.options[world.options.index("--acme-ca-file") + 1], "a") as f:
            f.write(pathlib.Path("/etc/ssl/certs/ca-certificates.crt").read_text())
        s.turn("enable")
        s.turn("run")
        s.setup(DOMAIN, "--kind", "family", *world.options)
        said = s.start().setup(DOMAIN)
        world.publish(said)
        s.ctl("acme", "renew", DOMAIN)
        eventually(lambda: https(world.cafile, "https://conference.%s/health" % DOMAIN))
        sizes = [measure(s, "after setup and the first certificate")]
        story(world, said, lambda *words: s.ctl("-c", s.path("meerkat.yml"), *words).stdout)
        sizes += [measure(s, "after a registration, an upload, federation and a push")]
        s.ctl("check", check=False)
        sizes += [measure(s, "after check"), measure(s.restart(), "after a restart")]
    return max(sizes) > TARGET_MB


if __name__ == "__main__":
    sys.exit(main())
