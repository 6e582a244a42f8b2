"""The systems outside the server that hear of messages: a push service and an event sink."""

import json
import select
import time

from mk import element, name, text
from mk.client import TIMEOUT
from mk.component import Component

from . import availability
from .cast import PUSH_SERVICE, SECRET, name_of, owner
from .connection import Connection
from .failure import Failure

ASK_AGAIN = 2    # seconds


class PushService(Connection):
    """A component of one server. The node of a notification is the name of its device."""

    name, sender = "the push service", PUSH_SERVICE

    def __init__(self, node, seen):
        super().__init__()
        self.node, self.seen = node, seen

    def connect(self):
        self.close()
        with self.node.inside():
            self.client = Component(self.node, self.node.component_port, self.sender).login(SECRET)

    def close(self):
        if self.client:
            self.client.kill()

    def handle(self, el):
        if name(el) != "iq" or el.get("type") != "set":
            return
        self.send(element("iq", type_="result", id=el.get("id"), to=el.get("from"), from_=el.get("to")))
        device = el.find(".//{*}publish").get("node")
        for body in el.iterfind(".//{*}field[@var='last-message-body']"):
            self.seen.add(text(body, "value"), owner(device), device, "push")


class NodeProbe(PushService):
    """A component with an address of its own, so that answers from all of a cluster come back to its node."""

    def __init__(self, node):
        super().__init__(node, None)
        self.name, self.sender = "the probe at " + node.name, "probe-%s.client.example" % node.name

    def fence(self, addresses):
        """Asks again if no answer comes. A request is lost with its node, and so is an answer while the nodes
        tell each other anew where components are connected."""
        deadline, asked = time.monotonic() + TIMEOUT, {}
        while waiting := set(addresses) - {asked[id_] for id_ in self.answers if id_ in asked}:
            if time.monotonic() > deadline:
                raise Failure("no answer", "%s: from %s" % (self.name, sorted(waiting)))
            asked.update({self.request("get", "<query xmlns='mk:settle'/>", to): to for to in waiting})
            while waiting and select.select([self.client.sock], [], [], ASK_AGAIN)[0]:
                self.read_available()
                waiting -= {asked[id_] for id_ in self.answers if id_ in asked}
        self.answers.clear()


def read_events(sink, seen):
    """Moves the events that the mk.hook.Hook has taken into `seen`."""
    with sink.lock:
        got, sink.got, sink.tries = sink.got, [], []
    for _, body in got:
        event = json.loads(body)
        if event.get("message", "").startswith(availability.TEXT):
            continue
        if event["event"] == "sent":
            seen.sent_events.add(event["message"])
        elif event["event"] == "received":
            seen.add(event["message"], name_of(event["to_user_id"]), None, "event")
