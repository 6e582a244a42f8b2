"""Tests of the model-based test itself: its checks can fail, and a failure becomes a story that runs."""

import contextlib
import os
import subprocess
import sys

import pytest

from model import Failure, Story, availability, profiles, runner, steps, stored
from model.credential_kinds import KINDS, REVOCABLE
from model.credentials import ENDED
from model.shrink import shrink
from model.steps import Plot
from support.model import SEEDS

ANN, BOB = ("login", "ann/phone"), ("login", "bob/phone")
FRIENDS = [ANN, BOB, ("befriend", "ann/phone", "bob/phone")]
CHAT = ("chat", "ann/phone", "bob", "ack")


@pytest.mark.parametrize("kind, plugins, story", [
    ("bounced", {"offline": None}, [ANN, CHAT]),
    ("lost", {"antispam": {"messages": "hold"}}, [ANN, CHAT]),
    ("no event", {"events": None}, [ANN, CHAT]),
    ("no push", {"push": {"body": False}}, [ANN, BOB, ("enable_push", "bob/phone"), ("logout", "bob/phone"),
                                            CHAT, ("check",)]),
    ("pep", {"caps": None}, FRIENDS + [("publish", "ann/phone")]),
    ("inbox", {"inbox": {}}, [("login", "cat/phone"), ("join", "cat/phone", "club"),
                              ("say", "cat/phone", "club", "ack")]),
    ("not resumed", {"sm": {"resume_timeout": 0}}, [ANN, ("lose_connection", "ann/phone")]),
], ids=lambda value: value if isinstance(value, str) else "")
def test_a_server_that_is_set_up_wrongly_fails(kind, plugins, story):
    assert runner.failure_of(Plot("sqlite", story), plugins=plugins, patience=1).kind == kind


@pytest.mark.simulated
@pytest.mark.parametrize("kind, command, args", [
    ("roster", "roster subscription", {"contact": "bob@meerkat.test", "subscription": "both"}),
    ("presence", "presence set", {"client": "phone", "show": "away", "status": "not by the model"}),
])
def test_a_change_behind_the_back_of_the_model_fails(kind, command, args):
    with pytest.raises(Failure) as e, Story(patience=1) as s:
        s.login("ann/phone")
        s.deployment.ctl(command, user="ann@meerkat.test", **args)
    assert e.value.kind == kind


@pytest.mark.simulated
@pytest.mark.parametrize("kind, speaks", [("occupants", False), ("not live", True)])
def test_an_occupant_that_is_thrown_out_fails(kind, speaks):
    with pytest.raises(Failure) as e, Story(patience=1) as s:
        for device in "ann/phone", "bob/phone":
            s.login(device)
            s.join(device, "porch")
        s.deployment.ctl("muc kick", room="porch@conference.meerkat.test", nick="bob")
        if speaks:
            s.say("ann/phone", "porch")
    assert e.value.kind == kind


@pytest.mark.simulated
def test_a_message_that_passes_a_block_fails():
    with pytest.raises(Failure, match="forbidden: msg-1 .* reached bob"), Story() as s:
        s.login("ann/phone")
        s.model.accounts["bob"].blocks.add("ann")
        s.chat("ann/phone", "bob")


@pytest.mark.simulated
def test_a_message_under_two_ids_fails():
    with pytest.raises(Failure, match="two ids: msg-1"), Story() as s:
        s.login("ann/phone")
        s.chat("ann/phone", "bob")
        s.devices["ann/phone"].message("bob@meerkat.test", "chat", "msg-1")


@pytest.mark.simulated
@pytest.mark.parametrize("is_online, where", [(True, "to bob/phone"), (False, "in the archive of ann")])
def test_a_message_that_overtakes_another_fails(is_online, where):
    with pytest.raises(Failure, match="order: msg-1 .* came after msg-2 " + where), Story() as s:
        s.login("ann/phone")
        if is_online:
            s.login("bob/phone")
        for m in reversed([s.model.chat("ann/phone", "bob") for _ in range(2)]):
            s.devices["ann/phone"].message("bob@meerkat.test", "chat", m.text)
        if not is_online:
            s.settle()
            s.devices["ann/phone"].read_archive("ann", from_start=True)
            s.verify([])


@pytest.mark.simulated
def test_a_lost_connection_fails():
    with pytest.raises(Failure, match="disconnected: ann/phone"), Story() as s:
        s.login("ann/phone")
        s.deployment.ctl("session kick", jid="ann@meerkat.test")


def ignore(story, *commands):
    """From now on the server seems to carry out these commands, and does nothing."""
    server, = story.deployment.nodes()
    request = server.request
    server.request = lambda name, /, **args: {"ok": True} if name in commands else request(name, **args)


@pytest.mark.simulated
def test_each_kind_of_credential_fails_if_it_outlives_its_end():
    with contextlib.closing(Story().__enter__()) as s:
        s.reset_password("ann")
        s.login("ann/phone")
        s.issue("ann/phone", *REVOCABLE)
        s.invite("ann")
        s.lose_connection("ann/phone")
        valid = s.model.held("ann", KINDS)
        assert {c.kind for c in valid} == set(KINDS) - {"resumption"}
        for c in valid:
            s.model.credentials[c] = ENDED
            with pytest.raises(Failure, match="let in: ann by " + c.label):
                s.reload()
            del s.model.credentials[c]
        s.model._end_sessions("ann")
        with pytest.raises(Failure, match="let in: ann by resumption"):
            s.reload()


@pytest.mark.simulated
@pytest.mark.parametrize("failure, command, story", [
    ("msg-1 is in the archive of bob", "mam purge", [CHAT, ("purge", "bob")]),
    ("msg-1 is in the inbox of ann after purge", "mam purge",
     [("join", "ann/phone", "club"), ("say", "ann/phone", "club"), ("purge", "club")]),
    ("msg-1 reached bob/phone .* live", "offline purge", [CHAT, ("purge_offline", "bob"), BOB, ("check",)]),
    ("profile-1 is in the export of ann", "storage erase",
     [("set_profile", "ann/phone"), ("logout", "ann/phone"), ("erase", "ann")]),
    ("members: family", "group remove",
     [("add_to_group", "cat", "family"), ("remove_from_group", "cat", "family")]),
    ("msg-1 is in the .* after purge", "mam delete",
     [("join", "ann/phone", "club"), ("say", "ann/phone", "club"), ("delete_room_history", "club")]),
], ids=["archive", "room", "offline", "export", "group", "deletion"])
def test_a_command_without_effect_fails(failure, command, story):
    with pytest.raises(Failure, match=failure), Story(patience=0) as s:
        ignore(s, command)
        for name, *args in [ANN, *story]:
            getattr(s, name)(*args)


@pytest.mark.simulated
def test_a_text_is_found_in_every_place():
    with contextlib.closing(Story().__enter__()) as s:
        s.login("ann/phone")
        s.join("ann/phone", "club")
        s.chat("ann/phone", "bob")
        s.say("ann/phone", "club", "settle")
        assert stored.of(s, "bob") == {("msg-1", "archive"), ("msg-1", "inbox"), ("msg-2", "inbox")}
        assert stored.of(s, "club") == {("msg-2", "room archive"), ("msg-2", "room history")}
        assert s.devices["ann/phone"].finds("msg-1") and not s.devices["ann/phone"].finds("msg-3")


@pytest.mark.simulated
def test_a_new_owner_who_gets_data_of_the_old_one_fails():
    with pytest.raises(Failure, match="profile-1 is in the export of ann"), Story() as s:
        s.login("ann/phone")
        s.set_profile("ann/phone")
        s.remove("ann")
        s.register("ann")
        s.deployment.ctl("vcard set", user="ann@meerkat.test", vcard=profiles.vcard("profile-1"))


@pytest.mark.simulated
def test_a_wrong_block_list_fails_at_once():
    with contextlib.closing(Story().__enter__()) as s:
        s.login("ann/phone")
        s.model.accounts["ann"].blocks.add("cat")
        with pytest.raises(Failure, match="block list"):
            s.block("ann/phone", "bob")


def test_a_seed_gives_the_same_plot_in_every_process():
    def printed(hash_seed):
        command = [sys.executable, os.path.join(os.path.dirname(__file__), "run"), "--print", "1-5"]
        return subprocess.check_output(command, env=dict(os.environ, PYTHONHASHSEED=hash_seed))
    assert printed("1") == printed("2") and printed("1").count(b"def test_seed_") == 5


def test_the_seeds_of_the_test_run_take_every_kind_of_step():
    taken = {step[0] for seed in SEEDS for step in steps.generate(seed).steps}
    assert taken == {row[0] for row in steps.STEPS + steps.OPERATIONS + steps.AGING}


def test_shrinking_keeps_what_the_failure_needs_and_its_preconditions():
    def fails(plot):
        names = [step[0] for step in plot.steps]
        return "say" in names and "upgrade" in names[names.index("say"):]

    plot = next(p for p in map(steps.generate, range(5, 500, 5)) if fails(p))
    short = shrink(plot, fails)
    assert short.database == "sqlite"
    assert fails(short) and len(short.steps) <= 6 and steps.possible(short, []) == short
    for k in range(len(short.steps)):
        assert not fails(steps.possible(Plot("sqlite", short.steps[:k] + short.steps[k + 1:]), []))


def test_a_failure_is_printed_as_a_short_test_that_fails_in_the_same_way():
    """Without the offline store, a message to somebody who is away comes back."""
    plugins = {"offline": None}
    plot = Plot("sqlite", FRIENDS + [CHAT, ("logout", "bob/phone"), ("reload",), CHAT])
    failure = runner.failure_of(plot, plugins=plugins)
    source = runner.report("story", plot, failure, [], 600, plugins)
    assert [line.strip() for line in source.splitlines() if line.startswith(8 * " ")] == [
        's.login("ann/phone")', 's.chat("ann/phone", "bob", "ack")']
    module = {}
    exec(source, module)
    with pytest.raises(Failure, match="bounced: msg-1"):
        module["test_story"]()


def test_the_manual_has_the_time_of_each_fault():
    a = availability
    assert a.promised(a.STOP, a.DEFAULT_WAIT) == a.promised(a.DATABASE, a.DEFAULT_WAIT) == 0
    for fault in (a.MINORITY, a.HALF, a.NO_HALF, a.NEWCOMERS, a.LINK, a.NODE_AND_DATABASE, a.DATABASE_BACK,
                  a.ALL_CRASH, a.DATABASE_HANGS):
        assert a.promised(fault, a.DEFAULT_WAIT) > 0
