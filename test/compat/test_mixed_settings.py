"""A node of an older release takes no part in the comparison of settings."""

import contextlib
import os

import pytest

from mk.backends import until
from mk.nodes import Nodes

RELEASES = os.environ.get("MEERKAT_RELEASES", "")          # the folder that build.sh fills
OLD_BUILD = os.path.join(RELEASES, "0.1.0-4", "build")

pytestmark = [pytest.mark.heavy, pytest.mark.simulated(only=True),
              pytest.mark.skipif(not RELEASES, reason="no build of an older release")]


def test_an_older_node_shows_as_unknown():
    with contextlib.closing(Nodes(2)) as n:
        n[0].build = OLD_BUILD
        n[0].config["server"]["plugin_dirs"] = [os.path.join(OLD_BUILD, "modules")]
        n.start()
        until(lambda: "node a are unknown: it runs an older version" in n[1].ctl("cluster", "status").stdout)
        rows = n[1].command("check", local=True)["rows"]
        assert [(r["status"], r["subject"]) for r in rows if r["check"] == "settings"] == [("skipped", "a")]
        assert "differs" not in n[1].log() and "settings-changed" not in n[0].log()
