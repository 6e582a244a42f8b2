"""A data folder on NFS or SMB (docs/install/sizing.md)."""

import os
import subprocess

import pytest

pytestmark = pytest.mark.real_time("preloads a library")


@pytest.mark.parametrize("number, name", [("0x6969", "NFS"), ("0xfe534d42", "SMB"), ("0xff534d42", "SMB")])
def test_only_the_setup_of_a_new_site_refuses_it(make_server, number, name):
    s = make_server(start=False)
    s.config["host_types"]["people"]["auth"] = ["internal"]
    s.write_config()
    s.env.update(LD_PRELOAD=os.path.join(s.build, "modules-test", "network-disk.so"), DISK_TYPE=number,
                 ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")

    def setup(*options):
        return subprocess.run([os.path.join(s.build, "meerkatctl"), "-c", s.path("meerkat.yml"), "setup",
                               s.domain, *options], env={**os.environ, **s.env}, text=True,
                              capture_output=True, stdin=subprocess.DEVNULL)
    refused = setup()
    assert refused.returncode == 1 and "is on " + name in refused.stderr
    assert setup("--network-disk").returncode == 0
    s.start().account()
    assert setup().returncode == 0
    assert [r["status"] for r in s.command("check", local=True)["rows"]
            if "is on " + name in r["finding"]] == ["warning"]
