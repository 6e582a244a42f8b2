"""Who learns that a message's recipient has no account (RFC 6121 8.5.1)."""

import itertools

import pytest

import mk
from mk import child


def is_refused(sender, to):
    sent = sender.message(to, "Are you there?", "chat")
    errors = [e for e in sender.settle(to) + sender.barrier() if e.get("id") == sent]
    assert all(child(child(e, "error"), "service-unavailable") is not None for e in errors)
    return bool(errors)


@pytest.mark.parametrize("removed, unknown", list(itertools.product([None, False], [None, True, False])))
def test_each_sender_and_each_state_of_a_name(make_server, connect, removed, unknown):
    settings = {key: value for key, value in dict(report_removed=removed, report_unknown=unknown).items()
                if value is not None}
    s = make_server({"host_types": {"people": {"plugins": {"offline": settings}}}})
    names = {state: "%s@%s" % (state, s.domain) for state in ("offline", "removed", "reused", "unknown")}
    senders = {"own": connect(s.account(), server=s),
               "stranger": connect(s.account(domain=mk.server.OTHER), server=s)}
    for state in "offline", "removed", "reused":
        s.ctl("account", "register", names[state], "a long secret")
        assert not is_refused(senders["own"], names[state])
    for state in "removed", "reused":
        s.ctl("account", "unregister", names[state])
    s.ctl("account", "register", names["reused"], "another secret")
    for (who, sender), (state, jid), device in itertools.product(senders.items(), names.items(), ("", "/a")):
        expected = state == "removed" and removed is None or \
            state in ("removed", "unknown") and who == "own" and unknown is not False
        assert is_refused(sender, jid + device) == expected, (who, state)
