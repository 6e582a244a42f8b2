"""conversations.py notices a release's test that fails, also if today's version of it was adapted."""

import os
import sys

import pytest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import conversations  # noqa: E402

FILE = "wire/test_x.py"
TESTS = """import pytest
def test_kept(): pass
@pytest.mark.parametrize("n", [1, 2])
def test_broken(n): assert n == 1
"""


def tree_with(folder, text):
    (folder / "test/wire").mkdir(parents=True)
    (folder / "test/pytest.ini").write_text("[pytest]\n")
    (folder / "test" / FILE).write_text(text)
    return folder


def test_only_listed_failures_are_accepted(tmp_path):
    results = conversations.run_file(tree_with(tmp_path, TESTS), FILE, ["test/" + FILE])
    for release, test, status in (("abc", "test_broken", 0), ("abc", "test_broken[2]", 0),
                                  ("abc", "test_broken[1]", 1), ("def", "test_broken", 1)):
        expected = conversations.expected_failures("A reason.\n  %s %s::%s\n" % (release, FILE, test), "abc1")
        assert conversations.judge(results, expected) == status


def test_a_file_that_cannot_be_imported_fails(tmp_path):
    results = conversations.run_file(tree_with(tmp_path, "import absent"), FILE, ["test/" + FILE])
    assert results[FILE][0] == "failed"


def test_an_expected_failure_needs_a_reason():
    with pytest.raises(ValueError, match="test_b"):
        conversations.expected_failures("A reason.\n  abc test_a\n\n  abc test_b\n", "abc")


def test_adapted_and_removed_tests_are_in_every_share(tmp_path, monkeypatch):
    old = tree_with(tmp_path / "old", TESTS + "def test_gone(): pass\n")
    monkeypatch.setattr(conversations, "ROOT", tree_with(tmp_path / "new", TESTS.replace("1, 2", "1")))
    assert sorted(list(conversations.share_of(old, part)) for part in ("1/2", "2/2")) == [
        [FILE], [FILE + "::test_broken", FILE + "::test_gone"]]


def test_releases_are_named_by_the_versions_of_the_table():
    """A release can't name its own commit, so the version of this tree may be missing."""
    for version in os.listdir(conversations.ROOT / "test/compat/releases"):
        commit = conversations.commit_of(version)
        assert commit != version or "[%s]" % version in (conversations.ROOT / "configure.ac").read_text()
        assert conversations.expected_failures("A reason.\n  %s test_a\n" % version, commit) == {"test_a"}
