"""A session keeps its device password on every node, and a revocation reaches it there."""

import contextlib

from mk.nodes import Nodes, where
from support.cluster_replicas import resume
from support.device_passwords import REMOVE, add, attempt, config, is_forbidden, revoke


def test_revocation_and_takeover(sm, connect):
    with contextlib.closing(Nodes(3, {**config(), "cluster": {"session_copies": True}}).start()) as n:
        ann = n[0].account()
        phone, tablet = add(n[1], ann), add(n[2], ann)
        c = sm(phone, server=n[2])
        c.login()
        c.enable()
        assert where(n[0], ann.jid) == n[2].name
        proxied = connect(tablet, server=n[0])
        assert is_forbidden(proxied.iq("set", REMOVE))
        revoke(n[1], tablet)
        proxied.expect_stream_error("not-authorized")
        assert {attempt(node, tablet) for node in n} == {"not-authorized"}

        c.ping()
        h = c.h(1)
        n[2].kill()
        back = resume(sm, c, n[0], h)
        assert is_forbidden(back.iq("set", REMOVE))
        revoke(n[1], phone)
        back.expect_stream_error("not-authorized")
