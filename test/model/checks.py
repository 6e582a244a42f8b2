"""Compares what was seen with the model. Each check yields a Failure for each difference.

SAFETY checks look for what must never happen, and fail at once. PROGRESS checks look for what must have
happened when the server has settled; some of that work is done in the background, so they have a deadline.
"""

import collections

from .cast import ACCOUNTS, ADDRESS, LIGHT_ROOMS, MUC_ROOMS, PERSISTENT, name_of, owner
from .failure import Failure


def describe(m):
    return "%s (%s from %s to %s)" % (m.text, m.kind, m.sender, m.to)


def connected(story):
    return [(story.devices[d], s) for d, s in story.model.sessions.items() if s.connected]


def promised(story):
    return [m for m in story.model.messages if story.seen.is_promised(m)]


def nothing_forbidden(story):
    """Nothing reaches an account that blocks its sender, or the next owner of a removed name."""
    for m in story.model.messages:
        for s in story.seen.sightings[m.text]:
            # A room's archive belongs to the room, and is read only on request.
            if s.where == "room archive" or (s.where == "inbox" and s.account in m.previews):
                continue
            # Events and pushes for the former owner of a name may be late.
            if s.account in m.forbidden or (s.account in m.gone and s.where not in ("event", "push")):
                yield Failure("forbidden", "%s reached %s: %s" % (describe(m), s.account, s.where))
            if s.where == "push" and s.device not in m.may_wake:
                yield Failure("forbidden", "%s woke %s, which is not registered" % (describe(m), s.device))
    for device, session in connected(story):
        for publisher, item in device.pep.items():
            if publisher in session.muted or (device.account, publisher, item) in story.model.hidden_items:
                yield Failure("forbidden", "%s of %s reached %s" % (item, publisher, device.name))


def one_id(story):
    """No message has two ids in one archive, or comes twice in a session. Another session needs a reason."""
    for m in story.model.messages:
        sightings = story.seen.sightings[m.text]
        for archive in {s.by for s in sightings}:
            ids = {s.id: s.where for s in sightings if s.by == archive and s.id}
            if len(ids) > 1 and not m.may_be_resent:
                yield Failure("two ids", "%s has %s at %s" % (describe(m), ids, archive))
        live = [(s.device, s.session if m.may_repeat else None) for s in sightings if s.where == "live"]
        if len(live) != len(set(live)) and not (m.may_repeat_in_session or m.may_be_resent):
            yield Failure("twice", "%s came to %s" % (describe(m), sorted(live)))
        if sightings and m.text in story.seen.unhandled:
            yield Failure("twice", "%s was delivered, but <resumed/> asked for it again" % describe(m))


def overtaken(story, texts, where, device=None):
    """texts: in the order in which they came. device: the one that got them live."""
    sent = {m.text: (number, m) for number, m in enumerate(story.model.messages)}
    latest = {}
    for number, m in (sent[text] for text in texts if text in sent):
        before = latest.setdefault((m.sender, m.kind, m.to), (number, m))
        if number >= before[0]:
            latest[m.sender, m.kind, m.to] = number, m
        elif not (m.may_be_overtaken or m.may_be_resent or device in m.late_for):
            yield Failure("order", "%s came after %s %s" % (describe(m), before[1].text, where))


def order(story):
    """A device's messages to one address keep their order, in each session and in each archive."""
    sessions = collections.defaultdict(dict)
    for m in story.model.messages:
        for s in story.seen.sightings[m.text]:
            if s.where == "live":
                sessions[s.device, s.session].setdefault(m.text, s.time)
    for (device, _), times in sessions.items():
        yield from overtaken(story, sorted(times, key=times.get), "to " + device, device)
    for device, archive, texts in story.seen.listings:
        yield from overtaken(story, texts, "in the archive of %s, read by %s" % (archive, device))


def no_needless_errors(story):
    for m in story.model.messages:
        may_expire = m.kind == "chat" and m.may_have_expired
        if m.text in story.seen.bounced and not (m.may_return or m.may_vanish or may_expire):
            yield Failure("bounced", "%s: %s" % (describe(m), story.seen.bounced[m.text]))


def delivery(story):
    """An acknowledged message reaches each device of its recipient, live or by paging, or comes back."""
    for m in promised(story):
        sightings = story.seen.sightings[m.text]
        live = {s.device for s in sightings if s.where == "live"}
        anyhow = live | {s.device for s in sightings if s.where.endswith("archive")}
        archive = m.to if m.kind in ("muc", "light") else None
        for device, _ in connected(story):
            if device.name in m.devices - anyhow and (archive or device.account) in device.synced:
                yield Failure("lost", "%s never reached %s" % (describe(m), device.name))
            elif device.name in m.live - live and not m.may_stop_waiting:
                yield Failure("not live", "%s did not reach the session of %s" % (describe(m), device.name))


def delivery_without_paging(story):
    """An account that never reads its archive gets each chat message in one of its sessions."""
    model = story.model
    for account in model.never_page:
        sessions = [s for device, s in model.sessions.items() if owner(device) == account]
        if not model.available(account) or not all(s.connected for s in sessions):
            continue
        for m in promised(story):
            is_owed = (m.kind == "chat" and account in m.recipients and not m.may_stop_waiting
                       and frozenset((account, owner(m.sender))) not in model.were_blocked)
            if is_owed and not any(s.account == account and s.where == "live"
                                   for s in story.seen.sightings[m.text]):
                yield Failure("not delivered", "%s reached no session" % describe(m))


def presence(story):
    model = story.model
    for device, session in connected(story):
        wanted = {story.devices[d].jid: s.status for d, s in model.sessions.items()
                  if s.status and model.sees(device.account, owner(d))}
        if session.status and device.presence != wanted:
            wrong = ["%s as %s, not %s" % (jid, device.presence.get(jid), wanted.get(jid))
                     for jid in sorted({*wanted, *device.presence})
                     if device.presence.get(jid) != wanted.get(jid)]
            yield Failure("presence", "%s sees %s" % (device.name, "; ".join(wrong)))


def rosters(story):
    for device, _ in connected(story):
        for other in ACCOUNTS:
            c = story.model.contact(device.account, other)
            wanted = " ".join([("none", "to", "from", "both")[c.to + 2 * c.from_]]
                              + ["ask"] * c.asked + ["approved"] * c.approved)
            got = device.roster.get(other, "none").replace("remove", "none")
            if got not in (wanted, wanted + " approved" * c.may_show_approved):
                yield Failure("roster", "%s has %s as '%s', not '%s'" % (device.name, other, got, wanted))


def block_list(story, device):
    wanted = story.model.accounts[device.account].blocks
    if device.blocked != wanted:
        yield Failure("block list", "%s has %s, not %s" % (
            device.name, sorted(device.blocked), sorted(wanted)))


def block_lists(story):
    for device, _ in connected(story):
        yield from block_list(story, device)


def pep(story):
    for device, session in connected(story):
        for publisher, item in session.pep.items():
            if device.pep.get(publisher) != item:
                yield Failure("pep", "%s has %s of %s, not %s" % (
                    device.name, device.pep.get(publisher), publisher, item))


def occupants(story):
    model = story.model
    for device, session in connected(story):
        for room in session.rooms:
            # The own nickname is left out: its presence is also that of the user's other device.
            wanted = {owner(d) for d in model.occupants(room)} - {device.account}
            if device.occupants[room] - {device.account} != wanted:
                yield Failure("occupants", "%s sees %s in %s, not %s" % (
                    device.name, sorted(device.occupants[room]), room, sorted(wanted)))
    wanted = {r: {owner(d) for d in model.occupants(r)} for r in MUC_ROOMS}
    for room, members in {**wanted, **model.light}.items():
        command = "muc-light affiliation" if room in LIGHT_ROOMS else "muc occupants"
        rows = story.deployment.request(command, room=ADDRESS[room]).get("rows", [])
        got = {name_of(row["jid"]) for row in rows}
        if got != members:
            yield Failure("occupants", "%s has %s, not %s" % (room, sorted(got), sorted(members)))


def unread_range(history, seen):
    """The least and the most unread messages that a conversation with this history may have."""
    def is_certain(what, m):
        return not what.startswith("maybe") and (m is None or seen.is_promised(m))

    reads = [(is_certain(what, m), epoch) for what, m, epoch in history if what.endswith("read")]
    incoming = [(is_certain(what, m), epoch) for what, m, epoch in history if what.endswith("in")]
    last_possible = max((epoch for _, epoch in reads), default=-1)
    last_certain = max((epoch for certain, epoch in reads if certain), default=-1)
    return (sum(certain and epoch > last_possible for certain, epoch in incoming),
            sum(epoch >= last_certain for _, epoch in incoming))


def inboxes(story):
    if "inbox" in story.model.stopped:
        return
    for account, device in {d.account: d for d, _ in connected(story)}.items():
        device.read_inbox()
        for peer in [*ACCOUNTS, PERSISTENT, *LIGHT_ROOMS]:
            least, most = unread_range(story.model.accounts[account].inbox[peer], story.seen)
            if not least <= device.inbox.get(peer, 0) <= most:
                yield Failure("inbox", "%s has %s unread from %s, not %d to %d" % (
                    account, device.inbox.get(peer), peer, least, most))


def pushes(story):
    """A device without a session is woken. One notification may stand for several messages."""
    def woken(m):
        return {s.device for s in story.seen.sightings[m.text] if s.where == "push"}

    for m in promised(story):
        for device in m.pushes:
            if not any(device in woken(other) for other in story.model.messages if other.epoch >= m.epoch):
                yield Failure("no push", "%s did not wake %s" % (describe(m), device))


def events(story):
    for m in promised(story):
        received = {s.account for s in story.seen.sightings[m.text] if s.where == "event"}
        if m.has_event and m.text not in story.seen.sent_events:
            yield Failure("no event", "%s was not reported as sent" % describe(m))
        if m.kind == "chat" and m.recipients - received:
            yield Failure("no event", "%s was not reported as received" % describe(m))


def archives(story):
    """Reads each account's whole archive: it has every chat message that was promised."""
    for account, device in {d.account: d for d, _ in connected(story)}.items():
        texts = device.read_archive(account, from_start=True)
        for m in promised(story):
            if m.kind == "chat" and m.is_archived and account in m.recipients and m.text not in texts:
                yield Failure("not archived", "%s is not in the archive of %s" % (describe(m), account))


SAFETY = [nothing_forbidden, one_id, order, no_needless_errors]
PROGRESS = [delivery, delivery_without_paging, rosters, block_lists, presence, pep, occupants, inboxes,
            pushes]
# These come last: events are sent late, and a whole archive would hide what paging has missed.
AT_THE_END = [events, archives]
