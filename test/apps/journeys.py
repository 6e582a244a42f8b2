#!/usr/bin/env python3
"""journeys.py ROOT BUILD|prosody FOLDER [NUMBER...]: a family's first month with Gajim and Dino

Anna has Gajim and, as her laptop, Dino. Ben has Dino, Cara Gajim.
Journeys 1 to 3, 8, 10 and 14 prepare the others, and always run.
FOLDER must be new. It gets each app's stanzas and warnings, and screenshots of failures.
"""

import contextlib
import functools
import itertools
import os
import re
import subprocess
import sys
import time

from world import DOMAIN, FRIENDS, Dino, Gajim, Meerkat, Missing, OnProsody, Prosody, isolate, sh, until

JOURNEYS, ALWAYS, counter = {}, (1, 2, 3, 8, 10, 14), itertools.count(100)
FAMILY = "anna", "ben", "cara", "dora"
# These fail with Prosody too. A failure at this very step counts as skipped.
APPS_OWN = {
    8: ("can send", "Gajim has asked for the keys of a new Dino too early"),
    15: ("offers encryption", "Dino 0.5 keeps the first features of a room"),
    16: ("can send", "Gajim does not encrypt for members who were added while absent"),
    17: ("ben-dino.* reads", "after its first absence, Dino fetches only 20 messages"),
    18: ("gajim.* has left", "Gajim does not leave when a bookmark changes"),
    21: ("dino.* from .*conference", "Dino ignores corrections in a room's archive"),
    31: ("of ben-dino", "Dino repeats no group message after a resumption"),
}


class Skipped(Exception):
    pass


def journey(number):
    return lambda f: JOURNEYS.setdefault(number, f)


def each(what, devices, test, times=1):
    for d in devices:
        until(f"{d.label} {what}", lambda: test(d), times)


def say(sender, to, encrypted=True):
    text = "text %d" % next(counter)
    until(f"{sender.label} can send", lambda: sender.say(to, text, encrypted))
    return text


def chat_of(reader, sender, to):
    return sender.jid if to == reader.jid else to


def arrive(texts, sender, to, *readers):
    each(
        f"reads {texts[-1]!r} of {sender.label}, once and in order",
        readers,
        lambda d: [t for t in d.texts(chat_of(d, sender, to)) if t in texts] == texts,
        1 + len(texts) / 40,
    )


def talk(sender, to, *readers):
    text = say(sender, to)
    arrive([text], sender, to, *readers)
    each("shows the lock", readers, lambda d: d.encrypted(chat_of(d, sender, to), text))
    return text


@contextlib.contextmanager
def away(*devices):
    for d in devices:
        d.stop()
    try:
        yield
    finally:
        for d in devices:
            d.start()


@contextlib.contextmanager
def then_restart(gajim):
    """A new Dino announces itself before it has published its keys. A Gajim that asks in between
    does not ask again for two hours."""
    try:
        yield
    finally:
        gajim.stop()
        gajim.start()


def inside(room, *devices):
    each("is in the group", devices, lambda d: room in d.groups(), 2)


def follow(room, *guests):
    for d in guests:
        each("sees the invitation", [d], lambda d: room in d.invitations() + d.groups())
        d.join(room)
    inside(room, *guests)


def new_group(owner, title, *guests):
    before = set(owner.groups())
    owner.create(title)
    (room,) = until("the group opens", lambda: {r for r in owner.groups() if owner.name(r) == title} - before)
    for d in guests:
        owner.invite(room, d.jid)
    follow(room, *guests)
    return room


@functools.cache
def the_friend():
    server = Prosody(w, FRIENDS, w.machine(2))
    server.start()
    server.account("zoe")
    anna.add("zoe@" + FRIENDS)
    return Dino(w, "zoe", FRIENDS).first()


@contextlib.contextmanager
def visit():
    zoe = the_friend().start()
    try:
        yield zoe
    finally:
        zoe.stop()


def talk_openly(room, *devices):
    for sender in devices:
        arrive([say(sender, room, False)], sender, room, *devices)


def all_works():
    inside(group, anna, laptop, ben, cara)
    each("sees Anna", [ben, cara], lambda d: d.sees(anna.jid))
    talk(ben, anna.jid, anna, laptop)
    talk(anna, group, ben, cara, laptop)
    talk(ben, group, anna, cara, laptop)


@journey(1)
def invitation_and_first_login_with_gajim():
    global anna
    w.account("anna")
    anna = Gajim(w, "anna").first()


@journey(2)
def invitation_and_first_login_with_dino():
    global ben
    w.account("ben")
    ben = Dino(w, "ben").first()


@journey(3)
def the_family_appears_as_contacts():
    global cara
    w.account("cara")
    cara = Gajim(w, "cara").first()
    for one, other in itertools.permutations((anna, ben, cara), 2):
        each("sees " + other.jid, [one], lambda d: other.jid in d.contacts() and d.sees(other.jid))


@journey(4)
def a_friend_on_prosody():
    zoe = the_friend()
    try:
        until("Zoe is asked", lambda: zoe.asked_by(anna.jid))
        zoe.accept(anna.jid)
        until("they see each other", lambda: zoe.sees(anna.jid) and anna.sees(zoe.jid))
        talk(anna, zoe.jid, zoe)
        talk(zoe, anna.jid, anna)
        # At this size, Dino needs the workaround http.dino-downloads.
        path, sha = w.picture("postcard.png")
        anna.send_file(zoe.jid, path)
        each("has the picture", [zoe], lambda d: sha in d.files(anna.jid))
        room = new_group(anna, "Friends", zoe)
        talk(zoe, room, anna)
        talk(anna, room, zoe)
    finally:
        zoe.stop()


@journey(5)
def avatar_from_gajim():
    path, sha = w.picture("anna.png")
    until("the profile opens", lambda: anna.profile(None, path))
    each("shows it", [ben, cara], lambda d: d.avatar(anna.jid) == sha)
    anna.close_dialogs()


@journey(6)
def avatar_from_dino_while_somebody_is_away():
    with away(cara):
        ben.set_avatar(w.picture("ben.png")[0])
        sha = until("Anna sees it", lambda: anna.avatar(ben.jid))
    each("shows it", [cara], lambda d: d.avatar(ben.jid) == sha)


@journey(7)
def a_new_display_name():
    until("the profile opens", lambda: anna.profile("Mum", None))
    try:
        each("shows it", [cara], lambda d: d.name(anna.jid) == "Mum")  # Dino reads no published names
    finally:
        anna.close_dialogs()


@journey(8)
def encrypted_chat():
    with then_restart(anna):
        talk(anna, ben.jid, ben)
        talk(ben, anna.jid, anna)


@journey(9)
def first_encrypted_message_to_somebody_offline():
    for sender, reader in (cara, ben), (anna, cara):
        with away(reader):
            text = say(sender, reader.jid)
        arrive([text], sender, reader.jid, reader)


@journey(10)
def a_second_device():
    global laptop
    laptop = Dino(w, "anna").first()
    with then_restart(cara):
        talk(laptop, ben.jid, ben, anna)
        talk(ben, anna.jid, anna, laptop)
        talk(anna, ben.jid, ben, laptop)


@journey(11)
def catching_up_on_120_messages():
    with away(anna, laptop):
        texts = [say(cara, anna.jid) for _ in range(120)]  # Dino would shuffle such a burst
        cara.settle()
    arrive(texts, cara, anna.jid, anna)
    # Dino may swap messages of the same second.
    each(
        "has each once",
        [laptop],
        lambda d: sorted(t for t in d.texts(cara.jid) if t in texts) == sorted(texts),
        4,
    )


@journey(12)
def encrypted_pictures():
    for sender, reader in (anna, ben), (ben, anna):
        path, sha = w.picture("Grüße #%d (50%%).png" % next(counter), 400)
        sender.send_file(reader.jid, path)
        each("has the picture", [reader], lambda d: sha in d.files(sender.jid))


@journey(13)
def a_video_of_30_mb():
    path, sha = w.file("holiday.bin", os.urandom(30 << 20))
    anna.send_file(ben.jid, path)
    each("is offered it", [ben], lambda d: d.download(anna.jid, "holiday.bin"), 4)
    each("has the video", [ben], lambda d: time.sleep(10) or sha in d.files(anna.jid), 12)


@journey(14)
def private_group_made_in_gajim():
    global group
    group = new_group(anna, "Family", ben, cara)
    for sender in anna, ben, cara:
        talk(sender, group, anna, ben, cara)


@journey(15)
def private_group_made_in_dino():
    room = f"garden{next(counter)}@conference.{DOMAIN}"
    ben.join(room)
    inside(room, ben)
    ben.details(room)
    until("the settings open", lambda: ben.setting("Members only", True))
    ben.setting("Permission to view JIDs", "any")
    ben.close_dialogs()
    each("knows that it is private, and offers encryption", [ben], lambda d: d.is_private(room))
    ben.invite(room, cara.jid)
    follow(room, cara)
    talk(ben, room, cara)
    talk(cara, room, ben)


@journey(16)
def inviting_people_who_are_offline():
    room = new_group(anna, "Birthday")
    with away(ben, cara):
        anna.invite(room, ben.jid)
        anna.invite(room, cara.jid)
        time.sleep(3)
        text = say(anna, room)
    follow(room, ben, cara)
    arrive([text], anna, room, cara, ben)


@journey(17)
def returning_to_a_group():
    with away(ben, cara):
        texts = [say(anna, group) for _ in range(60)]
    arrive(texts, anna, group, ben, cara)


@journey(18)
def groups_follow_on_the_second_device():
    for one, other in (anna, laptop), (laptop, anna):
        room = new_group(anna, "Brief")
        inside(room, laptop)
        one.leave(room)
        each("has left", [one, other], lambda d: room not in d.groups())


@journey(19)
def the_operators_room_for_everybody():
    if not isinstance(w, Meerkat):
        raise Skipped
    room = f"kitchen{next(counter)}@conference.{DOMAIN}"
    with away(cara):
        w.ctl(f"muc create {room} {anna.jid} membersonly=1 whois=anyone")
        w.ctl(f"group add {DOMAIN} everybody {room}")
        inside(room, anna, laptop, ben)
        text = talk(ben, room, anna, laptop)
    inside(room, cara)
    arrive([text], ben, room, cara)
    with away(ben):
        pass
    inside(group, ben)


@journey(20)
def reactions():
    chat, in_group = talk(anna, ben.jid, ben, laptop), talk(anna, group, ben, cara, laptop)
    with away(laptop):
        ben.react(anna.jid, chat, "👍")
        cara.react(group, in_group, "🎉")
    each(
        "shows both",
        [anna, laptop],
        lambda d: (d.reactions(ben.jid, chat), d.reactions(group, in_group)) == ("👍", "🎉"),
    )


@journey(21)
def corrections():
    with away(laptop):
        chat, in_group = talk(ben, anna.jid, anna), talk(cara, group, anna, cara)
        ben.correct(anna.jid, chat, chat + "!")
        cara.correct(group, in_group, in_group + "!")
    for jid, text in (ben.jid, chat), (group, in_group):
        each(
            "shows only the new text from " + jid,
            [anna, laptop],
            lambda d: [t for t in d.texts(jid) if text in t] == [text + "!"],
        )


@journey(22)
def the_owner_removes_a_message():
    if not isinstance(w, Meerkat):
        raise Skipped
    text = talk(ben, group, anna, cara)
    with away(cara):
        anna.moderate(group, text)
    each("hides it", [anna, cara], lambda d: text not in d.texts(group))  # Dino can't


@journey(23)
def read_markers():
    laptop.look_away(ben.jid)
    for reader, other in (anna, laptop), (laptop, anna):
        text = talk(ben, anna.jid, anna, laptop)
        each("counts it as unread", [anna, laptop], lambda d: d.unread(ben.jid))
        reader.read(ben.jid)
        each("sees that it was read", [ben], lambda d: d.was_read(anna.jid, text))
        each("counts it as read", [other], lambda d: not d.unread(ben.jid))


@journey(24)
def being_removed_from_a_group():
    room = new_group(anna, "Presents", ben, cara)
    for d in ben, cara:
        anna.remove(room, d.jid)
    each("is outside", [cara], lambda d: room not in d.groups())
    text = say(anna, room, False)
    arrive([text], anna, room, laptop)
    with away(ben):
        pass
    talk(anna, group, ben, cara)
    each("has nothing", [ben, cara], lambda d: room not in d.groups() and text not in d.texts(room))


@journey(25)
def name_subject_and_picture_of_a_group():
    cara.show(group)  # Gajim asks for the new name only when it shows the room
    until("the details open", lambda: anna.retitle(group, "Our family"))
    anna.set_subject(group, "Sunday")
    path, sha = w.picture("group.png")
    anna.set_picture(group, path)
    each("shows the subject", [cara, ben], lambda d: d.subject(group) == "Sunday")
    each("shows the picture", [cara, ben], lambda d: d.avatar(group) == sha)
    each("shows the name", [ben, cara], lambda d: d.name(group) == "Our family")


@journey(26)
def renaming_a_contact_and_oneself():
    with away(laptop):
        anna.rename(ben.jid, "Benny")
    each("shows the name", [anna, laptop], lambda d: d.name(ben.jid) == "Benny")
    ben.set_nick(group, "Dad")
    until("Cara sees Dad", lambda: "Dad" in cara.nicks(group))
    with away(ben):
        until("Dad has gone", lambda: "Dad" not in cara.nicks(group))
    until("Dad is back", lambda: "Dad" in cara.nicks(group))
    talk(ben, group, anna, cara)


@journey(27)
def blocking():
    anna.block(ben.jid)
    try:
        each("knows of it", [anna, laptop], lambda d: d.blocked(ben.jid))
        until("Anna seems offline", lambda: not ben.sees(anna.jid))
        text = say(ben, anna.jid)
        until("Ben is told", lambda: ben.failed(anna.jid, text))
    finally:
        laptop.unblock(ben.jid)
    until(
        "they see each other again",
        lambda: ben.sees(anna.jid) and anna.sees(ben.jid) and laptop.sees(ben.jid),
    )
    talk(ben, anna.jid, anna, laptop)
    each("lacks the blocked message", [anna, laptop], lambda d: text not in d.texts(ben.jid))


@journey(28)
def a_new_password():
    anna.change_password("river stone 88")
    try:
        until("Gajim confirms", lambda: any("successfully" in t for t in anna.labels()))
        anna.close_dialogs()
        talk(anna, ben.jid, ben)
        until("the laptop asks", lambda: time.sleep(3) or laptop.asks_password(), 2)
    finally:
        laptop.enter_password("river stone 88")
        with away(anna, laptop):
            pass
    all_works()


@journey(29)
def the_server_restarts():
    w.stop()
    text = say(ben, anna.jid)
    w.start()
    each("is back", [anna, laptop, ben, cara], lambda d: d.online(), 2)
    arrive([text], ben, anna.jid, anna, laptop)
    all_works()


@journey(30)
def the_server_is_upgraded():
    if not isinstance(w, Meerkat):
        raise Skipped

    def logins():
        return sh(f'cat {w.dir}/*-*.log | grep -ac "<success"')

    before = logins()
    w.ctl("upgrade")
    all_works()
    until("nobody had to log in again", lambda: logins() == before)


@journey(31)
def the_network_is_gone_for_a_moment():
    for d in cara, ben:
        d.cut()
        try:
            sent = [
                ([say(sender, to)], sender, to, reader)
                for sender, to, reader in (
                    (anna, d.jid, d),
                    (anna, group, d),
                    (d, anna.jid, anna),
                    (d, group, anna),
                )
            ]
        finally:
            d.mend()
        for one in sent:
            arrive(*one)


@journey(32)
def a_call_through_turn():
    ben.call(anna.jid)
    until("it rings", lambda: laptop.call_state(ben.jid) == "ringing")
    laptop.pick_up(ben.jid)
    try:
        each("is connected", [ben, laptop], lambda d: d.call_state(chat_of(d, ben, anna.jid)) == "talking", 2)
    finally:
        laptop.close_dialogs()
    each("has hung up", [ben, laptop], lambda d: d.call_state(chat_of(d, ben, anna.jid)) == "ended")


@journey(33)
def a_note_to_oneself():
    talk(anna, anna.jid, anna, laptop)
    with away(anna):
        text = say(laptop, anna.jid)
    arrive([text], laptop, anna.jid, anna, laptop)


@journey(34)
def the_owner_deletes_a_group():
    room = new_group(anna, "Old", ben, cara)
    with away(ben):
        anna.destroy(room)
    talk(anna, group, ben, cara)
    each("is outside", [anna, laptop, cara, ben], lambda d: room not in d.groups())


@journey(35)
def groups_joined_in_dino_stay_when_another_app_is_used():
    w.account("dora")
    dora = Dino(w, "dora").first()
    old = new_group(anna, "Cousins", dora)
    with away(dora):
        other = Gajim(w, "dora").first()
        new = new_group(other, "School")
        other.stop()
    inside(new, dora)
    each("still has her first group", [dora], lambda d: old in d.groups())


@journey(36)
def the_laptop_catches_up_on_an_evening():
    """Gajim's receipts are archived within the second of their messages, and the reaction makes
    Dino's page begin between two such."""
    with away(laptop):
        texts = []
        for _ in range(15):
            time.sleep(1 - time.time() % 1)
            texts.append(say(cara, anna.jid))
            arrive(texts, cara, anna.jid, anna)
        anna.react(cara.jid, texts[-1], "👍")
    arrive(texts, cara, anna.jid, laptop)


@journey(37)
def the_room_and_the_names_of_a_new_family():
    if not isinstance(w, Meerkat):
        raise Skipped
    room = "family@conference." + DOMAIN
    each("shows the name from the invitation", [anna], lambda d: d.name(cara.jid) == "Cara")
    inside(room, anna, laptop, ben, cara)
    talk(anna, room, ben, cara, laptop)
    talk(ben, room, anna, cara, laptop)


@journey(38)
def the_friend_enters_a_channel_made_in_gajim_by_its_address():
    room = f"club{next(counter)}@conference.{DOMAIN}"
    anna.create_channel("Club", room)
    inside(room, anna)
    with visit() as zoe:
        zoe.join(room)
        inside(room, zoe)
        talk_openly(room, anna, zoe)


@journey(39)
def the_friend_is_invited_to_a_channel_made_in_dino():
    room = f"choir{next(counter)}@conference.{DOMAIN}"
    ben.join(room)
    inside(room, ben)
    with visit() as zoe:
        ben.invite(room, zoe.jid)
        follow(room, zoe)
        cara.join(room)
        inside(room, cara)
        talk_openly(room, ben, cara, zoe)
    with visit() as zoe:
        inside(room, zoe)


@journey(40)
def the_friend_is_invited_to_a_group_made_in_dino():
    room = f"trip{next(counter)}@conference.{DOMAIN}"
    ben.join(room)
    inside(room, ben)
    ben.details(room)
    until("the settings open", lambda: ben.setting("Members only", True))
    ben.close_dialogs()
    ben.settle()
    with visit() as zoe:
        ben.invite(room, zoe.jid)
        follow(room, zoe)
        talk_openly(room, ben, zoe)


def run(numbers):
    results = []
    for n in numbers:
        began, result, why = time.monotonic(), "ok", ""
        try:
            JOURNEYS[n]()
        except Skipped:
            result = "skip"
        except (Missing, RuntimeError, OSError, subprocess.TimeoutExpired) as e:
            result, why = "FAULT", f"; expected: {e}"
            if n in APPS_OWN and re.search(APPS_OWN[n][0], why):
                result, why = "skip", "; " + APPS_OWN[n][1]
            for d in w.devices:
                if d.label in why:
                    d.screenshot(n)
        print(
            "%-5s %2d %s (%.0f s)%s"
            % (result, n, JOURNEYS[n].__name__.replace("_", " "), time.monotonic() - began, why),
            flush=True,
        )
        results.append(result)
    print("skipped: %d\n%d passed, %d failed" % tuple(map(results.count, ("skip", "ok", "FAULT"))))
    return "FAULT" in results


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    isolate()
    root, build, folder, *chosen = sys.argv[1:]
    w = OnProsody(root, folder, FAMILY) if build == "prosody" else Meerkat(root, folder, build)
    sys.exit(run(sorted({*ALWAYS, *map(int, chosen)} if chosen else JOURNEYS)))
