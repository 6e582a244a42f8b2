"""The installed tree that the tests of this folder share."""

import subprocess

import pytest

from mk.server import BUILD


@pytest.fixture(scope="session")
def installed(tmp_path_factory):
    """The folder of `make install`."""
    root = str(tmp_path_factory.mktemp("root"))
    subprocess.run(["make", "-s", "-C", BUILD, "install", "DESTDIR=" + root, "prefix=/usr",
                    "sysconfdir=/etc", "libdir=/usr/lib/any", "plugindir=/usr/lib/any/meerkat/1",
                    "systemdsystemunitdir=/usr/lib/systemd/system"],
                   check=True, capture_output=True, timeout=300)
    return root
