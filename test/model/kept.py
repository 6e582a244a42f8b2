"""Checks that what nobody deleted, and no retention or quota covers, is still stored."""

import collections
import contextlib

from . import checks, stored
from .cast import ACCOUNTS, ADDRESS, TEMPORARY, owner
from .deployment import ctl
from .erasure import Copy
from .failure import Failure

# Tables whose rows may expire, by the beginnings of their names. A new table must keep its rows.
MESSAGES = ("archive", "inbox", "offline")
EXPIRING = (*MESSAGES, "antispam_held", "event_", "fast_", "former_member", "http_session", "invite",
            "retraction_postponed", "sm_", "upload",
            # Rows of tokens, devices and accounts that have ended are deleted later.
            "account_", "api_token", "push_device", "unified_push_endpoint")


def missing_messages(story):
    """Each promised message is in the archives of both parties, or in that of its room."""
    model, wanted = story.model, collections.defaultdict(list)
    for m in checks.promised(story):
        is_kept = m.is_archived and m.kind != "private" and m.to != TEMPORARY
        if not is_kept or m.may_return or m.may_have_expired:
            continue
        for holder in [owner(m.sender), *m.recipients] if m.kind == "chat" else [m.to]:
            if Copy(m.text, holder, "archive" if holder in ACCOUNTS else "room archive") not in model.erased:
                wanted[holder].append(m)
    for holder, messages in wanted.items():
        texts = {t for row in stored.archive_rows(story, holder) for t in stored.texts_in(row)}
        for m in messages:
            if m.text not in texts:
                yield Failure("deleted", "%s is not in the archive of %s" % (checks.describe(m), holder))


def _rows(story):
    """Counts (account, table, text). Tables that may not lose rows have "a row" for the text."""
    found = collections.Counter()
    for name in ACCOUNTS:
        for row in ctl(story.deployment.home_server(name), "storage export", jid=ADDRESS[name]):
            if row["table"].startswith("offline"):
                found.update((name, row["table"], text) for text in stored.texts_in(row))
            elif not row["table"].startswith(EXPIRING):
                found[name, row["table"], "a row"] += 1
    return found


@contextlib.contextmanager
def watching(story):
    """Around a step in which nobody logs in or deletes."""
    before = _rows(story)
    yield
    for name, table, text in before - _rows(story):
        is_delivered = text != "a row" and any(
            s.account == name and s.where == "live" for s in story.seen.sightings[text])
        may_go = any(m.text == text and m.may_have_expired for m in story.model.messages)
        if not (is_delivered or may_go or any(c[:2] == (text, name) for c in story.model.erased)):
            raise Failure("deleted", "%s of %s has left the table %s" % (text, name, table))
    story.wait_for(lambda: missing_messages(story))
