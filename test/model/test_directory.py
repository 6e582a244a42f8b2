"""The seeds of the stories with a directory."""

import contextlib

import pytest

from model.directory import NAMES, DirectoryStory, generate
from support.leavers import Staff, needs_slapd, serving

pytestmark = [needs_slapd, pytest.mark.simulated(only=True)]


@pytest.mark.parametrize("seed", [1, *(pytest.param(k, marks=pytest.mark.heavy) for k in range(2, 9))])
def test_directory_seed(seed):
    auth = ["ldap", "internal"] if seed % 3 else ["internal", "ldap"]
    with contextlib.closing(Staff(NAMES).start()) as d, \
            serving(auth, ldap=d.settings(capture_keys=seed % 2 == 0)) as s:
        DirectoryStory(d, s).play(generate(seed))
