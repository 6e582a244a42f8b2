"""Acknowledged messages that only the journal has."""

from mk import text


def senders_on(server, sm, count):
    """Each has an account of its own, so they are spread over the workers."""
    senders = [sm(server.account(), server=server).login("phone") for _ in range(count)]
    for c in senders:
        c.enable()
    return senders


def online(server, sm, account):
    c = sm(account, server=server).login("phone")
    c.enable()
    c.available(wait=False)
    return c


def send_to_silent_reader(server, sm):
    """More than two files of 64 KB hold. The reader acknowledges none. Returns its account, and the texts."""
    reader, senders = online(server, sm, server.account()), senders_on(server, sm, 12)
    reader.barrier()
    reader.answers = False
    counts, bodies = [c.h() for c in senders], set()
    for turn in range(4):
        for k, c in enumerate(senders):
            body = "%d %d %s" % (turn, k, "x" * 3000)
            c.message(reader.bare, body)
            bodies.add(body)
    for c, count in zip(senders, counts):
        c.h(at_least=count + 4)
    return reader.account, bodies


def assert_received(server, sm, account, bodies):
    c = online(server, sm, account)
    assert {text(c.until(lambda e: text(e, "body")), "body") for _ in bodies} == bodies
