"""Regions: who lives where, and that a name is given only once."""

import concurrent.futures
import os

import pytest

from mk.dqlite import eventually
from mk.regions import Regions
from mk.server import DOMAIN, OTHER


@pytest.fixture(scope="module")
def three():
    with Regions(3) as made:
        yield made


@pytest.fixture
def regions(three):
    yield three
    three.heal()
    three.until_linked()


def where(server, address):
    row, = server.command("region where", address=address)["rows"]
    return row["region"]


def registers(server, jid):
    """Why not; "" if it has worked."""
    try:
        server.command("account register", jid=jid, password="secret")
    except AssertionError as e:
        return str(e)
    return ""


def test_an_account_lives_where_it_was_registered_and_all_know_it_at_once(regions):
    for home in ("eu", "us", "asia"):
        jid = regions[home].account().jid
        assert [where(s, jid) for s in regions.servers] == [home] * 3
    assert where(regions["us"], "nobody@" + DOMAIN) == "eu"
    assert where(regions["us"], "room@conference." + DOMAIN) == "eu"
    assert where(regions["us"], "pubsub." + DOMAIN) == "eu"
    assert where(regions["us"], "upload." + DOMAIN) == "us"


def test_a_name_is_registered_once_if_all_regions_try_at_the_same_moment(regions):
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        for n in range(10):
            jid = "raced%d@%s" % (n, DOMAIN)
            results = list(pool.map(registers, regions.servers, [jid] * 3))
            assert results.count("") == 1, results
            assert len({where(s, jid) for s in regions.servers}) == 1


def test_without_the_primary_only_registrations_wait(regions):
    us, asia = regions["us"], regions["asia"]
    ann, bob = us.account(), asia.account()
    regions.cut("eu")
    regions.until_cut("eu", "us")
    assert "try again" in registers(us, "later@" + DOMAIN)
    assert (where(us, bob.jid), where(asia, ann.jid)) == ("asia", "us")
    us.client(ann).login().close()
    regions.heal()
    regions.until_linked()
    assert registers(us, "later@" + DOMAIN) == ""


def test_a_region_that_was_away_learns_of_new_accounts(regions):
    regions.cut("asia")
    regions.until_cut("eu", "asia")
    jid = regions["us"].account().jid
    regions.heal()
    eventually(lambda: where(regions["asia"], jid) == "us")
    assert "registered already" in registers(regions["asia"], jid)


def test_a_placed_domain_has_its_accounts_and_rooms_in_one_region(regions):
    eu, us, asia = regions.servers
    us.ctl("region", "place", OTHER, "asia")
    jid = asia.account(domain=OTHER).jid
    assert [where(s, a) for s in regions.servers for a in (jid, "x@conference." + OTHER)] == ["asia"] * 6
    assert [row["address"] for row in eu.command("region where")["rows"]] == [OTHER]
    refused = eu.ctl("region", "place", OTHER, "us", check=False)
    assert refused.returncode != 0 and "in use in region asia" in refused.stderr
    eu.ctl("region", "place", OTHER, "--force")
    assert (where(us, jid), where(us, "x@conference." + OTHER)) == ("asia", "eu")
    assert "no such region" in eu.ctl("region", "place", OTHER, "mars", check=False).stderr
    assert "region move" in eu.ctl("region", "place", jid, "us", check=False).stderr


def test_an_import_leaves_out_the_names_of_other_regions(regions, tmp_path):
    taken = regions["asia"].account()
    file = tmp_path / "users.xml"
    file.write_text("<server-data xmlns='urn:xmpp:pie:0'><host jid='%s'><user name='%s' password='x1'/>"
                    "<user name='imported' password='x2'/></host></server-data>" % (DOMAIN, taken.user))
    p = regions["us"].ctl("import", file, check=False)
    assert "another region has them" in p.stdout + p.stderr
    assert (where(regions["eu"], taken.jid), where(regions["eu"], "imported@" + DOMAIN)) == ("asia", "us")


def test_accounts_that_are_older_than_the_regions_keep_their_names():
    with Regions(1) as regions:
        old = regions["eu"].account()
        us = regions.add("us")
        regions.until_linked()
        assert where(us, old.jid) == "eu"
        assert "registered already" in registers(us, old.jid)


@pytest.mark.heavy
def test_a_restored_primary_takes_no_change_until_it_has_those_that_it_lost(tmp_path):
    with Regions(3) as regions:
        eu, us, asia = regions.servers
        us.account()
        eu.ctl("backup", tmp_path / "backup")
        regions.cut("us")
        regions.until_cut("eu", "us")
        lost = asia.account().jid
        regions.cut("asia")
        regions.heal("eu", "us")
        eu.ctl("restore", tmp_path / "backup", "--force")
        regions.until_sees(eu, us="up")
        assert os.path.exists(eu.path("data", "region-serial")) and where(eu, lost) == "eu"
        assert "try again" in registers(us, lost)
        regions.heal()
        eventually(lambda: where(eu, lost) == where(us, lost) == "asia")
        assert where(asia, us.account().jid) == "us"
