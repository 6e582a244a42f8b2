"""Sources that tell at most whether a name exists: deletions act, and saved logins last for 30 days."""

import contextlib
import sqlite3

import pytest

import mk.sim
from support.leavers import DAY, EVERYTHING, PASSWORD, Person, minutes_pass, serving, suspended

jwt = pytest.importorskip("jwt")
pytestmark = pytest.mark.simulated(only=True)
SECRET = "a secret of thirty-two bytes, or more"


def run(file, statement):
    with contextlib.closing(sqlite3.connect(file)) as db, db:
        db.execute(statement)


@pytest.fixture
def shop(tmp_path):
    file = str(tmp_path / "shop.db")
    run(file, "CREATE TABLE users (name TEXT, active INTEGER)")
    run(file, "INSERT INTO users VALUES ('anna', 1), ('ben', 1), ('carl', 1)")
    find = "SELECT '{PLAIN}%s' FROM users WHERE name = :user AND active" % PASSWORD
    with serving(["sql", "internal"], sql={"sqlite": file, "find": find},
                 **{"auth-token": {"refresh": "100d"}}) as s:
        yield s, file


def test_a_name_that_leaves_and_returns(shop):
    s, file = shop
    anna, ben, carl = people = [Person(s, n).equip() for n in ("anna", "ben", "carl")]
    s.command("admin grant", jid=carl.jid)
    run(file, "ALTER TABLE users RENAME TO broken")
    minutes_pass(4, *people)
    assert suspended(s) == {}
    run(file, "ALTER TABLE broken RENAME TO users")
    run(file, "UPDATE users SET active = (name = 'anna')")
    minutes_pass(4, *people)
    assert [p.access() for p in people] == [EVERYTHING, set(), set()]
    run(file, "UPDATE users SET active = 1")
    assert [ben.access(), carl.access()] == [{"password"}, set()]
    s.command("account confirm", jid=carl.jid)
    assert carl.access() == {"password"}


def test_saved_logins_end_30_days_after_the_real_one(shop):
    s, _ = shop
    s.account("ops", password=PASSWORD)
    anna, ben, ops = people = [Person(s, n).equip() for n in ("anna", "ben", "ops")]
    kinds = {"fast", "oauth", "device"}

    def after(days):
        mk.sim.skip(days * DAY)
        return [{kind for kind in kinds if p.grants[kind]()} for p in people]
    assert after(15) == after(14) == [kinds] * 3
    newer = ben.save_login()
    assert after(2) == [set(), kinds - {"fast"}, kinds] and newer()
    assert anna.logs_in() and anna.grants["device"]() and not anna.grants["fast"]()


@pytest.mark.parametrize("limit", ["30d", "0"])
def test_only_the_chain_that_began_with_an_outside_token_ends(limit):
    settings = {"algorithm": "HS256", "secret": SECRET, "users": "existing", "audience": "none",
                "bare_name_domains": "*", "lasting_credentials": True}
    with serving(["jwt", "internal"], jwt=settings, fast={"max_login_age": limit}) as s:
        s.account("anna", password=PASSWORD)
        by_password = Person(s, "anna").save_login()
        by_token = [Person(s, "anna", jwt.encode({"sub": "anna"}, SECRET)).save_login() for _ in range(2)]
        for lasts in True, limit == "0":
            mk.sim.skip(16 * DAY)
            assert by_password() and [works() for works in by_token] == [lasts] * 2


def test_tokens_of_an_older_version_count_from_the_upgrade(shop):
    s, _ = shop
    if s.config["storage"]["default"] != "sqlite":
        pytest.skip("changes the database itself")
    works = Person(s, "anna").save_login()
    mk.sim.skip(20 * DAY)
    run(s.path("data", "meerkat.db"), "DELETE FROM account_person")
    run(s.path("data", "meerkat.db"), "UPDATE fast_token SET real_login = NULL")
    for lasts in True, True, False:
        assert works() == lasts
        mk.sim.skip(16 * DAY)
