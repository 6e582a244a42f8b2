"""Links between regions: setting them up, heartbeats, certificates and frames."""

import pytest

from mk.regions import Regions


@pytest.fixture(scope="module")
def three():
    with Regions(3) as made:
        yield made


@pytest.fixture
def regions(three):
    yield three
    three.heal()
    three.delay(0)
    three.until_linked()


def test_each_region_knows_and_reaches_all_others(regions):
    for here in ("eu", "us", "asia"):
        rows = regions.status(regions[here])
        assert {name: (row["state"], row["primary"], row["addresses"]) for name, row in rows.items()} == {
            name: ("here" if name == here else "up", name == "eu", regions[name].door.address)
            for name in ("eu", "us", "asia")}


def test_a_cut_concerns_only_its_two_regions(regions):
    regions.cut("us", "asia")
    regions.until_cut("us", "asia")
    assert regions.status(regions["us"])["asia"]["error"]
    assert [regions.status(regions[name])["eu"]["state"] for name in ("us", "asia")] == ["up", "up"]


def test_a_region_is_itself_again_after_a_kill(regions):
    regions.kill("asia")
    regions.until_sees(regions["eu"], asia="down")
    regions.revive("asia")
    assert regions.status(regions["asia"])["asia"]["state"] == "here"
