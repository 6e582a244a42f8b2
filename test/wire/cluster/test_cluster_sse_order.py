"""A stream of /api/sse that resumes gets the rows that were written late (cluster/FAILOVER.md)."""

import contextlib
from typing import Any

import pytest

import support.filter
from mk import text
from mk.api import Events
from mk.nodes import Nodes

judge = support.filter.judge


@pytest.mark.parametrize("count", [1, 60])
def test_a_stream_resumes_with_the_late_rows(judge: Any, connect: Any, count: int) -> None:
    """The filter holds back messages that have their ids already. 60 are more than a stream reads at once."""
    with contextlib.closing(Nodes(2, changes={"host_types": {"people": {"plugins": {
            "client-api": {}, "filter": {"url": judge.url, "timeout": "1m"}}}}})) as nodes:
        for s in nodes.servers:
            s.http = s.add_http()
        nodes.start()
        nodes.agree()
        user = nodes[0].account()
        phone = connect(user, server=nodes[0], presence="")
        slow, fast = (connect(nodes[0].account(), server=nodes[0]) for _ in range(2))
        stream = Events(nodes[0].http, user)
        late = ["wait %d" % k for k in range(count)]
        slow.send("".join("<message type='chat' to='%s'><body>%s</body></message>" % (user.jid, body)
                          for body in late))
        assert judge.waits.wait(30)
        fast.message(user.jid, "fast")
        last = stream.next()[0]
        stream.close()
        judge.go_on.set()
        assert [text(phone.expect("message"), "body") for _ in range(count + 1)] == ["fast"] + late

        for node in nodes.servers:
            stream = Events(node.http, user, last)
            fast.message(user.jid, node.name)
            got = [stream.next()]
            while got[-1][2]["body"] != node.name:
                got.append(stream.next())
            stream.close()
            late.append(node.name)
            assert [e[2]["body"] for e in got] == late
        assert int(got[0][0]) < int(last)
