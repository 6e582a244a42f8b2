"""What the devices, the push service and the event sink have observed."""

import collections

# where: live, archive, room archive, inbox, push or event. id: the id that `by` gave the message, or None.
# session: for a live one, the number of the device's login.
Sighting = collections.namedtuple("Sighting", "account device where by id time session")


class Seen:
    def __init__(self):
        self.sightings = collections.defaultdict(list)   # text of a message or PEP item -> [Sighting]
        self.time = 0            # counts the sightings
        self.acked = set()       # texts that the server acknowledged (XEP-0198)
        self.handled = set()     # texts after which the server answered a request of the same session
        self.unhandled = set()   # texts that <resumed/> did not cover
        self.bounced = {}        # text -> condition of the error
        self.sent_events = set()
        self.listings = []       # (device, archive, texts) of each reading of an archive

    def add(self, text, account, device, where, by=None, id_=None, session=None):
        self.time += 1
        self.sightings[text].append(Sighting(account, device, where, by, id_, self.time, session))

    def forget(self, account):
        """The account was removed: what is seen under its name from now on is seen by its next owner."""
        for sightings in self.sightings.values():
            sightings[:] = [s for s in sightings if s.account != account or s.where == "event"]

    def is_promised(self, message):
        """Whether the server has taken responsibility for the message, and has not returned it."""
        return message.text not in self.bounced and not (message.may_vanish or message.error_waits) and (
            message.text in self.acked or (message.text in self.handled and not message.crashed))
